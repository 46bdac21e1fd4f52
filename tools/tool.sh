#!/usr/bin/env bash
# Prints the path of a development tool (`tools/tool.sh cargo-deny`), installing it first if needed.
# It comes from conda-forge if tools/conda.sh works. Otherwise cargo compiles it, which takes
# minutes. Each version has its own directory in the cache, so other projects' tools are unaffected
# and all clones share it.
set -euo pipefail
cd "$(dirname "$0")/.."

# The versions are the latest that conda-forge has, because compiling newer ones would slow the first
# `make test` by minutes.
name=$1
is_on_conda_forge=true
case $name in
cargo-deny) version=0.19.0 ;;
cargo-fuzz) version=0.13.2 is_on_conda_forge=false ;;
cargo-nextest) version=0.9.132 ;;
lychee) version=0.23.0 ;;
mdbook) version=0.5.2 ;;
*)
    echo "tool: no version of $name is pinned in tools/tool.sh" >&2
    exit 1
    ;;
esac

if $is_on_conda_forge && tools/conda.sh --available && prefix=$(tools/conda.sh "$name" "$version"); then
    echo "$prefix/bin/$name"
    exit
fi

root=$(tools/cache-dir.sh)/tools/$name-$version
if [[ ! -x $root/bin/$name ]]; then
    echo "tool: building $name $version into $root" >&2
    mkdir -p "$root"
    scratch=$(mktemp -d "$root/build.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    # These tools run only briefly, so skip optimization. An optimized cargo-deny takes minutes to
    # build.
    export CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16
    export CARGO_PROFILE_RELEASE_DEBUG=false CARGO_TARGET_DIR=$scratch
    log=$scratch/log
    cargo install --quiet --locked --root "$root" --version "=$version" "$name" </dev/null >"$log" 2>&1 || {
        cat "$log" >&2
        echo "tool: $name $version could not be built" >&2
        exit 1
    }
fi
echo "$root/bin/$name"
