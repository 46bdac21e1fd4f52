#!/usr/bin/env bash
# run.sh [SUITE...]: tests the chart and the CRDs, then runs suites from suites/ on the
# kind cluster of cluster.sh. The default suites are "install" and "changes".
#
# The images are built from the binaries in PROGRAMS (default: target/release). The cluster is
# stopped at the end and reused by the next run; KEEP=1 leaves it running.
set -euo pipefail
cd "$(dirname "$0")"

(($#)) || set -- install changes

node/programs.sh helm kubectl etcd kube-apiserver >/dev/null
./chart.sh
./definitions.py

./docker.sh
trap '[[ -n ${KEEP-} ]] || ./cluster.sh stop' EXIT
./cluster.sh up
images=$(../../tools/images.sh)
export BROKER_IMAGE=${images%%$'\n'*} OPERATOR_IMAGE=${images##*$'\n'}
./cluster.sh load "$BROKER_IMAGE" "$OPERATOR_IMAGE"
eval "$(./cluster.sh env)"
# An operator from an earlier run would keep its old binary, because the image tag is the same.
kubectl delete pods --namespace millrace-system --all >/dev/null

failed=()
for suite in "$@"; do
    echo "== $suite"
    export RESULTS=$PWD/../../target/kubernetes/$suite
    rm -rf "$RESULTS" && mkdir -p "$RESULTS"
    python3 "suites/$suite.py" || failed+=("$suite")
done
if ((${#failed[@]})); then
    printf 'kubernetes: failed: %s\n' "${failed[@]}" >&2
    exit 1
fi
echo "kubernetes: all suites passed"
