"""Tests a KafkaStream on a secured cluster, with its checkpoints on an S3 server.

The job emits a running total for each order, so its output has exactly one correct value for each
order. A lost or repeated record, or lost state, changes that output.
"""

import atexit
import json
import threading
from pathlib import Path

from host_clients import Credentials, new_directory
from kubernetes import (
    HERE,
    QUICK_JVM,
    CommandError,
    Logs,
    Namespace,
    expect,
    host_address,
    install,
    load_image,
    signal,
    step,
    wait_until,
)

# isort: split
from confluent_kafka import Consumer, Producer
from harness.s3 import CREDENTIALS, S3Server

EXAMPLES = Path(HERE).parents[2] / "manifests" / "examples"
CUSTOMERS = 10
# Several JVMs start at once, and all nodes share one machine.
TIMEOUT_S = 400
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
FIRST_TIMESTAMP_MS = 1_700_000_000_000

logs = Logs()
data = Namespace("streams")
s3 = S3Server(new_directory(), "checkpoints", host_address())
atexit.register(s3.kill)


class Orders(threading.Thread):
    """Writes an order of amount 1 for every customer, five times a second, and reads the totals."""

    def __init__(self):
        super().__init__(daemon=True)
        settings = Credentials(data, "tester").librdkafka() | {"log_level": 0}
        self.producer = Producer(settings | {"enable.idempotence": True})
        self.consumer = Consumer(settings | {"group.id": "tester", "auto.offset.reset": "earliest"})
        self.consumer.subscribe(["totals"])
        self.rounds, self.totals = 0, []
        self.lock, self.stopped = threading.Lock(), threading.Event()
        self.start()

    def run(self):
        while not self.stopped.wait(0.2):
            with self.lock:
                for customer in range(CUSTOMERS):
                    timestamp = FIRST_TIMESTAMP_MS + 1000 * self.rounds
                    order = {"customer": customer, "amount": 1, "ts": timestamp}
                    self.producer.produce("orders", json.dumps(order), str(customer))
                self.rounds += 1

    def check(self):
        """Waits for the totals of all orders so far, and checks that each appears once."""
        with self.lock:
            expect("unsent orders", 0, self.producer.flush(60))
            rounds = self.rounds

        def has_all():
            records = [it for it in self.consumer.consume(10_000, 1) if not it.error()]
            self.totals += [json.loads(record.value()) for record in records]
            done = {it["customer"] for it in self.totals if it["total"] >= rounds}
            return len(done) == CUSTOMERS or f"not yet: {len(self.totals)} totals, {status()}"

        wait_until(f"every customer has a total of {rounds}", has_all, TIMEOUT_S)
        for customer in range(CUSTOMERS):
            totals = sorted(it["total"] for it in self.totals if it["customer"] == customer)
            expect(f"totals of customer {customer}", list(range(1, len(totals) + 1)), totals)
        return f"{len(self.totals)} totals"


def status(name="totals"):
    found = data.get("kafkastream", name).get("status", {})
    return found | {"run": found.get("run", {}) | {"settings": "..."}}


def change(**spec):
    data.patch("kafkastream", "totals", {"spec": spec})


def await_status(description, condition, name="totals"):
    def probe():
        return current if condition(current := status(name)) else f"not yet: {current}"

    return wait_until(description, probe, TIMEOUT_S, interval_s=1)


def await_running():
    data.await_ready("kafkastream", "totals", TIMEOUT_S)
    expect("the phase", "Running", status()["phase"])


def await_rejection(reason, name="totals"):
    return data.await_reason("kafkastream", name, reason, TIMEOUT_S)


def pods(component):
    selector = f"app.kubernetes.io/name=millrace-stream,app.kubernetes.io/component={component}"
    return data.get("pods", selector=selector)


def uids():
    return {pod["metadata"]["uid"] for role in ("jobmanager", "taskmanager") for pod in pods(role)}


def warnings():
    events = data.kubectl("get", "events", "--field-selector", "involvedObject.kind=KafkaStream")
    return [line for line in events.splitlines() if "NoSavepoint" in line or "NotDeleted" in line]


def open_transactions():
    table = data.admin_tool("secure-broker-0", "kafka-transactions", "list")
    return [line.split()[0] for line in table.splitlines() if "Ongoing" in line]


@step("the cluster, the image and the S3 server are ready")
def _():
    install()
    data.apply((EXAMPLES / "secure.yaml").read_text())
    data.patch("kafkacluster", "secure", {"spec": {"authorization": {"superUsers": ["tester"]}}})
    data.apply_resource("KafkaUser", "tester", {"clusterRef": {"name": "secure"}})
    load_image("streams")
    s3.start()
    literals = [f"--from-literal={key}={value}" for key, value in CREDENTIALS.items()]
    data.kubectl("create", "secret", "generic", "s3", *literals)
    data.await_ready("kafkacluster", "secure")
    data.await_ready("kafkauser", "tester")


@step("the example job runs")
def _():
    global orders
    orders = Orders()
    example = (EXAMPLES / "streams" / "totals.yaml").read_text()
    endpoint = f"      endpoint: {s3.endpoint}\n      credentialsRef:"
    example = example.replace("      credentialsRef:", endpoint)
    data.apply(f"{example}  template: {json.dumps(QUICK_JVM)}\n")
    await_running()
    assert any(key.endswith("_metadata") for key in s3.keys("totals/")), s3.keys()
    return orders.check()


@step("invalid SQL is reported with its position, and the job continues")
def _():
    before = uids()
    change(sql=SQL.replace("SUM(amount)", "SUM(price)"))
    message = await_rejection("ValidationFailed")
    assert message.startswith("spec.sql:7:41: Column 'price' not found"), message
    expect("the phase and the pods", ("Running", before), (status()["phase"], uids()))


@step("SQL that would lose state is not started")
def _():
    before = uids()
    change(sql=SQL.replace("SUM(amount)", "MAX(amount)"))
    message = await_rejection("ValidationFailed")
    assert "GroupAggregate" in message and "spec.allowStateLoss" in message, message
    expect("the phase and the pods", ("Running", before), (status()["phase"], uids()))
    return orders.check()


@step("compatible SQL and a parallelism of 2 take over through a savepoint")
def _():
    change(sql=SQL, checkpoints={"intervalSeconds": 3})
    data.kubectl("scale", "kafkastream", "totals", "--replicas=2")
    await_running()
    expect("the TaskManagers", (2, 2), (len(pods("taskmanager")), status()["parallelism"]))
    expect("warnings", [], warnings())
    return orders.check()


@step("the status shows the job's progress")
def _():
    current = await_status("it has a watermark", lambda it: "watermark" in it.get("progress", {}))
    progress = current["progress"]
    assert progress["watermark"].startswith("2023-11-14T"), progress
    assert progress["recordsRead"] > 0 and progress["lastCheckpoint"]["sizeBytes"] > 0, progress
    pod = pods("taskmanager")[0]["metadata"]["name"]
    metrics = data.kubectl("get", "--raw", f"/api/v1/namespaces/streams/pods/{pod}:9249/proxy/")
    assert "flink_taskmanager_job_task_operator_pendingRecords" in metrics, metrics[-2000:]
    return json.dumps(progress)


@step("Flink's REST API rejects a client without the job's certificate")
def _():
    pod = pods("jobmanager")[0]["metadata"]["name"]
    for scheme in ("http", "https"):
        try:
            data.kubectl(
                "get", "--raw", f"/api/v1/namespaces/streams/pods/{scheme}:{pod}:8081/proxy/jobs"
            )
        except CommandError:
            continue
        raise AssertionError(f"the JobManager responded over {scheme}")


@step("the job survives the loss of a TaskManager")
def _():
    assert wait_until("a transaction is open", open_transactions)
    signal(pods("taskmanager")[0], "KILL")
    await_status("it counts a restart", lambda it: it["progress"]["restarts"] > 0)
    await_running()
    return orders.check()


@step("the job survives the loss of its JobManager")
def _():
    pod = pods("jobmanager")[0]
    signal(pod, "KILL")
    data.kubectl("delete", "pod", pod["metadata"]["name"])
    await_status("the loss is noticed", lambda it: it["phase"] != "Running")
    await_running()
    return orders.check()


@step("a suspended job has no pods and no open transaction")
def _():
    change(suspend=True)
    await_status("it is suspended", lambda it: it["phase"] == "Suspended")
    expect(
        "pods, transactions and warnings",
        (set(), [], []),
        (uids(), open_transactions(), warnings()),
    )
    maps = [it["metadata"]["name"] for it in data.get("configmaps")]
    expect("Flink's ConfigMaps", [], [name for name in maps if name.endswith("-config-map")])


@step("the resumed job fails at a malformed record and names it")
def _():
    change(suspend=False)
    await_running()
    orders.check()
    orders.producer.produce("orders", b"not JSON", partition=0)
    message = await_rejection("Failed")
    assert "topic orders, partition 0, offset" in message and "onMalformed" in message, message


@step("the job skips and counts the record once it is told to")
def _():
    change(onMalformed="skip", parallelism=1)
    await_running()
    await_status("it is counted", lambda it: it["progress"]["skippedRecords"] == 1)
    return orders.check()


@step("deleting a job that cannot commit aborts its transaction and deletes its state")
def _():
    before = status()["run"]["number"]
    change(sql=NO_CHECKPOINTS + SQL.replace("SUM(amount)", "MAX(amount)"), allowStateLoss=True)
    await_status("the new SQL starts", lambda it: it["run"]["number"] > before)
    wait_until("a transaction is open", open_transactions, TIMEOUT_S, interval_s=2)
    # With a frozen TaskManager and without its user, the job can take no savepoint.
    signal(pods("taskmanager")[0], "STOP")
    data.kubectl("delete", "kafkauser", "totals")
    assert open_transactions()
    data.kubectl("delete", "kafkastream", "totals", "--wait=false")
    wait_until("it is deleted", lambda: not data.exists("kafkastream", "totals"), TIMEOUT_S)
    expect("transactions and objects", ([], []), (open_transactions(), s3.keys("totals/")))


@step("every WARN and ERROR in the logs is explained")
def _():
    orders.stopped.set()
    result = logs.check()
    data.kubectl("delete", "namespace", data.name, "--wait=false")
    return result
