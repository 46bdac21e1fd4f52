#!/usr/bin/env bash
# Producing to three replicas, consuming and catching up, Millrace beside Apache Kafka: three nodes each on this machine, the same client, the systems taking turns.
#
#   bench/replicated/run.sh     the tables go to standard output, what happens to standard error
#
# What is compared, each pair in the same round, always with three replicas, min.insync.replicas=2 and acks=all:
#   durable    both sync before they acknowledge: Kafka with flush.messages=1 on the topic, Millrace as it is
#   defaults   each as it comes: Kafka does not sync, Millrace does
# The client is our lean one (millrace-tools kafka-producer-perf-test): on few cores a Java client is often the limit.
#
# Environment (defaults in brackets):
#   ROUNDS [5]           in each of which both clusters start anew, are warmed up, and run every case once
#   RUN_SECONDS [3]      how long records are produced for a case
#   PARTS [records groups]  groups are clusters of their own after the rounds, in which ten consumers share 900 partitions
#   OUT [none]           a folder for the figures, their page and charts
#   SYSTEMS [kafka millrace]
#   KAFKA_HEAP [512M]
#   MILLRACE, TOOLS [those of make build]  the programs millrace and millrace-tools
#   WORK [a new folder in the cache]  data and logs, on a disk and not in memory; removed at the end unless it was given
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
    python3 "$HERE/../kafka/calm.py" "$WORK"
    in_namespaces "$PYTHON_LIBRDKAFKA" "$HERE/cases.py" "$1" "$folder" "$results" "$2" "$RUN_SECONDS" >&2 &
    running=$!
    wait "$running" || die "$1's round $2 could not be run, see $folder"
    running=
    rm -rf "$folder"
}

export_system millrace >&2
export_clients
if [[ $PARTS == *records* ]]; then
    for round in $(seq "$ROUNDS"); do
        # shellcheck disable=SC2086 # a word for each system
        for system in $(in_turns "$round" $SYSTEMS); do run_cluster "$system" "$round"; done
    done
fi
if [[ $PARTS == *groups* ]]; then
    for system in $SYSTEMS; do run_cluster "$system" groups; done
fi
PAGE=cluster python3 "$HERE/../kafka/report.py" "$results" "$KAFKA_VERSION" "$KAFKA_HEAP" ${OUT:+"$OUT"}
