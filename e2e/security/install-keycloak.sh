#!/usr/bin/env bash
# Prints the directory of Keycloak, which is downloaded from Maven and built on first use.
set -euo pipefail
# shellcheck source=../peers/peers.sh
. "$(dirname "$0")/../peers/peers.sh"

VERSION=26.7.3
home=$E2E_CACHE/keycloak-$VERSION
if [[ ! -d $home ]]; then
    command -v java >/dev/null && command -v mvn >/dev/null ||
        die "java (17 or newer) and mvn are required: apt-get install default-jdk-headless maven"
    echo "installing Keycloak $VERSION from Maven into $home" >&2
    mkdir -p "$E2E_CACHE"
    staged=$(mktemp -d "$E2E_CACHE/.keycloak.XXXXXX")
    trap 'rm -rf "$staged"' EXIT
    cd "$staged"
    # Maven's own `unpack` truncates the long file names in this archive.
    timeout 580 mvn -q -B dependency:copy -DoutputDirectory="$staged" \
        -Dartifact="org.keycloak:keycloak-quarkus-dist:$VERSION:tar.gz" </dev/null >&2 ||
        die "mvn could not fetch Keycloak $VERSION"
    tar -xzf ./*.tar.gz
    timeout 580 "keycloak-$VERSION/bin/kc.sh" build --db=dev-mem >&2 || die "kc.sh build failed"
    mv -T "keycloak-$VERSION" "$home" 2>/dev/null || [[ -d $home ]] # A concurrent run was first.
fi
echo "$home"
