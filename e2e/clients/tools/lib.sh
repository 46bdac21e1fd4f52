# Helpers that run Kafka's command line tools and check their output. The scripts in this directory
# source this file with the arguments BOOTSTRAP PEER.
# shellcheck disable=SC2034 # The variables are used by the scripts that source this file.

. "$(dirname "${BASH_SOURCE[0]}")/../../peers/peers.sh"
bootstrap=$1 peer=$2
server=(--bootstrap-server "$bootstrap")
run_id=tools-$(date +%s%N)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
passed=0 failed=0
TOOLS=org.apache.kafka.tools
TOOL_SECONDS=${TOOL_SECONDS:-120}

# Runs a tool and stores its stdout and stderr in $out and its exit code in $code. It uses a new
# shell because timeout cannot run a shell function.
run_tool() { # class argument...
    code=0
    out=$(timeout -k 5 "$TOOL_SECONDS" bash -c '. "$0"; kafka_tool "$@"' \
        "$PEERS_HOME/peers.sh" "$@" 2>&1) || code=$?
}

# Reports a check as passed if the previous command succeeded.
report() { # description
    if (($? == 0)); then
        passed=$((passed + 1))
        echo "ok $1"
    else
        failed=$((failed + 1))
        echo "FAIL $1: exit code $code, output:" \
            "$(tail -n 5 <<<"$out" | cut -c 1-300 | tr '\n\t' '| ')"
    fi
}

# Checks that a tool succeeds and that every pattern before `--` matches a line of its output.
expect_output() { # description pattern... -- class argument...
    local description=$1 patterns=() pattern status=0
    shift
    while [[ $1 != -- ]]; do patterns+=("$1") && shift; done
    shift
    run_tool "$@" </dev/null
    ((code == 0)) || status=1
    for pattern in "${patterns[@]}"; do grep -Eq -- "$pattern" <<<"$out" || status=1; done
    (exit $status)
    report "$description"
}

# Checks that a tool fails and that its output matches the pattern.
expect_error() { # description pattern class argument...
    local description=$1 pattern=$2
    shift 2
    run_tool "$@" </dev/null
    ((code != 0)) && grep -Eq -- "$pattern" <<<"$out"
    report "$description"
}

# Checks that $out equals the expected text.
expect_exact_output() { # description expected
    [[ $out == "$2" ]]
    report "$1"
}

finish() {
    echo "$passed checks passed, $failed failed"
    ((failed == 0 && passed > 0))
}
