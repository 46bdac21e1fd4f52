#!/usr/bin/env bash
# Usage: unshare --mount boot.sh DIRECTORY ARTIFACTS
#
# Boots systemd in a container without a network, until the container is killed. The container has
# the host's installed packages through overlays, but none of its enabled services. It lacks the
# host's /opt and its loader's configuration, so programs find only the distribution's libraries.
# All writes go to DIRECTORY, and ARTIFACTS appears as /artifacts.
set -euo pipefail
umask 022
cd "$1"

for path in usr var/lib/dpkg; do
    mkdir -p {root,upper,work}/$path
    mount -t overlay -o "lowerdir=/$path,upperdir=upper/$path,workdir=work/$path" overlay root/$path
done
mkdir -p root/{etc/apt/{apt.conf,preferences}.d,root,var/{cache,lib,log}/apt}
cp -P /bin /sbin /lib* root
cp -a /etc/{alternatives,group,login.defs,nsswitch.conf,os-release,passwd} root/etc
echo '127.0.0.1 localhost' >root/etc/hosts
systemd-id128 new >root/etc/machine-id
# Docker's base images have this file, which forbids packages to start and stop services.
rm -f root/usr/sbin/policy-rc.d

# systemd manages all cgroups below its own, so it needs a cgroup that the host does not use.
cgroups=()
for hierarchy in /sys/fs/cgroup{,/systemd,/unified}; do
    if [[ -e $hierarchy/cgroup.procs ]]; then
        cgroups+=("$hierarchy/millrace-test-$$")
    fi
done
mkdir "${cgroups[@]}"
trap 'find "${cgroups[@]}" -type d -delete' EXIT
# Keeps the locks of systemd-nspawn apart from those of other containers.
mount -t tmpfs tmpfs /run
(
    for cgroup in "${cgroups[@]}"; do echo 0 >"$cgroup/cgroup.procs"; done
    exec systemd-nspawn --directory=root --bind-ro="$2:/artifacts" --private-network \
        --keep-unit --register=no --link-journal=no --console=read-only \
        --rlimit="NOFILE=1024:$(ulimit -Hn)" --boot systemd.unit=basic.target
)
