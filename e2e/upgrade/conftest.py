"""Builds the older version."""

import os
import shutil

import pytest
from harness.installed import REPOSITORY, cached, cargo, execute
from harness.systems import Millrace
from harness.tools import run

# Every later commit can read this commit's data and can be rolled back to it.
OLDEST_COMPATIBLE = "6347fcc1cac3ba1b23ef7deea0d63e870bdcf76f"
GIT = ("git", "-C", REPOSITORY)


class OldMillrace(Millrace):
    # Under another name, the log is not checked. An older version words its warnings differently.
    name = "old-millrace"


@pytest.fixture(scope="session")
def old_version():
    if programs := os.environ.get("OLD_PROGRAMS"):
        return OldMillrace(programs)
    tag = run([*GIT, "describe", "--tags", "--abbrev=0", "HEAD^"], check=False).stdout.strip()
    revision = os.environ.get("UPGRADE_FROM") or tag or OLDEST_COMPATIBLE
    commit = execute(*GIT, "rev-parse", "--verify", f"{revision}^{{commit}}")
    return OldMillrace(cached("old-version", [commit], lambda directory: build(commit, directory)))


def build(commit, directory):
    source = directory / "source"
    source.mkdir()
    execute(*GIT, "archive", "--output", source / "source.tar", commit)
    execute("tar", "-xf", "source.tar", cwd=source)
    # The load is light, so the time of the build matters more than the speed of the broker.
    cargo(
        "build --locked -p millrace-server -p millrace-cli --bin millrace --bin millrace-tools",
        source,
        CARGO_TARGET_DIR=source / "target",
        CARGO_INCREMENTAL=0,
        CARGO_PROFILE_DEV_DEBUG="false",
        CARGO_PROFILE_DEV_OPT_LEVEL=0,
    )
    for program in ("millrace", "millrace-tools"):
        shutil.move(source / "target" / "debug" / program, directory)
    shutil.rmtree(source)
