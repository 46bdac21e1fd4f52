"""Builds `millrace-connect` with the Cargo feature `iceberg`."""

import os

from harness.installed import REPOSITORY, cargo, execute
from harness.systems import Millrace


def build_connect(is_optimized=False):
    """Returns the directory of the program. With PROGRAMS, that directory must already have it."""
    if os.environ.get("PROGRAMS"):
        return Millrace().programs

    target = REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target") / "iceberg"
    if is_optimized:
        selection = "--package millrace-connect --features iceberg"
        cargo(f"build --locked --release {selection}", CARGO_TARGET_DIR=target)
        return target / "release"
    execute("make", "connect-iceberg", cwd=REPOSITORY)
    return target / "debug"
