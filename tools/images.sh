#!/usr/bin/env bash
# Builds the Docker images millrace/broker and millrace/operator from the output of `make build`
# (see tools/image-root.sh), and prints their names. The tag is the version in Cargo.toml, which is
# also the chart's version.
set -euo pipefail
cd "$(dirname "$0")/.."

version=$(tools/version.sh)
tools/image-root.sh >&2
for image in broker operator; do
    docker build --quiet --target "$image-prebuilt" --build-arg "VERSION=$version" \
        --tag "millrace/$image:$version" . >/dev/null
    echo "millrace/$image:$version"
done
