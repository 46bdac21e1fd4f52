"""Creates a sink in the console's form, and finds the cause of a topic's problem on its page."""

import pytest
from harness.schemas import avro, record
from harness.topic_data import write
from playwright.sync_api import expect
from services.console.driver import Console, launch_chromium

from .lake import CONNECTOR, INTERVAL, topic_paused, topic_stopped
from .proxy import OAuth

EVENT = avro(record("Event", id="long"))
REGISTRY_URL = "value.converter.schema.registry.url"
STORAGE = ("s3.endpoint", "s3.access-key-id", "s3.secret-access-key")
CLIENT_SECRET = "client-secret-7f3a"


@pytest.fixture
def worker(lake, programs, connect_worker):
    return connect_worker(lake.cluster, programs=programs)


@pytest.fixture
def gateway(cluster, worker, start_gateway):
    return start_gateway(cluster, {"connect.main.url": worker.url}, registry=True)


@pytest.fixture
def console(gateway):
    with launch_chromium() as browser:
        console = Console(browser, gateway)
        yield console
    assert not console.problems, "\n".join(console.problems)


def create_sink(console, lake, gateway):
    console.open("/connectors")
    console.button("Create connector").click()
    console.fill({"Plugin": ["IcebergSinkConnector"]}, console.dialog)
    expect(console.dialog).to_contain_text("The URL of the REST catalog")
    console.inspect("iceberg-form")

    fields = {
        "Show all settings": True,
        "name": CONNECTOR,
        "topics.regex": "event.*",
        "value.converter": "AvroConverter",
        "iceberg.catalog.uri": lake.proxy.url,
        "iceberg.catalog.credential": f"sink:{CLIENT_SECRET}",
        "iceberg.namespace": lake.namespace,
        INTERVAL: 100,
    }
    fields |= {f"iceberg.catalog.{name}": lake.catalog.storage[name] for name in STORAGE}
    console.fill(fields, console.dialog)

    # The converter's own setting gets a field once the validation has asked for it.
    console.button("Create").click()
    console.expect_error(REGISTRY_URL)
    console.inspect("iceberg-form-registry")
    console.fill({REGISTRY_URL: gateway.registry_url}, console.dialog)
    console.button("Create").click()
    expect(console.heading()).to_have_text(CONNECTOR)


@pytest.mark.expect_warnings(topic_paused("the catalog"), topic_stopped("bad record in topic"))
def test_form_creates_a_sink_whose_page_explains_a_paused_or_stopped_topic(
    lake, gateway, client, console
):
    lake.proxy.authentication = OAuth("sink", CLIENT_SECRET, lifetime_s=3600)
    for topic in ("events", "events-denied"):
        lake.create_topic(topic)
    client.send("events", EVENT, [{"id": number} for number in range(3)])

    create_sink(console, lake, gateway)
    lake.assert_arrives("events", range(3))
    console.page.reload()
    expect(console.tile("State")).to_have_text("Running")
    expect(console.rows("settings", "iceberg.catalog.credential")).to_contain_text("********")
    for secret in (CLIENT_SECRET, lake.catalog.storage["s3.secret-access-key"]):
        assert secret not in console.page.content()

    # One topic's table is forbidden, and the other topic gets a record that is not Avro.
    lake.proxy.forbidden = "/tables/events_denied"
    client.send("events-denied", EVENT, [{"id": 0}])
    write(lake.cluster, "events", ["plain text"])
    causes = console.code("Error of task 0")
    expect(causes).to_contain_text("topic events-denied is paused: the catalog answered 403")
    expect(causes).to_contain_text("topic events is stopped until the task restarts: bad record")
    expect(causes).to_contain_text("To skip the record, set the offset past it")
    console.inspect("iceberg-causes")
