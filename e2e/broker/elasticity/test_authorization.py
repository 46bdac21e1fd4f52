"""The ACLs that DescribeBalancer, AlterBrokerStates and AlterTopicPin require."""

from harness.admin import BALANCER, Admin
from harness.clients import create_topic
from harness.security import SecuredCluster, acl, create_acls, sasl_login

DESCRIBING = (["status"], ["plan"])
ALTERING = (["cordon", "--brokers", 1], ["pin", "--topic", "orders"])


def test_reading_requires_describe_and_changing_requires_alter_on_the_cluster(start_cluster):
    cluster = start_cluster(SecuredCluster, users=["alice"])
    admin, alice = Admin(cluster), Admin(cluster, cluster.client_config(sasl_login("alice")))
    create_topic(cluster, "orders")

    def grant(operation):
        # librdkafka calls the cluster resource BROKER.
        create_acls(cluster, acl("alice", "BROKER", "kafka-cluster", operation))

    def assert_denied(commands):
        for command in commands:
            assert "lacks permission for this cluster" in alice.error_of(BALANCER, *command)

    create_acls(cluster, acl("alice", "TOPIC", "orders"))
    assert_denied(DESCRIBING + ALTERING)

    grant("DESCRIBE")
    assert_denied([*ALTERING, ["drain", "--brokers", 1]])
    status = alice.status()
    assert (status.nodes[1].state, status.pinned_topics) == ("active", [])

    grant("ALTER")
    for command in ALTERING:
        alice.balancer(*command)
    status = admin.status()
    assert (status.nodes[1].state, status.pinned_topics) == ("cordoned", ["orders"])
