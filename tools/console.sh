#!/usr/bin/env bash
# Usage: console.sh build | check | test | format
#
# Builds the web console into services/gateway/console/dist, checks its types, lints and formatting,
# runs its unit tests, or formats it. `build` does nothing, and needs no Node.js, if the sources
# have not changed.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root/services/gateway/console"

# The oldest supported version. "engines" in package.json has the same one.
NODE_VERSION=26

has_node() {
    command -v npm >/dev/null || return 1
    [[ $(node --version 2>/dev/null) =~ ^v([0-9]+) ]] && ((BASH_REMATCH[1] >= NODE_VERSION))
}

# Debian 12 and Ubuntu 24.04 package Node.js 18, so apt is no help.
ensure_node() {
    has_node && return
    if "$root/tools/conda.sh" --available; then
        echo "console: using Node.js $NODE_VERSION from conda-forge" >&2
        PATH=$("$root/tools/conda.sh" nodejs "$NODE_VERSION")/bin:$PATH
        has_node && return
    fi
    echo "console: install Node.js $NODE_VERSION or later with npm (https://nodejs.org)," \
        "or micromamba (https://mamba.readthedocs.io), with which this script installs it" >&2
    exit 1
}

checksum() { # files and directories, then optional tests of find
    find "$@" -type f -exec cksum {} + | LC_ALL=C sort | cksum
}

ensure_packages() {
    ensure_node
    local key
    key=$(checksum package.json package-lock.json)
    [[ $(cat node_modules/.installed 2>/dev/null) != "$key" ]] || return 0
    echo "console: installing npm packages" >&2
    npm ci --loglevel=error >&2
    echo "$key" >node_modules/.installed
}

build() {
    local key
    # Types and tests are not part of the bundle, and a new bundle recompiles the gateway.
    key=$(checksum src public index.html package*.json tsconfig.json vite.config.js \
        ! -name '*.d.ts' ! -name '*.test.*')
    # The stamp is not in dist, because the gateway embeds and serves that directory.
    [[ ! -e dist/index.html || $(cat .built 2>/dev/null) != "$key" ]] || return 0
    ensure_packages
    echo "console: building" >&2
    rm -f .built
    npm run --silent build -- --logLevel warn
    echo "$key" >.built
}

case ${1-} in
build) build ;;
check | test | format)
    ensure_packages
    npm run --silent "$1"
    ;;
*)
    echo "usage: tools/console.sh build | check | test | format" >&2
    exit 2
    ;;
esac
