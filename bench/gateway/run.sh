#!/usr/bin/env bash
# Measures the REST API and the schema registry on one broker.
#
#   bench/gateway/run.sh     prints the table to stdout and progress to stderr
#
# Produce compares wrk, which posts batches of 500 records over 4 connections, with
# kafka-producer-perf-test. Both send values of 1,000 bytes to 4 partitions with acks=all and
# without compression, and only the bytes of stored values count. A search scans a topic of JSON
# records with a filter that matches none. Lookups get random ids over 32 connections.
#
# Environment (defaults in brackets):
#   RECORDS [1000000]  for the native producer; a search scans half as many
#   SCHEMAS [10000], DURATION_S [4] of each wrk run, ROUNDS [2]
#   PROGRAMS [from make build]  directory of millrace, millrace-tools and millrace-gateway
#   WORK [a temporary directory in the cache]  data and logs; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

PROGRAMS=$(realpath -m "${PROGRAMS:-${CARGO_TARGET_DIR:-$REPOSITORY/target}/release}")
[[ -x $PROGRAMS/millrace-gateway ]] ||
    die "$PROGRAMS/millrace-gateway is missing: run make build, or set PROGRAMS"
command -v wrk >/dev/null || die "wrk is required: apt-get install wrk"
export PROGRAMS PYTHONPATH=$REPOSITORY/e2e
export RECORDS=${RECORDS:-1000000} SCHEMAS=${SCHEMAS:-10000}
export DURATION_S=${DURATION_S:-4} ROUNDS=${ROUNDS:-2}
results=$WORK/results.jsonl

python=$("$REPOSITORY/tools/python-env.sh")/bin/python
folder=$(mktemp -d "$WORK/run.XXXXXX")
"$python" "$HERE/measure.py" "$folder" "$results" >"$WORK/servers.log" ||
    die "the benchmark failed; set WORK to keep the logs"
python3 "$HERE/table.py" "$results"
