"""Misbehaving clients and settings that once took a broker down."""

import socket
from contextlib import ExitStack
from urllib.request import urlopen

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from harness.clients import TIMEOUT_S, create_topic, produce

pytestmark = pytest.mark.quick


@pytest.mark.millrace_only("Apache Kafka has no HTTP probes and accepts max.connections=0")
def test_broker_survives_idle_probe_connections_and_a_lockout_attempt(start_cluster):
    cluster = start_cluster()
    http_address = cluster.nodes[1].settings["millrace.metrics.listener"]
    host, port = http_address.split(":")

    with ExitStack() as idle:
        for _ in range(100):
            idle.enter_context(socket.create_connection((host, int(port))))
        with urlopen(f"http://{http_address}/healthz", timeout=5) as response:
            assert response.status == 200

    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    entry = ConfigEntry("max.connections", "0", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource("broker", "1", incremental_configs=[entry])
    with pytest.raises(KafkaException) as rejection:
        admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_S)
    assert rejection.value.args[0].code() in (KafkaError.INVALID_CONFIG, KafkaError.INVALID_REQUEST)

    create_topic(cluster, "orders")
    produce(cluster, "orders", [(b"key", b"value")])
