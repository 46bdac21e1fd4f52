#!/usr/bin/env bash
# One broker of Millrace beside one of Apache Kafka, in one run: the same clients, the same records, the brokers taking turns in every round.
#
#   bench/kafka/run.sh     what happens goes to standard error, the tables to standard output, and to the folder OUT where it is given
#
# Kafka runs every case twice: as it comes, when it acknowledges records before they are on disk, and synced, with flush.messages=1 on the topic. Millrace is as
# it comes, and that is synced. docs/benchmark.md says how each figure comes about.
#
# Environment (defaults in brackets):
#   ROUNDS [5]           in each of which both brokers start anew, are warmed up, and run every case once
#   RUN_SECONDS [3]      how long records are produced for a case
#   CASES [all]          their names, with blanks between: see `cases` below, and consume
#   PAGE [none]          latency or more, for the cases of latency.sh or more.sh in place of these
#   OUT [none]           a folder for the figures (results.json) and the page and charts made from them (report.py)
#   TOUCH_MIB [0]        so much memory is used and freed before each measurement: see "Virtual machines" in docs/benchmark.md
#   KAFKA_HEAP [1G]      Kafka's own default
#   MILLRACE, TOOLS [those of make build]  the programs millrace and millrace-tools
#   WORK [a new folder in the cache]  data and logs, on a disk and not in memory; removed at the end unless it was given
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export KAFKA_HEAP=${KAFKA_HEAP:-1G}
# shellcheck source=../work.sh
. "$HERE/../work.sh"

# How soon a broker takes a record is measured, so nobody else asks it before.
await_peer() { :; }

ROUNDS=${ROUNDS:-5} RUN_SECONDS=${RUN_SECONDS:-3} CASES=${CASES:-}
RESULTS=$WORK/results.tsv SAID=$WORK/said
# Of every topic that is made.
TOPIC_CONFIG=()
# Records of 1 KiB in a topic that is there to be read: about a second's.
READ=1000000
: >"$RESULTS"

cases() {
    produce produce-1KiB-1 rust 1 1024 -1
    produce produce-1KiB-100 rust 100 1024 -1
    produce produce-1KiB-1000 rust 1000 1024 -1
    produce produce-100B-1 rust 1 100 -1
    produce produce-100B-100 rust 100 100 -1
    # A producer at full speed would fill larger batches than keyed records mostly come in.
    produce produce-keyed-100 rust 100 100 -1 batch.size=1024 --key-distribution random --record-key-range 1000000
    produce produce-1KiB-1-java java 1 1024 -1
    produce latency-5000 rust 1 1024 5000 linger.ms=0
    end_to_end latency-one
}

wanted() { [[ -z $CASES || " $CASES " == *" $1 "* ]]; }

note() { # measure value: of this $round, $system and case, whose $name it is
    printf '%s\t%s\t%s\t%s\t%s\n' "$round" "$system" "$name" "$1" "$2" >>"$RESULTS"
}

make_topic() { # topic partitions
    local config=("${TOPIC_CONFIG[@]}")
    [[ $system != kafka-synced ]] || config+=(--config flush.messages=1)
    timeout 60 "$TOOLS" kafka-topics --bootstrap-server "$PEER_ADDRESS" --create --topic "$1" --partitions "$2" "${config[@]}" >/dev/null
    await_serving "$1" "$2"
}

# Kafka names leaders long before they serve: it makes 1,000 partitions in ten seconds.
await_serving() { # topics partitions
    local deadline=$((SECONDS + 180))
    until (($(serving "$1") == $2)); do
        ((SECONDS < deadline)) || die "$system does not serve $2 partitions of $1"
        sleep 0.2
    done
}

# How many partitions of a topic have a leader that answers.
serving() { { timeout 20 "$TOOLS" kafka-get-offsets --bootstrap-server "$PEER_ADDRESS" --topic "$1" 2>/dev/null || true; } | grep -c "^$1:" || true; }

# What was deleted is off the disk's mind.
calm() {
    local deadline=$((SECONDS + 90))
    while compgen -G "$WORK/*/data/families/trash/*" >/dev/null && ((SECONDS < deadline)); do sleep 0.2; done
    settle && python3 "$HERE/calm.py" "$WORK"
}

drop_topic() { timeout 60 "$TOOLS" kafka-topics --bootstrap-server "$PEER_ADDRESS" --delete --topic "$1" >/dev/null; }

# Runs a client. What it says is in the file SAID, and what all of them said in client.log. When its time is over it is interrupted, and our own
# still tells how far it came.
client() { # seconds command...
    timeout -s INT -k 20 "$@" >"$SAID" 2>&1 &
    running=$!
    wait "$running" || true
    running=
    cat "$SAID" >>"$WORK/client.log"
}

# The broker's CPU time so far, in clock ticks.
ticks() { awk '{ sub(/.*\) /, ""); print $12 + $13 }' "/proc/$PEER_PID/stat"; }

# What the disk was given so far, in bytes; nothing where WORK is on none. A process's own count is of pages that may hold much that has not changed.
written() { awk '{ printf "%.0f", $7 * 512 }' "/sys/dev/block/$(stat -c '%Hd:%Ld' "$WORK")/stat" 2>/dev/null || true; }

# What others have written is on the disk, and not in the way of who comes next.
settle() { timeout 60 sync -f "$WORK" || true; }

touch_memory() { ((${TOUCH_MIB:-0} == 0)) || python3 -c "b'x' * ($TOUCH_MIB << 20)"; }

# Runs a client, and says what it cost: TICKS of the broker, and WRITTEN to the disk until it had everything.
measured() { # seconds command...
    settle
    touch_memory
    note load "$(load)"
    TICKS=$(ticks) WRITTEN=$(written)
    client "$@"
    TICKS=$(($(ticks) - TICKS))
    settle
    [[ -z $WRITTEN ]] || WRITTEN=$(($(written) - WRITTEN))
}

note_cpu() { # bytes of records
    note cpu "$(awk -v ticks="$TICKS" -v hz="$(getconf CLK_TCK)" -v bytes="$1" 'BEGIN { print ticks / hz / (bytes / 1e9) }')"
}

outcome() { # what the case came to, or nothing
    say "round $round, $system, $name: ${1:-not measured: $(tail -n 3 "$SAID")}"
}

# 12345 records sent, 678.9 records/sec (0.66 MB/sec), 1.20 ms avg latency, 3.00 ms max latency, 1 ms 50th, 2 ms 95th, 3 ms 99th, 4 ms 99.9th.
PRODUCED='s|^([1-9][0-9]*) records sent, .* \(([0-9.]+) MB/sec\), ([0-9.]+) ms avg.* ([0-9]+) ms 99th,.*|\1 \2 \3 \4|p'

produce() { # case rust|java partitions bytes records-a-second|-1 [property...] [option...]
    local name=$1 bytes=$4 seconds=$RUN_SECONDS records=$((2000000 * RUN_SECONDS)) mib='' mean p99
    wanted "$name" || return 0
    local program=("$TOOLS" kafka-producer-perf-test)
    local flags=(--bootstrap-server "$PEER_ADDRESS" --topic "$name" --record-size "$bytes" --throughput "$5" --command-property acks=all "${@:6}" --num-records)
    make_topic "$name" "$3"
    # The first second of a topic is another thing: its leaders are found, its files are made.
    client 1 "${program[@]}" "${flags[@]}" "$records"
    if [[ $2 == java ]]; then
        # Kafka's own says nothing when it is interrupted.
        program=(java -Xmx512M -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" -cp "$KAFKA_JARS/*" org.apache.kafka.tools.ProducerPerformance)
        seconds=60 records=$((25000 * RUN_SECONDS))
    elif (($5 > 0)); then
        records=$(($5 * RUN_SECONDS))
    fi
    [[ ! -v FOLLOWED ]] || follow "$name"
    measured "$seconds" "${program[@]}" "${flags[@]}" "$records"
    [[ ! -v FOLLOWED ]] || note_followed
    if read -r records mib mean p99 < <(sed -nE "$PRODUCED" "$SAID"); then
        note mib "$mib"
        note mean "$mean"
        note p99 "$p99"
        note_cpu $((records * bytes))
        [[ -z $WRITTEN ]] || note written "$(awk -v written="$WRITTEN" -v bytes=$((records * bytes)) 'BEGIN { print written / bytes }')"
    fi
    outcome "${mib:+$mib MiB/s, $mean ms in the mean, p99 $p99 ms}"
    drop_topic "$name"
}

# One record after the other, each read by a consumer before the next is sent.
end_to_end() { # case
    local name=$1 mean p99
    wanted "$name" || return 0
    make_topic "$name" 1
    measured 60 "$TOOLS" kafka-e2e-latency --bootstrap-server "$PEER_ADDRESS" --topic "$name" --num-records 2000 --producer-acks all --record-size 100
    mean=$(sed -nE 's/^Avg latency: ([0-9.]+) ms$/\1/p' "$SAID")
    p99=$(sed -nE 's/^Percentiles: .* 99th = ([0-9]+),.*/\1/p' "$SAID")
    if [[ -n $mean && -n $p99 ]]; then
        note mean "$mean"
        note p99 "$p99"
    fi
    outcome "${mean:+$mean ms in the mean, p99 $p99 ms}"
    drop_topic "$name"
}

fill() { # topic partitions records
    make_topic "$1" "$2"
    client 180 "$TOOLS" kafka-producer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$1" --record-size 1024 --throughput -1 --num-records "$3"
}

consumer() { # topic records [option...]
    timeout 60 "$TOOLS" kafka-consumer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$1" --num-records "$2" --hide-header "${@:3}"
}

# What the broker has on its disk is no longer in the kernel's memory.
forget() { python3 "$HERE/forget.py" "$folder"; }

# Reads a topic that was just written, then once more from the disk; and one of many partitions.
consume() {
    wanted consume || return 0
    fill consume 1 "$READ"
    read_all consume-warm consume
    forget
    read_all consume-cold consume
    drop_topic consume
    fill consume-100 100 "$READ"
    read_all consume-100 consume-100
    drop_topic consume-100
}

read_all() { # case topic
    local name=$1 mib
    measured 60 "$TOOLS" kafka-consumer-perf-test --bootstrap-server "$PEER_ADDRESS" --topic "$2" --num-records "$READ" --hide-header
    # Of its ten columns the fifth counts the records, and the ninth is MiB a second since it had its partitions.
    mib=$(awk -F ', ' -v records="$READ" 'NF == 10 && $5 == records { print $9 }' "$SAID")
    if [[ -n $mib ]]; then
        note mib "$mib"
        note_cpu $((READ * 1024))
    fi
    outcome "${mib:+$mib MiB/s}"
}

note_memory() { # VmRSS, or VmHWM for the most it ever was
    note rss "$(awk -v field="$1:" '$1 == field { print $2 / 1024 }' "/proc/$PEER_PID/status")"
}

# From the start of the process on an empty directory to the first acknowledged record. Kafka's directory is formatted before: that is
# another program of its.
start() { # folder [case]
    local name=${2:-start}
    start_peer "$system" "$1"
    python3 "$HERE/first_produce.py" "$PEER_ADDRESS" "$START_SECONDS" "$PEER_PID" || die "$system took no record: $(tail -n 5 "$1/server.log")"
    note ms "$(awk -v hz="$(getconf CLK_TCK)" '
        FNR == NR { now = $1; next }
        { sub(/.*\) /, ""); printf "%.0f", (now - $20 / hz) * 1000 }' /proc/uptime "/proc/$PEER_PID/stat")"
}

# Both are measured as they are for most of their lives: Kafka's JVM has compiled what serves requests, which takes tens of thousands of them, and
# Millrace's log has come round to files that it has written before.
warm_up() {
    fill warm-up-1 1 600000
    fill warm-up-100 100 400000
    consumer warm-up-1 500000 --fetch-size 32768 >/dev/null
    drop_topic warm-up-1
    drop_topic warm-up-100
    calm
}

run_peer() { # kafka|millrace
    local folder=$WORK/$round-$1 system=$1 name=memory-peak
    calm
    start "$folder"
    sleep 2
    name=memory-fresh note_memory VmRSS
    warm_up
    cases
    if [[ -z ${PAGE:-} ]]; then
        consume
        if [[ $1 == kafka ]]; then
            system=kafka-synced
            cases
            system=kafka
        fi
        note_memory VmHWM
    fi
    end_peer
}

# Nothing of it is kept, so it need not end in order: that takes Kafka long with many partitions.
end_peer() {
    { kill -9 "$PEER_PID" && wait "$PEER_PID"; } 2>/dev/null || true
    PEER_PID=
    rm -rf "$folder"
}

# Appended to in groups as large as the client lets them become: it has five requests in flight, with a batch of 16 KiB for each partition.
plain_file() { # case bytes
    local name=$1 system=file mib
    wanted "$name" || return 0
    settle
    touch_memory
    mib=$(timeout 60 python3 "$HERE/plain_file.py" "$WORK/plain" "$2" 2)
    note mib "$mib"
    outcome "$mib MiB/s"
}

if [[ -n ${PAGE:-} ]]; then
    # shellcheck source=more.sh
    . "$HERE/$PAGE.sh"
fi
export_system millrace >&2
say "$ROUNDS rounds in $WORK, Kafka's heap is $KAFKA_HEAP"
for round in $(seq "$ROUNDS"); do
    if [[ -z ${PAGE:-} ]]; then
        plain_file produce-1KiB-1 $((64 << 10))
        plain_file produce-1KiB-100 $((1 << 20))
    fi
    for peer in $(in_turns "$round" kafka millrace); do run_peer "$peer"; done
done
python3 "$HERE/report.py" "$RESULTS" "$KAFKA_VERSION" "$KAFKA_HEAP" ${OUT:+"$OUT"}
