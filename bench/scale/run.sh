#!/usr/bin/env bash
# Measures the cost of many mostly idle partitions: 10,000 partitions with three replicas on three
# local brokers.
#
#   bench/scale/run.sh     prints results to stdout and progress to stderr
#
# It measures the time until all partitions are created and have a leader, the CPU and memory of an
# idle broker, and the time to create one more topic, and checks producing and consuming. It then
# measures failures: failover after kill -9, the time for that broker to get back in sync, shutdown
# on SIGTERM, and a restart of the whole cluster.
#
# Environment (defaults in brackets):
#   TOPICS [100], PARTITIONS [100]   the number of topics, and of partitions per topic
#   IDLE_S [60]                      the duration of each idle measurement
#   FAILURES [1]                     0 skips the failures
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

export_system millrace >&2
export_clients
arguments=("${TOPICS:-100}" "${PARTITIONS:-100}" "${IDLE_S:-60}")
[[ ${FAILURES:-1} == 0 ]] || arguments+=(failures)
in_namespaces "$PYTHON_LIBRDKAFKA" "$HERE/scale.py" "$WORK" "${arguments[@]}" &
running=$!
code=0
wait "$running" || code=$?
running=
exit "$code"
