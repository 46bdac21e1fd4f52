"""Pods and nodes that are lost at a bad time or for good, under a checked producer."""

import pytest
from harness.faults import BROKER_DOWN, DISK_REPLACED

from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.kind import NODE_STOPPED
from .support.load import under_load
from .support.namespace import is_ready
from .support.wait import wait_for, wait_for_value

pytestmark = pytest.mark.timeout(600)


@pytest.fixture(scope="module")
def kafka(module_namespace):
    storage = {"replaceAfterNodeLossSeconds": 15}
    return KafkaCluster(module_namespace, "events").create(
        storage=storage, config=NO_REBALANCE_DELAY
    )


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_pod_that_is_lost_during_a_failed_rollout_returns_without_the_operator(kafka, operator):
    def with_selector():
        return [name for name, pod in kafka.pods().items() if "nodeSelector" in pod["spec"]]

    with under_load(kafka, "rolled") as load:
        kafka.change(template={"pod": {"nodeSelector": {"disk": "none"}}})
        try:
            kafka.wait_until_not_ready("BrokerDoesNotStart", mentions="cannot be scheduled")
            (canary,) = with_selector()
            lost = next(broker for broker in (1, 2) if kafka.pod_name(broker) != canary)

            # The quorum is gone until this pod is back.
            with operator.stopped():
                old_uid = kafka.pod(lost)["metadata"]["uid"]
                kafka.namespace.kubectl("delete", "pod", kafka.pod_name(lost))
                wait_for(
                    "the pod is back",
                    lambda: kafka.pod(lost),
                    lambda pod: pod["metadata"]["uid"] != old_uid and is_ready(pod),
                )
                load.wait_for_progress()
            assert with_selector() == [canary]
        finally:
            kafka.change(template=None)
        kafka.wait_until_recovered()


@pytest.mark.expect_warnings(*NODE_STOPPED, *DISK_REPLACED, "is rebuilt from the others")
def test_volume_on_a_node_that_is_gone_is_replaced(kind, kafka, operator):
    broker = next(broker for broker in (1, 2) if kafka.node_of(broker) in kind.workers)
    node = kafka.node_of(broker)
    assert [kafka.node_of(other) for other in range(3)].count(node) == 1

    with under_load(kafka, "rebuilt"), kind.deleted(node):
        kafka.wait_until_not_ready(mentions=f"node {node} is gone")
        wait_for_value(
            "the replaced volumes",
            lambda: operator.metric("cluster_replaced_volumes_total", namespace=kafka.namespace),
            1,
        )
        wait_for("the broker runs on another node", lambda: is_ready(kafka.pod(broker)))
        kafka.wait_until_recovered()
