"""Provides the older and the newer version."""

import os
import shutil

import pytest
from harness.installed import REPOSITORY, cached, cargo, execute

from .versions import MillraceWithTestLevel, OldMillrace

GIT = ("git", "-C", REPOSITORY)
OLD_PROGRAMS = os.environ.get("OLD_PROGRAMS")
UPGRADE_FROM = os.environ.get("UPGRADE_FROM")


@pytest.fixture(scope="session")
def new_version(system):
    return system if OLD_PROGRAMS or UPGRADE_FROM else MillraceWithTestLevel()


@pytest.fixture(scope="session")
def old_version():
    if OLD_PROGRAMS or not UPGRADE_FROM:
        return OldMillrace(OLD_PROGRAMS)
    commit = execute(*GIT, "rev-parse", "--verify", f"{UPGRADE_FROM}^{{commit}}")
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
