"""The example job, its input, and the systems that it needs."""

import json
import threading
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer
from harness.s3 import CREDENTIALS, S3Server

from ..support.examples import SUPER_USER, example, start_secure_example
from ..support.host_clients import Credentials
from ..support.images import load_images
from ..support.wait import wait_for

# Several JVMs start at once, and all nodes share one machine.
TIMEOUT_S = 400
CUSTOMERS = range(10)
FIRST_TIMESTAMP_MS = 1_700_000_000_000


class Orders(threading.Thread):
    """Writes an order of amount 1 for every customer, five times a second, and reads the totals."""

    def __init__(self, config):
        super().__init__(daemon=True)
        self.producer = Producer(config | {"enable.idempotence": True})
        self._consumer = Consumer(config | {"group.id": "tester", "auto.offset.reset": "earliest"})
        self._consumer.subscribe(["totals"])
        self._rounds, self._totals = 0, {customer: [] for customer in CUSTOMERS}
        self._stopping = threading.Event()
        self.start()

    def run(self):
        while not self._stopping.wait(0.2):
            timestamp = FIRST_TIMESTAMP_MS + 1000 * self._rounds
            for customer in CUSTOMERS:
                order = {"customer": customer, "amount": 1, "ts": timestamp}
                self.producer.produce("orders", json.dumps(order), str(customer))
            self.producer.poll(0)
            self._rounds += 1

    def close(self):
        self._stopping.set()
        self.join()
        self._consumer.close()

    def assert_exactly_once(self):
        """Waits for the totals of all orders so far, and checks that each appears once."""
        rounds = self._rounds
        wait_for(f"all totals reach {rounds}", self._read, lambda total: total >= rounds, TIMEOUT_S)
        for totals in self._totals.values():
            assert sorted(totals) == list(range(1, len(totals) + 1))

    def _read(self):
        """Reads more totals, and returns the lowest of the customers' latest totals."""
        for record in self._consumer.consume(10_000, 0.1):
            if not record.error():
                row = json.loads(record.value())
                self._totals[row["customer"]].append(row["total"])
        return min(max(totals, default=0) for totals in self._totals.values())


class Job:
    """A KafkaStream."""

    def __init__(self, namespace, name):
        self.namespace, self.name = namespace, name

    @property
    def _key(self):
        return "kafkastreams", self.name

    def spec(self):
        return self.namespace.get(*self._key)["spec"]

    def status(self):
        return self.namespace.status(*self._key)

    def change(self, **spec):
        self.namespace.change(*self._key, **spec)

    def pods(self, components="jobmanager,taskmanager"):
        """Returns Flink's pods, without those that have ended and only await their removal."""
        pods = self.namespace.list("pods", f"app.kubernetes.io/component in ({components})")
        ended = ("Succeeded", "Failed")
        return {name: pod for name, pod in pods.items() if pod["status"]["phase"] not in ended}

    def warnings(self):
        reasons = {event["reason"] for event in self.namespace.list("events").values()}
        return reasons & {"NoSavepoint", "StateNotDeleted"}

    def wait_for(self, description, field, accept):
        """Waits until a field of the status exists and is accepted, and returns it."""
        return wait_for(
            description, lambda: self.status()[field], accept, TIMEOUT_S, ignoring=KeyError
        )

    def wait_until_running(self):
        self.namespace.wait_until_ready(*self._key, timeout_s=TIMEOUT_S)
        assert self.status()["phase"] == "Running"

    def wait_for_rejection(self, reason):
        return self.namespace.wait_until_not_ready(*self._key, reason, timeout_s=TIMEOUT_S)


@pytest.fixture(scope="module")
def s3(kind, tmp_path_factory):
    with S3Server(tmp_path_factory.mktemp("s3"), "checkpoints", kind.host_address()) as server:
        yield server


@pytest.fixture(scope="module")
def kafka(kind, s3, module_namespace):
    load_images(kind, "streams")
    return start_secure_example(module_namespace)


@pytest.fixture(scope="module")
def orders(kafka):
    config = Credentials(kafka.namespace, SUPER_USER).client_config() | {"log_level": 0}
    with closing(Orders(config)) as orders:
        yield orders


@pytest.fixture(scope="module")
def shared_job(kafka, s3, orders):
    kafka.namespace.apply_secret("s3", CREDENTIALS)
    replacements = {
        "credentialsRef:": f"endpoint: {s3.endpoint}\n      credentialsRef:",
        # Each check of the output waits for a checkpoint.
        "  checkpoints:": "  checkpoints:\n    intervalSeconds: 4",
    }
    kafka.namespace.apply(example("streams/totals", replacements))
    return Job(kafka.namespace, "totals")


@pytest.fixture
def job(shared_job):
    """The running job. A start is slow, so it keeps the compatible changes of earlier tests."""
    shared_job.change(suspend=False)
    shared_job.wait_until_running()
    return shared_job
