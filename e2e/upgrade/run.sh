#!/usr/bin/env bash
# run.sh [--from REVISION | --old FOLDER] [--seconds N]
#
# Upgrade and rollback: three brokers of an earlier release with records, a topic's settings and a group's offsets; each in turn is stopped and started with this
# release while a producer (idempotent, acks=all) and a consumer work; then each in turn is put back to the earlier release. After every step
# the cluster must be whole, go on, take a new topic, and hold what it held; at the end every acknowledged record must be there once, in its place.
#
#   --from REVISION   the earlier release; otherwise the newest tag that HEAD's parent contains, or, before there is one, FIRST
#   --old FOLDER      its programs, millrace and millrace-tools, built already
#   --seconds N       how long each step is watched while all are up (5)
#
# This release is target/release/millrace and millrace-tools (make build), or what MILLRACE and TOOLS name. The earlier one is built once, with low
# priority, into the cache folder (tools/cache-dir.sh). WORK names a folder for data and logs, otherwise it is a new one, which is removed when all
# holds. Ends with 0 when all holds, 1 when something does not, 2 when it could not run.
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
        old=${2:?--old needs a folder}
        shift 2
        ;;
    --seconds)
        seconds=${2:?--seconds needs a number}
        shift 2
        ;;
    *) die "what is $1? See --help" ;;
    esac
done

# Every later commit reads what this one wrote, and can be put back to it.
FIRST=6a4abbe98010e8aa4e0ce303559fbb42e8140394
# How long a broker may take to start, and the cluster to be whole again.
PATIENCE_S=120
PARTITIONS=6 SETTLED=2000
NODES=(1 2 3)

# --- the two releases ----------------------------------------------------------------------------------------------

build_old() { # revision
    local revision cache
    revision=$(git -C "$REPOSITORY" rev-parse --verify --quiet "$1^{commit}") || die "there is no revision $1"
    cache=$("$REPOSITORY/tools/cache-dir.sh")/upgrade/$revision
    old=$cache/bin
    [[ -x $old/millrace && -x $old/millrace-tools ]] && return
    echo "building $1 ($revision) into $cache: this takes a while, once"
    mkdir -p "$cache/source"
    git -C "$REPOSITORY" archive "$revision" | tar -x -C "$cache/source"
    (cd "$cache/source" && RUSTUP_TOOLCHAIN=$(tools/toolchain.sh) CARGO_TARGET_DIR=$cache/target \
        nice -n 15 cargo build --locked --release --bins) >"$cache/build.log" 2>&1 || die "it cannot be built: $cache/build.log"
    mkdir -p "$cache/bin.new"
    cp "$cache/target/release/millrace" "$cache/target/release/millrace-tools" "$cache/bin.new/"
    rm -rf "$old"
    mv -T "$cache/bin.new" "$old"
    rm -rf "$cache/target" "$cache/source"
}

if [[ -z $old ]]; then
    if [[ -z $from ]]; then
        from=$(git -C "$REPOSITORY" describe --tags --abbrev=0 HEAD^ 2>/dev/null) || from=$FIRST
    fi
    build_old "$from"
fi
old=$(realpath "$old")
[[ -x $old/millrace && -x $old/millrace-tools ]] || die "$old holds no millrace and millrace-tools"
built=${CARGO_TARGET_DIR:-$REPOSITORY/target}/release
new=${MILLRACE:-$built/millrace}
TOOLS=${TOOLS:-$built/millrace-tools}
[[ -x $new && -x $TOOLS ]] || die "$new or $TOOLS is missing: run make build, or name them in MILLRACE and TOOLS"

# --- the cluster ---------------------------------------------------------------------------------------------------

kept=${WORK-}
mkdir -p "$E2E_CACHE"
WORK=$(realpath -m "${WORK:-$(mktemp -d "$E2E_CACHE/upgrade.XXXXXX")}")
mkdir -p "$WORK"
declare -A broker=()
producer='' consumer='' holds=''

finish() {
    local id
    for id in $producer $consumer "${broker[@]}"; do
        kill -9 "$id" 2>/dev/null || true
    done
    wait 2>/dev/null || true
    if [[ -n $holds && -z $kept ]]; then rm -rf "$WORK"; else echo "data and logs: $WORK"; fi
}
trap finish EXIT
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
        "$old/millrace-tools" kafka-storage format -t "$id" -c "$WORK/$node.properties" >"$WORK/$node.format" || die "node $node cannot be formatted"
    done
}

spawn() { # node program
    (exec "$2" server "$WORK/$1.properties" >>"$WORK/$1.log" 2>&1 </dev/null) &
    broker[$1]=$!
}

await_broker() { # node
    local deadline=$((SECONDS + PATIENCE_S))
    until python3 "$PEERS_HOME/answers.py" "$(address "$1")" 2>/dev/null; do
        kill -0 "${broker[$1]}" 2>/dev/null || fail "broker $1 ended before it answered: $(tail -n 3 "$WORK/$1.log")"
        ((SECONDS < deadline)) || fail "broker $1 did not answer within $PATIENCE_S s: $(tail -n 3 "$WORK/$1.log")"
        sleep 0.2
    done
}

stop() { # node
    local id=${broker[$1]} deadline=$((SECONDS + PATIENCE_S))
    kill -TERM "$id"
    while kill -0 "$id" 2>/dev/null; do
        ((SECONDS < deadline)) || fail "broker $1 did not end within $PATIENCE_S s of SIGTERM"
        sleep 0.1
    done
    wait "$id" 2>/dev/null || true
    unset "broker[$1]"
}

tool() { timeout "$PATIENCE_S" "$TOOLS" "$1" --bootstrap-server "$BOOTSTRAP" "${@:2}"; }

await_in_sync() { # when
    local deadline=$((SECONDS + PATIENCE_S)) amiss
    until amiss=$(tool kafka-topics --describe --under-replicated-partitions 2>&1) && [[ -z $amiss ]]; do
        ((SECONDS < deadline)) || fail "$1: not all replicas are in sync: $amiss"
        sleep 0.5
    done
}

# --- what works meanwhile ------------------------------------------------------------------------------------------

count() { grep -c "$2" "$1" 2>/dev/null || true; }

await_more() { # file event when
    local before deadline=$((SECONDS + PATIENCE_S))
    before=$(count "$1" "$2")
    until (($(count "$1" "$2") > before + 50)); do
        ((SECONDS < deadline)) || fail "$3: no $2 in ${1##*/} for $PATIENCE_S s"
        sleep 0.2
    done
}

begin_load() {
    "$TOOLS" kafka-verifiable-producer --bootstrap-server "$BOOTSTRAP" --topic orders --throughput 200 >"$WORK/produced.jsonl" 2>"$WORK/producer.log" &
    producer=$!
    "$TOOLS" kafka-verifiable-consumer --bootstrap-server "$BOOTSTRAP" --topic orders --group-id watching --verbose >"$WORK/consumed.jsonl" 2>"$WORK/consumer.log" &
    consumer=$!
}

# Nobody touches it while releases change: records, a setting and a group's offsets.
seed() {
    tool kafka-topics --create --topic orders --partitions "$PARTITIONS" --replication-factor 3 >/dev/null
    tool kafka-topics --create --topic settled --partitions 3 --replication-factor 3 --config retention.ms=987654321 >/dev/null
    tool kafka-verifiable-producer --topic settled --max-messages "$SETTLED" >"$WORK/settled.jsonl"
    tool kafka-verifiable-consumer --topic settled --group-id settled --max-messages "$SETTLED" >"$WORK/settled-read.jsonl"
    offsets >"$WORK/offsets"
    (($(awk '{ sum += $2 } END { print sum }' "$WORK/offsets") == SETTLED)) || fail "the group's offsets are not all committed: $(cat "$WORK/offsets")"
}

offsets() {
    tool kafka-consumer-groups --describe --offsets --group settled 2>/dev/null | awk '$2 == "settled" { print $3, $4 }' | sort
}

check_settled() { # when
    local read
    [[ $(offsets) == "$(<"$WORK/offsets")" ]] || fail "$1: the group's offsets are others: $(offsets)"
    tool kafka-configs --describe --entity-type topics --entity-name settled | grep -q 987654321 || fail "$1: the topic's setting is gone"
    read=$(tool kafka-console-consumer --topic settled --from-beginning --max-messages "$SETTLED" --timeout-ms 60000 2>/dev/null | sort -n | uniq | wc -l)
    ((read == SETTLED)) || fail "$1: $read of $SETTLED records are there"
}

step() { # number node program what
    local when="$4 broker $2"
    echo "$(date +%T) $when"
    stop "$2"
    await_more "$WORK/produced.jsonl" producer_send_success "while broker $2 is away ($when)"
    spawn "$2" "$3"
    await_broker "$2"
    await_in_sync "$when"
    await_more "$WORK/produced.jsonl" producer_send_success "after $when"
    await_more "$WORK/consumed.jsonl" record_data "after $when"
    tool kafka-topics --create --topic "step-$1" --partitions 3 --replication-factor 3 >/dev/null || fail "after $when: no topic can be made"
    await_in_sync "after $when"
    check_settled "after $when"
    sleep "$seconds"
    ((!$(count "$WORK/produced.jsonl" producer_send_error))) || fail "after $when: a record was given up: $(grep -m1 producer_send_error "$WORK/produced.jsonl")"
}

end_load() {
    kill -TERM "$producer"
    wait "$producer" 2>/dev/null || true
    producer=
    local acked deadline=$((SECONDS + PATIENCE_S))
    acked=$(count "$WORK/produced.jsonl" producer_send_success)
    until (($(count "$WORK/consumed.jsonl" record_data) >= acked)); do
        ((SECONDS < deadline)) || fail "the consumer has read $(count "$WORK/consumed.jsonl" record_data) of $acked records"
        sleep 0.5
    done
    kill -TERM "$consumer"
    wait "$consumer" 2>/dev/null || true
    consumer=
    tool kafka-verifiable-consumer --topic orders --group-id "judging" --verbose --max-messages "$acked" >"$WORK/all.jsonl" || fail "not all of $acked records can be read"
}

# --- the story -----------------------------------------------------------------------------------------------------

echo "$(date +%T) three brokers of the earlier release"
prepare
for node in "${NODES[@]}"; do spawn "$node" "$old/millrace"; done
for node in "${NODES[@]}"; do await_broker "$node"; done
seed
begin_load
await_more "$WORK/produced.jsonl" producer_send_success "before the upgrade"
await_in_sync "before the upgrade"
number=0
for node in "${NODES[@]}"; do step $((number += 1)) "$node" "$new" "upgrade of"; done
for node in "${NODES[@]}"; do step $((number += 1)) "$node" "$old/millrace" "rollback of"; done
end_load
python3 "$UPGRADE_HOME/judge.py" "$WORK/produced.jsonl" "$WORK/consumed.jsonl" "$WORK/all.jsonl" || exit 1
check_settled "at the end"
for node in "${NODES[@]}"; do stop "$node"; done
holds=1
echo "$(date +%T) upgrade and rollback hold"
