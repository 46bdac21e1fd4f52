#!/usr/bin/env bash
# Installs the clients of the chaos suite and runs it.
#
#   tools/chaos.sh [OPTION...]         runs e2e/chaos/run.sh against Millrace
#   tools/chaos.sh injected [BUG...]   runs e2e/chaos/injected_bugs.sh
#
# A run that ends without a verdict, because the driver's client library crashed, is retried twice.
set -euo pipefail
cd "$(dirname "$0")/.."

e2e/clients/run.sh install --only java,librdkafka,kafka-python,aiokafka
if [[ ${1-} == injected ]]; then
    exec e2e/chaos/injected_bugs.sh "${@:2}"
fi
for retries in 2 1 0; do
    code=0
    e2e/chaos/run.sh millrace "$@" || code=$?
    # 0 and 1 are verdicts. 130 and 143 mean that the run was interrupted.
    ((code > 1 && code != 130 && code != 143)) || exit "$code"
    echo "chaos: exited with $code before a verdict; $retries retries left" >&2
done
exit "$code"
