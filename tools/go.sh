#!/usr/bin/env bash
# Usage: go.sh ARGUMENT...
#
# Runs go, or says what to install if Go is missing or too old. Debian 12's Go 1.19 would only
# report a syntax error in go.mod.
set -euo pipefail

MINOR_VERSION=27

version=$(go env GOVERSION 2>/dev/null || true)
if [[ $version =~ go1\.([0-9]+) ]] && ((BASH_REMATCH[1] >= MINOR_VERSION)); then
    exec go "$@"
fi
echo "go: install Go 1.$MINOR_VERSION or later: https://go.dev/dl" >&2
exit 1
