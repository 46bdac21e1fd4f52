#!/usr/bin/env bash
# Compares a single Millrace broker with a single Apache Kafka broker, using the same clients and
# records. The brokers alternate in every round.
#
#   bench/kafka/run.sh     prints the tables to stdout and progress to stderr
#
# Kafka runs every case twice: with its defaults, which acknowledge records before they are on disk,
# and synced, with flush.messages=1 on the topic. Millrace runs with its defaults, which always sync.
# docs/benchmark.md explains each measurement.
#
# Environment (defaults in brackets):
#   ROUNDS [5]           each round starts and warms up fresh brokers, then runs every case once
#   RUN_SECONDS [3]      how long each case produces records
#   CASES [all]          space-separated case names: those in `cases` below, and consume
#   PAGE [none]          latency or more, to run the cases of latency.sh or more.sh instead
#   OUT [none]           output directory for results.json, the report page and charts (report.py)
#   TOUCH_MIB [0]        memory to touch and free before each measurement; see "Virtual machines"
#                        in docs/benchmark.md
#   KAFKA_HEAP [1G]      Kafka's default
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export KAFKA_HEAP=${KAFKA_HEAP:-1G}
# shellcheck source=../work.sh
. "$HERE/../work.sh"

# Disable the shared readiness check. Startup time is measured, so no other client may connect
# first.
await_peer() { :; }

ROUNDS=${ROUNDS:-5} RUN_SECONDS=${RUN_SECONDS:-3} CASES=${CASES:-}
RESULTS=$WORK/results.tsv CLIENT_OUTPUT=$WORK/client-output
# Extra options for every topic that is created.
TOPIC_CONFIG=()
# The number of 1 KiB records in a topic for consumer cases, which takes about a second to read.
READ_RECORDS=1000000
: >"$RESULTS"

cases() {
    produce produce-1KiB-1 rust 1 1024 -1
    produce produce-1KiB-100 rust 100 1024 -1
    produce produce-1KiB-1000 rust 1000 1024 -1
    produce produce-100B-1 rust 1 100 -1
    produce produce-100B-100 rust 100 100 -1
    # Limit the batch size: at full speed, batches would be larger than is typical for keyed
    # records.
    produce produce-keyed-100 rust 100 100 -1 batch.size=1024 --key-distribution random --record-key-range 1000000
    produce produce-1KiB-1-java java 1 1024 -1
    produce latency-5000 rust 1 1024 5000 linger.ms=0
    end_to_end latency-one
}

is_selected() { [[ -z $CASES || " $CASES " == *" $1 "* ]]; }

record() { # measure value; uses the caller's $round, $system and case $name
    printf '%s\t%s\t%s\t%s\t%s\n' "$round" "$system" "$name" "$1" "$2" >>"$RESULTS"
}

create_topic() { # topic partitions
    local config=("${TOPIC_CONFIG[@]}")
    [[ $system != kafka-synced ]] || config+=(--config flush.messages=1)
    timeout 60 "$TOOLS" kafka-topics --bootstrap-server "$PEER_ADDRESS" --create --topic "$1" --partitions "$2" "${config[@]}" >/dev/null
    wait_until_serving "$1" "$2"
}

# Kafka reports leaders long before they serve requests: creating 1,000 partitions takes ten
# seconds.
wait_until_serving() { # topics partitions
    local deadline=$((SECONDS + 180))
    until (($(count_serving "$1") == $2)); do
        ((SECONDS < deadline)) || die "$system does not serve $2 partitions of $1"
        sleep 0.2
    done
}

# Prints the number of partitions of a topic whose leader responds.
count_serving() { { timeout 20 "$TOOLS" kafka-get-offsets --bootstrap-server "$PEER_ADDRESS" --topic "$1" 2>/dev/null || true; } | grep -c "^$1:" || true; }

# Waits until deleted data is removed and the disk syncs quickly again.
wait_for_idle_disk() {
    local deadline=$((SECONDS + 90))
    while compgen -G "$WORK/*/data/families/trash/*" >/dev/null && ((SECONDS < deadline)); do sleep 0.2; done
    sync_disk && python3 "$HERE/wait_for_disk.py" "$WORK"
}

drop_topic() { timeout 60 "$TOOLS" kafka-topics --bootstrap-server "$PEER_ADDRESS" --delete --topic "$1" >/dev/null; }

# Runs a client, writing its output to $CLIENT_OUTPUT and appending it to client.log. On timeout the
# client gets SIGINT, and Millrace's tools then still print their partial results.
client() { # seconds command...
    timeout -s INT -k 20 "$@" >"$CLIENT_OUTPUT" 2>&1 &
    running=$!
    wait "$running" || true
    running=
    cat "$CLIENT_OUTPUT" >>"$WORK/client.log"
}

# Prints the broker's total CPU time in clock ticks.
ticks() { awk '{ sub(/.*\) /, ""); print $12 + $13 }' "/proc/$PEER_PID/stat"; }

# Prints the total bytes written to the block device, or nothing if WORK is not on one. The
# per-process counter is unsuitable because it counts whole dirty pages, even if little of them
# changed.
written() { awk '{ printf "%.0f", $7 * 512 }' "/sys/dev/block/$(stat -c '%Hd:%Ld' "$WORK")/stat" 2>/dev/null || true; }

# Flushes earlier writes, so that they do not affect the next measurement.
sync_disk() { timeout 60 sync -f "$WORK" || true; }

touch_memory() { ((${TOUCH_MIB:-0} == 0)) || python3 -c "b'x' * ($TOUCH_MIB << 20)"; }

# Runs a client and measures its cost. Sets TICKS to the broker's CPU time, and WRITTEN to the bytes
# written to disk, including a final sync.
measured() { # seconds command...
    sync_disk
    touch_memory
    record load "$(load_average)"
    TICKS=$(ticks) WRITTEN=$(written)
    client "$@"
    TICKS=$(($(ticks) - TICKS))
    sync_disk
    [[ -z $WRITTEN ]] || WRITTEN=$(($(written) - WRITTEN))
}

record_cpu() { # bytes of records
    record cpu "$(awk -v ticks="$TICKS" -v hz="$(getconf CLK_TCK)" -v bytes="$1" 'BEGIN { print ticks / hz / (bytes / 1e9) }')"
}

log_result() { # the result, or an empty string if the measurement failed
    log "round $round, $system, $name: ${1:-not measured: $(tail -n 3 "$CLIENT_OUTPUT")}"
}

# 12345 records sent, 678.9 records/sec (0.66 MB/sec), 1.20 ms avg latency, 3.00 ms max latency, 1 ms 50th, 2 ms 95th, 3 ms 99th, 4 ms 99.9th.
PRODUCER_SUMMARY_SED='s|^([1-9][0-9]*) records sent, .* \(([0-9.]+) MB/sec\), ([0-9.]+) ms avg.* ([0-9]+) ms 99th,.*|\1 \2 \3 \4|p'

produce() { # case rust|java partitions bytes records-a-second|-1 [property...] [option...]
    local name=$1 bytes=$4 seconds=$RUN_SECONDS records=$((2000000 * RUN_SECONDS)) mib='' mean p99
    is_selected "$name" || return 0
    local program=("$TOOLS" kafka-producer-perf-test)
    local flags=(--bootstrap-server "$PEER_ADDRESS" --topic "$name" --record-size "$bytes" --throughput "$5" --command-property acks=all "${@:6}" --num-records)
    create_topic "$name" "$3"
    # Warm up the topic: in its first second, the client discovers leaders and the broker creates
    # files.
    client 1 "${program[@]}" "${flags[@]}" "$records"
    if [[ $2 == java ]]; then
        # Kafka's tool prints no results if interrupted, so give it a record count that it can
        # finish.
        program=(java -Xmx512M -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" -cp "$KAFKA_JARS/*" org.apache.kafka.tools.ProducerPerformance)
        seconds=60 records=$((25000 * RUN_SECONDS))
    elif (($5 > 0)); then
        records=$(($5 * RUN_SECONDS))
    fi
    [[ ! -v TAIL_CONSUMER ]] || start_tail_consumer "$name"
    measured "$seconds" "${program[@]}" "${flags[@]}" "$records"
    [[ ! -v TAIL_CONSUMER ]] || record_tail_latency
    if read -r records mib mean p99 < <(sed -nE "$PRODUCER_SUMMARY_SED" "$CLIENT_OUTPUT"); then
        record mib "$mib"
        record mean "$mean"
        record p99 "$p99"
        record_cpu $((records * bytes))
        [[ -z $WRITTEN ]] || record written "$(awk -v written="$WRITTEN" -v bytes=$((records * bytes)) 'BEGIN { print written / bytes }')"
    fi
    log_result "${mib:+$mib MiB/s, mean $mean ms, p99 $p99 ms}"
    drop_topic "$name"
}

# Measures end-to-end latency: each record is consumed before the next one is sent.
end_to_end() { # case
    local name=$1 mean p99
    is_selected "$name" || return 0
    create_topic "$name" 1
    measured 60 "$TOOLS" kafka-e2e-latency --bootstrap-server "$PEER_ADDRESS" --topic "$name" --num-records 2000 --producer-acks all --record-size 100
    mean=$(sed -nE 's/^Avg latency: ([0-9.]+) ms$/\1/p' "$CLIENT_OUTPUT")
    p99=$(sed -nE 's/^Percentiles: .* 99th = ([0-9]+),.*/\1/p' "$CLIENT_OUTPUT")
    if [[ -n $mean && -n $p99 ]]; then
        record mean "$mean"
        record p99 "$p99"
    fi
    log_result "${mean:+mean $mean ms, p99 $p99 ms}"
    drop_topic "$name"
}

fill() { # topic partitions records
    create_topic "$1" "$2"
    client 180 "$TOOLS" kafka-producer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$1" --record-size 1024 --throughput -1 --num-records "$3"
}

consumer() { # topic records [option...]
    timeout 60 "$TOOLS" kafka-consumer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$1" --num-records "$2" --hide-header "${@:3}"
}

# Evicts the broker's files from the page cache.
drop_page_cache() { python3 "$HERE/drop_page_cache.py" "$folder"; }

# Reads a freshly written topic, reads it again from disk, and then reads a topic with 100
# partitions.
consume() {
    is_selected consume || return 0
    fill consume 1 "$READ_RECORDS"
    read_all consume-warm consume
    drop_page_cache
    read_all consume-cold consume
    drop_topic consume
    fill consume-100 100 "$READ_RECORDS"
    read_all consume-100 consume-100
    drop_topic consume-100
}

read_all() { # case topic
    local name=$1 mib
    measured 60 "$TOOLS" kafka-consumer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$2" --num-records "$READ_RECORDS" --hide-header
    # Of the ten columns, the fifth is the record count and the ninth is MiB/s since partitions were
    # assigned.
    mib=$(awk -F ', ' -v records="$READ_RECORDS" 'NF == 10 && $5 == records { print $9 }' "$CLIENT_OUTPUT")
    if [[ -n $mib ]]; then
        record mib "$mib"
        record_cpu $((READ_RECORDS * 1024))
    fi
    log_result "${mib:+$mib MiB/s}"
}

record_memory() { # VmRSS, or VmHWM for the peak
    record rss "$(awk -v field="$1:" '$1 == field { print $2 / 1024 }' "/proc/$PEER_PID/status")"
}

# Measures the time from process start to the first acknowledged record. Formatting Kafka's
# directory is a separate program and is not included.
start() { # folder [case]
    local name=${2:-start}
    start_peer "$system" "$1"
    python3 "$HERE/first_produce.py" "$PEER_ADDRESS" "$START_SECONDS" "$PEER_PID" || die "$system did not acknowledge a record: $(tail -n 5 "$1/server.log")"
    record ms "$(awk -v hz="$(getconf CLK_TCK)" '
        FNR == NR { now = $1; next }
        { sub(/.*\) /, ""); printf "%.0f", (now - $20 / hz) * 1000 }' /proc/uptime "/proc/$PEER_PID/stat")"
}

# Brings the broker to its steady state. Kafka's JVM needs tens of thousands of requests to
# JIT-compile the request path, and Millrace's shared log must start reusing its segment files.
warm_up() {
    fill warm-up-1 1 600000
    fill warm-up-100 100 400000
    consumer warm-up-1 500000 --fetch-size 32768 >/dev/null
    drop_topic warm-up-1
    drop_topic warm-up-100
    wait_for_idle_disk
}

run_broker() { # kafka|millrace
    local folder=$WORK/$round-$1 system=$1 name=memory-peak
    wait_for_idle_disk
    start "$folder"
    sleep 2
    name=memory-fresh record_memory VmRSS
    warm_up
    cases
    if [[ -z ${PAGE:-} ]]; then
        consume
        if [[ $1 == kafka ]]; then
            system=kafka-synced
            cases
            system=kafka
        fi
        record_memory VmHWM
    fi
    kill_broker
}

# The data is discarded, so skip the clean shutdown, which is slow for Kafka with many partitions.
kill_broker() {
    { kill -9 "$PEER_PID" && wait "$PEER_PID"; } 2>/dev/null || true
    PEER_PID=
    rm -rf "$folder"
}

# Measures a plain file as a baseline. Each sync covers as much as the client can have in flight:
# five requests, each with a 16 KiB batch per partition.
plain_file() { # case bytes
    local name=$1 system=file mib
    is_selected "$name" || return 0
    sync_disk
    touch_memory
    mib=$(timeout 60 python3 "$HERE/plain_file.py" "$WORK/plain" "$2" 2)
    record mib "$mib"
    log_result "$mib MiB/s"
}

if [[ -n ${PAGE:-} ]]; then
    # shellcheck source=more.sh
    . "$HERE/$PAGE.sh"
fi
export_system millrace >&2
log "$ROUNDS rounds in $WORK, Kafka's heap is $KAFKA_HEAP"
for round in $(seq "$ROUNDS"); do
    if [[ -z ${PAGE:-} ]]; then
        plain_file produce-1KiB-1 $((64 << 10))
        plain_file produce-1KiB-100 $((1 << 20))
    fi
    for peer in $(alternate_order "$round" kafka millrace); do run_broker "$peer"; done
done
python3 "$HERE/report.py" "$RESULTS" "$KAFKA_VERSION" "$KAFKA_HEAP" ${OUT:+"$OUT"}
