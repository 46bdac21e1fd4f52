#!/usr/bin/env bash
# Measures how fast the balancer fills an empty fourth broker, and what that costs a producer.
#
#   bench/move/run.sh     prints results to stdout and progress to stderr
#
# Three brokers hold a topic with 48 partitions and three replicas, while the fourth is cordoned.
# When it is uncordoned, a quarter of the replicas move to it. An idempotent librdkafka producer
# writes 1 KiB records to all partitions with acks=all, before and during the move. The brokers need
# about six times MOVE_MB of disk space.
#
# Environment (defaults in brackets):
#   MOVE_MB [2000]       how much data moves
#   RATE [500]           the producer's records per second
#   BASELINE_S [20]      how long the producer is measured before the move
#   THROTTLE [the broker's default]  millrace.reassignment.bytes.per.second
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

export_system millrace >&2
export_clients
in_namespaces "$PYTHON_LIBRDKAFKA" "$HERE/move.py" "$WORK" "${MOVE_MB:-2000}" "${RATE:-500}" \
    "${BASELINE_S:-20}" ${THROTTLE:+"$THROTTLE"} &
running=$!
code=0
wait "$running" || code=$?
running=
exit "$code"
