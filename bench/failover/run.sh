#!/usr/bin/env bash
# Compares failover of Millrace and Apache Kafka, with three nodes each and the same librdkafka
# client. The systems alternate.
#
#   bench/failover/run.sh     prints the table to stdout and progress to stderr
#
# A probe sends one record every 20 ms with acks=all to each of 30 partitions with three replicas,
# while another producer adds a few MB/s of load. The cases are:
#   partitions  kill -9 a node that leads a third of the partitions but is not the active controller
#   metadata    kill -9 the active controller, which also leads partitions
#   planned     send SIGTERM to each node in turn
# Each run measures, from the signal until recovery, the longest time that any partition had no
# acknowledgment and that any of four groups had no commit. When run as root, each node gets its own
# namespaces. Both systems use default settings, apart from those that a test cluster needs.
#
# Environment (defaults in brackets):
#   RUNS [20]            runs per case and system
#   ROUNDS [4]           the runs are split into rounds, each with fresh clusters
#   SYSTEMS [kafka millrace], CASES [partitions metadata planned]
#   LOAD_MB [4]          background load in MB/s of 1 KiB records
#   KAFKA_HEAP [512M]
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

RUNS=${RUNS:-20} ROUNDS=${ROUNDS:-4}
SYSTEMS=${SYSTEMS:-kafka millrace} CASES=${CASES:-partitions metadata planned} LOAD_MB=${LOAD_MB:-4}
results=$WORK/results.tsv
: >"$results"

for system in $SYSTEMS; do export_system "$system" >&2; done
export_clients
((ROUNDS <= RUNS)) || ROUNDS=$RUNS
for round in $(seq "$ROUNDS"); do
    first=$(((round - 1) * RUNS / ROUNDS + 1)) last=$((round * RUNS / ROUNDS))
    # shellcheck disable=SC2086 # split into one word per system
    for system in $(alternate_order "$round" $SYSTEMS); do
        folder=$WORK/$round-$system
        # shellcheck disable=SC2086 # split into one word per case
        in_namespaces "$PYTHON_LIBRDKAFKA" "$HERE/failover.py" "$system" "$folder" "$results" "$first" "$last" "$LOAD_MB" $CASES >&2 &
        running=$!
        wait "$running" || die "round $round of $system failed, see $folder"
        running=
        rm -rf "$folder"/nodes/*/volume "$folder"/nodes/*/volume.img
    done
done
python3 "$HERE/table.py" "$results" "$RUNS" "$LOAD_MB" "$KAFKA_VERSION" "$KAFKA_HEAP" "$SYSTEMS"
