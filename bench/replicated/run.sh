#!/usr/bin/env bash
# Compares producing, consuming and follower catch-up on three-node local clusters of Millrace and
# Apache Kafka, with the same client. The systems alternate.
#
#   bench/replicated/run.sh     prints the tables to stdout and progress to stderr
#
# Each round makes two comparisons, always with three replicas, min.insync.replicas=2 and acks=all:
#   durable    both fsync before acknowledging: Kafka with flush.messages=1, Millrace by default
#   defaults   both use their defaults: Kafka does not fsync, Millrace does
# The client is our lightweight millrace-tools kafka-producer-perf-test, because a Java client is
# often the bottleneck on a machine with few cores.
#
# Environment (defaults in brackets):
#   ROUNDS [5]           each round starts and warms up fresh clusters, then runs every case once
#   RUN_SECONDS [3]      how long each case produces records
#   PARTS [records groups]  `groups` runs after the rounds, on separate clusters: ten consumers
#                        share 900 partitions
#   OUT [none]           output directory for the results, report page and charts
#   SYSTEMS [kafka millrace]
#   KAFKA_HEAP [512M]
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

export ROUNDS=${ROUNDS:-5}
PARTS=${PARTS:-records groups} RUN_SECONDS=${RUN_SECONDS:-3} SYSTEMS=${SYSTEMS:-kafka millrace}
results=$WORK/results.tsv
: >"$results"

run_cluster() { # system round|groups
    local folder=$WORK/$2-$1
    python3 "$HERE/../kafka/wait_for_disk.py" "$WORK"
    in_namespaces "$PYTHON_LIBRDKAFKA" "$HERE/cases.py" "$1" "$folder" "$results" "$2" "$RUN_SECONDS" >&2 &
    running=$!
    wait "$running" || die "round $2 of $1 failed, see $folder"
    running=
    rm -rf "$folder"
}

export_system millrace >&2
export_clients
if [[ $PARTS == *records* ]]; then
    for round in $(seq "$ROUNDS"); do
        # shellcheck disable=SC2086 # split into one word per system
        for system in $(alternate_order "$round" $SYSTEMS); do run_cluster "$system" "$round"; done
    done
fi
if [[ $PARTS == *groups* ]]; then
    for system in $SYSTEMS; do run_cluster "$system" groups; done
fi
PAGE=cluster python3 "$HERE/../kafka/report.py" "$results" "$KAFKA_VERSION" "$KAFKA_HEAP" ${OUT:+"$OUT"}
