#!/usr/bin/env bash
# Ensures that a Docker daemon is running. If none is and the user is root, starts one, after
# installing Docker with apt-get if necessary.
set -euo pipefail
cd "$(dirname "$0")"
docker info >/dev/null 2>&1 && exit
if [[ $(id -u) != 0 ]]; then
    echo "docker: no daemon is running: start Docker, or run this as root" >&2
    exit 1
fi
packages=(docker.io debootstrap iptables nftables busybox-static)
if ! command -v dockerd >/dev/null && command -v apt-get >/dev/null; then
    echo "docker: installing ${packages[*]}" >&2
    apt-get update -qq >/dev/null
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${packages[@]}" </dev/null >/dev/null
    docker info >/dev/null 2>&1 && exit
fi
command -v dockerd >/dev/null || {
    echo "docker: install Docker (https://docs.docker.com/engine/install)" >&2
    exit 1
}

state=$(../../tools/cache-dir.sh)/kubernetes
mkdir -p "$state"
options=()
limits=$(sed -n 's/^CapBnd:[[:space:]]*//p' /proc/self/status)
if ((((0x$limits >> 24) & 1) == 0)); then # CAP_SYS_RESOURCE
    install -m 755 node/runc-lesscaps "$state/runc-lesscaps"
    options=(--add-runtime "lesscaps=$state/runc-lesscaps" --default-runtime lesscaps)
fi
echo "docker: starting the daemon, log in $state/dockerd.log" >&2
setsid nohup dockerd "${options[@]}" >"$state/dockerd.log" 2>&1 </dev/null &
for _ in {1..120}; do
    docker info >/dev/null 2>&1 && exit
    sleep 0.5
done
tail -n 20 "$state/dockerd.log" >&2
exit 1
