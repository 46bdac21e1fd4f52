#!/usr/bin/env bash
# Usage: java-class-path.sh TITLE MODULE [MAVEN_PROFILE]
#
# Prints the path of a file with a module's class path, for `java @FILE`. Maven builds the module
# into the cache on first use, and runs again only after the sources have changed.
set -euo pipefail
here=$(dirname -- "$(readlink -f -- "$0")")
title=$1 module=$2 profile=${3-}

java=${JAVA_HOME:+$JAVA_HOME/bin/}java
modules=$("$java" --list-modules 2>/dev/null || true)
if [[ ! $modules =~ jdk\.compiler@([0-9]+) ]] || ((BASH_REMATCH[1] < 25)); then
    echo "$title needs a JDK, version 25 or newer, on the PATH or in JAVA_HOME:" \
        "install one, such as Eclipse Temurin (https://adoptium.net)." >&2
    exit 1
fi

cache=$("$here/../tools/cache-dir.sh")/java
mkdir -p "$cache"
cache=$(readlink -f -- "$cache")
cd "$here"
hash=$(find .mvn pom.xml "$module"/{pom.xml,src/main} -type f | LC_ALL=C sort | xargs cksum | cksum)
build=$cache/$module${profile:+-$profile}-${hash%% *}

# Reads Maven's log, and shows the number of downloads if there is a terminal.
show_progress() {
    local line count=0
    while IFS= read -r line; do
        if [[ -t 2 && $line == *'Downloaded from'* ]]; then
            printf '%d files downloaded\r' $((++count)) >&2
        fi
    done
    ((count == 0)) || echo >&2
}

compile() {
    # With useSystemProperties, Maven follows the JVM's proxy settings.
    ./mvnw --batch-mode --projects "$module" ${profile:+-P "$profile"} \
        -Daether.transport.apache.useSystemProperties=true -Dmillrace.target="$target" \
        compile </dev/null 2>&1 | tee "$target/log" | show_progress || return
    # If a library's POM is unavailable, Maven only warns, and omits that library's dependencies.
    ! grep -qE 'The POM for .* is (missing|invalid)' "$target/log"
}

# Maven does not retry a download that is interrupted.
compile_with_retries() {
    for _ in 1 2 3; do
        if compile; then return; fi
        grep -q 'Could not transfer' "$target/log" || break
        ! grep -q 'Checksum validation failed' "$target/log" || break
    done
    grep -v '^\[INFO\]' "$target/log" >&2 || true
    echo "$title was not installed. Downloads use the mirror in MAVEN_REPOSITORY if it is set," \
        "and otherwise follow ~/.m2/settings.xml." >&2
    return 1
}

if [[ ! -e $build.arguments ]]; then
    echo "Installing $title in $cache. The first download is up to 260 MB." >&2
    # Each run builds in its own directory. The first to finish publishes its build by a rename,
    # so an interrupted build is never used, and the classes of a running JVM never change.
    target=$build.$$.$RANDOM
    trap 'grep -qsF "$target/" "$build.arguments" || rm -rf "$target"' EXIT
    mkdir "$target"
    compile_with_retries
    echo "-cp \"$target/classes:$(<"$target/libraries")\"" >"$target/arguments"
    mv -n "$target/arguments" "$build.arguments" || [[ -e $build.arguments ]]
fi
echo "$build.arguments"
