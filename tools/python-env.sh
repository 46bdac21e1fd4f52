#!/usr/bin/env bash
# Prints the path of a Python virtual environment with the packages of e2e/requirements.lock.
# The environment is created in the cache on first use, and again whenever the lock file or the
# interpreter changes.
set -euo pipefail
cd "$(dirname "$0")/.."

python=$(tools/python.sh)
key=$({ echo "$python" && cat e2e/requirements.lock; } | cksum | cut -d ' ' -f 1)
environment=$(tools/cache-dir.sh)/python/$key

# Commands that run in parallel may ask for the same environment.
if [[ ! -e $environment/complete ]] && command -v flock >/dev/null; then
    mkdir -p "$(dirname "$environment")"
    exec 9>"$environment.lock"
    flock 9
fi

if [[ ! -e $environment/complete ]]; then
    echo "python: installing e2e/requirements.lock into $environment" >&2
    "$python" -m venv --clear "$environment" >&2
    "$environment/bin/pip" install --quiet --disable-pip-version-check --require-hashes \
        --requirement e2e/requirements.lock >&2
    touch "$environment/complete"
fi
echo "$environment"
