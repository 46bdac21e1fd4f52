#!/usr/bin/env bash
# Compares one Millrace broker with one Apache Kafka broker in the steady state: Millrace seals
# records while it accepts new ones, and Kafka's JVM is warm. Both brokers start once and alternate
# in every case. docs/benchmark.md explains each measurement.
#
#   bench/kafka/run.sh     prints the tables to stdout and progress to stderr
#
# Environment (defaults in brackets):
#   ROUNDS [5]           each round runs every case once on each broker
#   CASES [all]          space-separated names from ALL_CASES below; a consumer of new records also
#                        runs its producer
#   SYSTEMS [kafka millrace]
#   SCALE [1]            multiplies all sizes and durations; below 1, the brokers do not reach the
#                        steady state, so the run only checks the setup
#   OUT [none]           output directory for results.json, the report page and charts (report.py)
#   TOUCH_MIB [0]        memory to touch and free before each measurement; see "Virtual machines"
#                        in docs/benchmark.md
#   KAFKA_HEAP [1G]      Kafka's default
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; the logs are kept
#                        only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export KAFKA_HEAP=${KAFKA_HEAP:-1G}
# shellcheck source=../work.sh
. "$HERE/../work.sh"
# shellcheck source=brokers.sh
. "$HERE/brokers.sh"

ALL_CASES="produce-java consume-java produce-rust consume-rust produce-one consume-one"
ALL_CASES+=" produce-small consume-old consume-disk latency-ack latency-e2e"
ROUNDS=${ROUNDS:-5} CASES=${CASES:-$ALL_CASES} SYSTEMS=${SYSTEMS:-kafka millrace} SCALE=${SCALE:-1}
RESULTS=$WORK/results.tsv CLIENT_OUTPUT=$WORK/client-output

scaled() { awk -v value="$1" -v scale="$SCALE" 'BEGIN { printf "%.0f", value * scale }'; }

# Record counts of the 100-partition cases, the one-partition case, the case with 100 B records,
# and synced Kafka.
BULK_RECORDS=$(scaled 500000) ONE_RECORDS=$(scaled 200000)
SMALL_RECORDS=$(scaled 2000000) SYNCED_RECORDS=$(scaled 100000)
BULK_PROPERTIES=(batch.size=65536 linger.ms=5)
# The duration of a latency measurement, and of the client's warm-up before it.
LATENCY_MS=$(scaled 3000)
# A topic is old once this much more was written to its broker. This is the default of
# millrace.log.limit.bytes, so an old topic is sealed. Millrace does not seal the records of deleted
# topics, so deleting a newer topic would hide the cost of sealing it.
OLD_AFTER_BYTES=$(scaled $((1536 << 20)))

JAVA=(java -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" -cp "$WORK/classes:$KAFKA_JARS/*")

# The bytes produced to each broker so far. All brokers receive the same topics in the same order.
produced_bytes=0
# The topics that exist on every broker, oldest first. Each entry is "TOPIC BYTES", where BYTES is
# the value of produced_bytes after the topic was written.
topics=()

is_selected() { # case...
    local name
    for name; do [[ " $CASES " != *" $name "* ]] || return 0; done
    return 1
}

# Round 0 is the warm-up. It is logged but not recorded, and does not wait for background work.
record() { # measure value; uses the caller's $round, $system and case $name
    ((round == 0)) || printf '%s\t%s\t%s\t%s\t%s\n' "$round" "$system" "$name" "$1" "$2" >>"$RESULTS"
}

log_result() { # the result, or an empty string if the measurement failed
    log "round $round, $system, $name: ${1:-not measured: $(tail -n 3 "$CLIENT_OUTPUT")}"
}

# Runs a command once for each system, in this round's order.
on_each() { # command...
    local system
    # shellcheck disable=SC2086 # split into one word per system
    for system in $(alternate_order "$round" $SYSTEMS); do
        use_broker "$system"
        "$@"
    done
}

# Runs a command against Kafka, with flush.messages=1 on the topics that the command creates.
on_synced_kafka() { # command...
    [[ $SYSTEMS == *kafka* ]] || return 0
    local system=kafka-synced
    use_broker kafka
    "$@"
}

# Runs a client, writing its output to $CLIENT_OUTPUT and appending it to client.log.
client() { # command...
    timeout -k 10 120 "$@" >"$CLIENT_OUTPUT" 2>&1 &
    running=$!
    wait "$running" || true
    running=
    cat "$CLIENT_OUTPUT" >>"$WORK/client.log"
}

# Lets both brokers finish earlier work, so that it does not affect the next measurement.
prepare_measurement() {
    ((round > 0)) || return 0
    settle "${BROKER_PIDS[@]}"
    ((${TOUCH_MIB:-0} == 0)) || python3 -c "b'x' * ($TOUCH_MIB << 20)"
    record load "$(load_average)"
}

cpu_seconds_per_gb() { # ticks bytes
    awk -v ticks="$1" -v hz="$(getconf CLK_TCK)" -v bytes="$2" 'BEGIN { printf "%.3f", ticks / hz / (bytes / 1e9) }'
}

# The broker's CPU time and the bytes written include the background work that follows the producer.
produce() { # case java|rust topic partitions records record-bytes [property...]
    local name=$1 topic=$3 records=$5 bytes=$(($5 * $6)) ticks written mib cpu
    local program=("$TOOLS" kafka-producer-perf-test)
    [[ $2 == rust ]] || program=("${JAVA[@]}" -Xmx512M org.apache.kafka.tools.ProducerPerformance)
    create_topic "$topic" "$4"
    prepare_measurement
    ticks=$(cpu_ticks "$PEER_PID") written=$(device_written_bytes)
    client "${program[@]}" --bootstrap-server "$PEER_ADDRESS" --topic "$topic" --num-records "$records" \
        --record-size "$6" --throughput -1 --command-property acks=all "${@:7}"
    ((round == 0)) || settle "$PEER_PID"
    cpu=$(cpu_seconds_per_gb $(($(cpu_ticks "$PEER_PID") - ticks)) "$bytes")
    [[ -z $written ]] ||
        written=$(awk -v written=$(($(device_written_bytes) - written)) -v bytes="$bytes" 'BEGIN { printf "%.2f", written / bytes }')
    # 12345 records sent, 678.9 records/sec (0.66 MB/sec), 1.20 ms avg latency, ..., 4 ms 99.9th.
    mib=$(sed -nE "s|^$records records sent, .* \(([0-9.]+) MB/sec\), .* 99\.9th.*|\1|p" "$CLIENT_OUTPUT")
    if [[ -n $mib ]]; then
        record mib "$mib"
        record cpu "$cpu"
        [[ -z $written ]] || record written "$written"
    fi
    log_result "${mib:+$mib MiB/s, $cpu CPU s/GB${written:+, $written bytes written per byte}}"
}

consume() { # case java|rust topic records
    local name=$1 records=$4 ticks mib cpu
    local program=("$TOOLS" kafka-consumer-perf-test)
    [[ $2 == rust ]] || program=("${JAVA[@]}" -Xmx512M org.apache.kafka.tools.ConsumerPerformance)
    prepare_measurement
    ticks=$(cpu_ticks "$PEER_PID")
    client "${program[@]}" --bootstrap-server "$PEER_ADDRESS" --topic "$3" --num-records "$records" --hide-header
    cpu=$(cpu_seconds_per_gb $(($(cpu_ticks "$PEER_PID") - ticks)) $((records * 1024)))
    # Of the ten columns, the fifth is the record count and the ninth is MiB/s since partitions were
    # assigned.
    mib=$(awk -F ', ' -v records="$records" 'NF == 10 && $5 == records { printf "%.2f", $9 }' "$CLIENT_OUTPUT")
    if [[ -n $mib ]]; then
        record mib "$mib"
        record cpu "$cpu"
    fi
    log_result "${mib:+$mib MiB/s, $cpu CPU s/GB}"
}

consume_from_disk() { # case topic records
    evict_topic "$2"
    consume "$1" rust "$2" "$3"
}

# The client uses only the C1 compiler, which finishes within the warm-up, and a young generation
# that is large enough to avoid collections during the measurement.
latency() { # case ack|e2e topic
    local name=$1 mean='' p50 p99 p999
    create_topic "$3" 1
    prepare_measurement
    client "${JAVA[@]}" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms384M -Xmx384M -Xmn256M -XX:+AlwaysPreTouch \
        Latency "$PEER_ADDRESS" "$3" "$2" "$LATENCY_MS"
    if read -r mean p50 p99 p999 < <(sed -n 's/^latency-us //p' "$CLIENT_OUTPUT"); then
        record mean-us "$mean"
        record p50-us "$p50"
        record p99-us "$p99"
        record p999-us "$p999"
    fi
    log_result "${mean:+mean $mean µs, p50 $p50 µs, p99 $p99 µs, p99.9 $p999 µs}"
}

add_topic() { # topic bytes
    produced_bytes=$((produced_bytes + $2))
    topics+=("$1 $produced_bytes")
}

# Prints the old topics, oldest first.
old_topics() {
    printf '%s\n' "${topics[@]}" | awk -v limit=$((produced_bytes - OLD_AFTER_BYTES)) '$2 <= limit { print $1 }'
}

# Prints the newest old topic that has BULK_RECORDS records on 100 partitions.
newest_old_bulk_topic() { old_topics | sed -n '/^bulk-/p' | tail -n 1; }

# Bounds the disk usage. One old topic remains for the consumers of old records.
delete_old_topics() {
    local topic kept index deleted=0
    kept=$(newest_old_bulk_topic)
    for topic in $(old_topics); do
        [[ $topic != "$kept" ]] || continue
        on_each delete_topic "$topic"
        deleted=$((deleted + 1))
        for index in "${!topics[@]}"; do [[ ${topics[index]} != "$topic "* ]] || unset 'topics[index]'; done
    done
    ((deleted == 0)) || wait_for_idle_disk
}

bulk_cases() { # java|rust topic
    on_each produce "produce-$1" "$1" "$2" 100 "$BULK_RECORDS" 1024 "${BULK_PROPERTIES[@]}"
    add_topic "$2" $((BULK_RECORDS * 1024))
    if ((round == 0)) || is_selected "consume-$1"; then on_each consume "consume-$1" "$1" "$2" "$BULK_RECORDS"; fi
}

one_partition_cases() { # topic
    on_each produce produce-one rust "$1" 1 "$ONE_RECORDS" 1024
    add_topic "$1" $((ONE_RECORDS * 1024))
    if ((round == 0)) || is_selected consume-one; then on_each consume consume-one rust "$1" "$ONE_RECORDS"; fi
}

# Writes 3.2 GiB, which is more than three log budgets, and reads it back. The one-partition topics
# supply the tens of thousands of requests that Kafka's JVM needs to compile its request path.
warm_up() {
    local round=0 number
    for number in 1 2; do one_partition_cases "one-0-$number"; done
    for number in 1 2 3 4 5; do bulk_cases rust "bulk-0-$number"; done
    bulk_cases java bulk-0-6
}

# The topics of synced Kafka and of the latency cases are small. They are not counted in
# produced_bytes, and never deleted.
run_round() {
    local mode old
    if is_selected produce-java consume-java; then bulk_cases java "bulk-$round-java"; fi
    if is_selected produce-rust consume-rust; then bulk_cases rust "bulk-$round-rust"; fi
    if is_selected produce-rust; then
        on_synced_kafka produce produce-rust rust "synced-$round" 100 "$SYNCED_RECORDS" 1024 "${BULK_PROPERTIES[@]}"
    fi
    if is_selected produce-one consume-one; then one_partition_cases "one-$round"; fi
    if is_selected produce-small; then
        on_each produce produce-small rust "small-$round" 100 "$SMALL_RECORDS" 100 "${BULK_PROPERTIES[@]}"
        add_topic "small-$round" $((SMALL_RECORDS * 100))
    fi
    old=$(newest_old_bulk_topic)
    if is_selected consume-old; then on_each consume consume-old rust "$old" "$BULK_RECORDS"; fi
    if is_selected consume-disk; then on_each consume_from_disk consume-disk "$old" "$BULK_RECORDS"; fi
    for mode in ack e2e; do
        is_selected "latency-$mode" || continue
        on_each latency "latency-$mode" "$mode" "latency-$round-$mode"
        on_synced_kafka latency "latency-$mode" "$mode" "synced-$round-$mode"
    done
}

record_memory() { # case VmRSS|VmHWM
    local name=$1
    record rss "$(awk -v field="$2:" '$1 == field { print $2 / 1024 }' "/proc/$PEER_PID/status")"
}

# Measures the time from process start to the first acknowledged record. Formatting Kafka's
# directory is a separate program and is not included.
measure_start() {
    local name=start ms
    start_broker "$system"
    ms=$(process_age_ms "$PEER_PID")
    record ms "$ms"
    log "$system has pid $PEER_PID, listens on $PEER_ADDRESS and started in $ms ms"
    sleep 2
    record_memory memory-fresh VmRSS
}

for name in $CASES; do [[ " $ALL_CASES " == *" $name "* ]] || die "unknown case $name: expected one of $ALL_CASES"; done
export_system millrace >&2
javac -proc:none -d "$WORK/classes" -cp "$KAFKA_JARS/*" "$HERE/Latency.java" >&2 || die "Latency.java does not compile"
: >"$RESULTS"
log "$ROUNDS rounds in $WORK, Kafka's heap is $KAFKA_HEAP; round 0 is the warm-up"
round=1
for system in $SYSTEMS; do
    settle "${BROKER_PIDS[@]}"
    measure_start
done
warm_up
for round in $(seq "$ROUNDS"); do
    delete_old_topics
    run_round
done
on_each record_memory memory-peak VmHWM
kill_brokers
python3 "$HERE/report.py" "$RESULTS" "$KAFKA_VERSION" "$KAFKA_HEAP" ${OUT:+"$OUT"}
