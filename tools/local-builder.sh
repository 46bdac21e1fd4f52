#!/usr/bin/env bash
# Usage: local-builder.sh TAG...
#
# Makes an image that can replace each of the four images that the Dockerfile pulls, on a machine
# that cannot. It has Debian 12 and this machine's Rust, Node.js, Python, JDK and local CAs.
# Images built with it also trust those CAs, so do not publish them. Needs root and debootstrap.
set -euo pipefail
cd "$(dirname "$0")/.."

image=${1:?usage: local-builder.sh TAG...}
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

debootstrap --variant=minbase --include=ca-certificates,g++,libatomic1,make bookworm "$root"
cp -rL /usr/local/share/ca-certificates "$root/usr/local/share"
chroot "$root" update-ca-certificates

# Rust has the same layout as in the official image.
RUSTUP_TOOLCHAIN=$(tools/toolchain.sh)
export RUSTUP_TOOLCHAIN
toolchain=$root/usr/local/rustup/toolchains/$RUSTUP_TOOLCHAIN
mkdir -p "$toolchain"
tar -C "$(rustc --print sysroot)" -c --exclude=share/doc/rust/html . | tar -C "$toolchain" -x
cp "$(command -v rustup)" "$(node --print process.execPath)" "$root/usr/local/bin"
for proxy in cargo rustc; do ln -s rustup "$root/usr/local/bin/$proxy"; done

cp -r "$(npm root --global)/npm" "$root/usr/local/lib"
ln -s ../lib/npm/bin/npm-cli.js "$root/usr/local/bin/npm"

# Python goes into /usr/local, and the JDK to the path that it has in Temurin's image.
python_home=$("$(tools/python.sh)" -c 'import sys; print(sys.base_prefix)')
cp -a "$python_home" "$root/usr/local/python"
ln -s ../python/bin/python3 "$root/usr/local/bin/python3"
mkdir -p "$root/opt/java"
cp -rL "${JAVA_HOME:-$(dirname "$(dirname "$(readlink -f "$(command -v java)")")")}" "$root/opt/java/openjdk"

tar -C "$root" -c . | docker import \
    --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin RUSTUP_HOME=/usr/local/rustup' \
    --change 'ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt' - "$image"
for tag in "${@:2}"; do docker tag "$image" "$tag"; done
