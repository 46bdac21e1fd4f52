#!/usr/bin/env bash
# run.sh PEER [--suite SUITE] [--kafka ADDRESS] [--bootstrap ADDRESS] [--only GROUPS]
#             [--case CASES] [--verbose]
#
# Sends the same raw requests to Apache Kafka and to PEER, and compares the responses. PEER is
# `millrace`, or `kafka` for a second Apache Kafka, which validates the comparison itself. Both
# brokers are started, unless --kafka names a running Apache Kafka or --bootstrap a running PEER.
# GROUPS and CASES are regular expressions that select case groups and cases by name.
#
# SUITE is `protocol` (the default), `authorization` or `allow-everyone`. For the last two, an
# ADDRESS lists the three client listeners of authorization/settings.sh, separated by commas.
set -euo pipefail

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$HERE/../peers/peers.sh"

usage() {
    sed -n '2,/^set /s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" >&2
    exit 2
}

peer=${1-}
[[ -n $peer && $peer != -* ]] || usage
shift
suite=protocol kafka='' bootstrap='' options=()
while (($#)); do
    case $1 in
    --suite) suite=${2:?"--suite needs a name"} && shift 2 ;;
    --kafka) kafka=${2:?"--kafka needs an address"} && shift 2 ;;
    --bootstrap) bootstrap=${2:?"--bootstrap needs an address"} && shift 2 ;;
    --only | --case) options+=("$1" "${2:?"$1 needs a regular expression"}") && shift 2 ;;
    --verbose) options+=("$1") && shift ;;
    *) usage ;;
    esac
done

case $suite in
protocol) explained=$HERE/explained.toml ;;
authorization) explained=$HERE/authorization/explained.toml ;;
allow-everyone) explained='' ;;
*) usage ;;
esac
[[ $suite == protocol ]] || . "$HERE/authorization/settings.sh"

# Starts a broker, and sets `address` to its client listeners.
start_broker() { # peer dir
    start_peer "$1" "$2"
    address=$(sed -n 's/^advertised\.listeners=//p' "$2/server.properties" | sed 's|[A-Z]*://||g')
}

scratch=$(mktemp -d "${TMPDIR:-/tmp}/millrace-differential.XXXXXX")
kafka_pid='' comparison=''
cleanup() {
    [[ -z $comparison ]] || kill "$comparison" 2>/dev/null || true
    stop_peer
    PEER_PID=$kafka_pid
    stop_peer
    if [[ -n ${KEEP-} ]]; then echo "kept: $scratch"; else rm -rf "$scratch"; fi
}
trap cleanup EXIT
trap 'exit 130' INT TERM

# Known differences apply only to Millrace. Two Apache Kafka brokers must agree without them.
[[ $peer != millrace || -z $explained ]] || options+=(--explained "$explained")

kafka_jars
if [[ -z $kafka ]]; then
    start_broker kafka "$scratch/kafka"
    kafka=$address kafka_pid=$PEER_PID
    PEER_PID=
fi
if [[ -z $bootstrap ]]; then
    start_broker "$peer" "$scratch/$peer-other"
    bootstrap=$address
fi
code=0
PYTHONDONTWRITEBYTECODE=1 timeout -k 10 "${DIFFERENTIAL_SECONDS:-900}" python3 "$HERE/differential.py" \
    --jar "$KAFKA_JARS/kafka-clients-$KAFKA_VERSION.jar" --suite "$suite" "${options[@]}" \
    "$kafka" "$bootstrap" &
comparison=$!
wait "$comparison" || code=$?
comparison=
exit "$code"
