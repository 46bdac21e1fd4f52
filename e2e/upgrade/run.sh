#!/usr/bin/env bash
# Usage: run.sh [--from REVISION | --old DIR] [--seconds N]
#
# Tests a rolling upgrade and rollback. Three brokers of an older version are seeded with records, a
# topic config and committed offsets. While an idempotent acks=all producer and a consumer run, the
# brokers are restarted one at a time with the current version, and then with the older one again.
#
# After each restart, all replicas must be in sync, the clients must make progress, a topic must be
# creatable and the seeded data must be intact. At the end, every acknowledged record must be stored
# exactly once at its offset.
#
#   --from REVISION   the older version (default: the newest tag reachable from HEAD's parent, or
#                     the oldest compatible commit if there is no tag)
#   --old DIR         a directory with prebuilt millrace and millrace-tools of the older version
#   --seconds N       how long to keep the load running after each restart (default: 5)
#
# MILLRACE and TOOLS select the current binaries (default: those in target/release). The older
# version is built once, at low priority, in the cache directory (tools/cache-dir.sh). WORK is the
# directory for data and logs; the default is a temporary one that is removed if the test passes.
#
# Exit code: 0 if all checks pass, 1 if a check fails, 2 if the test could not run.
set -euo pipefail

UPGRADE_HOME=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=../peers/peers.sh
. "$UPGRADE_HOME/../peers/peers.sh"

usage() {
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
}

from='' old='' seconds=5
while (($# > 0)); do
    case $1 in
    --help | -h)
        usage
        exit 0
        ;;
    --from)
        from=${2:?--from needs a revision}
        shift 2
        ;;
    --old)
        old=${2:?--old needs a directory}
        shift 2
        ;;
    --seconds)
        seconds=${2:?--seconds needs a number}
        shift 2
        ;;
    *) die "unknown option $1; see --help" ;;
    esac
done

# Every later commit can read this commit's data and can be rolled back to it.
OLDEST_COMPATIBLE=6a4abbe98010e8aa4e0ce303559fbb42e8140394
# The limit for each wait, such as for a broker to start or for replicas to be in sync.
TIMEOUT_S=120
PARTITIONS=6 STATIC_RECORDS=2000
NODES=(1 2 3)

# --- The two versions ---

build_old() { # revision
    local revision cache
    revision=$(git -C "$REPOSITORY" rev-parse --verify --quiet "$1^{commit}") ||
        die "unknown revision $1"
    cache=$("$REPOSITORY/tools/cache-dir.sh")/upgrade/$revision
    old=$cache/bin
    [[ -x $old/millrace && -x $old/millrace-tools ]] && return
    echo "building $1 ($revision) into $cache; this is slow, but the result is cached"
    mkdir -p "$cache/source"
    git -C "$REPOSITORY" archive "$revision" | tar -x -C "$cache/source"
    (cd "$cache/source" && RUSTUP_TOOLCHAIN=$(tools/toolchain.sh) CARGO_TARGET_DIR=$cache/target \
        nice -n 15 cargo build --locked --release --bins) >"$cache/build.log" 2>&1 ||
        die "the build failed, see $cache/build.log"
    mkdir -p "$cache/bin.new"
    cp "$cache/target/release/millrace" "$cache/target/release/millrace-tools" "$cache/bin.new/"
    rm -rf "$old"
    mv -T "$cache/bin.new" "$old"
    rm -rf "$cache/target" "$cache/source"
}

if [[ -z $old ]]; then
    if [[ -z $from ]]; then
        from=$(git -C "$REPOSITORY" describe --tags --abbrev=0 HEAD^ 2>/dev/null) ||
            from=$OLDEST_COMPATIBLE
    fi
    build_old "$from"
fi
old=$(realpath "$old")
[[ -x $old/millrace && -x $old/millrace-tools ]] || die "$old lacks millrace or millrace-tools"
built=${CARGO_TARGET_DIR:-$REPOSITORY/target}/release
new=${MILLRACE:-$built/millrace}
TOOLS=${TOOLS:-$built/millrace-tools}
[[ -x $new && -x $TOOLS ]] ||
    die "$new or $TOOLS is missing: run make build, or set MILLRACE and TOOLS"

# --- The cluster ---

kept=${WORK-}
mkdir -p "$E2E_CACHE"
WORK=$(realpath -m "${WORK:-$(mktemp -d "$E2E_CACHE/upgrade.XXXXXX")}")
mkdir -p "$WORK"
declare -A broker=()
producer='' consumer='' passed=''

cleanup() {
    local id
    for id in $producer $consumer "${broker[@]}"; do
        kill -9 "$id" 2>/dev/null || true
    done
    wait 2>/dev/null || true
    if [[ -n $passed && -z $kept ]]; then rm -rf "$WORK"; else echo "data and logs: $WORK"; fi
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

fail() {
    echo "upgrade: FAILED: $*" >&2
    exit 1
}

read -ra ports < <(free_ports 6)
address() { echo "127.0.0.1:${ports[$1 - 1]}"; }
BOOTSTRAP=$(address 1),$(address 2),$(address 3)
VOTERS=1@127.0.0.1:${ports[3]},2@127.0.0.1:${ports[4]},3@127.0.0.1:${ports[5]}

prepare() {
    local node id
    (umask 077 && head -c 32 /dev/urandom | base64 >"$WORK/peer.secret")
    id=$("$old/millrace-tools" kafka-storage random-uuid)
    for node in "${NODES[@]}"; do
        cat >"$WORK/$node.properties" <<P
node.id=$node
process.roles=broker,controller
controller.quorum.voters=$VOTERS
listeners=PLAINTEXT://$(address "$node"),CONTROLLER://127.0.0.1:${ports[$node + 2]}
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
millrace.peer.secret.files=$WORK/peer.secret
millrace.metrics.listener=
millrace.control.listener=
log.dirs=$WORK/$node
default.replication.factor=3
min.insync.replicas=2
offsets.topic.replication.factor=3
offsets.topic.num.partitions=4
group.initial.rebalance.delay.ms=0
P
        "$old/millrace-tools" kafka-storage format -t "$id" -c "$WORK/$node.properties" \
            >"$WORK/$node.format" || die "formatting node $node failed"
    done
}

spawn() { # node program
    (exec "$2" server "$WORK/$1.properties" >>"$WORK/$1.log" 2>&1 </dev/null) &
    broker[$1]=$!
}

await_broker() { # node
    local deadline=$((SECONDS + TIMEOUT_S))
    until python3 "$PEERS_HOME/is_serving.py" "$(address "$1")" 2>/dev/null; do
        kill -0 "${broker[$1]}" 2>/dev/null ||
            fail "broker $1 exited during startup: $(tail -n 3 "$WORK/$1.log")"
        ((SECONDS < deadline)) ||
            fail "broker $1 did not respond within $TIMEOUT_S s: $(tail -n 3 "$WORK/$1.log")"
        sleep 0.2
    done
}

stop() { # node
    local id=${broker[$1]} deadline=$((SECONDS + TIMEOUT_S))
    kill -TERM "$id"
    while kill -0 "$id" 2>/dev/null; do
        ((SECONDS < deadline)) || fail "broker $1 did not exit within $TIMEOUT_S s of SIGTERM"
        sleep 0.1
    done
    wait "$id" 2>/dev/null || true
    unset "broker[$1]"
}

tool() { timeout "$TIMEOUT_S" "$TOOLS" "$1" --bootstrap-server "$BOOTSTRAP" "${@:2}"; }

await_in_sync() { # phase
    local deadline=$((SECONDS + TIMEOUT_S)) output
    until output=$(tool kafka-topics --describe --under-replicated-partitions 2>&1) && [[ -z $output ]]; do
        ((SECONDS < deadline)) || fail "$1: not all replicas are in sync: $output"
        sleep 0.5
    done
}

# --- The workload ---

count() { grep -c "$2" "$1" 2>/dev/null || true; }

await_more() { # file event phase
    local before deadline=$((SECONDS + TIMEOUT_S))
    before=$(count "$1" "$2")
    until (($(count "$1" "$2") > before + 50)); do
        ((SECONDS < deadline)) || fail "$3: no $2 in ${1##*/} for $TIMEOUT_S s"
        sleep 0.2
    done
}

start_load() {
    "$TOOLS" kafka-verifiable-producer --bootstrap-server "$BOOTSTRAP" --topic orders \
        --throughput 200 >"$WORK/produced.jsonl" 2>"$WORK/producer.log" &
    producer=$!
    "$TOOLS" kafka-verifiable-consumer --bootstrap-server "$BOOTSTRAP" --topic orders \
        --group-id live --verbose >"$WORK/consumed.jsonl" 2>"$WORK/consumer.log" &
    consumer=$!
}

# Creates the topics. The records, config and committed offsets of the topic "static" are not
# modified afterward, and must survive every restart.
seed() {
    tool kafka-topics --create --topic orders --partitions "$PARTITIONS" --replication-factor 3 >/dev/null
    tool kafka-topics --create --topic static --partitions 3 --replication-factor 3 \
        --config retention.ms=987654321 >/dev/null
    tool kafka-verifiable-producer --topic static --max-messages "$STATIC_RECORDS" \
        >"$WORK/static.jsonl"
    tool kafka-verifiable-consumer --topic static --group-id static --max-messages "$STATIC_RECORDS" \
        >"$WORK/static-read.jsonl"
    offsets >"$WORK/offsets"
    (($(awk '{ sum += $2 } END { print sum }' "$WORK/offsets") == STATIC_RECORDS)) ||
        fail "the group's offsets are not all committed: $(cat "$WORK/offsets")"
}

offsets() {
    tool kafka-consumer-groups --describe --offsets --group static 2>/dev/null |
        awk '$2 == "static" { print $3, $4 }' | sort
}

check_static_data() { # phase
    local read
    [[ $(offsets) == "$(<"$WORK/offsets")" ]] || fail "$1: the group's offsets changed: $(offsets)"
    tool kafka-configs --describe --entity-type topics --entity-name static | grep -q 987654321 ||
        fail "$1: the topic config was lost"
    read=$(tool kafka-console-consumer --topic static --from-beginning \
        --max-messages "$STATIC_RECORDS" --timeout-ms 60000 2>/dev/null | sort -n | uniq | wc -l)
    ((read == STATIC_RECORDS)) || fail "$1: read only $read of $STATIC_RECORDS records"
}

step() { # number node program description
    local phase="$4 broker $2"
    echo "$(date +%T) $phase"
    stop "$2"
    await_more "$WORK/produced.jsonl" producer_send_success "while broker $2 is down ($phase)"
    spawn "$2" "$3"
    await_broker "$2"
    await_in_sync "$phase"
    await_more "$WORK/produced.jsonl" producer_send_success "after $phase"
    await_more "$WORK/consumed.jsonl" record_data "after $phase"
    tool kafka-topics --create --topic "step-$1" --partitions 3 --replication-factor 3 >/dev/null ||
        fail "after $phase: creating a topic failed"
    await_in_sync "after $phase"
    check_static_data "after $phase"
    sleep "$seconds"
    ((!$(count "$WORK/produced.jsonl" producer_send_error))) ||
        fail "after $phase: a send failed: $(grep -m1 producer_send_error "$WORK/produced.jsonl")"
}

stop_load() {
    kill -TERM "$producer"
    wait "$producer" 2>/dev/null || true
    producer=
    local acked deadline=$((SECONDS + TIMEOUT_S))
    acked=$(count "$WORK/produced.jsonl" producer_send_success)
    until (($(count "$WORK/consumed.jsonl" record_data) >= acked)); do
        ((SECONDS < deadline)) ||
            fail "the consumer read $(count "$WORK/consumed.jsonl" record_data) of $acked records"
        sleep 0.5
    done
    kill -TERM "$consumer"
    wait "$consumer" 2>/dev/null || true
    consumer=
    tool kafka-verifiable-consumer --topic orders --group-id final-read --verbose \
        --max-messages "$acked" >"$WORK/all.jsonl" || fail "could not read all $acked records"
}

# --- The test ---

echo "$(date +%T) starting three brokers of the older version"
prepare
for node in "${NODES[@]}"; do spawn "$node" "$old/millrace"; done
for node in "${NODES[@]}"; do await_broker "$node"; done
seed
start_load
await_more "$WORK/produced.jsonl" producer_send_success "before the upgrade"
await_in_sync "before the upgrade"
number=0
for node in "${NODES[@]}"; do step $((number += 1)) "$node" "$new" "upgrade of"; done
for node in "${NODES[@]}"; do step $((number += 1)) "$node" "$old/millrace" "rollback of"; done
stop_load
python3 "$UPGRADE_HOME/verify.py" "$WORK/produced.jsonl" "$WORK/consumed.jsonl" "$WORK/all.jsonl" ||
    exit 1
check_static_data "at the end"
for node in "${NODES[@]}"; do stop "$node"; done
passed=1
echo "$(date +%T) upgrade and rollback passed"
