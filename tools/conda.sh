#!/usr/bin/env bash
# Usage: conda.sh PACKAGE VERSION | --available
#
# Installs a package from conda-forge in the cache on first use, and prints its prefix. This needs
# micromamba, mamba or conda. With --available, the exit code tells whether one is installed.
set -euo pipefail

installer=$(command -v micromamba || command -v mamba || command -v conda || true)
if [[ $1 == --available ]]; then
    [[ -n $installer ]]
    exit
fi

packages=$("$(dirname "$0")/cache-dir.sh")/conda
prefix=$packages/$1-$2

# Suites that run in parallel may ask for the same package.
if [[ ! -e $prefix/installed ]] && command -v flock >/dev/null; then
    mkdir -p "$packages"
    exec 9>"$prefix.lock"
    flock 9
fi

if [[ ! -e $prefix/installed ]]; then
    if [[ -z $installer ]]; then
        echo "conda: $1 needs micromamba, mamba or conda: see https://mamba.readthedocs.io" >&2
        exit 1
    fi
    echo "conda: installing $1 $2 from conda-forge" >&2
    rm -rf "$prefix"
    "$installer" create --quiet --yes --prefix "$prefix" \
        --override-channels --channel conda-forge "$1=$2" >&2
    touch "$prefix/installed"
fi
echo "$prefix"
