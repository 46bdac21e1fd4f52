#!/usr/bin/env bash
# Installs missing build dependencies and prints what it installs. Prints nothing if all are
# present. It asks before it uses sudo, unless the variable CI is set.
#
# Distributions package a GCC, a JDK and a Maven that are too old, so for those the script only says
# what to install.
set -euo pipefail
cd "$(dirname "$0")/.."

GCC_VERSION=16
JAVA_VERSION=25
MAVEN_VERSION=3.10
group=${1-build}

fail() {
    echo "deps: $*" >&2
    exit 1
}

# --- Detection ---

is_at_least() { # version minimum
    [[ -n $1 ]] && printf '%s\n' "$2" "$1" | sort --check=quiet --version-sort
}

# Clang also defines __GNUC__, but always as 4.
gcc_version() {
    echo __GNUC__ | c++ -E -P - 2>/dev/null
}

# RocksDB 11 requires C++20, and libs/process/build.rs the static C++ library.
can_build_cxx() {
    local options=(-std=c++20)
    [[ $(uname) != Linux ]] || options+=(-static-libstdc++)
    echo 'int main() {}' | ${CXX:-c++} "${options[@]}" -x c++ -o /dev/null - 2>/dev/null
}

# Prints the directories that the clang-sys crate searches, in its order. If LIBCLANG_PATH is set,
# it is the only one.
libclang_folders() {
    if [[ -n ${LIBCLANG_PATH-} ]]; then
        # LIBCLANG_PATH may be a directory or the library itself.
        if [[ -d $LIBCLANG_PATH ]]; then echo "$LIBCLANG_PATH"; else dirname "$LIBCLANG_PATH"; fi
        return
    fi
    local config prefix
    config=${LLVM_CONFIG_PATH:-llvm-config}
    if prefix=$("$config" --prefix 2>/dev/null); then
        printf '%s\n' "$prefix/lib" "$prefix/lib64"
    fi
    tr ':' '\n' <<<"${LD_LIBRARY_PATH-}:${LIBRARY_PATH-}"
    compgen -G '/usr/local/llvm*/lib*' || true
    compgen -G '/usr/local/lib*/*/*' || true
    compgen -G '/usr/local/lib*/*' || true
    compgen -G '/usr/local/lib*' || true
    compgen -G '/usr/lib*/*/*' || true
    compgen -G '/usr/lib*/*' || true
    compgen -G '/usr/lib*' || true
    compgen -G '/usr/local/opt/llvm*/lib' || true
    compgen -G '/Library/Developer/CommandLineTools/usr/lib' || true
}

# Prints the first libclang library found, or nothing.
libclang() {
    local folder file
    while IFS= read -r folder; do
        [[ -n $folder && -d $folder ]] || continue
        for file in "$folder"/libclang.so "$folder"/libclang-*.so "$folder"/libclang.so.* "$folder"/libclang-*.so.* "$folder"/libclang.dylib; do
            if [[ -e $file && $file != *-cpp.* ]]; then
                echo "$file"
                return
            fi
        done
    done < <(libclang_folders)
}

# The built-in headers such as stddef.h are packaged separately. libclang looks for them relative to
# its own path.
has_clang_headers() {
    local home
    home=$(dirname "$(readlink -f "$1")")
    compgen -G "$home/clang/*/include/stddef.h" >/dev/null ||
        compgen -G '/usr/lib/llvm-*/lib/clang/*/include/stddef.h' >/dev/null ||
        compgen -G '/usr/lib*/clang/*/include/stddef.h' >/dev/null ||
        [[ $(uname) == Darwin ]]
}

# The same check as in services/java-class-path.sh.
has_jdk() {
    [[ $("${JAVA_HOME:+$JAVA_HOME/bin/}java" --list-modules 2>/dev/null) =~ jdk\.compiler@([0-9]+) ]] &&
        ((BASH_REMATCH[1] >= JAVA_VERSION))
}

maven_version() {
    mvn --quiet --version 2>/dev/null
}

# --- Installation ---

as_root() {
    if [[ $(id -u) == 0 ]]; then "$@"; else sudo "$@"; fi
}

# The question uses the terminal, because callers redirect this script's input and output.
confirm_sudo() { # description of what is missing
    local answer
    [[ $(id -u) != 0 ]] || return 0
    command -v sudo >/dev/null || fail "missing: $1. Install it, or run this as root"
    [[ ${CI:-false} =~ ^(false|0)$ ]] || return 0
    printf 'deps: missing: %s. Install it with sudo apt-get? [y/N] ' "$1" 2>/dev/null >/dev/tty ||
        fail "missing: $1. To install it with sudo, run this in a terminal: tools/deps.sh $group"
    read -r answer </dev/tty && [[ $answer =~ ^[yY]([eE][sS])?$ ]] ||
        fail "nothing was installed. Install $1, and try again"
}

update_package_lists() { # description of what is missing
    confirm_sudo "$1"
    as_root apt-get update -qq </dev/null >/dev/null || fail "apt-get update failed"
}

install_packages() {
    echo "deps: installing $*"
    export DEBIAN_FRONTEND=noninteractive
    as_root apt-get install -y -qq --no-install-recommends "$@" </dev/null >/dev/null || fail "apt-get could not install $*"
}

# Prints the default libclang version of this Debian or Ubuntu release (14 on Debian 12).
clang_version() {
    apt-cache depends libclang-dev 2>/dev/null | sed -n 's/.*Depends: libclang-\([0-9]\+\)-dev.*/\1/p' | head -n 1
}

# A compiler from another source, such as tools/gcc.sh, still needs these parts of the distribution.
ensure_binutils_and_libc() {
    command -v apt-get >/dev/null || return 0
    { command -v ar && [[ -e /usr/include/stdio.h ]]; } >/dev/null ||
        ensure_packages "binutils and libc's headers" binutils libc6-dev
}

# Setting CXX skips the check of the version. Releases do that, to build with Debian's GCC.
check_compiler() {
    [[ -n ${CXX-} ]] || is_at_least "$(gcc_version)" $GCC_VERSION ||
        fail "install GCC $GCC_VERSION or newer as cc and c++, or name another C++20 compiler in CXX." \
            'With micromamba, run: gcc=$(tools/gcc.sh) && PATH=$gcc:$PATH'
    can_build_cxx ||
        fail "${CXX:-c++} cannot link a C++20 program: install libc's headers and the static" \
            "libstdc++ (Debian: g++; Fedora: gcc-c++ and libstdc++-static)"
}

has_libclang() {
    local library
    library=$(libclang)
    [[ -n $library ]] && has_clang_headers "$library"
}

ensure_libclang() {
    local version
    has_libclang && return
    [[ -z ${LIBCLANG_PATH-} || -n $(libclang) ]] ||
        fail "LIBCLANG_PATH=$LIBCLANG_PATH contains no libclang: unset it, or set it to the library's directory"
    command -v apt-get >/dev/null ||
        fail "install libclang 10 or newer with its headers (Fedora: clang-devel; Arch: clang)," \
            "in a system library directory or in LIBCLANG_PATH"

    update_package_lists libclang-dev
    version=$(clang_version)
    [[ -n $version ]] || fail "apt has no libclang-dev package: install libclang with its headers, and set LIBCLANG_PATH"
    install_packages "libclang1-$version" "libclang-common-$version-dev"
    has_libclang || fail "libclang or its headers not found after installation"
}

ensure_rust() {
    local channel toolchain
    channel=$(sed -n 's/^channel *= *"\(.*\)"/\1/p' rust-toolchain.toml)
    if ! command -v rustup >/dev/null; then
        [[ $(rustc --version 2>/dev/null) == "rustc $channel "* ]] && command -v cargo-clippy >/dev/null && command -v rustfmt >/dev/null ||
            fail "Rust $channel with rustfmt and clippy is missing: install rustup (https://rustup.rs) and run this again"
        return
    fi
    toolchain=$(tools/toolchain.sh)
    [[ $toolchain == "$channel" ]] || return 0
    echo "deps: installing the Rust toolchain $channel"
    rustup toolchain install "$channel" --profile minimal --component rustfmt --component clippy --no-self-update ||
        fail "Rust $channel could not be installed, and no installed toolchain has that version: $(rustup toolchain list | tr '\n' ' ')"
}

ensure_packages() { # description of what is missing, then its Debian packages
    command -v apt-get >/dev/null || fail "install $1 with your package manager"
    update_package_lists "${*:2}"
    install_packages "${@:2}"
}

# Suites call this script concurrently, and apt-get fails instead of waiting for its lock.
if command -v flock >/dev/null; then
    exec 9<tools/deps.sh
    flock 9
fi

case $group in
build)
    ensure_binutils_and_libc
    ensure_libclang
    check_compiler
    ensure_rust
    ;;
java)
    has_jdk || fail "install a JDK, version $JAVA_VERSION or newer, such as Eclipse Temurin" \
        "(https://adoptium.net), and put it on the PATH or in JAVA_HOME"
    ;;
maven)
    is_at_least "$(maven_version)" $MAVEN_VERSION ||
        fail "install Maven $MAVEN_VERSION or newer (https://maven.apache.org/install.html)"
    ;;
postgresql)
    compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || ensure_packages PostgreSQL postgresql
    ;;
rsyslog)
    compgen -G '/usr/lib/*/rsyslog/omkafka.so' >/dev/null ||
        ensure_packages "rsyslog with its Kafka module" rsyslog-kafka
    ;;
chromium)
    # Debian also packages the smaller and faster headless shell.
    package=chromium
    if grep -qsx ID=debian /etc/os-release; then package=chromium-headless-shell; fi
    command -v chromium-headless-shell >/dev/null || command -v chromium >/dev/null ||
        ensure_packages "Chromium, as chromium on PATH," "$package"
    ;;
kcat)
    command -v kcat >/dev/null || ensure_packages kcat kcat
    ;;
kerberos)
    pkg-config --exists mit-krb5-gssapi 2>/dev/null ||
        ensure_packages "MIT Kerberos with its headers, and pkg-config" libkrb5-dev pkg-config
    ;;
kdc)
    PATH=$PATH:/usr/sbin
    { command -v kadmin.local && compgen -G '/usr/lib/*/sasl2/libgssapiv2.so*'; } >/dev/null ||
        ensure_packages "MIT's KDC and tools, and the GSSAPI module of Cyrus SASL" \
            krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit
    ;;
librdkafka)
    [[ -e /usr/include/librdkafka/rdkafka.h ]] ||
        ensure_packages "librdkafka with its headers" librdkafka-dev
    ;;
wrk)
    command -v wrk >/dev/null || ensure_packages wrk wrk
    ;;
mkfs)
    { command -v mkfs.ext4 && command -v mkfs.xfs; } >/dev/null ||
        ensure_packages "mkfs for ext4 and XFS" e2fsprogs xfsprogs
    ;;
dpkg)
    command -v dpkg-shlibdeps >/dev/null || ensure_packages "Debian's packaging tools" dpkg-dev
    ;;
arm64)
    { command -v aarch64-linux-gnu-g++ && command -v qemu-aarch64; } >/dev/null ||
        ensure_packages "g++ and qemu-user for ARM64" g++-aarch64-linux-gnu qemu-user
    ;;
nspawn)
    { command -v systemd-nspawn && command -v curl && command -v ss; } >/dev/null ||
        ensure_packages "systemd-nspawn, curl and ss" systemd-container curl iproute2
    ;;
shells)
    { command -v zsh && command -v fish; } >/dev/null || ensure_packages "zsh and fish" zsh fish
    ;;
shell-lints)
    { command -v shellcheck && command -v shfmt; } >/dev/null ||
        ensure_packages "shellcheck and shfmt" shellcheck shfmt
    ;;
*) fail "unknown argument $1: use build, java, maven, postgresql, rsyslog, chromium, kcat, kerberos, kdc, librdkafka, wrk, mkfs, dpkg, arm64, nspawn, shells or shell-lints" ;;
esac
