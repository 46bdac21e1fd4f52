# Sourced by run.sh for PAGE=latency: how long records wait while a broker is busy. Kafka is as it comes.

# Rates are parts of what the system that goes first in a round takes at most, and the same for both.
PEAK=

cases() {
    local part
    # The first is no comparison of its own: it says what PEAK is.
    produce produce-peak rust 100 1024 -1
    [[ $PEAK == "$round "* ]] || PEAK="$round $(awk -F '\t' -v round="$round" '$1 == round && $3 == "produce-peak" && $4 == "mib" { print int($5 * 1024); exit }' "$RESULTS")"
    for part in 25 50 75; do
        calm
        [[ -z ${PEAK#* } ]] || FOLLOWED=1 produce "latency-peak-$part" rust 100 1024 $((${PEAK#* } * part / 100)) linger.ms=0
    done
    beside_reader
    # Those above end about when Millrace's log has outgrown its budget.
    calm
    FOLLOWED=1 RUN_SECONDS=18 produce latency-long rust 100 1024 100000 linger.ms=0
}

# A consumer reads a topic again and again from the disk, beside a producer of another one.
beside_reader() {
    local reading
    wanted latency-beside || return 0
    fill old 1 "$READ"
    calm
    produce latency-alone rust 1 1024 5000 linger.ms=0
    touch "$WORK/reading"
    while [[ -e $WORK/reading ]]; do
        forget
        consumer old "$READ" >/dev/null 2>&1 || true
    done &
    reading=$!
    produce latency-beside rust 1 1024 5000 linger.ms=0
    rm "$WORK/reading"
    wait "$reading" || true
    drop_topic old
}

# A consumer at the end of one of a topic's partitions tells how old records are when it has them.
follow() { # topic
    settle
    timeout 60 "$TOOLS" kafka-console-consumer --bootstrap-server "$PEER_ADDRESS" --topic "$1" --partition 0 --timeout-ms 1500 \
        --formatter-property print.timestamp=true --formatter-property print.value=false 2>/dev/null | python3 "$HERE/age.py" >"$WORK/age" &
    following=$!
    sleep 0.2
}

note_followed() {
    local name=$name-consumed mean p99
    wait "$following" || true
    read -r mean p99 <"$WORK/age" || return 0
    note mean "$mean"
    note p99 "$p99"
    outcome "$mean ms in the mean, p99 $p99 ms"
}
