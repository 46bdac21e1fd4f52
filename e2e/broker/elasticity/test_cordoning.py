"""Cordoned log directories (KIP-1066) and brokers."""

import json

import pytest
from confluent_kafka import KafkaError, KafkaException
from harness.admin import Admin
from harness.clients import create_topic

SETTING = "cordoned.log.dirs"


def replicas_by_directory(admin, topic):
    output = admin.run("kafka-log-dirs.sh", "--describe", "--topic-list", topic)
    (broker,) = json.loads(output.splitlines()[-1])["brokers"]
    return {directory["logDir"]: len(directory["partitions"]) for directory in broker["logDirs"]}


def test_cordoned_directory_keeps_its_replicas_and_receives_no_new_ones(start_cluster, tmp_path):
    first, second = str(tmp_path / "first"), str(tmp_path / "second")
    cluster = start_cluster(settings={"log.dirs": f"{first},{second}"})
    admin = Admin(cluster)
    create_topic(cluster, "before", 4)
    before = replicas_by_directory(admin, "before")
    assert before[second] > 0

    admin.alter_broker(cluster.nodes[1], "--add-config", f"{SETTING}={second}")
    create_topic(cluster, "after", 4)

    assert replicas_by_directory(admin, "after") == {first: 4, second: 0}
    assert replicas_by_directory(admin, "before") == before
    assert admin.status().nodes[1].state == "active"


def set_with_setting(admin, node, is_cordoned):
    change = ("--add-config", f"{SETTING}=*") if is_cordoned else ("--delete-config", SETTING)
    admin.alter_broker(node, *change)


def set_with_command(admin, node, is_cordoned):
    admin.balancer("cordon" if is_cordoned else "uncordon", "--brokers", node.id)


@pytest.mark.parametrize("set_cordoned", [set_with_setting, set_with_command])
def test_cordoned_broker_receives_no_replicas_until_it_is_uncordoned(start_cluster, set_cordoned):
    cluster = start_cluster()
    admin = Admin(cluster)
    added = cluster.add_node()
    set_cordoned(admin, added, True)
    admin.wait_until("broker 2 is cordoned", lambda: admin.status().nodes[2].state == "cordoned")

    create_topic(cluster, "orders", 4)
    admin.assert_assignment_stays("orders", [[1]] * 4)
    for placement, code in (
        ({"replication_factor": 2}, KafkaError.INVALID_REPLICATION_FACTOR),
        ({"replica_assignment": [[2]]}, KafkaError.INVALID_REPLICA_ASSIGNMENT),
    ):
        with pytest.raises(KafkaException, match="cordoned") as rejection:
            create_topic(cluster, "rejected", **placement)
        assert rejection.value.args[0].code() == code

    set_cordoned(admin, added, False)
    admin.wait_until(
        "broker 2 has half of the replicas", lambda: admin.assignment("orders").count([2]) == 2
    )
