#!/usr/bin/env bash
# Compares the throughput of the same exactly-once SQL job on Millrace and on Apache Kafka.
#
#   bench/sql/run.sh     prints the table to stdout and progress to stderr
#
# Each round fills a topic on one new broker, and then runs job.sql. The first third of the events
# is not measured, which excludes the JVM's startup and most of its compilation. Kafka runs with
# its defaults, and so does not sync. Millrace always syncs.
#
# Environment (defaults in brackets):
#   EVENTS [3000000], ROUNDS [2]
#   SYSTEMS [kafka millrace]
#   KAFKA_HEAP [512M]
#   MILLRACE [from make build]  path of the millrace binary
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

EVENTS=${EVENTS:-3000000} ROUNDS=${ROUNDS:-2}
read -ra systems <<<"${SYSTEMS:-kafka millrace}"
results=$WORK/results.jsonl
: >"$results"

for system in "${systems[@]}"; do export_system "$system" >&2; done
python=$(python_environment "$CHAOS_HOME/../clients/librdkafka")/bin/python
# Installs Flink.
"$REPOSITORY/bin/millrace-sql.sh" --help >/dev/null
for round in $(seq "$ROUNDS"); do
    for system in $(alternate_order "$round" "${systems[@]}"); do
        log "round $round of $ROUNDS: $system"
        folder=$WORK/$system-$round
        python3 "$HERE/../kafka/wait_for_disk.py" "$WORK"
        start_peer "$system" "$folder"
        "$python" "$HERE/measure.py" "$system" "$PEER_ADDRESS" "$PEER_PID" "$EVENTS" "$folder" \
            >>"$results" || die "$system failed; set WORK to keep the logs"
        stop_peer
        rm -rf "$folder/data" "$folder/checkpoints/job"
    done
done
python3 "$HERE/table.py" "$results" "$KAFKA_VERSION"
