#!/usr/bin/env bash
# Usage: maven-archive.sh GROUP:ARTIFACT:VERSION:TYPE[:CLASSIFIER]
#
# Unpacks a zip or tar.gz distribution from Maven into the cache on first use, and prints its
# directory.
set -euo pipefail
# shellcheck source=peers.sh
. "$(dirname "$0")/peers.sh"

IFS=: read -r _ artifact version type _ <<<"$1"
home=$E2E_CACHE/$artifact-$version
if [[ ! -d $home ]]; then
    command -v java >/dev/null && command -v mvn >/dev/null ||
        die "java (17 or newer) and mvn are required: apt-get install default-jdk-headless maven"
    echo "installing $1 from Maven into $home" >&2
    mkdir -p "$E2E_CACHE"
    staged=$(mktemp -d "$E2E_CACHE/.$artifact.XXXXXX")
    trap 'rm -rf "$staged"' EXIT
    cd "$staged"
    timeout 580 mvn -q -B dependency:copy -DoutputDirectory="$staged" \
        -Dartifact="$1" </dev/null >&2 ||
        die "mvn could not fetch $1"
    if [[ $type == zip ]]; then jar -xf ./*.zip; else tar -xzf ./*.tar.gz; fi
    chmod -R u+x ./*/bin
    mv -T ./*/ "$home" 2>/dev/null || [[ -d $home ]] # A concurrent run was first.
fi
echo "$home"
