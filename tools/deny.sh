#!/usr/bin/env bash
# Checks the dependencies against deny.toml. Licenses, sources and bans are always checked. Security
# advisories need a database from a git repository outside the registry; if it cannot be fetched,
# that check is skipped with a warning.
set -euo pipefail
cd "$(dirname "$0")/.."

deny=$(tools/tool.sh cargo-deny)
run=("$deny" --locked --workspace --all-features)

"${run[@]}" check --hide-inclusion-graph bans licenses sources

export GIT_TERMINAL_PROMPT=0
if output=$(timeout 120 "${run[@]}" fetch db 2>&1 </dev/null); then
    "${run[@]}" check --disable-fetch advisories
else
    echo "$output" | sed -n 's/^\(fatal\|error\): /advisories: /p' >&2
    echo "advisories: NOT CHECKED: cannot fetch the database; run 'make check' with network access" >&2
fi
