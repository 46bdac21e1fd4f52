#!/usr/bin/env bash
# Usage: injected_bugs.sh [BUG...]
#
# Verifies that the chaos suite can detect data loss. Each bug (by default, all of them) is enabled
# in a broker built with the cargo feature `fault-injection`, and the suite must report a violation.
# The same faults must then cause no violation with the bug disabled.
#
# That broker treats a kill as a power failure: it loses all writes that were not synced. It is
# built in a separate target directory, unless FAULT_INJECTION_BROKER names such a binary. TOOLS
# selects the millrace-tools binary. FAULT_SECONDS (default 20) is how long each run injects faults.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The faults that expose each bug. The transactional workload exposes its bugs without a failure.
declare -A faults_for=(
    [AckBeforeSync]="--only kill --target-count 3"
    [ReadAboveCommit]="--only isolate"
    [EmptyVoter]="--only last-copy --nodes 5"
    [SkipTransactionVerification]="--workload transactions --only transfer"
    [SkipEpochBump]="--workload transactions --only transfer"
    [LastStableOffByOne]="--workload transactions --only transfer"
)
for bug in "$@"; do
    if [[ -z ${faults_for[$bug]-} ]]; then
        echo "injected_bugs.sh: unknown bug $bug; the bugs are ${!faults_for[*]}" >&2
        exit 2
    fi
done

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
if [[ -z ${FAULT_INJECTION_BROKER-} ]]; then
    cargo build ${CI:+--locked} --target-dir "$target/fault-injection" -p millrace-server \
        --features fault-injection --bin millrace
fi
export MILLRACE=${FAULT_INJECTION_BROKER:-$target/fault-injection/debug/millrace}
export TOOLS=${TOOLS:-${PROGRAMS:-$target/release}/millrace-tools}

results=$(mktemp -d "${TMPDIR:-/tmp}/millrace-injected.XXXXXX")
running='' runs=0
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

# Returns the exit code of run.sh and sets `found` to the checker's findings. Other failures do not
# count as detecting a bug.
chaos() {
    local code=0
    runs=$((runs + 1))
    RESULTS=$results/$runs e2e/chaos/run.sh millrace --seconds "${FAULT_SECONDS:-20}" "$@" \
        >"$results/log" 2>&1 &
    running=$!
    wait "$running" || code=$?
    running=
    found=$(sed -n 's/^FAIL \([a-z_]*: [0-9]*\)$/\1/p' "$results/log" | paste -sd , | sed 's/,/, /g')
    return "$code"
}

# Tries several seeds, because the faults of one run may miss the nodes that expose the bug.
is_detected() { # bug
    local seed
    for seed in 1 2 3; do
        MILLRACE_INJECTED_BUG=$1 chaos --seed "$seed" ${faults_for[$1]} || true
        [[ -z $found ]] || return 0
    done
    return 1
}

# Retries runs that exit without a verdict, which happens when a client library crashes.
passes_without_bug() { # bug
    local seed code
    for seed in 1 2 3; do
        code=0
        chaos --seed "$seed" ${faults_for[$1]} || code=$?
        ((code > 1)) || return "$code"
    done
    return 1
}

failed=0
report() {
    echo "$1 (after $((SECONDS - started)) s)"
    if [[ $1 == FAIL* ]]; then
        failed=1
        cat "$results/log"
    fi
}
for bug in "${@:-${!faults_for[@]}}"; do
    started=$SECONDS
    if is_detected "$bug"; then
        report "ok   $bug is detected: $found"
    else
        report "FAIL $bug is not detected"
    fi
    started=$SECONDS
    if passes_without_bug "$bug"; then
        report "ok   the same faults pass without $bug"
    else
        report "FAIL the same faults do not pass without $bug"
    fi
done
exit "$failed"
