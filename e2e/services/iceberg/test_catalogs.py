"""Credentials for the catalog and the bucket, and responses that the sink must not trust."""

import itertools

import pytest
from harness.s3 import CREDENTIALS
from services.connect.task_warnings import task_failed

from .lake import CONNECTOR, topic_stopped, wait_for_problem
from .proxy import OAuth, SignatureV4

OAUTH = {"iceberg.catalog.credential": "sink:secret"}
SIGNING = {
    "iceberg.catalog.rest.sigv4-enabled": True,
    "iceberg.catalog.rest.signing-name": "glue",
    "iceberg.catalog.rest.signing-region": "eu-west-1",
    # The signature must cover a query with characters that need encoding.
    "iceberg.catalog.warehouse": "123456789012:s3tablescatalog/my lake",
}


def test_oauth_token_is_renewed_before_it_expires(lake):
    oauth = lake.proxy.authentication = OAuth("sink", "secret", lifetime_s=2)
    lake.create_topic("events", [0])
    worker = lake.start_sink(OAUTH)
    lake.wait_for_commit("events")
    issued, numbers = oauth.issued, itertools.count(1)

    # The proxy keeps accepting old tokens, so no rejection causes the renewal.
    def commit_with_new_token():
        lake.send("events", [next(numbers)])
        lake.wait_for_commit("events")
        return oauth.issued > issued

    worker.wait_until("the sink has renewed its token", commit_with_new_token)
    lake.assert_table_has("events", range(next(numbers)))


def test_rejected_oauth_token_is_replaced(lake):
    oauth = lake.proxy.authentication = OAuth("sink", "secret", lifetime_s=3600)
    lake.create_topic("events", [0])
    lake.start_sink(OAUTH)
    lake.wait_for_commit("events")

    oauth.revoke_all()
    lake.send("events", [1])
    lake.assert_arrives("events", range(2))


@pytest.mark.expect_warnings(task_failed("401|invalid_client"))
def test_wrong_oauth_secret_fails_the_task_and_is_not_logged(lake):
    lake.proxy.authentication = OAuth("sink", "secret", lifetime_s=3600)
    lake.create_topic("events")
    worker = lake.start_sink({"iceberg.catalog.credential": "sink:hunter2"})

    assert "hunter2" not in worker.wait_for_failure(CONNECTOR) + worker.log()


def test_requests_are_signed_for_aws(lake):
    lake.proxy.authentication = SignatureV4(*CREDENTIALS.values(), "eu-west-1", "glue")
    lake.create_topic("events", range(3))
    lake.start_sink(SIGNING)

    lake.assert_arrives("events", range(3))


@pytest.mark.parametrize("field", ["config", "storage-credentials"])
def test_storage_credentials_may_come_from_the_catalog(lake, field):
    keys = ("s3.access-key-id", "s3.secret-access-key")
    config = {key: lake.catalog.storage[key] for key in keys}
    vended = config if field == "config" else [{"prefix": "s3://lake/", "config": config}]
    lake.proxy.edit_table = lambda table: table.update({field: vended})
    lake.create_topic("events", range(3))

    settings = {f"iceberg.catalog.{key}": None for key in keys}
    settings["iceberg.catalog.header.X-Iceberg-Access-Delegation"] = "vended-credentials"
    lake.start_sink(settings)
    lake.assert_arrives("events", range(3))


@pytest.mark.parametrize("scheme", ["file://", ""], ids=["url", "path"])
@pytest.mark.expect_warnings(topic_stopped("is not in S3"))
def test_local_location_of_a_table_is_refused(lake, tmp_path, scheme):
    local = tmp_path / "table"
    lake.proxy.edit_table = lambda table: table["metadata"].update(location=f"{scheme}{local}")
    lake.create_topic("events", range(3))

    wait_for_problem(lake.start_sink(), "events", "stopped", "is not in S3")
    assert not local.exists()


@pytest.mark.expect_warnings(topic_stopped("is not in S3"))
def test_local_manifest_list_is_not_read(lake):
    def use_local_files(table):
        for snapshot in table["metadata"]["snapshots"]:
            snapshot["manifest-list"] = "file:///etc/passwd"

    lake.create_topic("events", [0])
    worker = lake.start_sink()
    lake.wait_for_commit("events")
    worker.stop()

    lake.proxy.edit_table = use_local_files
    lake.send("events", [1])
    worker.start()
    wait_for_problem(worker, "events", "stopped", "is not in S3")


def test_namespace_of_two_levels_is_created(lake):
    parent = lake.namespace
    lake.namespace = f"{parent}.sales"
    lake.create_topic("events", range(3))
    lake.start_sink()

    lake.assert_arrives("events", range(3))
    assert lake.catalog.api.get("/v1/namespaces", parent=parent)["namespaces"] == [
        [parent, "sales"]
    ]


def test_settings_for_upserts_are_rejected(lake):
    lake.create_topic("events")
    worker = lake.start_sink()
    path = f"/connectors/{CONNECTOR}/config"

    for setting, value in {"upsert-mode-enabled": "true", "cdc-field": "op"}.items():
        status, body = worker.request("PATCH", path, {f"iceberg.tables.{setting}": value})
        assert status == 400 and "the sink only appends" in body["message"]
