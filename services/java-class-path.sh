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
if [[ ! $modules =~ jdk\.compiler@([0-9]+) ]] || ((BASH_REMATCH[1] < 17)); then
    cat >&2 <<END
$title needs a JDK, version 17 or newer, on the PATH or in JAVA_HOME. Install one with:
  Debian, Ubuntu:  sudo apt-get install default-jdk-headless
  Fedora:          sudo dnf install java-latest-openjdk-devel
  macOS:           brew install --cask temurin
END
    exit 1
fi

cache=$("$here/../tools/cache-dir.sh")/java
mkdir -p "$cache"
cache=$(readlink -f -- "$cache")
cd "$here"
hash=$(find .mvn pom.xml "$module"/{pom.xml,src/main} -type f | LC_ALL=C sort | xargs cksum | cksum)
build=$cache/$module${profile:+-$profile}-${hash%% *}

if [[ ! -e $build.arguments ]]; then
    echo "Installing $title in $cache. The first download may take a few minutes." >&2
    # Each run builds in its own directory. The first to finish publishes its build by a rename,
    # so an interrupted build is never used, and the classes of a running JVM never change.
    target=$build.$$.$RANDOM
    trap 'grep -qsF "$target/" "$build.arguments" || rm -rf "$target"' EXIT
    # With useSystemProperties, Maven follows the JVM's proxy settings.
    ./mvnw --batch-mode --quiet --projects "$module" ${profile:+-P "$profile"} \
        -Daether.connector.http.useSystemProperties=true -Dmillrace.target="$target" \
        compile </dev/null >&2
    echo "-cp \"$target/classes:$(<"$target/libraries")\"" >"$target/arguments"
    mv -n "$target/arguments" "$build.arguments" || [[ -e $build.arguments ]]
fi
echo "$build.arguments"
