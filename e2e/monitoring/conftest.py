"""The Prometheus programs, and a server that the tests without brokers share."""

import subprocess
from pathlib import Path

import pytest

from .prometheus import Prometheus


@pytest.fixture(scope="session")
def programs():
    """The directory of `prometheus` and `promtool`."""
    install = Path(__file__).with_name("install-prometheus.sh")
    return Path(subprocess.check_output([install], text=True).strip())


@pytest.fixture(scope="module")
def empty_prometheus(programs, tmp_path_factory):
    with Prometheus(programs, tmp_path_factory.mktemp("prometheus")) as server:
        yield server


@pytest.fixture(scope="module")
def rules(empty_prometheus):
    """The alert rules, as Prometheus has parsed them."""
    return empty_prometheus.rules()
