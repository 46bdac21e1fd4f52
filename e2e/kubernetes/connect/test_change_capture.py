"""A connector on a KafkaConnect and a native connector, through changes and failures."""

import pytest
from harness import assert_stays, debezium, logs
from harness.postgres import PostgresServer

from ..support.commands import CommandError
from ..support.host_servers import FileServer
from ..support.ownership import orphaned, restore_from_backup
from ..support.wait import wait_for, wait_for_value
from .pipeline import SESSIONS, SINK, SOURCE, WORKERS, Pipeline

pytestmark = pytest.mark.timeout(600)

# The sink starts before Debezium has created its topic.
TOPIC_MISSING = "topic shop.public.orders (is not available yet|does not exist)"


@pytest.fixture(scope="module")
def shared_pipeline(kind, kafka, tmp_path_factory):
    (version, _), archive = debezium.CONNECTORS["postgres"], debezium.archive("postgres")
    path = f"/io/debezium/debezium-connector-postgres/{version}/{archive.name}"
    with (
        PostgresServer(tmp_path_factory.mktemp("postgres"), kind.host_address()) as database,
        FileServer(kind.host_address(), {path: archive.read_bytes()}) as repository,
    ):
        yield Pipeline(kafka.namespace, database, repository.url)
        for resources in (("kafkaconnectors", SOURCE, SINK), ("kafkaconnect", WORKERS)):
            kafka.namespace.kubectl("delete", *resources, "--ignore-not-found")


@pytest.fixture
def pipeline(shared_pipeline):
    """The pipeline with the examples' settings and a complete copy."""
    with logs.expecting(TOPIC_MISSING):
        shared_pipeline.deploy()
    return shared_pipeline


def test_examples_copy_a_table(pipeline):
    pipeline.assert_copies()
    pipeline.namespace.wait_until_ready("kafkaconnects", WORKERS)
    plugins = pipeline.namespace.status("kafkaconnects", WORKERS)["connectorPlugins"]
    assert "io.debezium.connector.postgresql.PostgresConnector" in plugins
    task = {"id": 0, "state": "RUNNING", "pod": pipeline.pod(WORKERS)}
    assert pipeline.status(SOURCE)["tasks"] == [task]


@pytest.mark.parametrize(
    "instance, port, metric",
    [
        (SINK, 8083, "millrace_connect_records_written_total"),
        (WORKERS, 9404, "kafka_connect_source_task_source_record_write_total"),
    ],
    ids=["native", "jvm"],
)
def test_runtime_has_metrics_and_protects_its_rest_api(pipeline, instance, port, metric):
    assert metric + "{" in pipeline.namespace.fetch(pipeline.pod(instance), port, "/metrics")
    with pytest.raises(CommandError, match="returned 401"):
        pipeline.namespace.fetch(pipeline.pod(instance), 8083, "/connectors")


def test_cosmetic_change_and_idleness_cause_no_writes(operator, pipeline):
    before = pipeline.pod(SINK)
    pipeline.change(SINK, config={"delete.enabled": "true"})
    pipeline.change(SOURCE, config={"topic.creation.default.partitions": "1"})
    pipeline.wait_until_ready()
    wait_for_value("the lag", pipeline.lag, 0)
    # The operator polls each connector every 15 seconds.
    operator.assert_no_writes(16)
    assert pipeline.pod(SINK) == before


@pytest.mark.expect_warnings("the task will reconnect")
def test_rotated_secret_reaches_both_connectors_and_is_not_stored_in_kafka(kafka, pipeline):
    before = pipeline.pod(SINK)
    pipeline.set_password("second-password-9b2c")
    # The old pod runs beside the new one for a moment, and could not log in again.
    pipeline.namespace.wait_until_gone("pods", before)
    pipeline.database.execute(f"SELECT pg_terminate_backend(pid) FROM {SESSIONS}")
    pipeline.assert_copies()
    pipeline.wait_until_ready()
    options = ["--topic", "workers-configs", "--from-beginning", "--timeout-ms", 3000]
    stored = kafka.tool("kafka-console-consumer", *options, "--partition", 0)
    assert "${secret:" in stored
    assert not any(password in stored for password in pipeline.passwords)


@pytest.mark.expect_warnings("connector.json is invalid", "insert.mode.*merge.* is invalid")
def test_invalid_settings_are_reported_by_name_and_the_connectors_continue(pipeline):
    pipeline.change(SINK, config={"insert.mode": "merge"})
    pipeline.change(SOURCE, config={"snapshot.mode": "sometimes"})
    try:
        assert 'insert.mode: "merge" is invalid' in pipeline.wait_for_rejection(SINK, "PodFailed")
        assert pipeline.wait_for_rejection(SOURCE, "InvalidSettings").startswith("snapshot.mode: ")
        pipeline.assert_copies()
    finally:
        pipeline.change(SINK, config={"insert.mode": "upsert"})
        pipeline.change(SOURCE, config={"snapshot.mode": None})
    pipeline.wait_until_ready()


@pytest.mark.parametrize("connector, state", [(SINK, "paused"), (SOURCE, "stopped")])
def test_connector_copies_nothing_until_it_is_resumed(pipeline, connector, state):
    pipeline.change(connector, state=state)
    try:
        pipeline.wait_until_ready()
        assert pipeline.status(connector)["state"] == state.upper()
        pipeline.write_orders()
        assert_stays("the copy differs", lambda: not pipeline.is_copy_equal(), 4)
    finally:
        pipeline.change(connector, state="running")
    pipeline.wait_until_ready()
    pipeline.assert_copies()


@pytest.mark.expect_warnings("the task failed.*closed")
def test_failed_task_shows_its_error_and_is_restarted(pipeline):
    pipeline.database.execute(
        """
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'closed'; END$$;
        CREATE TRIGGER fail BEFORE INSERT ON orders_copy EXECUTE FUNCTION fail();
        """
    )
    try:
        pipeline.write_orders()
        assert "closed" in pipeline.wait_for_rejection(SINK, "Failed")
        assert "closed" in pipeline.status(SINK)["autoRestart"]["lastError"]
    finally:
        pipeline.database.execute("DROP FUNCTION fail CASCADE")
    pipeline.assert_copies()


@pytest.mark.expect_warnings("the task will reconnect")
def test_retrying_task_shows_its_cause_and_the_lag(pipeline):
    pipeline.database.execute(
        """
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql
            AS $$BEGIN RAISE disk_full USING MESSAGE = 'no space'; END$$;
        CREATE TRIGGER fail BEFORE INSERT ON orders_copy EXECUTE FUNCTION fail();
        """
    )
    try:
        pipeline.write_orders()
        assert "no space" in pipeline.wait_for_rejection(SINK, "Retrying")
        (task,) = pipeline.status(SINK)["tasks"]
        assert task["state"] == "RETRYING" and "no space" in task["error"]
        wait_for("the status has a lag", pipeline.lag)
    finally:
        pipeline.database.execute("DROP FUNCTION fail CASCADE")
    pipeline.wait_for_copy()
    wait_for_value("the lag", pipeline.lag, 0)


def test_resetting_the_offsets_fills_the_copy_again(pipeline):
    pipeline.database.execute("TRUNCATE orders_copy")
    pipeline.change(SINK, resetOffsets=1)
    pipeline.wait_until_ready()
    pipeline.wait_for_copy()


def test_recreated_connect_adopts_its_workers_and_can_remove_restored_fields(pipeline):
    def has_role():
        account = namespace.get("serviceaccounts", "workers-connect")
        return "example.com/role" in account["metadata"]["annotations"]

    namespace, pod = pipeline.namespace, pipeline.pod(WORKERS)
    template = {"serviceAccountAnnotations": {"example.com/role": "reader"}}
    namespace.change("kafkaconnects", WORKERS, template=template)
    wait_for("the annotation is set", has_role)
    with orphaned(namespace, "KafkaConnect", WORKERS):
        restore_from_backup(namespace, "serviceaccounts", "workers-connect")
    namespace.wait_until_ready("kafkaconnects", WORKERS)
    namespace.change("kafkaconnects", WORKERS, template={"serviceAccountAnnotations": None})
    wait_for("the annotation is gone", lambda: not has_role())
    assert pipeline.pod(WORKERS) == pod
    pipeline.assert_copies()


def test_connector_deleted_without_its_connect_is_reported_as_unmanaged(pipeline):
    def unmanaged():
        return namespace.status("kafkaconnects", WORKERS).get("unmanagedConnectors")

    namespace = pipeline.namespace
    assert not unmanaged()
    with orphaned(namespace, "KafkaConnect", WORKERS):
        namespace.kubectl("delete", "kafkaconnector", SOURCE)
    wait_for_value("the unmanaged connectors", unmanaged, [SOURCE])


def test_deleted_connectors_stop_and_lose_their_secrets(pipeline):
    pipeline.namespace.kubectl("delete", "kafkaconnectors", SOURCE, SINK)
    wait_for_value(
        "the sessions", lambda: pipeline.database.rows(f"SELECT pid FROM {SESSIONS}"), []
    )
    assert pipeline.namespace.secret("workers-connect-secrets") == {}
