# Shared setup, sourced by every benchmark. Loads the broker helpers from e2e/peers and the cluster
# helpers from e2e/chaos, and creates the WORK directory. On exit, it stops the background process
# whose pid is in $running, and deletes WORK unless the caller set it.
CHAOS_HOME=$(cd "$(dirname "${BASH_SOURCE[0]}")/../e2e/chaos" && pwd)
# shellcheck source=../e2e/peers/peers.sh
. "$CHAOS_HOME/../peers/peers.sh"
. "$CHAOS_HOME/../clients/install.sh"
. "$CHAOS_HOME/namespaces.sh"

keep_work=${WORK:-}
mkdir -p "$E2E_CACHE"
WORK=$(realpath -m "${WORK:-$(mktemp -d "$E2E_CACHE/bench.XXXXXX")}")
mkdir -p "$WORK"
# shellcheck disable=SC2034 # read by end_running
running=
cleanup() {
    end_running
    stop_peer
    [[ -n $keep_work ]] || rm -rf "$WORK"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

log() { echo "$(date +%T) $*" >&2; }
load_average() { cut -d ' ' -f 1 /proc/loadavg; }

# Reverses the order of the systems in even rounds, because running first or second affects the
# results.
alternate_order() { # round system...
    local round=$1
    shift
    if ((round % 2 == 0)); then tac -s ' ' <<<"$* " | xargs; else echo "$*"; fi
}
