#!/usr/bin/env bash
# Prints the cache directory shared by all clones, which holds the RocksDB library and the installed
# tools. broker/rocksdb/build/source.rs must choose the same directory.
set -euo pipefail

if [[ -n ${MILLRACE_CACHE_DIR-} ]]; then
    echo "$MILLRACE_CACHE_DIR"
elif [[ -n ${XDG_CACHE_HOME-} ]]; then
    echo "$XDG_CACHE_HOME/millrace"
else
    echo "${HOME:?set HOME or MILLRACE_CACHE_DIR}/.cache/millrace"
fi
