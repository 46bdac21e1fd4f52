import functools
import os

import pytest
from harness.clients import create_topic
from harness.installed import REPOSITORY, cargo, ensure_installed
from harness.security import acl, create_acls
from harness.systems import Millrace

from . import clients
from .cluster import KerberosCluster
from .kdc import Kdc


@pytest.fixture(scope="session")
def programs():
    """Millrace with Kerberos. KERBEROS_PROGRAMS selects existing binaries."""
    if path := os.environ.get("KERBEROS_PROGRAMS"):
        return Millrace(path)

    # The build shares its intermediate files with `make programs`, and so compiles only the crates
    # of the three programs again.
    ensure_installed("kerberos")
    target = REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target")
    cargo(
        "build --locked --workspace --examples -F millrace-gssapi/kerberos"
        " --bin millrace --bin millrace-tools --bin millracectl",
        CARGO_BUILD_BUILD_DIR=target,
        CARGO_TARGET_DIR=target / "kerberos",
    )
    return Millrace(target / "kerberos" / "debug")


@pytest.fixture(scope="session")
def kdc(tmp_path_factory):
    ensure_installed("kdc")
    with Kdc(tmp_path_factory.mktemp("kdc")) as kdc:
        yield kdc


@pytest.fixture(scope="module")
def cluster(start_module_cluster, system, programs, kdc):
    """A broker on which the user alice can see the topic "granted", but not the topic "hidden"."""
    system = programs if system.name == "millrace" else system
    cluster = start_module_cluster(KerberosCluster, system, kdc=kdc)
    create_acls(cluster, acl("alice", "TOPIC", "granted"))
    for topic in ("granted", "hidden"):
        create_topic(cluster, topic)
    return cluster


@pytest.fixture(params=["java", "kcat", "tools"])
def list_topics(request, kdc, programs, tmp_path):
    """A function from a port, a principal and a service to a client's command."""
    ensure_installed("kcat")
    return functools.partial(clients.list_topics, request.param, kdc, programs, tmp_path)
