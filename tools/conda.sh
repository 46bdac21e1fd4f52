#!/usr/bin/env bash
# Usage: conda.sh PACKAGE VERSION
#
# Installs a package from conda-forge in the cache on first use, and prints its prefix.
set -euo pipefail

prefix=$("$(dirname "$0")/cache-dir.sh")/conda/$1-$2
if [[ ! -e $prefix/installed ]]; then
    if ! command -v micromamba >/dev/null; then
        echo "conda: $1 needs micromamba: see https://mamba.readthedocs.io" >&2
        exit 1
    fi
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$1=$2" >&2
    touch "$prefix/installed"
fi
echo "$prefix"
