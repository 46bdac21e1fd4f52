#!/usr/bin/env bash
# Usage: millrace-gateway.sh config/gateway.properties [--override key=value]...
#
# Runs the REST API, the web console and the schema registry.
set -euo pipefail
bin=$(dirname -- "$(readlink -f -- "$0")")

for directory in \
    ${PROGRAMS:+"$PROGRAMS"} \
    ${MILLRACE_HOME:+"$MILLRACE_HOME/target/release" "$MILLRACE_HOME/bin"} \
    ${CARGO_TARGET_DIR:+"$CARGO_TARGET_DIR/release"} \
    "$bin/../target/release" \
    "$bin"; do
    if [[ -x $directory/millrace-gateway ]]; then
        exec "$directory/millrace-gateway" "$@"
    fi
done
echo "millrace-gateway: the gateway is not built: run \`make build\` first" >&2
exit 1
