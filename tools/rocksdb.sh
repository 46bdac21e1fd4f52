#!/usr/bin/env bash
# Prints the value for PREBUILT_ROCKSDB, which broker/rocksdb/build reads: the prefix of
# conda-forge's RocksDB, installed on first use. Prints nothing if that library is not available, and
# RocksDB is then compiled from source. A value that is already set is kept, even an empty one.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ -n ${PREBUILT_ROCKSDB+set} ]]; then
    echo "$PREBUILT_ROCKSDB"
    exit
fi
[[ $(uname) == Linux ]] || exit 0

if ! tools/conda.sh --available; then
    compgen -G "$(tools/cache-dir.sh)/rocksdb-*/librocksdb.a" >/dev/null ||
        echo "rocksdb: compiling from source; installing micromamba would save about four minutes" >&2
    exit
fi

# The version of the bindings ends with RocksDB's, as in 0.19.0+11.8.1.
version=$(sed -n '/^name = "librocksdb-sys"$/{n;s/.*+\(.*\)"/\1/p;}' Cargo.lock)
tools/conda.sh rocksdb "$version" ||
    echo "rocksdb: cannot install $version from conda-forge; compiling it from source" >&2
