#!/usr/bin/env bash
# Prints the directory of prometheus and promtool, which are unpacked from the Debian archive on
# first use. The package is not installed, because that would start a system service.
set -euo pipefail
# shellcheck source=../peers/peers.sh
. "$(dirname "$0")/../peers/peers.sh"

home=$E2E_CACHE/prometheus
if [[ ! -d $home ]]; then
    command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null ||
        die "apt-get and dpkg-deb are required; or put prometheus and promtool in $home/usr/bin"
    echo "unpacking Prometheus into $home" >&2
    mkdir -p "$E2E_CACHE"
    staged=$(mktemp -d "$E2E_CACHE/.prometheus.XXXXXX")
    trap 'rm -rf "$staged"' EXIT
    cd "$staged"
    unpack() { # package
        timeout 200 apt-get download -q "$1" </dev/null >&2 ||
            die "apt-get could not download $1: run apt-get update and try again"
        dpkg-deb -x "$1"_*.deb root
    }
    unpack prometheus
    # Releases after Debian 12 package promtool separately.
    [[ -x root/usr/bin/promtool ]] || unpack promtool
    mv -T root "$home" 2>/dev/null || [[ -d $home ]] # A concurrent run was first.
fi
echo "$home/usr/bin"
