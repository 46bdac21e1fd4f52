"""Observes a running demo through its fixed ports, as a user on the host does."""

import json

from harness.server import http
from harness.systems import Millrace
from harness.tools import run
from harness.wait import wait_until

BROKER = "localhost:9092"


def millracectl(*arguments, **options):
    return run([Millrace().programs / "millracectl", *arguments], **options)


def console(path, port=8082):
    return json.loads(http(f"http://localhost:{port}/api/{path}"))


def consume(topic, count, start="start", connection=("-b", BROKER)):
    options = [f"--count={count}", f"--from={start}", "--output=json"]
    lines = millracectl(*connection, "consume", topic, *options).stdout.splitlines()
    return [json.loads(line) for line in lines]


def only_analytics_lags():
    stable = (group for group in console("groups") if group["state"] == "Stable")
    lags = {group["name"]: group["lag"] for group in stable if group["lag"] is not None}
    return lags.get("shipping", 20) < 20 and lags.get("analytics", 0) > 200


def assert_connector_can_be_changed():
    url = "http://localhost:8083/connectors/click-archive/config"
    config = json.loads(http(url)) | {"tasks.max": "1"}
    http(url, "PUT", json.dumps(config).encode(), {"Content-Type": "application/json"})
    assert json.loads(http(url)) == config


def assert_shop_is_live(starts=1):
    assert consume("orders", 1, "end")[0]["value"]["total_cents"] > 0
    assert "/products/" in str(consume("clicks", 5, "end"))
    for dead_letter in consume("clicks-rejected", 3 * starts):
        assert "click-archive" in str(dead_letter["headers"])
    wait_until("only the group analytics lags", only_analytics_lags, interval_s=1)
    assert "invoicing" in str(consume("dlq.invoicing", 1)[0]["headers"])
    workers = {member["client_id"] for member in console("groups/invoicing")["members"]}
    assert workers == {"steady-worker", "flaky-worker"}
    wait_until("the console has charts", lambda: console("metrics")["samples"], interval_s=1)
    [connect] = console("connect")
    assert [task["state"] for task in connect["connectors"][0]["tasks"]] == ["RUNNING"]
    assert json.loads(http("http://localhost:8081/subjects/orders-value/versions")) == [1, 2]
    for topic in ("orders", "clicks", "clicks-rejected", "dlq.invoicing"):
        assert "retention.bytes" in millracectl("-b", BROKER, "topic", "describe", topic).stdout
