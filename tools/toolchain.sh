#!/usr/bin/env bash
# Prints the rustup toolchain to use. This is the one pinned in rust-toolchain.toml or, if that is
# not installed, another toolchain of the same version (often "stable" on a fresh machine), which
# avoids a second download. Prints nothing if rustup is not installed.
set -euo pipefail
cd "$(dirname "$0")/.."

channel=$(sed -n 's/^channel *= *"\(.*\)"/\1/p' rust-toolchain.toml)
command -v rustup >/dev/null || exit 0

is_usable() { # toolchain directory; must have the pinned rustc version, rustfmt and clippy
    [[ -x $1/bin/rustfmt && -x $1/bin/cargo-clippy ]] && [[ $("$1/bin/rustc" --version 2>/dev/null) == "rustc $channel "* ]]
}

toolchains=${RUSTUP_HOME:-$HOME/.rustup}/toolchains
for folder in "$toolchains/$channel"-* "$toolchains"/stable-* "$toolchains"/*; do
    if is_usable "$folder"; then
        basename "$folder"
        exit 0
    fi
done
echo "$channel"
