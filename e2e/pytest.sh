#!/usr/bin/env bash
# Runs pytest on this project with its locked dependencies. All arguments are passed to pytest.
set -euo pipefail
cd "$(dirname "$0")"
exec "$(../tools/python-env.sh)/bin/pytest" "$@"
