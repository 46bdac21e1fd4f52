"""The mirror reads an Apache Kafka that requires Kerberos."""

import pytest
from harness.clients import create_topic, produce
from harness.cluster import write_properties
from harness.mirror import Copier
from harness.security import acl, create_acls
from harness.systems import Kafka

from .clients import client_properties, keytab_environment
from .cluster import KerberosCluster


@pytest.fixture
def source(start_cluster, kdc):
    source = start_cluster(KerberosCluster, Kafka(), kdc=kdc)
    resources = {"TOPIC": "*", "GROUP": "*", "BROKER": "kafka-cluster"}
    create_acls(source, *[acl("alice", kind, name) for kind, name in resources.items()])
    create_topic(source, "orders")
    produce(source, "orders", [(b"key", b"value")])
    return source


def test_copier_logs_in_with_a_keytab(source, start_cluster, programs, kdc, tmp_path, monkeypatch):
    target = start_cluster(system=programs)
    monkeypatch.setenv("PROGRAMS", str(programs.programs))
    for name, value in keytab_environment(kdc).items():
        monkeypatch.setenv(name, value)

    address = {"bootstrap.servers": f"localhost:{source.sasl_port}"}
    copier = Copier(tmp_path / "copier", address, target.client_config(), "orders")
    write_properties(copier.directory / "source.properties", address | client_properties(kdc))

    with copier:
        copier.wait_until_mirroring("orders")
        copier.promote()
        assert copier.verify() == {"orders"}
