#!/usr/bin/env bash
# Usage: run.sh BOOTSTRAP_SERVERS
#
# Runs the topology in a Storm cluster inside one process. With --install, only installs it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=../common.sh
. "$here/../common.sh"

[[ $# == 1 || ${1-} == --install ]] || die "usage: $0 BOOTSTRAP_SERVERS"
jars=$(maven_jars "$here")
class_path=$(compile "$here/LargeOrders.java" "$jars/*")
[[ $1 != --install ]] || exit 0

# Storm uses native code and sun.misc.Unsafe. By default, it writes worker files to the current
# directory.
exec java --enable-native-access=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow \
    -Dstorm.log.dir="$(mktemp -d)" -cp "$class_path" LargeOrders "$@"
