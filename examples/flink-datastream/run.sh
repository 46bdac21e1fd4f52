#!/usr/bin/env bash
# Usage: run.sh BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY
#
# Runs the job in a Flink cluster inside one process. With --install, only installs it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=../common.sh
. "$here/../common.sh"

[[ $# == 2 || ${1-} == --install ]] || die "usage: $0 BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY"
# The job uses the jars of the SQL shell, which installs them whenever it starts.
"$REPOSITORY/bin/millrace-sql.sh" --help >/dev/null
streams=$REPOSITORY/services/streams
jars=$(awk -v jars="$CACHE/java/jars" '!/^#/ { print jars "/" $3 }' "$streams/libraries.lock" |
    paste -sd : -)
class_path=$(compile "$here/Revenue.java" "$jars")
[[ $1 != --install ]] || exit 0

exec java "@$streams/jvm.options" -Dorg.slf4j.simpleLogger.defaultLogLevel=warn \
    -cp "$class_path" Revenue "$@"
