# Sourced by run.sh for PAGE=latency. Measures latency under load. Kafka uses its default settings.
# shellcheck disable=SC2154 # uses variables of run.sh

# "ROUND RATE": the peak throughput of the system that runs first in this round. Both systems are
# then measured at the same fractions of that rate.
PEAK=

cases() {
    local percent
    # This case only determines PEAK.
    produce produce-peak rust 100 1024 -1
    [[ $PEAK == "$round "* ]] || PEAK="$round $(awk -F '\t' -v round="$round" '$1 == round && $3 == "produce-peak" && $4 == "mib" { print int($5 * 1024); exit }' "$RESULTS")"
    for percent in 25 50 75; do
        wait_for_idle_disk
        [[ -z ${PEAK#* } ]] || TAIL_CONSUMER=1 produce "latency-peak-$percent" rust 100 1024 $((${PEAK#* } * percent / 100)) linger.ms=0
    done
    latency_with_cold_reader
    # The cases above end at about the time when Millrace's shared log exceeds its budget, so add a
    # longer one.
    wait_for_idle_disk
    TAIL_CONSUMER=1 RUN_SECONDS=18 produce latency-long rust 100 1024 100000 linger.ms=0
}

# Measures produce latency while a consumer repeatedly reads another topic from disk.
latency_with_cold_reader() {
    local reader_pid
    is_selected latency-beside || return 0
    fill old 1 "$READ_RECORDS"
    wait_for_idle_disk
    produce latency-alone rust 1 1024 5000 linger.ms=0
    touch "$WORK/reading"
    while [[ -e $WORK/reading ]]; do
        drop_page_cache
        consumer old "$READ_RECORDS" >/dev/null 2>&1 || true
    done &
    reader_pid=$!
    produce latency-beside rust 1 1024 5000 linger.ms=0
    rm "$WORK/reading"
    wait "$reader_pid" || true
    drop_topic old
}

# Starts a consumer at the end of one partition, which reports the age of records on arrival.
start_tail_consumer() { # topic
    sync_disk
    timeout 60 "$TOOLS" kafka-console-consumer --bootstrap-server "$PEER_ADDRESS" --topic "$1" --partition 0 --timeout-ms 1500 \
        --formatter-property print.timestamp=true --formatter-property print.value=false 2>/dev/null | python3 "$HERE/age.py" >"$WORK/age" &
    tail_pid=$!
    sleep 0.2
}

record_tail_latency() {
    local name=$name-consumed mean p99
    wait "$tail_pid" || true
    read -r mean p99 <"$WORK/age" || return 0
    record mean "$mean"
    record p99 "$p99"
    log_result "mean $mean ms, p99 $p99 ms"
}
