#!/usr/bin/env bash
# Compares consumer groups on Millrace and Apache Kafka with the same clients. The brokers alternate
# in every round.
#
#   bench/kafka/groups.sh [ROUNDS]     prints the tables to stdout and progress to stderr
#
# Cases:
#   rebalance  Ten Java consumers in one process share a topic of 900 partitions. All start
#              together, then one leaves, then one joins. Measures the time until every partition
#              has its final owner, for the classic protocol (range and cooperative-sticky) and for
#              group.protocol=consumer. All other client and broker settings are defaults.
#   groups     10,000 single-member groups that only send heartbeats (many_groups.py), with both
#              protocols. Measures the join time, the broker's CPU, and its memory before and after.
#
# Environment (defaults in brackets):
#   ROUNDS [3]           each round starts fresh brokers; `groups` starts one per protocol
#   CASES [rebalance groups]
#   PROTOCOLS [range cooperative-sticky consumer classic]  `rebalance` uses the first three and
#                        `groups` the last two
#   TIMES [3]            groups measured per round of `rebalance`, after one warm-up group
#   MEMBERS [10], PARTITIONS [900]
#   GROUPS_COUNT [10000], CONNECTIONS [100], SECONDS_MEASURED [30]
#   KAFKA_HEAP [1G]      Kafka's default
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export KAFKA_HEAP=${KAFKA_HEAP:-1G}
# shellcheck source=../work.sh
. "$HERE/../work.sh"

# Wrap the shared broker config to set the initial rebalance delay per case: the default when
# members start together, and 0 for single-member groups.
eval "shared_$(declare -f settings)"
settings() { shared_settings "$@" | sed "s/^group.initial.rebalance.delay.ms=.*/group.initial.rebalance.delay.ms=$initial_delay_ms/"; }

ROUNDS=${1:-${ROUNDS:-3}}
CASES=${CASES:-rebalance groups}
PROTOCOLS=${PROTOCOLS:-range cooperative-sticky consumer classic}
TIMES=${TIMES:-3} MEMBERS=${MEMBERS:-10} PARTITIONS=${PARTITIONS:-900}
GROUPS_COUNT=${GROUPS_COUNT:-10000} CONNECTIONS=${CONNECTIONS:-100} SECONDS_MEASURED=${SECONDS_MEASURED:-30}
# Longer than any default Kafka timeout that a step may wait for.
STEP_SECONDS=90
WARM_SECONDS=10
RESULTS=$WORK/results.tsv
: >"$RESULTS"

is_selected() { [[ " $CASES " == *" $1 "* && " $PROTOCOLS " == *" $2 "* ]]; }
record() { # round peer case protocol measure value
    printf '%s\t' "$@" >>"$RESULTS"
    echo >>"$RESULTS"
}

create_topic() { # topic partitions
    "$TOOLS" kafka-topics --bootstrap-server "$PEER_ADDRESS" --create --topic "$1" --partitions "$2" >/dev/null
}

rebalance() { # round peer
    local protocol dir=$WORK/$1-$2-rebalance step value initial_delay_ms=3000
    start_peer "$2" "$dir"
    create_topic many "$PARTITIONS"
    for protocol in range cooperative-sticky consumer; do
        is_selected rebalance "$protocol" || continue
        record "$1" "$2" rebalance "$protocol" load "$(load_average)"
        while read -r step value; do
            log "round $1, $2, rebalance, $protocol: $step $value ms"
            [[ $value == late ]] || record "$1" "$2" rebalance "$protocol" "$step" "$value"
        done < <(timeout 580 java -Xmx512M -XX:+UseSerialGC -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" \
            -cp "$classes:$KAFKA_JARS/*" Rebalance "$PEER_ADDRESS" many "$PARTITIONS" "$MEMBERS" "$protocol" "$TIMES" "$STEP_SECONDS" 2>>"$WORK/client.log")
    done
    stop_peer
    rm -rf "$dir"
}

# Prints Kafka's live heap in MiB after a full GC. Its RSS only shows the peak usage.
live_heap() {
    command -v jcmd >/dev/null || return 0
    jcmd "$PEER_PID" GC.run >/dev/null && sleep 1
    jcmd "$PEER_PID" GC.heap_info | sed -nE 's/.*total.* used ([0-9]+)K.*/\1/p' | awk 'NR == 1 { printf "%.1f", $1 / 1024 }'
}

many_groups() { # round peer protocol
    local dir=$WORK/$1-$2-groups-$3 measure value rest initial_delay_ms=0
    start_peer "$2" "$dir"
    create_topic one 1
    sleep 5
    [[ $2 != kafka ]] || record "$1" "$2" groups "$3" live-before "$(live_heap)"
    record "$1" "$2" groups "$3" load "$(load_average)"
    while read -r measure value rest; do
        log "round $1, $2, groups, $3: $measure $value $rest"
        record "$1" "$2" groups "$3" "$measure" "$value"
    done < <(timeout 580 python3 "$HERE/many_groups.py" "$PEER_ADDRESS" one "$3" "$GROUPS_COUNT" "$CONNECTIONS" "$WARM_SECONDS" "$SECONDS_MEASURED" "$PEER_PID" \
        2>>"$WORK/client.log")
    # The groups still exist, because silent members remain until their session times out.
    [[ $2 != kafka ]] || record "$1" "$2" groups "$3" live-after "$(live_heap)"
    stop_peer
    rm -rf "$dir"
}

export_system millrace >&2
classes=$WORK/classes
javac -d "$classes" -cp "$KAFKA_JARS/kafka-clients-$KAFKA_VERSION.jar" "$HERE/Rebalance.java" >&2 || die "Rebalance.java does not compile"
log "$ROUNDS rounds in $WORK, Kafka's heap is $KAFKA_HEAP"
for round in $(seq "$ROUNDS"); do
    for peer in $(alternate_order "$round" kafka millrace); do
        [[ " $CASES " != *" rebalance "* ]] || rebalance "$round" "$peer"
        for protocol in classic consumer; do
            if is_selected groups "$protocol"; then many_groups "$round" "$peer" "$protocol"; fi
        done
    done
done
python3 "$HERE/groups_table.py" "$RESULTS" "$ROUNDS" "$KAFKA_VERSION" "$KAFKA_HEAP"
