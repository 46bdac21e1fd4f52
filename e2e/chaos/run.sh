#!/usr/bin/env bash
# Usage: run.sh kafka|millrace [--seconds N] [--nodes N] [--seed S] [--faults NAME=WEIGHT,...]
#               [--only NAME,...] [--majority P] [--target-count N] [--load MB]
#               [--override NAME=VALUE] [--workload records|transactions]
#
# Runs a local cluster of three or more nodes with clients from several libraries. For N seconds
# (default 300) a nemesis kills and pauses nodes, partitions the network, fills and wipes disks, and
# moves replicas. The seed determines the sequence of faults. The clients' history is then checked
# for lost, duplicated, reordered and skipped records, and for reads of uncommitted records. With
# --workload transactions, the clients use transactions, which must be atomic and must not hang.
#
# Exit code: 0 if all checks pass, 1 if a check fails, 2 if the test could not run.
#
# Environment:
#   MILLRACE, TOOLS  the binaries to test (default: millrace and millrace-tools in target/release)
#   RESULTS          directory for the report, the history and the logs (default: a temporary
#                    directory, which is removed if the test passes)
#   KEEP=1           keeps the nodes' data in the results directory
#   MEMBERS_DEBUG    librdkafka debug contexts for group members, such as cgrp; see clients.log
set -euo pipefail

CHAOS_HOME=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$CHAOS_HOME/../peers/peers.sh"
. "$CHAOS_HOME/../clients/install.sh"
. "$CHAOS_HOME/namespaces.sh"
system=${1-}
[[ $system == kafka || $system == millrace ]] ||
    die "usage: run.sh kafka|millrace [--seconds N] [--nodes N] [--seed S] ..."
export_system "$system"

kept=${RESULTS-}
results=$(realpath -m "${RESULTS:-$(mktemp -d "${TMPDIR:-/tmp}/millrace-chaos.XXXXXX")}")
[[ ! -e $results/history ]] || die "$results is from an earlier run: set RESULTS to a new directory"
running='' passed=''
cleanup() {
    end_running
    if [[ -n $passed && -z $kept ]]; then
        rm -rf "$results"
    else
        [[ -n ${KEEP-} ]] || rm -rf "$results"/nodes/*/volume "$results"/nodes/*/volume.img
        echo "results: $results"
    fi
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

export_clients
# Test the checker first: a broken checker could accept any history.
output=$(cd "$CHAOS_HOME" && python3 -m unittest discover -q 2>&1) ||
    die "the unit tests of the history checker failed: $output"
in_namespaces "$PYTHON_LIBRDKAFKA" "$CHAOS_HOME/chaos.py" "$@" --results "$results" &
running=$!
code=0
wait "$running" || code=$?
running=
((code)) || passed=1
exit "$code"
