"""Java and librdkafka clients that run on the host and reach the brokers through node ports."""

import json
import re
import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from harness.clients import consume, produce
from harness.program import Program
from harness.systems import java

from .commands import run
from .load import PRODUCER_OPTIONS, Load
from .tools import ACKNOWLEDGED, FAILED, ConsoleClients, producer_events
from .wait import wait_for, wait_for_value

JAVA_TOOLS = {
    "kafka-verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
    "kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
}
ACCEPTED, AUTHENTICATION_FAILED, TLS_FAILED = "accepted", "authentication failed", "TLS failed"
LOGIN_ERRORS = {KafkaError._AUTHENTICATION: AUTHENTICATION_FAILED, KafkaError._SSL: TLS_FAILED}


class Credentials:
    """A copy of a KafkaUser's Secret as it is now, with one temporary file for each key."""

    def __init__(self, namespace, name):
        self._directory = tempfile.TemporaryDirectory(prefix="millrace-user-")
        for key, value in namespace.secret(name).items():
            self.path(key).write_bytes(value)
        self.java = ConsoleClients(lambda *command: run(*self.java_command(*command)))

    def __getitem__(self, key):
        return self.path(key).read_text()

    def path(self, key):
        return Path(self._directory.name, key)

    def client_config(self):
        """Returns librdkafka's settings, as `Cluster.client_config` does."""
        return json.loads(self["librdkafka.json"])

    def java_command(self, tool, *arguments, config="client.properties"):
        bootstrap = ["--bootstrap-server", self["bootstrap.servers"]]
        return java(JAVA_TOOLS[tool], *bootstrap, "--command-config", self.path(config), *arguments)


@contextmanager
def under_java_load(credentials, topic, directory):
    """Like `under_load`, with Apache Kafka's producer and an existing empty topic."""
    # VerifiableProducer turns retries off. These two settings are the Java producer's defaults.
    defaults = "retries=2147483647\nenable.idempotence=true\n"
    credentials.path("load.properties").write_text(
        f"{credentials['client.properties']}\n{defaults}"
    )
    command = credentials.java_command(
        "kafka-verifiable-producer", "--topic", topic, *PRODUCER_OPTIONS, config="load.properties"
    )
    producer = Program(command, directory / "producer")

    def read_output():
        producer.assert_no_failure()
        return producer.output_path.read_text()

    try:
        load = Load(read_output)
        yield load
        load.wait_for_progress()
        # On SIGTERM, the producer waits for the result of every record that it has sent.
        producer.process.terminate()
        producer.process.wait(60)
    finally:
        producer.kill()
    output = producer.output_path.read_text()
    for failure in producer_events(output, FAILED):
        # A send that races with the shutdown is rejected by the closed producer itself.
        assert re.search("(?i)producer (has been )?closed", str(failure))
    acknowledged = {event["value"] for event in producer_events(output, ACKNOWLEDGED)}
    assert credentials.java.consume(topic, len(acknowledged), group=topic) == acknowledged


def assert_librdkafka_round_trip(credentials, topic, count):
    """Writes to an empty topic, and reads and commits in a group that has the topic's name."""
    records = [(None, b"%d" % number) for number in range(count)]
    produce(credentials, topic, records)
    group = {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with closing(Consumer(credentials.client_config() | group)) as consumer:
        consumer.subscribe([topic])
        assert set(consume(consumer, count)) == set(records)
        consumer.commit(asynchronous=False)


def login(config):
    """Connects with librdkafka, and returns ACCEPTED, AUTHENTICATION_FAILED or TLS_FAILED."""
    errors = []
    client = Producer(config | {"error_cb": errors.append, "log_level": 0})

    def result():
        client.poll(0)
        for error in errors:
            if error.code() in LOGIN_ERRORS:
                return LOGIN_ERRORS[error.code()]
        client.list_topics(timeout=1)
        return ACCEPTED

    description = "a broker accepts or rejects the login"
    return wait_for(description, result, timeout_s=60, interval_s=0, ignoring=KafkaException)


def wait_for_login(config, expected=ACCEPTED):
    wait_for_value("the result of a login", lambda: login(config), expected, timeout_s=60)
