#!/usr/bin/env bash
# Usage: gcc=$(tools/gcc.sh) && PATH=$gcc:$PATH
#
# Installs GCC from conda-forge in the cache, for a Linux distribution whose own GCC is too old, and
# prints a directory with its commands.
set -euo pipefail
cd "$(dirname "$0")/.."

GCC_VERSION=16
machine=$(uname -m)
prefix=$(tools/conda.sh "gxx_impl_linux-${machine/x86_64/64}" $GCC_VERSION)

# By default this compiler sees only conda-forge's headers and libraries, and not the system's.
mkdir -p "$prefix/commands"
for name in cc c++ gcc g++; do
    printf '#!/bin/sh\nexec "%s" --sysroot=/ "$@"\n' "$prefix/bin/$machine-conda-linux-gnu-$name" \
        >"$prefix/commands/$name"
    chmod +x "$prefix/commands/$name"
done
echo "$prefix/commands"
