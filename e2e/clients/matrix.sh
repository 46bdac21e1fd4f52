#!/usr/bin/env bash
# Runs every client against Apache Kafka and Millrace, then updates the table in docs/clients.md.
# This takes about 40 minutes on two cores. See run.sh for how the Millrace binary is chosen.
#
# RESULTS is the file that collects each client's result. It is cleared first, unless ONLY is set to
# a list of clients. In that case only those clients run, and the other rows of the table come from
# the results already in the file.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
unset CHECKS # The table counts all checks.
export RESULTS=${RESULTS:-$(mktemp "${TMPDIR:-/tmp}/millrace-matrix.XXXXXX")}
[[ -n ${ONLY-} ]] || : >"$RESULTS"
code=0
for peer in kafka millrace; do
    ./run.sh "$peer" --only "${ONLY:-all}" || code=1
done
if ((code != 0)); then
    echo "matrix: a client failed; docs/clients.md was not updated (results: $RESULTS)" >&2
    exit 1
fi
python3 matrix.py "$RESULTS" ../../docs/clients.md
echo "updated docs/clients.md (results: $RESULTS)"
