#!/usr/bin/env bash
# Writes the golden data of this version to e2e/broker/upgrade/golden/, with the programs of
# `make programs` or $PROGRAMS. RocksDB stores the host name in its files, so the writer runs in a
# namespace whose host name is localhost.
set -euo pipefail
cd "$(dirname "$0")/../e2e"
exec unshare --map-root-user --uts \
    "$(../tools/python-env.sh)/bin/python" -m broker.upgrade.write_golden "$(../tools/version.sh)"
