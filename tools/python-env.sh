#!/usr/bin/env bash
# Prints the path of a Python virtual environment with the packages of e2e/requirements.lock.
# The environment is created in the cache on first use, and again whenever the lock file changes.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/deps.sh python >&2
key=$({ python3 --version && cat e2e/requirements.lock; } | cksum | cut -d ' ' -f 1)
environment=$(tools/cache-dir.sh)/python/$key
if [[ ! -e $environment/complete ]]; then
    echo "python: installing e2e/requirements.lock into $environment" >&2
    python3 -m venv --clear "$environment" >&2
    "$environment/bin/pip" install --quiet --disable-pip-version-check --require-hashes \
        --requirement e2e/requirements.lock >&2
    touch "$environment/complete"
fi
echo "$environment"
