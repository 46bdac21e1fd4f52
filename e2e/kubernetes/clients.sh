#!/usr/bin/env bash
# Builds a Docker image with the clients of e2e/clients and e2e/chaos, and prints its name.
# The image has these commands:
#
#   client-tests-java BOOTSTRAP          the Java tests of e2e/clients
#   client-tests-librdkafka BOOTSTRAP    the Python tests
#   client-tests-sarama BOOTSTRAP        the Go tests
#   chaos-external BOOTSTRAP [OPTION...] e2e/chaos/external.py
#
# The clients, their runtimes and their shared libraries are copied from this machine to the same
# paths, so no registry is needed. The tag is a hash of the inputs, and an existing image is reused.
set -euo pipefail
CLIENTS_HOME=$(cd "$(dirname "${BASH_SOURCE[0]}")/../clients" && pwd)
CHAOS_HOME=$CLIENTS_HOME/../chaos
. "$CLIENTS_HOME/../peers/peers.sh"
. "$CLIENTS_HOME/install.sh"
. "$CHAOS_HOME/namespaces.sh"

exec 3>&1 >&2
export_system kafka
export_clients
classes=$(java_classes) sarama=$(go_program sarama)
java_home=$(java -XshowSettings:properties -version 2>&1 | sed -n 's/^ *java.home = //p')
python=$("$PYTHON_LIBRDKAFKA" -c 'import sys; print(sys.base_prefix)')

environments=()
for program in "$PYTHON_LIBRDKAFKA" "$PYTHON_KAFKA_PYTHON" "$PYTHON_AIOKAFKA"; do environments+=("${program%/bin/python}"); done
directories=("$REPOSITORY"/e2e/{clients,chaos,peers} "$KAFKA_JARS" "$classes" "$CHAOS_CLASSES" "$sarama" "${environments[@]}")
key=$({
    printf '%s\n' "${directories[@]}" "$java_home" "$python"
    cat "$0"
    find "$REPOSITORY"/e2e/{clients,chaos,peers} -name '*.py' | sort | xargs cat
} | sha256sum | cut -c 1-12)
image=e2e.local/clients:$key
if docker image inspect "$image" >/dev/null 2>&1; then
    echo "$image" >&3
    exit
fi

work=$(mktemp -d "${TMPDIR:-/tmp}/millrace-image.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{tmp,usr/local/bin}
add_command() { # name script
    printf '#!/bin/sh\n%s\n' "$2" >"$work/usr/local/bin/$1"
    chmod 755 "$work/usr/local/bin/$1"
}
logging=-Dlog4j2.configurationFile=$PEERS_HOME/log4j2-tools.yaml
add_command java "exec $java_home/bin/java \"\$@\""
add_command client-tests-java "exec java -Xmx256M -XX:+UseSerialGC $logging -cp '$classes:$KAFKA_JARS/*' Clients \"\$1\" millrace"
add_command client-tests-librdkafka "exec $PYTHON_LIBRDKAFKA $CLIENTS_HOME/librdkafka/clients.py \"\$1\" millrace"
add_command client-tests-sarama "exec $sarama \"\$1\" millrace"
add_command chaos-external "export $(for name in KAFKA_JARS CHAOS_CLASSES PYTHON_LIBRDKAFKA PYTHON_KAFKA_PYTHON PYTHON_AIOKAFKA; do printf '%s=%q ' "$name" "${!name}"; done)
exec $PYTHON_LIBRDKAFKA $REPOSITORY/e2e/chaos/external.py \"\$@\""

# The shared libraries that the programs link against. The NSS modules, which libc loads at run
# time, are added below.
libraries=$(find "$java_home" "$python" "${environments[@]}" /bin/sh -type f,l \
    \( -name '*.so*' -o -perm -u+x \) -print0 | { xargs -0 ldd 2>/dev/null || true; } |
    grep -o '/[^ ]*lib[^ ]*\.so[^ :]*' | sort -u)
echo "kubernetes: packing the clients" >&2
# Dereference symbolic links, so that every path works in the image without its link target.
# shellcheck disable=SC2046 # The library lists are split into words on purpose.
tar -C / -ch --owner=0 --group=0 --mode=a+rX --exclude=jmods --exclude='src.zip' \
    --exclude='python-*/lib64' --exclude=__pycache__ --exclude="$python/lib/*/test" \
    "${directories[@]}" "$java_home" "$python/bin" "$python/lib" /bin/sh $libraries \
    $(ls /lib/*/libnss_{dns,files}.so.2 2>/dev/null) 2>"$work/log" |
    tar -C "$work" -x || {
    cat "$work/log"
    exit 1
}
rm "$work/log"
chmod 1777 "$work/tmp"
tar -C "$work" --owner=0 --group=0 -c . |
    docker import --change 'ENV PATH=/usr/local/bin:/bin' --change 'USER 10001' - "$image" >/dev/null
echo "$image" >&3
