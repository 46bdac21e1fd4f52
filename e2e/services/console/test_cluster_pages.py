"""The overview, brokers and connectors."""

import re

import pytest
from broker.elasticity.slow_moves import create_stallable_topic, fill, release_moves, stall_moves
from harness import wait_until
from harness.admin import FAST_BALANCER, Admin
from harness.clients import continuous_writes, create_topic
from harness.connect import STRING_CONVERTER
from harness.faults import BROKER_DOWN, TWO_REPLICAS
from harness.gateway import BROKER_UNREACHABLE
from harness.security import SecuredCluster
from playwright.sync_api import expect

from .kafka_data import write_numbers


@pytest.mark.expect_warnings(*BROKER_DOWN, *BROKER_UNREACHABLE)
def test_overview_shows_a_failed_broker(start_cluster, start_gateway, open_console):
    cluster = start_cluster(SecuredCluster, nodes=3)
    create_topic(cluster, "orders", partitions=3)
    console = open_console(start_gateway(cluster))
    expect(console.tile("Brokers up")).to_have_text("3 of 3")
    expect(console.rows("brokers", "Controller")).to_have_count(1)
    expect(console.rows("brokers", re.compile(r"\d .iB free"))).to_have_count(3)

    cluster.nodes[2].stop()
    expect(console.tile("Brokers up")).to_have_text("2 of 3")
    expect(console.tile("Under-replicated")).to_have_text("3")
    console.open("/topics/orders?tab=partitions")
    expect(console.rows("partitions", "2 out of sync")).to_have_count(3)


@pytest.mark.expect_warnings(*TWO_REPLICAS)
def test_overview_shows_the_progress_of_a_drain(start_cluster, start_gateway, open_console):
    cluster = start_cluster(SecuredCluster, nodes=3, settings=FAST_BALANCER)
    admin = Admin(cluster)
    create_stallable_topic(cluster, "orders", 3, replication_factor=2)
    fill(cluster, "orders", mib=1)
    stall_moves(admin)
    console = open_console(start_gateway(cluster))

    with admin.background_drain(cluster.nodes[3]):
        expect(console.main).to_contain_text("Broker 3 is draining2 of 2 replicas left")
        expect(console.rows("brokers", "Broker 3")).to_contain_text("Draining")
        expect(console.column("moves", "From brokers").first).to_have_text("3")
        release_moves(admin)
        expect(console.column("brokers", "Replicas")).to_have_text(["3", "3", "0"])


def test_charts_show_traffic(console, cluster, topic):
    console.open("/")
    legend = console.page.get_by_role("region", name="Records per second")
    with continuous_writes(cluster, topic, 1):
        expect(legend).to_contain_text(re.compile("Produced [1-9]"))
    expect(console.page.get_by_role("img", name="over time")).to_have_count(4)


def test_broker_shows_its_disk_and_changes_a_setting(console, cluster):
    console.open("/brokers")
    console.link("Broker 1").click()
    expect(console.rows("disks")).to_contain_text(str(cluster.nodes[1].settings["log.dirs"]))
    console.fill({"Filter settings": "node.id"})
    expect(console.button("Edit node.id")).to_be_disabled()

    setting = "log.retention.ms"
    console.fill({"Filter settings": setting})
    console.change(f"Edit {setting}", "Save", {"Value": 123_456_789})
    expect(console.rows("settings", re.compile(f"^{setting}"))).to_contain_text("123456789")
    described = Admin(cluster).run("kafka-configs.sh", "--describe", "--broker", "1")
    assert f"{setting}=123456789" in described
    console.change(f"Reset {setting}", "Reset")


def test_page_keeps_its_data_while_the_gateway_is_down(open_console, start_gateway, cluster, topic):
    gateway = start_gateway(cluster)
    console = open_console(gateway)
    console.open(f"/topics?q={topic}")
    expect(console.link(topic)).to_be_visible()

    gateway.kill()
    expect(console.main).to_contain_text("This data may be out of date")
    console.link(topic).click()
    expect(console.main.get_by_role("alert")).to_contain_text("The gateway is unreachable")
    gateway.start()
    expect(console.tile("Partitions")).to_have_text("1")


@pytest.mark.expect_warnings("missing/copy.txt")
def test_connector_is_paused_resumed_restarted_and_deleted(
    cluster, connect_worker, start_gateway, open_console, topic, tmp_path
):
    copy = tmp_path / "copy.txt"
    sink = {"connector.class": "FileStreamSink", "topics": topic}
    connectors = [
        sink | {"name": "archive", "file": copy, "consumer.override.client.id": "secret-1"},
        sink | {"name": "broken", "file": tmp_path / "missing" / "copy.txt"},
    ]
    worker = connect_worker(cluster, connectors, {"value.converter": STRING_CONVERTER})
    write_numbers(cluster, topic, [1])
    settings = {
        "connect.main.url": worker.url,
        "connect.gone.url": f"http://127.0.0.1:{cluster.ports.take()}",
    }
    settings |= {"connect.locked.url": worker.url, "connect.locked.read.only": "true"}
    console = open_console(start_gateway(cluster, settings))

    console.open("/connectors?q=main")
    expect(console.main.get_by_role("alert")).to_contain_text("Connect cluster gone is unavailable")
    expect(console.column("connectors", "State")).to_have_text(["Running", "Failed"])
    console.link("broken").click()
    expect(console.code("Error of task 0")).to_contain_text("copy.txt")
    console.open("/connectors/locked/archive")
    expect(console.button("Pause")).to_be_disabled()

    console.open("/connectors/main/archive")
    expect(console.rows("settings", "client.id")).to_contain_text("********")
    console.button("Pause").click()
    worker.wait_for_tasks("archive", "PAUSED")
    console.button("Resume").click()
    worker.wait_for_tasks("archive")
    console.button("Restart").click()
    expect(console.page.get_by_text("Requested to restart archive.")).to_be_visible()
    write_numbers(cluster, topic, [2])
    wait_until("the connector copies again", lambda: "value-2" in copy.read_text())

    console.change("Delete connector", "Delete")
    assert worker.call("GET", "/connectors") == ["broken"]


@pytest.mark.expect_warnings("the task will reconnect.*refused", "topic misspelled does not exist")
def test_retrying_connector_shows_its_cause_and_its_lag(
    cluster, connect_worker, start_gateway, open_console, topic, tmp_path
):
    database = {"connection.url": f"postgres://app@127.0.0.1:{cluster.ports.take()}/shop"}
    file = {"file": tmp_path / "copy.txt"}
    connectors = [
        database | {"name": "database", "connector.class": "PostgresSink", "topics": topic},
        file | {"name": "typo", "connector.class": "FileStreamSink", "topics": "misspelled"},
    ]
    write_numbers(cluster, topic, [1, 2, 3])
    worker = connect_worker(cluster, connectors)
    console = open_console(start_gateway(cluster, {"connect.main.url": worker.url}))

    console.open("/connectors")
    expect(console.column("connectors", "State")).to_have_text(["Retrying", "Retrying"])
    expect(console.column("connectors", "Lag")).to_have_text(["3", "Unknown"])
    expect(console.rows("connectors", "typo")).to_contain_text("topic misspelled does not exist")
    console.link("database").click()
    expect(console.tile("Lag")).to_have_text("3")
    expect(console.code("Error of task 0")).to_contain_text("refused")
