#!/usr/bin/env bash
# Usage: packages.sh [tarballs] [deb]
#
# Packages the binaries in PROGRAMS, by default in both formats. The binaries must run on this
# machine. Files go to target/artifacts, or to OUT. COMPRESSION is a gzip level from 1 to 9.
# MAINTAINER is the "Name <address>" in the .deb, by default the local user.
# See docs/operations/packages.md.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022

programs=${PROGRAMS:-${CARGO_TARGET_DIR:-target}/dist}
out=${OUT:-target/artifacts}
compression=${COMPRESSION:-9}
maintainer=${MAINTAINER:-"$(id -un) <$(id -un)@localhost>"}
version=$(tools/version.sh)
python=$(tools/python.sh)
architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
# With the commit's time on every file, the same inputs give the same packages.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# The contents of the full tarball, from which the other packages take their files.
tree=$scratch/millrace-$version

fail() {
    echo "packages: $*" >&2
    exit 1
}

build_tree() {
    local program script
    mkdir -p "$tree/bin"
    for program in millrace millracectl millrace-{tools,gateway,connect,operator}; do
        [[ -x $programs/$program ]] || fail "$programs/$program is missing: run make build-dist"
        strip -o "$tree/bin/$program" "$programs/$program"
    done
    for script in bin/*.sh; do
        if [[ $(readlink "$script") == run-tool ]]; then
            ln -s millrace-tools "$tree/$script"
        else
            cp -P "$script" "$tree/bin"
        fi
    done
    # The scripts that need a JVM compile these sources on first use.
    tar --create --exclude='services/*/target' --exclude='services/*/src/test' \
        services/{.mvn,connect-jvm,java-class-path.sh,mvnw,pom.xml,streams} \
        tools/{cache-dir,find-program}.sh |
        tar --extract --no-same-owner --directory "$tree"
    cp -r CHANGELOG.md LICENSE README.md config "$tree"
    "$python" tools/sbom.py millrace "$tree" "$tree"
    chmod -R u=rwX,go=rX,a-s "$tree"
}

build_tarballs() {
    local name file
    mkdir "$scratch/millracectl-$version"
    ln "$tree"/{LICENSE,bin/millracectl} "$scratch/millracectl-$version"
    "$python" tools/sbom.py millracectl "$scratch/millracectl-$version" "$scratch/millracectl-$version"
    for name in millrace millracectl; do
        file=$out/$name-$version-linux-$architecture.tar.gz
        tar --create --owner=0 --group=0 --numeric-owner --sort=name --mtime="@$SOURCE_DATE_EPOCH" \
            --directory "$scratch" "$name-$version" | gzip "-$compression" >"$file"
        echo "$file"
    done
}

install_deb_files() { # root
    local home=$1/usr/lib/millrace share=$1/usr/share
    mkdir -p "$home" "$1/usr/bin" \
        "$share"/{doc/millrace,bash-completion/completions} \
        "$share"/{zsh/vendor-completions,fish/vendor_completions.d}
    cp --archive --link "$tree"/{bin,config,services,tools} "$home"
    rm "$home/bin/millrace-operator"
    ln -s ../lib/millrace/bin/{millrace,millracectl} "$1/usr/bin"
    "$home/bin/millracectl" completion bash >"$share/bash-completion/completions/millracectl"
    "$home/bin/millracectl" completion zsh >"$share/zsh/vendor-completions/_millracectl"
    "$home/bin/millracectl" completion fish >"$share/fish/vendor_completions.d/millracectl.fish"
    install -D -m 644 -t "$1/usr/lib/systemd/system" packaging/millrace.service
    install -D -m 644 -t "$1/etc/millrace" packaging/server.properties
    install -D -m 644 packaging/debian/needrestart.conf "$1/etc/needrestart/conf.d/millrace.conf"
    install -m 644 packaging/debian/copyright docs/operations/packages.md "$share/doc/millrace"
    "$python" tools/sbom.py millrace "$share/doc/millrace" "$home"
    gzip -9n <CHANGELOG.md >"$share/doc/millrace/changelog.gz"
    gzip -9n <"$scratch/debian/changelog" >"$share/doc/millrace/changelog.Debian.gz"
}

build_deb() {
    # The tools of dpkg-dev expect debian/control, debian/changelog and the files in debian/tmp.
    local root=$scratch/debian/tmp file=$out/millrace_${version}_$architecture.deb
    tools/deps.sh dpkg
    install -D -t "$root/DEBIAN" packaging/debian/{postinst,prerm,postrm}
    sed "/^Source:/a Maintainer: $maintainer" packaging/debian/control >"$scratch/debian/control"
    # A tilde sorts a pre-release before its release. The file name keeps the hyphen, because
    # GitHub renames assets that contain a tilde.
    cat >"$scratch/debian/changelog" <<END
millrace (${version/-/\~}-1) unstable; urgency=medium

  * Millrace $version. See changelog.gz.

 -- $maintainer  $(date -uRd "@$SOURCE_DATE_EPOCH")
END
    install_deb_files "$root"
    (
        cd "$root"
        find etc -type f -printf '/%p\n' | LC_ALL=C sort >DEBIAN/conffiles
        find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum >DEBIAN/md5sums
        find . -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
        cd "$scratch"
        find "$root/usr/lib/millrace/bin" -type f ! -name '*.sh' -exec dpkg-shlibdeps {} +
        dpkg-gencontrol
    )
    dpkg-deb --root-owner-group -Zgzip "-z$compression" --build "$root" "$file" >/dev/null
    echo "$file"
}

[[ $(uname) == Linux ]] || fail "the packages need Linux binaries: run this on Linux"
(($#)) || set -- tarballs deb
for format; do
    [[ $format =~ ^(tarballs|deb)$ ]] || fail "unknown format $format: use tarballs or deb"
done
mkdir -p "$out"
build_tree
for format; do "build_$format"; done
