#!/usr/bin/env bash
# Runs each fuzz target in fuzz/ for FUZZ_SECONDS (default 600) and stops at the first failure.
# `tools/fuzz.sh NAME...` runs only the named targets. The corpus is kept in the cache, so each run
# continues from the previous one. FUZZ_SANITIZER=address also checks the unsafe code of
# dependencies, but its overhead counts against the limits on time and memory.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=${FUZZ_SECONDS:-600}
fuzz=$(tools/tool.sh cargo-fuzz)
corpora=$(tools/cache-dir.sh)/fuzz

if (($#)); then
    targets=("$@")
else
    mapfile -t targets < <("$fuzz" list --fuzz-dir fuzz)
fi
if ((${#targets[@]} == 0)); then
    echo "fuzz: fuzz/ has no targets" >&2
    exit 1
fi

PREBUILT_ROCKSDB=$(tools/rocksdb.sh)
export PREBUILT_ROCKSDB

# cargo-fuzz passes -Zsanitizer. RUSTC_BOOTSTRAP enables it on the pinned stable toolchain, so no
# nightly is needed.
export RUSTC_BOOTSTRAP=1
# libFuzzer exits without deleting the data of the brokers that some targets start.
TMPDIR=$(mktemp -d)
export TMPDIR
trap 'rm -rf "$TMPDIR"' EXIT
for target in "${targets[@]}"; do
    export FUZZ_CORPUS=$corpora/$target
    mkdir -p "$FUZZ_CORPUS"
    echo "fuzz: $target for $seconds s"
    "$fuzz" run --fuzz-dir fuzz --dev --sanitizer "${FUZZ_SANITIZER:-none}" "$target" "$FUZZ_CORPUS" -- \
        -max_total_time="$seconds" -rss_limit_mb=2048 -timeout=150 -print_final_stats=1
done
echo "fuzz: ${#targets[@]} targets ran for $seconds s each without a failure"
