import os
from contextlib import closing

import pytest
from harness.installed import REPOSITORY, ensure_installed, execute
from harness.systems import Millrace

from .machine import Machine
from .prebuilt_rocksdb import relocated


@pytest.fixture(scope="session")
def artifacts(tmp_path_factory):
    directory = tmp_path_factory.mktemp("artifacts")
    programs = relocated(Millrace().programs, tmp_path_factory.mktemp("programs"), directory)
    variables = [f"PROGRAMS={programs}", f"OUT={directory}", "COMPRESSION=1"]
    variables += ["MAINTAINER=Test <test@example.com>"]
    execute("env", *variables, REPOSITORY / "tools" / "packages.sh")
    return directory


@pytest.fixture
def machine(artifacts, tmp_path):
    assert os.geteuid() == 0, "booting a container needs root"
    ensure_installed("nspawn")
    with closing(Machine(tmp_path, artifacts)) as machine:
        machine.wait_until_booted()
        yield machine
