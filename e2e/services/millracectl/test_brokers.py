"""`broker`."""

import pytest
from broker.elasticity.slow_moves import PAUSED, STALLABLE, fill, release_moves, stall_moves
from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.admin import FAST_BALANCER, Admin
from harness.clients import TIMEOUT_S, create_topic, read_from_start
from harness.faults import BROKER_DECOMMISSIONED
from harness.security import SecuredCluster

from .runner import also_on_kafka, row


@also_on_kafka
def test_broker_is_listed_and_described(ctl, cluster):
    assert row(ctl.json("broker list"), id=1, address=cluster.bootstrap, status="up")
    described = ctl.json("broker describe 1 --all")
    assert row(described["disks"], path=str(cluster.nodes[1].settings["log.dirs"]), online=True)
    assert row(described["config"], name="auto.create.topics.enable", value="false")
    assert "broker 9 does not exist" in ctl.error_of("broker describe 9")


@pytest.mark.parametrize("cluster", ["kafka"], indirect=True)
def test_drain_on_kafka_says_that_it_needs_millrace(ctl):
    for command in ("cordon", "uncordon", "drain", "decommission"):
        assert "Millrace" in ctl.error_of(f"broker {command} 1 --yes")


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_broker_is_drained_with_progress_and_removed(new_ctl, start_cluster):
    cluster = start_cluster(SecuredCluster, nodes=3, settings=PAUSED | FAST_BALANCER)
    ctl, tools = new_ctl.log_in(cluster), Admin(cluster)
    create_topic(cluster, "orders", 3, STALLABLE, replication_factor=1)
    records = fill(cluster, "orders", mib=1)

    ctl.run("broker cordon 3")
    assert tools.status().nodes[3].state == "cordoned"
    ctl.run("broker uncordon 3")
    ctl.run("broker drain 3 --dry-run")
    assert "no broker would remain" in ctl.error_of("broker drain 1,2,3 --yes")
    assert "add --yes" in ctl.error_of("broker decommission 3")
    assert tools.status().nodes[3].state == "active"

    stall_moves(tools)
    ctl.confirm("broker drain 3 --no-wait")
    assert "cancel the drain of broker 3" in ctl.error_of("broker cordon 3")
    assert tools.status().nodes[3].state == "draining"
    with ctl.terminal("broker decommission 3 --yes") as terminal:
        terminal.expect(r"\[-+\] 0 of 1 replicas moved")
        terminal.press_ctrl_c()
        assert terminal.wait_for_exit() != 0
    with ctl.terminal("broker drain 3 --yes") as terminal:
        terminal.expect(r"\[-+\] 0 of 1 replicas moved")
        release_moves(tools)
        terminal.expect("broker 3 drained")
        assert terminal.wait_for_exit() == 0
    assert row(ctl.json("broker list"), id=3, state="drained")

    assert row(ctl.confirm("broker decommission 3"), name="3", result="removed")
    wait_until("broker 3 stops", lambda: cluster.nodes[3].process.poll() is not None)
    admin = AdminClient(cluster.client_config())
    wait_until("broker 3 is gone", lambda: 3 not in admin.list_topics(timeout=TIMEOUT_S).brokers)
    assert sorted(read_from_start(cluster, "orders", 3, len(records))) == records


def test_demotion_is_listed_until_the_promotion(new_ctl, start_cluster):
    ctl = new_ctl.log_in(start_cluster(SecuredCluster))
    assert "9" in ctl.error_of("broker demote 9")

    ctl.run("broker demote 1")
    assert row(ctl.json("broker list"), id=1, demoted=True)
    ctl.run("broker promote 1")
    assert row(ctl.json("broker list"), id=1, demoted=False)
