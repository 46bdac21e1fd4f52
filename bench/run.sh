#!/usr/bin/env bash
# Runs a benchmark on the binaries in PROGRAMS, by default those of `make build`.
#
#   bench/run.sh --help         lists the benchmarks
#   bench/run.sh NAME --help    describes a benchmark and its options
set -euo pipefail
repository=$(cd "$(dirname "$0")/.." && pwd)
environment=$("$repository/tools/python-env.sh")
export PYTHONPATH=$repository:$repository/e2e
export PROGRAMS=${PROGRAMS:-${CARGO_TARGET_DIR:-target}/release}
exec "$environment/bin/python" -m bench "$@"
