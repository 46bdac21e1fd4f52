#!/usr/bin/env bash
# Compares the native PostgreSQL sink with Debezium's JDBC sink on Apache Kafka Connect.
#
#   bench/connect/run.sh     prints the table to stdout and progress to stderr
#
# Both sinks upsert the same topic of JSON records with schemas into an empty table on the same
# PostgreSQL server, with one task and batches of 5,000 records. Debezium's sink uses its UNNEST
# statements, which are off by default. PostgreSQL does not sync. The warm rate excludes the first
# third of the records, and so part of the JVM's compilation.
#
# Environment (defaults in brackets):
#   RECORDS [200000], ROUNDS [2]
#   SINKS [debezium native]
#   KAFKA_HEAP_OPTS [-Xmx512M]  the heap of Apache's runtime
#   PROGRAMS [from make build]  directory of millrace, millrace-tools and millrace-connect
#   WORK [a temporary directory in the cache]  data and logs; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../work.sh
. "$HERE/../work.sh"

read -ra sinks <<<"${SINKS:-debezium native}"
PROGRAMS=$(realpath -m "${PROGRAMS:-${CARGO_TARGET_DIR:-$REPOSITORY/target}/release}")
[[ -x $PROGRAMS/millrace-connect ]] ||
    die "$PROGRAMS/millrace-connect is missing: run make build, or set PROGRAMS"
export PROGRAMS KAFKA_HEAP_OPTS=${KAFKA_HEAP_OPTS:--Xmx512M} PYTHONPATH=$REPOSITORY/e2e
results=$WORK/results.jsonl

python=$("$REPOSITORY/tools/python-env.sh")/bin/python
# Installs Apache's runtime.
"$REPOSITORY/bin/connect-distributed.sh" --help >/dev/null
order=()
for round in $(seq "${ROUNDS:-2}"); do
    for sink in $(alternate_order "$round" "${sinks[@]}"); do order+=("$sink"); done
done
folder=$(mktemp -d "$WORK/run.XXXXXX")
"$python" "$HERE/measure.py" "${RECORDS:-200000}" "$folder" "$results" "${order[@]}" \
    >"$WORK/servers.log" || die "the benchmark failed; set WORK to keep the logs"
python3 "$HERE/table.py" "$results"
