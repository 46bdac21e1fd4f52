#!/usr/bin/env bash
# planted.sh [BUG...]: would the chaos find a broker that loses what it has acknowledged? Each bug, all of them when none is named, is planted in a
# broker that is built for this alone, by feature `proving`; the chaos must find it. The same faults without it must show nothing.
#
# To that broker a kill is a power cut: what it wrote and did not sync is gone (broker/src/storage/disk/forgetful.rs). It has a target folder of its
# own. The tools are those of make build, or what TOOLS names. FAULT_SECONDS (20) is how long the nodes are hurt in each run.
set -euo pipefail
cd "$(dirname "$0")/../.."

# What must happen for a bug to show.
declare -A faults_for=(
    [AckBeforeSync]="--only kill --crowd 3"
    [ReadAboveCommit]="--only isolate"
    [EmptyVoter]="--only last-copy --nodes 5"
)
for bug in "$@"; do
    [[ -n ${faults_for[$bug]-} ]] || { echo "planted.sh: there is no bug $bug; there are ${!faults_for[*]}" >&2 && exit 2; }
done

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
cargo build ${CI:+--locked} --target-dir "$target/fault-injection" -p millrace-server --features fault-injection --bin millrace
export MILLRACE=$target/fault-injection/debug/millrace TOOLS=${TOOLS:-${PROGRAMS:-$target/release}/millrace-tools}

results=$(mktemp -d "${TMPDIR:-/tmp}/millrace-planted.XXXXXX")
running= runs=0
cleanup() {
    if [[ -n $running ]]; then
        kill "$running" 2>/dev/null || true
        wait "$running" || true
    fi
    rm -rf "$results"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# Ends as run.sh does; sets `found` to what the checker found. What else went wrong is no proof.
chaos() {
    local code=0
    runs=$((runs + 1))
    RESULTS=$results/$runs e2e/chaos/run.sh millrace --seconds "${FAULT_SECONDS:-20}" "$@" >"$results/log" 2>&1 &
    running=$!
    wait "$running" || code=$?
    running=
    found=$(sed -n 's/^FAIL \([a-z_]*: [0-9]*\)$/\1/p' "$results/log" | paste -sd , | sed 's/,/, /g')
    return "$code"
}

# Not every run hurts who matters.
is_found() { # bug
    local seed
    for seed in 1 2 3; do
        MILLRACE_PLANTED=$1 chaos --seed "$seed" ${faults_for[$1]} || true
        [[ -z $found ]] || return 0
    done
    return 1
}

# A run may end before it can be judged, when a library crashes.
is_sound() { # bug
    local seed code
    for seed in 1 2 3; do
        code=0
        chaos --seed "$seed" ${faults_for[$1]} || code=$?
        ((code > 1)) || return "$code"
    done
    return 1
}

failed=0
say() {
    echo "$1 (after $((SECONDS - began)) s)"
    if [[ $1 == FAIL* ]]; then
        failed=1
        cat "$results/log"
    fi
}
for bug in "${@:-${!faults_for[@]}}"; do
    began=$SECONDS
    if is_found "$bug"; then say "ok   $bug is found: $found"; else say "FAIL $bug is not found"; fi
    began=$SECONDS
    if is_sound "$bug"; then say "ok   the same without it: nothing is found"; else say "FAIL the same without it"; fi
done
exit "$failed"
