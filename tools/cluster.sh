#!/usr/bin/env bash
# Runs the three brokers of config/cluster in the foreground until Ctrl-C or SIGTERM.
#
# DATA      directory for the data, logs, peer secret and configs (default: ./millrace-cluster)
# PROGRAMS  the directory with millrace and millrace-tools (default: as for the scripts in bin/)
#
# Each log directory is formatted only once, with a shared cluster id. A log directory that is
# deleted later is not formatted again, so its broker fails to start.
set -euo pipefail
cd "$(dirname "$0")/.."

DATA=${DATA:-$PWD/millrace-cluster}
MILLRACE=$(tools/find-program.sh millrace)
NODES=(1 2 3)
declare -A node_by_pid=()

fail() {
    echo "cluster: $*" >&2
    exit 1
}

# --- Setup ---

tool() {
    "$(dirname "$MILLRACE")/millrace-tools" "$@"
}

# Creates the peer secret atomically. The umask keeps it private from the moment it exists.
make_secret() {
    [[ -s $DATA/peer.secret ]] && return
    (umask 077 && head -c 32 /dev/urandom | base64 >"$DATA/peer.secret.tmp")
    mv "$DATA/peer.secret.tmp" "$DATA/peer.secret"
}

cluster_id() {
    if [[ ! -s $DATA/cluster.id ]]; then
        tool kafka-storage random-uuid >"$DATA/cluster.id.tmp"
        mv "$DATA/cluster.id.tmp" "$DATA/cluster.id"
    fi
    cat "$DATA/cluster.id"
}

setting() { # node name
    sed -n "s/^$2=//p" "$DATA/$1.properties"
}

format() { # node
    [[ -e $DATA/$1.formatted ]] && return
    tool kafka-storage format --ignore-formatted -t "$(cluster_id)" -c "$DATA/$1.properties"
    : >"$DATA/$1.formatted"
}

prepare() {
    mkdir -p "$DATA"
    DATA=$(cd "$DATA" && pwd)
    [[ $DATA != *[\|\&\\,]* ]] || fail "DATA=$DATA must not contain |, &, \\ or a comma"
    make_secret
    local node
    for node in "${NODES[@]}"; do
        sed "s|=millrace-cluster/|=$DATA/|" "config/cluster/$node.properties" >"$DATA/$node.properties"
        format "$node"
    done
}

# --- Starting and stopping ---

start() { # node
    local log=$DATA/$1.log
    # Use a separate session, so that Ctrl-C reaches only this script, which then signals each
    # broker once.
    setsid "$MILLRACE" server "$DATA/$1.properties" </dev/null >>"$log" 2>&1 &
    node_by_pid[$!]=$1
    echo "broker $1: process $!, $(setting "$1" listeners), log $log"
}

stop_all() {
    trap '' INT TERM
    local id
    for id in "${!node_by_pid[@]}"; do
        kill -TERM "$id" 2>/dev/null || true
    done
    for id in "${!node_by_pid[@]}"; do
        wait "$id" || true
    done
}

prepare
trap 'stop_all; exit 0' INT TERM
trap stop_all EXIT
for node in "${NODES[@]}"; do
    start "$node"
done
echo "clients: --bootstrap-server 127.0.0.1:19092,127.0.0.1:19192,127.0.0.1:19292; Ctrl-C stops all three brokers"

# If one broker exits, report it and keep the others running.
while ((${#node_by_pid[@]} > 0)); do
    code=0
    wait -n -p exited_pid "${!node_by_pid[@]}" || code=$?
    [[ -n ${exited_pid-} ]] || continue
    node=${node_by_pid[$exited_pid]}
    unset "node_by_pid[$exited_pid]"
    echo "cluster: broker $node (process $exited_pid) exited with code $code; last log lines:" >&2
    tail -n 3 "$DATA/$node.log" >&2
done
fail "all brokers have exited"
