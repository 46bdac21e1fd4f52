#!/usr/bin/env bash
# e2e/kubernetes/clients.sh: makes an image of the clients that e2e/clients and e2e/chaos run on this machine, as they are here, and prints its name.
#
#   statements-java BOOTSTRAP, statements-librdkafka BOOTSTRAP, statements-sarama BOOTSTRAP   what e2e/clients states, by Java, Python and Go
#   chaos-beside BOOTSTRAP [OPTION...]                                                        e2e/chaos/beside.py
#
# It has their folders and runtimes under the same paths, and the libraries that these load: no registry is needed. The image stays in Docker,
# under a name that changes with what it is made of.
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
folders=("$REPOSITORY"/e2e/{clients,chaos,peers} "$KAFKA_JARS" "$classes" "$CHAOS_CLASSES" "$sarama" "${environments[@]}")
key=$({
    printf '%s\n' "${folders[@]}" "$java_home" "$python"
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
command_of() { # name line...
    printf '#!/bin/sh\n%s\n' "$2" >"$work/usr/local/bin/$1"
    chmod 755 "$work/usr/local/bin/$1"
}
logging=-Dlog4j2.configurationFile=$PEERS_HOME/log4j2-tools.yaml
command_of java "exec $java_home/bin/java \"\$@\""
command_of statements-java "exec java -Xmx256M -XX:+UseSerialGC $logging -cp '$classes:$KAFKA_JARS/*' Clients \"\$1\" millrace"
command_of statements-librdkafka "exec $PYTHON_LIBRDKAFKA $CLIENTS_HOME/librdkafka/clients.py \"\$1\" millrace"
command_of statements-sarama "exec $sarama \"\$1\" millrace"
command_of chaos-beside "export $(for name in KAFKA_JARS CHAOS_CLASSES PYTHON_LIBRDKAFKA PYTHON_KAFKA_PYTHON PYTHON_AIOKAFKA; do printf '%s=%q ' "$name" "${!name}"; done)
exec $PYTHON_LIBRDKAFKA $REPOSITORY/e2e/chaos/beside.py \"\$@\""

# What programs and libraries load, and what the C library looks for by itself.
libraries=$(find "$java_home" "$python" "${environments[@]}" /bin/sh -type f,l \( -name '*.so*' -o -perm -u+x \) -print0 | { xargs -0 ldd 2>/dev/null || true; } | grep -o '/[^ ]*lib[^ ]*\.so[^ :]*' | sort -u)
echo "kubernetes: packing the clients" >&2
# Links are followed: paths stay, whatever they led to.
tar -C / -ch --owner=0 --group=0 --mode=a+rX --exclude=jmods --exclude='src.zip' --exclude='python-*/lib64' --exclude=__pycache__ --exclude="$python/lib/*/test" \
    "${folders[@]}" "$java_home" "$python/bin" "$python/lib" /bin/sh $libraries $(ls /lib/*/libnss_{dns,files}.so.2 2>/dev/null) 2>"$work/log" |
    tar -C "$work" -x || {
    cat "$work/log"
    exit 1
}
rm "$work/log"
chmod 1777 "$work/tmp"
tar -C "$work" --owner=0 --group=0 -c . | docker import --change 'ENV PATH=/usr/local/bin:/bin' --change 'USER 10001' - "$image" >/dev/null
echo "$image" >&3
