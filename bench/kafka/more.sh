# Sourced by run.sh for PAGE=more: what else is asked of a broker, in place of its own cases. Kafka is as it comes.

# Both look for what is due every five minutes otherwise.
PEER_SETTINGS=$'log.retention.check.interval.ms=1000\nlog.initial.task.delay.ms=1000'

cases() {
    local codec
    produce produce-peak rust 100 1024 -1
    produce produce-acks1-1 rust 1 1024 -1 acks=1
    produce produce-acks1-100 rust 100 1024 -1 acks=1
    for codec in gzip snappy lz4 zstd; do produce "produce-$codec" rust 100 1024 -1 "compression.type=$codec"; done
    together producers-10 10
    RUN_SECONDS=8 together producers-100 100
    readers
    sustained
    note_memory VmHWM
    full
    topics
}

# Several producers, each a process of its own, of 1 KiB records for 100 partitions. With small buffers, or filling these is what is measured.
together() { # case producers
    local name=$1 said mib records pids=()
    wanted "$name" || return 0
    make_topic "$name" 100
    settle
    note load "$(load)"
    TICKS=$(ticks)
    for _ in $(seq "$2"); do
        timeout -s INT -k 20 "$RUN_SECONDS" "$TOOLS" kafka-producer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$name" --record-size 1024 \
            --throughput -1 --num-records 100000000 --command-property acks=all buffer.memory=$((2 << 20)) >"$SAID.${#pids[@]}" 2>&1 &
        pids+=($!)
    done
    wait "${pids[@]}" || true
    TICKS=$(($(ticks) - TICKS))
    said=$(sed -nE "$PRODUCED" "$SAID".*)
    rm -f "$SAID".*
    read -r records mib < <(awk '{ records += $1; mib += $2 } END { print records + 0, mib + 0 }' <<<"$said")
    if ((records > 0)); then
        note mib "$mib"
        note_cpu $((records * 1024))
    fi
    outcome "$mib MiB/s of $(wc -l <<<"$said") producers"
    drop_topic "$name"
}

# Half a minute, of which the last 2 GB are kept: with what moving records and deleting them costs.
sustained() {
    local TOPIC_CONFIG=(--config retention.bytes=$((16 << 20)) --config segment.bytes=$((4 << 20)) --config file.delete.delay.ms=1000)
    RUN_SECONDS=30 produce produce-sustained rust 100 1024 -1
}

# Twenty consumers of the same records, each by itself.
readers() {
    local name=consume-20 mib pids=()
    wanted readers || return 0
    fill readers 1 "$READ"
    settle
    TICKS=$(ticks)
    for _ in $(seq 20); do
        consumer readers $((READ / 5)) >"$SAID.${#pids[@]}" 2>&1 &
        pids+=($!)
    done
    wait "${pids[@]}" || true
    TICKS=$(($(ticks) - TICKS))
    # Of its ten columns the ninth is MiB a second since it had its partition.
    mib=$(cat "$SAID".* | awk -F ', ' 'NF == 10 { mib += $9; readers++ } END { if (readers == 20) print mib }')
    rm -f "$SAID".*
    if [[ -n $mib ]]; then
        note mib "$mib"
        note_cpu $((READ * 1024 * 4))
    fi
    outcome "${mib:+$mib MiB/s}"
    drop_topic readers
}

# What 1,000 topics cost when they are made, when nothing happens, and when they go; and 10,000 partitions when nothing happens. Of a broker that has nothing else.
topics() {
    wanted topics || return 0
    end_peer
    calm
    start "$folder" start-anew
    many_topics topic-made create 1000
    idle idle-1000
    many_topics topic-gone delete 0
    # Kafka takes no more than 10,000 changes at once.
    make_topic idle-a 5000
    make_topic idle-b 5000
    idle idle-10000
}

many_topics() { # case create|delete partitions-that-serve-then
    local name=$1 ms
    ms=$(date +%s%3N)
    python3 "$HERE/many_topics.py" "$PEER_ADDRESS" "$2" many- 1000
    # With the topic of the first record: a broker that does not answer is not taken for one that is done.
    await_serving '.*' $(($3 + 1))
    ms=$(($(date +%s%3N) - ms))
    note ms "$ms"
    outcome "$ms ms"
}

idle() { # case
    local name=$1 seconds=5
    sleep 3
    TICKS=$(ticks)
    sleep "$seconds"
    note core "$(awk -v ticks=$(($(ticks) - TICKS)) -v hz="$(getconf CLK_TCK)" -v seconds="$seconds" 'BEGIN { print 100 * ticks / hz / seconds }')"
    name=memory-$1 note_memory VmRSS
    outcome measured
}

# The start of a broker that has 10 GB, after an orderly end; then retention deletes half of them beside a producer of another topic.
full() {
    local deleting TOPIC_CONFIG=(--config segment.bytes=$((16 << 20)) --config file.delete.delay.ms=100)
    wanted full || return 0
    fill full 100 10000000
    stop_peer
    start "$folder" start-full
    calm
    (sleep 2 && timeout 60 "$TOOLS" kafka-configs --bootstrap-server "$PEER_ADDRESS" --alter --topic full --add-config retention.bytes=$((42 << 20)) >/dev/null) &
    deleting=$!
    RUN_SECONDS=8 produce latency-deleting rust 1 1024 5000 linger.ms=0
    wait "$deleting" || die "$system has not taken another retention"
}
