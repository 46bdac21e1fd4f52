#!/usr/bin/env bash
# Usage: image-root.sh [CONTEXT]
#
# Builds target/image/{broker,operator,gateway,connect,dev}, the root file systems of the container
# images. They contain the stripped binaries from `make build` (target/release, or the PROGRAMS
# directory), their shared libraries, symlinks for the tools, the config, and this machine's CA
# certificates. CONTEXT is the absolute path of the Docker build context, by default the repository.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ $(uname) != Linux ]]; then
    echo "image: the images need Linux binaries: run this on Linux or in a Linux VM" >&2
    exit 1
fi
release=${PROGRAMS:-${CARGO_TARGET_DIR:-target}/release}
roots=${1:-.}/target/image

# Copies each library and the dynamic loader to its original path below `root`. The vDSO has no path
# and is provided by the kernel.
copy_libraries() { # program
    local library
    ldd "$1" | grep -o '/[^ ]*' | while read -r library; do
        install -D -m 755 "$(readlink -f "$library")" "$root$library"
        # A quick build may link conda-forge's RocksDB, whose libraries have debug information.
        [[ $library != */conda/* ]] || strip "$root$library"
    done
}

# Collects the files that millrace.invalid/dev has besides those of the broker and the gateway.
build_dev_root() {
    local root=$roots/dev program path
    for program in bash cat chmod cp cut env grep head hostname ls mkdir rm sed sleep tail; do
        if ! path=$(type -P "$program"); then
            echo "image: this machine has no $program, which the dev image needs: install it" >&2
            exit 1
        fi
        install -D "$path" "$root/bin/$program"
        copy_libraries "$path"
    done
    mkdir -p "$root/usr"
    ln -s ../bin "$root/usr/bin"
    ln -s bash "$root/bin/sh"

    # Testcontainers' modules run the start scripts of Apache's and Confluent's images.
    local confluent=$root/etc/confluent/docker
    install -D tools/dev-image-start.sh "$root/etc/kafka/docker/run"
    mkdir -p "$confluent"
    ln -s ../../kafka/docker/run "$confluent/run"
    ln -s run "$confluent/launch"

    # Python's module also runs these steps, which Millrace does not need.
    for path in "$confluent"/{bash-config,configure} "$root/bin/zookeeper-server-start"; do
        echo '#!/bin/sh' >"$path"
        chmod 755 "$path"
    done
}

build_root() { # image program...: sets `root` and `bin`
    root=$roots/$1 bin=$roots/$1/opt/millrace/bin
    shift
    mkdir -p "$bin" "$root/etc"
    local program
    for program in "$@"; do
        if [[ ! -x $release/$program ]]; then
            echo "image: $release/$program is missing: run make build" >&2
            exit 1
        fi
        strip -o "$bin/$program" "$release/$program"
        copy_libraries "$release/$program"
    done
    echo 'millrace:x:10001:10001::/var/lib/millrace:/nonexistent' >"$root/etc/passwd"
    echo 'millrace:x:10001:' >"$root/etc/group"
}

rm -rf "$roots"
build_root operator millrace-operator
build_root gateway millrace-gateway
install -D -m 644 config/image/gateway.properties "$root/etc/millrace/gateway.properties"
build_root connect millrace-connect
# The S3 sink names directories in a time zone.
[[ ! -d /usr/share/zoneinfo ]] || cp -r --parents /usr/share/zoneinfo "$root"
build_root broker millrace millrace-tools millracectl
mkdir -p "$root/etc/millrace"
# A new Docker volume inherits this mode, so the broker can run under any user ID.
install -d -m 1777 "$root/var/lib/millrace"
# Compose files for Apache's image use these paths for their data and their health checks.
install -d -m 1777 "$root"/tmp{,/kafka-logs,/kraft-combined-logs} "$root"/var/lib/kafka{,/data}
mkdir -p "$root/opt/kafka"
ln -s ../millrace/bin "$root/opt/kafka/bin"
# millrace-tools selects the tool by the name it is invoked as. bin/run-tool would need a shell,
# which the image lacks.
for tool in bin/*.sh; do
    [[ $(readlink "$tool") != run-tool ]] || ln -s millrace-tools "$bin/$(basename "$tool")"
done
cp config/image/server.properties "$root/etc/millrace/server.properties"
# All but the operator verify other systems' certificates against the system roots. The
# second path is that of Fedora and RHEL.
bundle=/etc/ssl/certs/ca-certificates.crt
[[ -s $bundle ]] || bundle=/etc/pki/tls/certs/ca-bundle.crt
if [[ ! -s $bundle ]]; then
    echo "image: this machine has no CA bundle: install the package ca-certificates" >&2
    exit 1
fi
for image in broker gateway connect; do
    install -D -m 644 "$bundle" "$roots/$image/etc/ssl/certs/ca-certificates.crt"
done
build_dev_root

python=$(tools/python.sh)
docs=usr/share/doc/millrace
for image in broker operator gateway connect; do
    "$python" tools/sbom.py "millrace.invalid/$image" "$roots/$image/$docs" "$roots/$image"
done
"$python" tools/sbom.py millrace.invalid/dev "$roots/dev/$docs" "$roots"/{broker,gateway,dev}
du -sm "$roots"/*
