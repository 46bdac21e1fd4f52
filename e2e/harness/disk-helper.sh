#!/usr/bin/env bash
# Owns the loop device, the mount and the limits of one Disk of disk.py.
#
# It reads one command from each line, and prints its exit code. It cleans up when its input closes,
# which also happens if the test is killed, and no freeze or limit can follow that clean-up.
trap '' HUP INT TERM PIPE
image=$1 directory=$2 direct_io=$3
cgroup=

device=$(losetup --find --show --direct-io="$direct_io" "$image") || exit
number=$(<"/sys/block/${device#/dev/}/dev")

is_cgroup_v2() {
    [[ -n $cgroup && -e $cgroup/io.max ]]
}

is_mounted() {
    [[ $(findmnt --noheadings --output SOURCE --mountpoint "$directory") == "$device" ]]
}

limit() { # bytes and writes per second, or 0 for no limit
    if is_cgroup_v2; then
        echo "$number wbps=${1/#0/max} wiops=${2/#0/max}" >"$cgroup/io.max"
    else
        echo "$number $1" >"$cgroup/blkio.throttle.write_bps_device" &&
            echo "$number $2" >"$cgroup/blkio.throttle.write_iops_device"
    fi
}

while read -r command first second; do
    case $command in
    mount) mount "$device" "$directory" ;;
    unmount) umount "$device" ;;
    freeze | unfreeze) is_mounted && fsfreeze "--$command" "$directory" ;;
    cgroup) mkdir -p "$first" && cgroup=$first ;;
    limit) limit "$first" "$second" ;;
    *) false ;;
    esac
    echo $?
done

# A limit would otherwise apply to the next user of the loop device.
if [[ -n $cgroup ]]; then limit 0 0; fi
if is_mounted; then
    fsfreeze --unfreeze "$directory" 2>/dev/null
    umount --lazy "$directory"
fi
# The kernel defers this until the last file is closed.
losetup --detach "$device"
if is_cgroup_v2; then rmdir "$cgroup"; fi
