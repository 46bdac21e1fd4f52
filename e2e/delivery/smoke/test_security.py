"""The basic path through a secured cluster. The thorough tests are in ../../broker/security."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from harness.clients import TIMEOUT_S, consume, create_topic, produce
from harness.security import SecuredCluster, acl, create_acls, sasl_login, wait_for_audit_event

pytestmark = pytest.mark.quick


def test_only_the_authorized_user_can_write_over_sasl_ssl(system, start_cluster):
    cluster = start_cluster(SecuredCluster, nodes=3, users=["alice", "mallory"])
    # The ACLs come first, so a broker that knows the topic also knows them.
    create_acls(cluster, acl("alice", "TOPIC", "orders"), acl("alice", "GROUP", "billing"))
    create_topic(cluster, "orders", partitions=3)

    errors = []
    mallory = Producer(cluster.client_config(sasl_login("mallory")))
    mallory.produce("orders", b"forged", on_delivery=lambda error, _: errors.append(error))
    mallory.flush(TIMEOUT_S)
    assert [error and error.code() for error in errors] == [KafkaError.TOPIC_AUTHORIZATION_FAILED]

    records = [(b"%03d" % n, b"value") for n in range(100)]
    produce(cluster, "orders", records, sasl_login("alice"))
    group = {"group.id": "billing", "auto.offset.reset": "earliest"}
    with closing(Consumer(cluster.client_config(sasl_login("alice")) | group)) as consumer:
        consumer.subscribe(["orders"])
        assert sorted(consume(consumer, len(records))) == records

    if system.name == "millrace":
        for event, principal in (("login", "User:alice"), ("denied", "User:mallory")):
            logged = wait_for_audit_event(cluster, event=event, principal=principal)
            assert logged["address"].startswith("127.0.0.1")
