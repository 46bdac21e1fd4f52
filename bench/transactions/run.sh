#!/usr/bin/env bash
# Compares the transactions of Millrace and Apache Kafka, with the same Java client.
#
#   bench/transactions/run.sh     prints the tables to stdout and progress to stderr
#
# Each producer commits one transaction after another, each with two records of 100 bytes for two
# partitions. Kafka runs with its defaults, and with flush.messages=1 on both the data topic and
# __transaction_state. Millrace always syncs. On three brokers, the benchmark then kills a
# producer's coordinator and measures the time until that producer commits again.
#
# Environment (defaults in brackets):
#   WARM_UP_SECONDS [25] how long each cluster runs transactions before it is measured
#   RUN_SECONDS [6]      how long each case is measured
#   KILLS [3]            how often the coordinator is killed
#   SYSTEMS [kafka millrace], BROKERS [1 3]
#   KAFKA_HEAP [512M]
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

export WARM_UP_SECONDS=${WARM_UP_SECONDS:-25} RUN_SECONDS=${RUN_SECONDS:-6} KILLS=${KILLS:-3}
SYSTEMS=${SYSTEMS:-kafka millrace} BROKERS=${BROKERS:-1 3}
results=$WORK/results.jsonl
: >"$results"

for system in $SYSTEMS; do export_system "$system" >&2; done
python=$(python_environment "$CHAOS_HOME/../clients/librdkafka")/bin/python
javac -proc:none -d "$WORK/classes" -cp "$KAFKA_JARS/*" "$HERE/Commits.java"
for brokers in $BROKERS; do
    for system in $SYSTEMS; do
        folder=$WORK/$system-$brokers
        python3 "$HERE/../kafka/wait_for_disk.py" "$WORK"
        in_namespaces "$python" "$HERE/measure.py" "$system" "$brokers" "$folder" "$WORK/classes" \
            >>"$results" &
        running=$!
        wait "$running" || die "$system on $brokers brokers failed; set WORK to keep the logs"
        running=
        rm -rf "$folder"/*/volume
    done
done
python3 "$HERE/table.py" "$results" "$KAFKA_VERSION"
