#!/usr/bin/env bash
# Usage: run.sh BOOTSTRAP_SERVERS STATE_DIRECTORY
#
# Runs the Kafka Streams application. With --install, only installs it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=../common.sh
. "$here/../common.sh"

[[ $# == 2 || ${1-} == --install ]] || die "usage: $0 BOOTSTRAP_SERVERS STATE_DIRECTORY"
jars=$(maven_jars "$here")
class_path=$(compile "$here/Revenue.java" "$jars/*")
[[ $1 != --install ]] || exit 0

# RocksDB is a native library.
exec java --enable-native-access=ALL-UNNAMED -Dorg.slf4j.simpleLogger.defaultLogLevel=warn \
    -cp "$class_path" Revenue "$@"
