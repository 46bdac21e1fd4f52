"""Growing and shrinking a cluster under load. The thorough tests are in ../../broker/elasticity."""

import pytest
from harness.admin import FAST_BALANCER, Admin
from harness.clients import create_topic, verified_writes
from harness.faults import BROKER_DECOMMISSIONED

pytestmark = pytest.mark.quick

PARTITIONS = 12


@pytest.mark.millrace_only("Apache Kafka has no balancer")
@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_broker_is_added_and_decommissioned_without_a_failed_write(start_cluster):
    cluster = start_cluster(nodes=3, settings=FAST_BALANCER)
    admin = Admin(cluster)
    create_topic(cluster, "orders", PARTITIONS)

    with verified_writes(cluster, "orders", PARTITIONS):
        added = cluster.add_node()
        admin.wait_until_balanced()
        assert [node.replicas for node in admin.status().nodes.values()] == [9, 9, 9, 9]
        admin.wait_until(
            "the new broker leads a partition",
            lambda: any(partition.leader == added.id for partition in admin.partitions("orders")),
        )

        admin.decommission(added)
        replicas = {node_id: node.replicas for node_id, node in admin.status().nodes.items()}
        assert replicas == {1: 12, 2: 12, 3: 12}
