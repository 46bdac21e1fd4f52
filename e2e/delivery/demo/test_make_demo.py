"""`make demo`, and the checks that keep its shop out of other clusters."""

import json

import pytest
from harness import logs
from harness.installed import REPOSITORY, execute
from harness.make_run import MakeRun
from harness.server import http
from harness.sql import JAVA_OPTIONS, LAUNCHER
from harness.tools import run
from harness.wait import wait_until

from .shop import (
    BROKER,
    assert_connector_can_be_changed,
    assert_shop_is_live,
    console,
    consume,
    millracectl,
)

pytestmark = pytest.mark.expect_warnings("skipped a bad record")


def topics():
    return {topic["name"] for topic in console("topics") if not topic["is_internal"]} - {"_schemas"}


def test_shop_continues_after_a_restart_and_after_losing_a_topic(tmp_path):
    with MakeRun(tmp_path, "demo") as demo:
        assert_shop_is_live()
        demo.kill()
        demo.start()
        assert_shop_is_live(starts=2)
        with logs.expecting("restarting the shop", "topic or partition is unknown"):
            millracectl("-b", BROKER, "topic", "delete", "orders", "--yes")
            wait_until("the topic exists again", lambda: "orders" in topics(), interval_s=1)
            assert consume("orders", 1, "end")
    assert not (tmp_path / "data").exists()


def test_user_can_change_the_connector_and_delete_a_schema(tmp_path):
    versions = "http://localhost:8081/subjects/orders-value/versions"
    with MakeRun(tmp_path, "demo"):
        assert_connector_can_be_changed()
        http(f"{versions}/1", "DELETE")
        millracectl("demo", "--setup-only", "-b", BROKER)
        assert json.loads(http(versions)) == [2]


def test_sql_job_sums_the_orders(tmp_path):
    # The installation must not count against the job's deadline.
    execute(LAUNCHER, "--help")
    with MakeRun(tmp_path, "demo"):
        consume("orders", 3)
        job = ["--file", REPOSITORY / "examples" / "demo" / "revenue.sql", "--bounded"]
        options = ["--bootstrap-server", BROKER, "--checkpoint-dir", tmp_path / "sql"]
        run([LAUNCHER, *job, *options], {"JAVA_OPTS": " ".join(JAVA_OPTIONS)})
        assert "total_cents" in consume("revenue", 1)[0]["value"]


def assert_refused(reason, *options):
    result = millracectl("demo", "--setup-only", *options, check=False)
    assert result.returncode == 1
    assert reason in result.stderr


def test_shop_refuses_a_cluster_or_a_registry_that_is_in_use(tmp_path):
    subjects = "http://localhost:8081/subjects"
    with MakeRun(tmp_path):
        assert topics() == set()
        millracectl("-b", BROKER, "topic", "create", "orders")
        assert_refused("has the topic orders", "-b", BROKER)
        assert (topics(), json.loads(http(subjects))) == ({"orders"}, [])

        millracectl("-b", BROKER, "topic", "delete", "orders", "--yes")
        body = json.dumps({"schema": '"string"'}).encode()
        http(
            f"{subjects}/orders-value/versions", "POST", body, {"Content-Type": "application/json"}
        )
        assert_refused("has the subject orders-value", "-b", BROKER)
        assert topics() == set()


@pytest.mark.parametrize(
    "options", [[], ["-b", BROKER, "--context=production"], ["-b", BROKER, "--command-config=file"]]
)
def test_shop_uses_no_saved_settings(options):
    assert_refused("uses neither a context nor", *options)


def test_shop_waits_for_the_broker_until_its_timeout():
    assert_refused("waiting: ", "-b", BROKER, "--timeout=2s")
