#!/usr/bin/env bash
# Builds the broker image from the compiled binaries and runs it with the restrictions of a hardened
# cluster: a non-root user, no capabilities, and a read-only root file system. Checks the image
# size, the user, producing and consuming with the bundled tools, configuration through the
# environment, a clean shutdown on SIGTERM, and that data survives a restart.
#
# Without a Docker daemon, root can run the same file system with chroot in new mount and PID
# namespaces. WITHOUT_DOCKER=1 forces that mode. PROGRAMS is the directory of the binaries (default:
# target/release).
set -euo pipefail
cd "$(dirname "$0")/../.."

IMAGE=millrace:test
LIMIT_MB=60
STOP_SECONDS=10
START_SECONDS=30

die() {
    echo "FAIL $*" >&2
    [[ ! -s ${scratch-}/log ]] || tail -n 20 "$scratch/log" >&2
    exit 1
}
ok() { echo "ok $*"; }

scratch=$(mktemp -d "${TMPDIR:-/tmp}/millrace-image.XXXXXX")
broker='' container=''
# A new named volume, as in README.md. Docker gives it the owner of the directory in the image.
volume=$(basename "$scratch")
cleanup() {
    if [[ -n $container ]]; then docker rm -f "$container" >/dev/null 2>&1 || true; fi
    if [[ ${runtime-} == docker ]]; then docker volume rm -f "$volume" >/dev/null 2>&1 || true; fi
    if [[ -n $broker ]]; then kill -9 "$broker" 2>/dev/null || true; fi
    rm -rf "$scratch"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

port=$(python3 -c 'import socket; s = socket.create_server(("127.0.0.1", 0)); print(s.getsockname()[1])')
address=127.0.0.1:$port
settings=(
    "MILLRACE_LISTENERS=PLAINTEXT://$address"
    "MILLRACE_ADVERTISED_LISTENERS=PLAINTEXT://$address"
    MILLRACE_METRICS_LISTENER= MILLRACE_CONTROL_LISTENER=
    MILLRACE_NUM_PARTITIONS=3
)
mkdir "$scratch/data" "$scratch/root"
chown 10001:10001 "$scratch/data" 2>/dev/null || chmod 777 "$scratch/data"

# --- The two runtimes, docker and chroot ---
#
# start_* sets `broker` to the broker's PID on the host. stop_* sets `code` to its exit code.

start_docker() {
    local variables=() setting
    for setting in "${settings[@]}"; do variables+=(--env "$setting"); done
    container=$(docker run --detach --network host --read-only --user 10001:10001 --cap-drop ALL \
        --security-opt no-new-privileges --volume "$volume:/var/lib/millrace" \
        "${variables[@]}" "$IMAGE")
    broker=$(docker inspect --format '{{.State.Pid}}' "$container")
}
tool_docker() { # name argument...
    local name=$1
    shift
    docker run --rm --interactive --network host --read-only --user 10001:10001 \
        --entrypoint "/opt/millrace/bin/$name" "$IMAGE" "$@"
}
stop_docker() {
    docker stop -t "$STOP_SECONDS" "$container" >/dev/null
    docker logs "$container" >"$scratch/log" 2>&1
    code=$(docker inspect --format '{{.State.ExitCode}}' "$container")
    docker rm "$container" >/dev/null
    container='' broker=''
}

start_chroot() {
    # The shell execs the broker, so that the broker is PID 1 as in a container.
    unshare --mount --pid --fork --propagation private sh -eu -c '
        scratch=$1
        shift
        mount --bind target/image/broker "$scratch/root"
        mount --bind "$scratch/data" "$scratch/root/var/lib/millrace"
        mount -o remount,bind,ro "$scratch/root"
        exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@" chroot --userspec=10001:10001 --groups=10001 "$scratch/root" \
            /opt/millrace/bin/millrace server /etc/millrace/server.properties
    ' sh "$scratch" "${settings[@]}" >"$scratch/log" 2>&1 </dev/null &
    unshare_pid=$!
    local deadline=$((SECONDS + START_SECONDS))
    until broker=$(tr -d ' ' <"/proc/$unshare_pid/task/$unshare_pid/children") && [[ -n $broker ]]; do
        ((SECONDS < deadline)) || die "the process did not start within $START_SECONDS s"
        sleep 0.05
    done
}
tool_chroot() { # name argument...
    local name=$1
    shift
    env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot --userspec=10001:10001 --groups=10001 \
        target/image/broker "/opt/millrace/bin/$name" "$@"
}
stop_chroot() {
    code=0
    kill -TERM "$broker"
    local deadline=$((SECONDS + STOP_SECONDS))
    while kill -0 "$broker" 2>/dev/null; do
        ((SECONDS < deadline)) || kill -9 "$broker"
        sleep 0.05
    done
    wait "$unshare_pid" || code=$?
    broker=
}

# --- The checks ---

start() {
    "start_$runtime"
    local deadline=$((SECONDS + START_SECONDS))
    until tool kafka-broker-api-versions.sh --bootstrap-server "$address" >/dev/null 2>&1; do
        kill -0 "$broker" 2>/dev/null || die "the broker exited during startup"
        ((SECONDS < deadline)) || die "the broker did not respond within $START_SECONDS s"
        sleep 0.1
    done
}
tool() { "tool_$runtime" "$@"; }
stop() {
    local started=$SECONDS
    "stop_$runtime"
    ((code == 0)) || die "the broker exited with code $code after SIGTERM"
    ok "the broker exits with code 0 on SIGTERM, after $((SECONDS - started)) s"
}
process_status() { awk -v name="$1:" '$1 == name { $1 = ""; print substr($0, 2) }' "/proc/$broker/status"; }
records() { # count
    tool kafka-console-consumer.sh --bootstrap-server "$address" --topic kept --from-beginning \
        --max-messages "$1" --timeout-ms 20000 2>/dev/null | sort
}

tools/image-root.sh
if [[ -z ${WITHOUT_DOCKER-} ]] && command -v docker >/dev/null && docker info >/dev/null 2>&1; then
    runtime=docker
    docker build --quiet --target broker-prebuilt --tag "$IMAGE" . >/dev/null
    bytes=$(docker image inspect --format '{{.Size}}' "$IMAGE")
    [[ $(docker image inspect --format '{{.Config.User}}' "$IMAGE") == 10001:10001 ]] ||
        die "the image's user is not 10001:10001"
elif (($(id -u) == 0)) && unshare --mount --pid --fork true 2>/dev/null; then
    runtime=chroot
    echo "not using Docker: running the image's files in a chroot, without testing the Dockerfile"
    mkdir -p target/image/broker/var/lib/millrace
    bytes=$(du -sb target/image/broker | cut -f 1)
else
    die "no Docker daemon is running and this user cannot chroot: start Docker or run as root"
fi

((bytes < LIMIT_MB * 1000 * 1000)) || die "the image is $bytes bytes, more than $LIMIT_MB MB"
ok "the image is $((bytes / 1000 / 1000)) MB"

start
[[ $(process_status Uid) == "10001 10001 10001 10001" ]] ||
    die "the broker runs as user $(process_status Uid)"
[[ $(process_status CapEff) == 0000000000000000 ]] ||
    die "the broker has capabilities: $(process_status CapEff)"
ok "the broker runs as user 10001 without capabilities"
[[ $(process_status NSpid) == *1 ]] ||
    die "the broker is not PID 1 in its namespace: $(process_status NSpid)"
awk '$5 == "/" && $6 !~ /(^|,)ro(,|$)/ { exit 1 }' "/proc/$broker/mountinfo" ||
    die "the root file system is writable"
ok "the broker is PID 1 and the root file system is read-only"
grep -q 'BEGIN CERTIFICATE' target/image/broker/etc/ssl/certs/ca-certificates.crt ||
    die "the image has no CA bundle"
ok "the image has a CA bundle"

tool kafka-topics.sh --bootstrap-server "$address" --create --topic kept >/dev/null
tool kafka-topics.sh --bootstrap-server "$address" --describe --topic kept |
    grep -q 'PartitionCount: 3' || die "MILLRACE_NUM_PARTITIONS=3 had no effect"
ok "a setting from the environment takes effect"
seq 1 1000 | tool kafka-console-producer.sh --bootstrap-server "$address" --topic kept
[[ $(records 1000) == "$(seq 1 1000 | sort)" ]] || die "consumed and produced records differ"
ok "the bundled tools produce and consume"
stop
start
[[ $(records 1000) == "$(seq 1 1000 | sort)" ]] || die "records were lost in a restart"
ok "a restart keeps the data"
stop
echo "image: all checks passed ($runtime)"
