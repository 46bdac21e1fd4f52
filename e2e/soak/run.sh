#!/usr/bin/env bash
# Usage: run.sh [SECONDS]
#
# Runs a mixed workload from real clients against one broker for SECONDS (default 3600), at half of
# the broker's peak throughput. Checks that resource usage stays flat, that no record is lost, and
# that every warning in the log is expected. Prints `ok CHECK` or `FAIL CHECK: reason` for each
# check, and exits with a non-zero code if any fails.
#
# Environment:
#   MILLRACE  the broker binary (default: target/release/millrace)
#   RESULTS   directory for samples.csv and the logs (default: a temporary directory, which is
#             removed if the test passes)
#   KEEP=1    keeps the broker's data
set -euo pipefail

SOAK_HOME=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$SOAK_HOME/../peers/peers.sh"
. "$SOAK_HOME/../clients/install.sh"
duration=${1:-3600}
[[ $duration =~ ^[1-9][0-9]*$ ]] || die "SECONDS must be a positive integer, not $duration"

# Extend the settings of peers.sh. Retention, compaction and expiration run often, dead group
# members are detected quickly, and the log is small enough that records leave it, and can be
# compacted, within seconds.
eval "shared_$(declare -f settings)"
settings() {
    shared_settings "$@"
    cat <<P
log.retention.check.interval.ms=5000
log.cleaner.backoff.ms=5000
producer.id.expiration.ms=120000
producer.id.expiration.check.interval.ms=30000
group.consumer.heartbeat.interval.ms=1000
group.consumer.min.heartbeat.interval.ms=1000
group.consumer.session.timeout.ms=6000
group.consumer.min.session.timeout.ms=6000
millrace.log.budget.bytes=$((256 << 20))
millrace.log.limit.bytes=$((512 << 20))
P
}

kept_results=${RESULTS-}
results=${RESULTS:-$(mktemp -d "${TMPDIR:-/tmp}/millrace-soak-results.XXXXXX")}
scratch=$(mktemp -d "${TMPDIR:-/tmp}/millrace-soak.XXXXXX")
mkdir -p "$results"
running='' passed=''
cleanup() {
    if [[ -n $running ]]; then
        kill "$running" 2>/dev/null || true
        wait "$running" 2>/dev/null || true
    fi
    stop_peer
    cp "$scratch/server.log" "$results/" 2>/dev/null || true
    if [[ -n ${KEEP-} ]]; then echo "kept: $scratch"; else rm -rf "$scratch"; fi
    if [[ -z $passed || -n $kept_results ]]; then echo "results: $results"; else rm -rf "$results"; fi
}
trap cleanup EXIT
trap 'exit 130' INT TERM

kafka_jars
python=$(python_environment "$SOAK_HOME/../clients/librdkafka")/bin/python
read -r metrics_port < <(free_ports 1)
export METRICS_LISTENER=127.0.0.1:$metrics_port
start_peer millrace "$scratch"
echo "# broker $PEER_PID at $PEER_ADDRESS, metrics at $METRICS_LISTENER, results in $results"

failed=
"$python" "$SOAK_HOME/soak.py" --bootstrap "$PEER_ADDRESS" --process "$PEER_PID" \
    --metrics "$METRICS_LISTENER" --data "$scratch/data" --results "$results" \
    --seconds "$duration" -- java -Xmx64M -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" -cp "$KAFKA_JARS/*" \
    org.apache.kafka.tools.ProducerPerformance </dev/null &
running=$!
wait "$running" || failed=1
running=

# A clean shutdown is one of the checks, so do not use stop_peer, which falls back to SIGKILL.
kill "$PEER_PID"
for _ in $(seq 150); do
    [[ $(ps -o stat= -p "$PEER_PID") == [!Z]* ]] || break
    sleep 0.2
done
if [[ $(ps -o stat= -p "$PEER_PID") == [!Z]* ]]; then
    echo "FAIL the broker stops cleanly on SIGTERM: still running after 30 s"
    failed=1
else
    code=0
    wait "$PEER_PID" || code=$?
    PEER_PID=
    if ((code)); then
        echo "FAIL the broker stops cleanly on SIGTERM: it exited with $code"
        failed=1
    else
        echo "ok the broker stops cleanly on SIGTERM"
    fi
fi
"$python" "$SOAK_HOME/log_lines.py" "$scratch/server.log" "$SOAK_HOME/explained.txt" || failed=1
[[ -z $failed ]] || exit 1
passed=1
