#!/usr/bin/env bash
# Compares the TLS throughput and the cost of ACLs of Millrace and Apache Kafka, on one broker.
#
#   bench/security/run.sh     prints the tables to stdout and progress to stderr
#
# Every round starts each system twice, one broker at a time and with an empty directory:
#   - Without an authorizer. The client produces and consumes 1 KiB records over TLS, and then
#     sends one 100-byte record per request over SASL_PLAINTEXT.
#   - With 10,000 ACLs. The client repeats the small requests, alternately as an ordinary user and
#     as a super user. Both use the same process, so this comparison has less noise.
# One Java client process serves all rounds. A broker stores at most about 3 GiB.
#
# Environment (defaults in brackets):
#   ROUNDS [3]
#   WARM_UP_SECONDS [7]  how long each case runs before it is measured
#   RUN_SECONDS [3]      how long each case is measured in each round
#   ACLS [10000]
#   SYSTEMS [kafka millrace]
#   KAFKA_HEAP [1G]
#   MILLRACE, TOOLS [from make build]  paths of the millrace and millrace-tools binaries
#   WORK [a temporary directory in the cache]  data and logs; must be on a disk; kept only if set
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
KAFKA_HEAP=${KAFKA_HEAP:-1G}
# shellcheck source=../work.sh
. "$HERE/../work.sh"

export ROUNDS=${ROUNDS:-3} WARM_UP_SECONDS=${WARM_UP_SECONDS:-7} RUN_SECONDS=${RUN_SECONDS:-3}
export ACLS=${ACLS:-10000} SYSTEMS=${SYSTEMS:-kafka millrace}

for system in $SYSTEMS; do export_system "$system" >&2; done
javac -proc:none -d "$WORK/classes" -cp "$KAFKA_JARS/*" "$HERE"/*.java
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 \
    -subj /CN=broker -addext subjectAltName=IP:127.0.0.1 \
    -keyout "$WORK/broker.key" -out "$WORK/broker.crt" 2>"$WORK/openssl.log" ||
    die "cannot create a certificate: $(cat "$WORK/openssl.log")"
cat "$WORK/broker.key" "$WORK/broker.crt" >"$WORK/broker.pem"

python3 "$HERE/measure.py" "$WORK" >"$WORK/results.jsonl" &
running=$!
wait "$running" || die "the benchmark failed; set WORK to keep the logs"
running=
python3 "$HERE/table.py" "$WORK/results.jsonl" "$KAFKA_VERSION" "$ACLS"
