"""The job writes each result once while it is changed, suspended and loses its pods."""

import pytest
from harness.faults import CERTIFICATE_WITHDRAWN

from ..support.commands import CommandError
from ..support.wait import wait_for

pytestmark = pytest.mark.timeout(900)

# The example's query with a watermark, which can take over the example's state.
SQL = """
CREATE TABLE orders (
  customer INT, amount BIGINT, ts BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR event_time AS event_time
);
CREATE TABLE totals (customer INT PRIMARY KEY NOT ENFORCED, total BIGINT);
INSERT INTO totals SELECT customer, SUM(amount) FROM orders GROUP BY customer;
"""
NO_CHECKPOINTS = """
SET 'execution.checkpointing.interval' = '1h';
SET 'execution.checkpointing.min-pause' = '1h';
"""
INCOMPATIBLE_SQL = SQL.replace("SUM(amount)", "MAX(amount)")


def open_transactions(kafka):
    table = kafka.tool("kafka-transactions", "list")
    return [line for line in table.splitlines() if "Ongoing" in line]


def rejection_of(job, orders, sql):
    """Returns the message for invalid SQL, and checks that the job continues in the same pods."""
    pods, valid_sql = set(job.pods()), job.spec()["sql"]
    job.change(sql=sql)
    try:
        message = job.wait_for_rejection("ValidationFailed")
        orders.assert_exactly_once()
        assert (job.status()["phase"], set(job.pods())) == ("Running", pods)
    finally:
        job.change(sql=valid_sql)
    return message


def test_example_runs_and_writes_checkpoints(job, orders, s3):
    # A job is Running only after its first checkpoint.
    assert any(key.endswith("_metadata") for key in s3.keys("totals/"))
    assert any(key.endswith("cluster-id") for key in s3.keys("totals/"))
    assert any(key.endswith("topic-ids/orders") for key in s3.keys("totals/"))
    orders.assert_exactly_once()


def test_invalid_sql_is_reported_with_its_position(job, orders):
    message = rejection_of(job, orders, SQL.replace("SUM(amount)", "SUM(price)"))
    assert message.startswith("spec.sql:7:41: Column 'price' not found")


@pytest.mark.long
def test_sql_that_would_lose_state_is_not_started(job, orders):
    message = rejection_of(job, orders, INCOMPATIBLE_SQL)
    assert "GroupAggregate" in message and "spec.allowStateLoss" in message


def test_compatible_sql_and_a_higher_parallelism_take_over_through_a_savepoint(job, orders):
    job.change(sql=SQL, checkpoints={"intervalSeconds": 3})
    job.namespace.kubectl("scale", "kafkastream/totals", "--replicas=2")
    job.wait_until_running()
    assert len(job.pods("taskmanager")) == job.status()["parallelism"] == 2
    assert not job.warnings()
    orders.assert_exactly_once()


def test_status_and_metrics_show_the_progress(job):
    job.change(sql=SQL)
    progress = job.wait_for("it has a watermark", "progress", lambda fields: "watermark" in fields)
    assert progress["watermark"].startswith("2023-11-14T")
    assert progress["recordsRead"] > 0 and progress["lastCheckpoint"]["sizeBytes"] > 0
    metrics = job.namespace.fetch(min(job.pods("taskmanager")), 9249, "/")
    assert "flink_taskmanager_job_task_operator_pendingRecords" in metrics


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_rest_api_of_flink_rejects_a_client_without_the_certificate(job, scheme):
    (pod,) = job.pods("jobmanager")
    with pytest.raises(CommandError):
        job.namespace.fetch(pod, 8081, "/jobs", scheme)


def test_job_survives_the_loss_of_a_task_manager(kind, kafka, job, orders):
    wait_for("a transaction is open", lambda: open_transactions(kafka))
    _, pod = job.pods("taskmanager").popitem()
    kind.signal(pod, "KILL")
    job.wait_for("a restart is counted", "progress", lambda progress: progress["restarts"])
    job.wait_until_running()
    orders.assert_exactly_once()


@pytest.mark.long
def test_job_survives_the_loss_of_its_job_manager(kind, job, orders):
    name, pod = job.pods("jobmanager").popitem()
    kind.signal(pod, "KILL")
    job.namespace.kubectl("delete", "pod", name, "--wait=false")
    job.wait_for("the loss is noticed", "phase", lambda phase: phase != "Running")
    job.wait_until_running()
    orders.assert_exactly_once()


def test_suspended_job_has_no_pods_or_transactions_and_resumes(kafka, job, orders):
    job.change(suspend=True)
    job.wait_for("the job is suspended", "phase", lambda phase: phase == "Suspended")
    assert not job.pods() and not open_transactions(kafka) and not job.warnings()
    # Flink keeps the state of its leader election in these ConfigMaps.
    assert not [name for name in job.namespace.list("configmaps") if name.endswith("-config-map")]
    job.change(suspend=False)
    job.wait_until_running()
    orders.assert_exactly_once()


def test_malformed_record_fails_the_job_until_it_is_skipped(job, orders):
    orders.producer.produce("orders", b"not JSON", partition=0)
    try:
        message = job.wait_for_rejection("Failed")
    finally:
        job.change(onMalformed="skip", parallelism=1)
    assert "topic orders, partition 0, offset" in message and "onMalformed" in message
    job.wait_until_running()
    job.wait_for("it is counted", "progress", lambda progress: progress["skippedRecords"] == 1)
    orders.assert_exactly_once()


def test_orphaned_job_keeps_running_and_is_adopted(job, orders):
    spec, pods = job.spec(), set(job.pods())
    job.namespace.kubectl("delete", "kafkastream", "totals", "--cascade=orphan", "--timeout=60s")
    orders.assert_exactly_once()
    assert set(job.pods()) == pods
    job.namespace.apply_resource("KafkaStream", "totals", spec)
    job.wait_until_running()
    orders.assert_exactly_once()


@pytest.mark.long
def test_renamed_stream_continues_from_the_state(job, orders):
    job.namespace.apply_resource("KafkaStream", "sums", job.spec())
    job.namespace.wait_until_not_ready("kafkastreams", "sums", "Taken")
    job.namespace.kubectl("delete", "kafkastream", job.name, "--wait=false")
    job.name = "sums"
    job.wait_until_running()
    orders.assert_exactly_once()


# This test deletes the shared job, so it must be the last.
@pytest.mark.expect_warnings(*CERTIFICATE_WITHDRAWN)
def test_deleting_a_stuck_job_aborts_its_transaction_and_deletes_its_state(kind, kafka, job, s3):
    before = job.status()["run"]["number"]
    job.change(sql=NO_CHECKPOINTS + INCOMPATIBLE_SQL, allowStateLoss=True)
    job.wait_for("the new SQL starts", "run", lambda run: run["number"] > before)
    wait_for("a transaction is open", lambda: open_transactions(kafka), interval_s=2)
    # With a frozen TaskManager and without its user, the job can take no savepoint.
    _, pod = job.pods("taskmanager").popitem()
    kind.signal(pod, "STOP")
    job.namespace.kubectl("delete", "kafkauser", "totals")
    assert open_transactions(kafka)
    job.namespace.kubectl("delete", "kafkastream", job.name, "--wait=false")
    job.namespace.wait_until_gone("kafkastreams", job.name, timeout_s=400)
    assert not open_transactions(kafka) and not s3.keys("totals/")
