#!/usr/bin/env bash
# Usage: millrace-gateway.sh config/gateway.properties [--override key=value]...
#
# Runs the REST API, the web console and the schema registry.
set -euo pipefail
bin=$(dirname -- "$(readlink -f -- "$0")")

gateway=$("$bin/../tools/find-program.sh" millrace-gateway)
exec "$gateway" "$@"
