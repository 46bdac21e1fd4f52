#!/usr/bin/env bash
# Usage: run.sh BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY
#
# Runs the job in a Flink cluster inside one process. With --install, only installs it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=../common.sh
. "$here/../common.sh"

[[ $# == 2 || ${1-} == --install ]] || die "usage: $0 BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY"
# The job uses the jars of the SQL shell. They follow the shell's classes in its class path.
streams=$REPOSITORY/services/streams
arguments=$("$REPOSITORY/services/java-class-path.sh" "Apache Flink" streams)
jars=$(cut -d '"' -f 2 "$arguments" | cut -d : -f 2-)
class_path=$(compile "$here/Revenue.java" "$jars")
[[ $1 != --install ]] || exit 0

exec java "@$streams/jvm.options" -Dorg.slf4j.simpleLogger.defaultLogLevel=warn \
    -cp "$class_path" Revenue "$@"
