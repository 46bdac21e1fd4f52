#!/usr/bin/env bash
# Usage: install.sh TITLE SERVICE_DIRECTORY [LOCK_FILE...]
#
# Installs the Java part of a service in the cache on first use, and prints the path of a file
# with its class path, for `java @FILE`. The lock files are in addition to libraries.lock.
set -euo pipefail
here=$(dirname -- "$0")
title=$1 service=$2 locks=(libraries.lock "${@:3}")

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

cache=$("$here/../../tools/cache-dir.sh")/java
build=$cache/$(cd "$service" && find "${locks[@]}" src -type f | sort | xargs cat | cksum | tr ' ' -)
[[ -e $build/arguments ]] ||
    "$java" "$here/Install.java" "$title" "$service" "$cache/jars" "$build" "${locks[@]}"
echo "$build/arguments"
