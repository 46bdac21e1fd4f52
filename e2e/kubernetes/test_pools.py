"""A pool of dedicated controllers with a pool of brokers, and replacing the pool of brokers."""

import pytest
from harness.faults import BROKER_DECOMMISSIONED

from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.placement import balancer_status, partitions, replica_counts
from .support.tools import numbers
from .support.wait import wait_for_value


def pools(broker_pool):
    return [
        {"name": "controller", "roles": ["controller"], "replicas": 3},
        {"name": broker_pool, "roles": ["broker"], "replicas": 3},
    ]


@pytest.fixture(scope="module")
def kafka(module_namespace):
    kafka = KafkaCluster(module_namespace, "split")
    kafka.create(pools=pools("old"), config=NO_REBALANCE_DELAY)
    kafka.tool_pod = "split-old-1000"
    kafka.create_topic("orders", 12)
    kafka.clients.produce("orders", 500)
    return kafka


def assert_roles(kafka, brokers):
    """Checks that only the controllers vote, and that only `brokers` hold the records."""
    assert kafka.clients.consume("orders", 500) == numbers(500)
    assert set(replica_counts(partitions(kafka))) == brokers
    votes = dict.fromkeys(range(3), "yes") | dict.fromkeys(brokers, "no")
    assert balancer_status(kafka, "VOTER") == votes


def test_controllers_vote_and_brokers_hold_the_partitions(kafka):
    assert_roles(kafka, {1000, 1001, 1002})


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_replacing_a_pool_keeps_the_records_and_deletes_the_old_objects(kafka):
    def old_objects():
        plurals = ("statefulsets", "pods", "persistentvolumeclaims", "configmaps")
        return [
            name for plural in plurals for name in kafka.namespace.list(plural) if "-old" in name
        ]

    kafka.change(pools=pools("new"))
    kafka.wait_until_ready()
    kafka.tool_pod = "split-new-2000"
    assert_roles(kafka, {2000, 2001, 2002})
    wait_for_value("the old pool's objects", old_objects, [])
