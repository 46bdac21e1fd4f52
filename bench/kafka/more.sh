# Sourced by run.sh for PAGE=more. Replaces its cases with further workloads. Kafka uses its default
# settings.
# shellcheck disable=SC2034,SC2154 # shares variables with run.sh

# By default, both brokers check retention only every five minutes.
PEER_SETTINGS=$'log.retention.check.interval.ms=1000\nlog.initial.task.delay.ms=1000'

cases() {
    local codec
    produce produce-peak rust 100 1024 -1
    produce produce-acks1-1 rust 1 1024 -1 acks=1
    produce produce-acks1-100 rust 100 1024 -1 acks=1
    for codec in gzip snappy lz4 zstd; do produce "produce-$codec" rust 100 1024 -1 "compression.type=$codec"; done
    concurrent_producers producers-10 10
    RUN_SECONDS=8 concurrent_producers producers-100 100
    readers
    sustained
    record_memory VmHWM
    full
    topics
}

# Runs several producer processes that write 1 KiB records to 100 partitions. They use small
# buffers, or the benchmark would measure how fast the producers fill them.
concurrent_producers() { # case producers
    local name=$1 summaries mib records pids=()
    is_selected "$name" || return 0
    create_topic "$name" 100
    sync_disk
    record load "$(load_average)"
    TICKS=$(ticks)
    for _ in $(seq "$2"); do
        timeout -s INT -k 20 "$RUN_SECONDS" "$TOOLS" kafka-producer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$name" --record-size 1024 \
            --throughput -1 --num-records 100000000 --command-property acks=all buffer.memory=$((2 << 20)) >"$CLIENT_OUTPUT.${#pids[@]}" 2>&1 &
        pids+=($!)
    done
    wait "${pids[@]}" || true
    TICKS=$(($(ticks) - TICKS))
    summaries=$(sed -nE "$PRODUCER_SUMMARY_SED" "$CLIENT_OUTPUT".*)
    rm -f "$CLIENT_OUTPUT".*
    read -r records mib < <(awk '{ records += $1; mib += $2 } END { print records + 0, mib + 0 }' <<<"$summaries")
    if ((records > 0)); then
        record mib "$mib"
        record_cpu $((records * 1024))
    fi
    log_result "$mib MiB/s from $(wc -l <<<"$summaries") producers"
    drop_topic "$name"
}

# Produces for 30 seconds while retaining only the last 2 GB, which includes the cost of sealing and
# deleting records.
sustained() {
    local TOPIC_CONFIG=(--config retention.bytes=$((16 << 20)) --config segment.bytes=$((4 << 20)) --config file.delete.delay.ms=1000)
    RUN_SECONDS=30 produce produce-sustained rust 100 1024 -1
}

# Runs twenty independent consumers of the same records.
readers() {
    local name=consume-20 mib pids=()
    is_selected readers || return 0
    fill readers 1 "$READ_RECORDS"
    sync_disk
    TICKS=$(ticks)
    for _ in $(seq 20); do
        consumer readers $((READ_RECORDS / 5)) >"$CLIENT_OUTPUT.${#pids[@]}" 2>&1 &
        pids+=($!)
    done
    wait "${pids[@]}" || true
    TICKS=$(($(ticks) - TICKS))
    # Of the ten columns, the ninth is MiB/s since the partition was assigned.
    mib=$(cat "$CLIENT_OUTPUT".* | awk -F ', ' 'NF == 10 { mib += $9; readers++ } END { if (readers == 20) print mib }')
    rm -f "$CLIENT_OUTPUT".*
    if [[ -n $mib ]]; then
        record mib "$mib"
        record_cpu $((READ_RECORDS * 1024 * 4))
    fi
    log_result "${mib:+$mib MiB/s}"
    drop_topic readers
}

# On a fresh broker, measures creating, idling with and deleting 1,000 topics, and then idling with
# 10,000 partitions.
topics() {
    is_selected topics || return 0
    kill_broker
    wait_for_idle_disk
    start "$folder" start-fresh
    many_topics topic-made create 1000
    idle idle-1000
    many_topics topic-gone delete 0
    # Kafka accepts at most 10,000 metadata changes per request.
    create_topic idle-a 5000
    create_topic idle-b 5000
    idle idle-10000
}

many_topics() { # case create|delete expected-partitions
    local name=$1 ms
    ms=$(date +%s%3N)
    python3 "$HERE/many_topics.py" "$PEER_ADDRESS" "$2" many- 1000
    # Count the topic `first` too, so that an unresponsive broker does not look like a finished
    # deletion.
    wait_until_serving '.*' $(($3 + 1))
    ms=$(($(date +%s%3N) - ms))
    record ms "$ms"
    log_result "$ms ms"
}

idle() { # case
    local name=$1 seconds=5
    sleep 3
    TICKS=$(ticks)
    sleep "$seconds"
    record core "$(awk -v ticks=$(($(ticks) - TICKS)) -v hz="$(getconf CLK_TCK)" -v seconds="$seconds" 'BEGIN { print 100 * ticks / hz / seconds }')"
    name=memory-$1 record_memory VmRSS
    log_result measured
}

# Measures startup with 10 GB of data after a clean shutdown. Then measures produce latency on
# another topic while retention deletes half of that data.
full() {
    local deleting TOPIC_CONFIG=(--config segment.bytes=$((16 << 20)) --config file.delete.delay.ms=100)
    is_selected full || return 0
    fill full 100 10000000
    stop_peer
    start "$folder" start-full
    wait_for_idle_disk
    (sleep 2 && timeout 60 "$TOOLS" kafka-configs --bootstrap-server "$PEER_ADDRESS" --alter --topic full --add-config retention.bytes=$((42 << 20)) >/dev/null) &
    deleting=$!
    RUN_SECONDS=8 produce latency-deleting rust 1 1024 5000 linger.ms=0
    wait "$deleting" || die "$system did not accept the new retention.bytes"
}
