"""The Prometheus programs, and a server that the tests without brokers share."""

import pytest
from harness.installed import cached, execute

from .prometheus import Prometheus


@pytest.fixture(scope="session")
def programs():
    """The directory of `prometheus` and `promtool`.

    Debian's package is only unpacked, because its installation would start a system service.
    """

    def build(directory):
        # Releases after Debian 12 package promtool separately.
        for name in ("prometheus", "promtool"):
            if not (directory / "usr" / "bin" / name).exists():
                execute("apt-get", "download", "--quiet", name, cwd=directory)
                execute("dpkg-deb", "--extract", *directory.glob(f"{name}_*.deb"), directory)

    return cached("prometheus", [], build) / "usr" / "bin"


@pytest.fixture(scope="module")
def empty_prometheus(programs, tmp_path_factory):
    with Prometheus(programs, tmp_path_factory.mktemp("prometheus")) as server:
        yield server


@pytest.fixture(scope="module")
def rules(empty_prometheus):
    """The alert rules, as Prometheus has parsed them."""
    return empty_prometheus.rules()
