#!/usr/bin/env bash
# Runs a broker that can be restarted while its clients keep running.
#
# Usage: peer.sh PEER DIR
#
# Prints the broker's address once it is ready. Then reads one command per line, `stop` (graceful),
# `kill` (SIGKILL) or `start`, and prints `done` after each. Stops the broker at end of input.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../peers/peers.sh"
peer=$1 dir=$2
# Extra broker settings:
# - Automatic topic creation is off, so that a client cannot re-create a deleted topic.
# - Consumer-protocol members get the same session timeout and heartbeat interval as classic ones.
# - The broker session is long. A killed Kafka broker leads its partitions as soon as it restarts,
#   is fenced when its old session expires, and then leads again. If it is still loading groups at
#   that point, Kafka 4.3.1 serves them from partially loaded state.
eval "shared_$(declare -f settings)"
settings() {
    shared_settings "$@"
    cat <<P
auto.create.topics.enable=false
group.consumer.session.timeout.ms=15000
group.consumer.min.session.timeout.ms=6000
group.consumer.heartbeat.interval.ms=1000
group.consumer.min.heartbeat.interval.ms=1000
broker.session.timeout.ms=20000
P
}
trap stop_peer EXIT
trap 'exit 130' INT TERM
kafka_jars >&2
start_peer "$peer" "$dir" >&2
# Save the command line, so that a restart uses the same directory and ports.
mapfile -d '' -t command <"/proc/$PEER_PID/cmdline"
echo "$PEER_ADDRESS"
while read -r action; do
    case $action in
    stop) stop_peer >&2 ;;
    kill)
        kill -9 "$PEER_PID"
        wait "$PEER_PID" 2>/dev/null || true
        PEER_PID=
        ;;
    start)
        (cd "$dir" && exec "${command[@]}") >>"$dir/server.log" 2>&1 </dev/null &
        PEER_PID=$!
        await_peer "$peer" "$dir" >&2
        ;;
    *) die "unknown command $action: expected stop, kill or start" ;;
    esac
    echo "done"
done
