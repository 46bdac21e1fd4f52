#!/usr/bin/env bash
# Usage: run.sh [demo]
#
# Runs one broker and the gateway on loopback in the foreground. `demo` adds Connect and an example
# shop (docs/getting-started/demo.md). All programs stop on Ctrl-C or SIGTERM, or when one of them
# exits.
#
# DATA      the broker's log directory (default: ./millrace-data, or ./millrace-demo)
# PROGRAMS  the directory with the binaries (default: target/debug)
# BUILD     a shell command that builds the programs named by --bin options. If it is set, each
#           program is built just before it starts, so the broker serves while the others compile.
set -euo pipefail
cd "$(dirname "$0")/.."

case $* in
'') is_demo=false DATA=${DATA:-$PWD/millrace-data} ;;
demo) is_demo=true DATA=${DATA:-$PWD/millrace-demo} ;;
*) echo "usage: tools/run.sh [demo]" >&2 && exit 2 ;;
esac
PROGRAMS=${PROGRAMS:-${CARGO_TARGET_DIR:-$PWD/target}/debug}
BUILD=${BUILD-}
BROKER=localhost:9092
METRICS=localhost:9644
REST=localhost:8082
REGISTRY=localhost:8081
CONNECT=localhost:8083
START_SECONDS=120
# In the order of stopping, so that the gateway can still commit offsets and leave its groups.
pids=()
name_by_pid=()
build_pid=
export MILLRACE_LOG=${MILLRACE_LOG:-warn}

fail() {
    echo "run: $*" >&2
    exit 1
}

progress() {
    printf '[%d:%02d] %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"
}

connect() { exec 3<>"/dev/tcp/${1%:*}/${1#*:}"; } # host:port

is_ready() ( # host:port/path
    connect "${1%/*}" || exit
    printf 'GET /%s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n' "${1#*/}" "${1%/*}" >&3
    read -r -t 2 _ status _ <&3 && [[ $status == 200 ]]
) 2>/dev/null

check_running() {
    local pid code=0
    for pid in ${pids[@]+"${pids[@]}"}; do
        kill -0 "$pid" 2>/dev/null && continue
        wait "$pid" || code=$?
        fail "the ${name_by_pid[$pid]} exited with code $code"
    done
}

# Job control gives each command its own process group, so that Ctrl-C reaches only this script.
# Ignoring SIGTTOU lets the command write to the terminal from there.
in_background() { # command...
    set -m
    (trap '' TTOU && exec "$@") </dev/null &
    set +m
}

# The build runs in the background, because Bash handles no signal during a foreground command.
run_build() { # description command...
    [[ -n $BUILD ]] || return 0
    progress "Building $1"
    in_background "${@:2}"
    build_pid=$!
    while kill -0 "$build_pid" 2>/dev/null; do
        check_running
        sleep 0.2
    done
    build_pid=
    wait $!
}

build() { # description program...
    local program
    run_build "$1" bash -c "$BUILD $(printf -- '--bin %s ' "${@:2}")" || fail "cannot build $1"
    for program in "${@:2}"; do
        [[ -x $PROGRAMS/$program ]] || fail "$PROGRAMS/$program is missing: run make programs"
    done
}

# Another process on one of the ports would pass for ours in the readiness check.
check_unused() { # host:port...
    local address
    for address; do
        ! (connect "$address") 2>/dev/null || fail "$address is in use by another process"
    done
}

spawn() { # name command...
    in_background "${@:2}"
    pids=("$!" ${pids[@]+"${pids[@]}"})
    name_by_pid[$!]=$1
}

start() { # name host:port/path command...
    local deadline=$((SECONDS + START_SECONDS))
    check_unused "${2%/*}"
    spawn "$1" "${@:3}"
    until is_ready "$2"; do
        check_running
        ((SECONDS < deadline)) || fail "the $1 is not ready after $START_SECONDS s"
        sleep 0.1
    done
}

stop_all() {
    trap '' HUP INT TERM
    [[ -z $build_pid ]] || kill -TERM -- "-$build_pid" 2>/dev/null || true
    local pid
    for pid in ${pids[@]+"${pids[@]}"}; do
        kill -TERM "$pid" 2>/dev/null && wait "$pid" || true
    done
}

check_unused $BROKER $METRICS $REST $REGISTRY
console_options=(--override "broker.metrics.urls=http://$METRICS/metrics")
if $is_demo; then
    check_unused $CONNECT
    console_options+=(--override "connect.demo.url=http://$CONNECT")
    console_options+=(--override broker.metrics.interval.ms=5000)
fi

trap 'exit 0' HUP INT TERM
trap stop_all EXIT

build "the broker" millrace
start broker $METRICS/readyz "$PROGRAMS/millrace" server config/kraft/server.properties \
    --override listeners=PLAINTEXT://$BROKER --override advertised.listeners=PLAINTEXT://$BROKER \
    --override millrace.metrics.listener=$METRICS --override "log.dirs=$DATA"
progress "The broker is ready on $BROKER"

# The gateway embeds the console, and serves its APIs without it too.
console=http://$REST
run_build "the console" tools/console.sh build || console="not built; see the error above"
build "the gateway" millrace-gateway
start gateway $REST/readyz "$PROGRAMS/millrace-gateway" config/gateway.properties \
    --override bootstrap.servers=$BROKER --override listeners=http://$REST \
    --override schema.registry.listeners=http://$REGISTRY "${console_options[@]}"
progress "The gateway is ready on http://$REST"

build "the command-line tools" millracectl millrace-tools
if $is_demo; then
    build Connect millrace-connect
    # The topics must exist before Connect starts, or it would create some with default settings.
    "$PROGRAMS/millracectl" demo --bootstrap-server $BROKER --setup-only >/dev/null
    start "Connect worker" $CONNECT/health "$PROGRAMS/millrace-connect" \
        examples/demo/local-worker.properties examples/demo/click-archive.properties
    spawn shop "$PROGRAMS/millracectl" demo --bootstrap-server $BROKER
fi

cat <<END

  Kafka clients    $BROKER
  Console          $console
  REST API         http://$REST
  Schema registry  http://$REGISTRY
  Data             $DATA

Try this in another terminal: bin/millracectl -b $BROKER cluster health

END
if [[ $PROGRAMS == */debug ]]; then
    echo "This quick build is not for measuring; add RELEASE=1 for the optimized programs."
fi
if $is_demo; then
    echo "Open the console to see the shop. It sends a few bad clicks, of which Connect warns here."
    echo "Ctrl-C stops the demo."
else
    echo "Ctrl-C stops the broker and the gateway."
fi
# Polling works with the Bash 3 of macOS, which lacks `wait -n`.
while sleep 0.5; do check_running; done
