"""Clients that run on the host and reach the brokers through node ports or forwarded ports.

Importing this module also makes e2e/harness and the packages of e2e/requirements.lock importable.
"""

import json
import re
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from kubernetes import HERE, RESULTS, CommandError, expect, run, wait_until

E2E = Path(HERE).parents[1]
ENVIRONMENT = Path(run(str(E2E.parent / "tools/python-env.sh"), timeout_s=600).strip())
sys.path += [str(E2E), *map(str, ENVIRONMENT.glob("lib/python*/site-packages"))]
from confluent_kafka import KafkaError, KafkaException, Producer
from harness.systems import Kafka

TIMEOUT_S = 10
KAFKA = Kafka()
# Private keys stay out of RESULTS, which may be published.
SCRATCH = tempfile.TemporaryDirectory(prefix="millrace-kubernetes-")


def new_directory():
    return Path(tempfile.mkdtemp(dir=SCRATCH.name))


def certificates(pem):
    """Returns the set of certificates in PEM text."""
    return set(re.findall(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", pem, re.S))


class Credentials:
    """A copy of a KafkaUser's Secret as it is now, with one file for each key."""

    def __init__(self, namespace, name):
        self._directory = new_directory()
        for key, value in namespace.secret(name).items():
            (self._directory / key).write_bytes(value)

    def __getitem__(self, key):
        return (self._directory / key).read_text()

    def path(self, key):
        return str(self._directory / key)

    def librdkafka(self):
        return json.loads(self["librdkafka.json"])


def java_command(tool, credentials, *arguments, config=None):
    options = [
        *("--bootstrap-server", credentials["bootstrap.servers"]),
        *("--command-config", config or credentials.path("client.properties")),
    ]
    return KAFKA.java("tools", f"org.apache.kafka.tools.{tool}", *options, *map(str, arguments))


def java(tool, credentials, *arguments):
    """Runs one of Apache Kafka's tools. Its exit code does not reveal every failure."""
    command = java_command(tool, credentials, *arguments)
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


def producer_events(output, name):
    """Returns VerifiableProducer's events of one kind, without an incomplete last line."""
    events = [json.loads(line) for line in output.split("\n")[:-1] if line.startswith("{")]
    return [event for event in events if event["name"] == name]


def java_produce(credentials, topic, count):
    """Writes the numbers below `count`, and fails unless all are acknowledged."""
    result = java("VerifiableProducer", credentials, "--topic", topic, "--max-messages", count)
    if len(producer_events(result.stdout, "producer_send_success")) != count:
        raise CommandError(f"VerifiableProducer: {result.stdout[-1000:]}{result.stderr[-2000:]}")


def java_consume(credentials, topic, count):
    """Returns the first `count` records, which it reads in a group that has the topic's name."""
    result = java(
        "consumer.ConsoleConsumer",
        credentials,
        *("--topic", topic, "--group", topic, "--from-beginning"),
        *("--max-messages", count, "--timeout-ms", 30000),
    )
    records = result.stdout.splitlines()
    if len(records) != count:
        raise CommandError(
            f"ConsoleConsumer read {len(records)} of {count}: {result.stderr[-2000:]}"
        )
    return records


@contextmanager
def java_load(credentials, topic, rate=50):
    """Produces with acks=all during the `with` block, and then checks that no send failed and that
    every acknowledged record can be read. Yields a function that waits for more acknowledgements.
    """
    # VerifiableProducer turns retries off. These two settings are the Java producer's defaults.
    config = new_directory() / "producer.properties"
    defaults = "retries=2147483647\nenable.idempotence=true\n"
    config.write_text(f"{credentials['client.properties']}\n{defaults}")
    arguments = ["--topic", topic, "--throughput", rate, "--acks", -1]
    command = java_command("VerifiableProducer", credentials, *arguments, config=str(config))
    output, log = Path(RESULTS, f"{topic}.json"), Path(RESULTS, f"{topic}.log")
    with output.open("w") as stdout, log.open("w") as stderr:
        process = subprocess.Popen(command, stdout=stdout, stderr=stderr)

    def events(name):
        return producer_events(output.read_text(), name)

    def await_progress():
        target = len(events("producer_send_success")) + rate

        def probe():
            assert process.poll() is None, f"the producer exited: {log.read_text()[-2000:]}"
            expect("failed sends", [], events("producer_send_error")[:5])
            return len(events("producer_send_success")) >= target

        wait_until("more records are acknowledged", probe, interval_s=0.5)

    try:
        await_progress()
        yield await_progress
        await_progress()
        # On SIGTERM, the producer waits for the result of every record that it has sent.
        process.terminate()
        process.wait(60)
    finally:
        process.kill()
    # A send that races with the shutdown is rejected by the closed producer itself.
    closed = re.compile("producer (has been )?closed", re.IGNORECASE)
    failures = [it for it in events("producer_send_error") if not closed.search(str(it))]
    expect("failed sends", [], failures[:5])
    acknowledged = {event["value"] for event in events("producer_send_success")}
    read = java_consume(credentials, topic, len(acknowledged))
    expect("lost acknowledged records", [], sorted(acknowledged - set(read))[:5])


def librdkafka_round_trip(credentials, topic, count):
    """Writes the numbers below `count`, and returns what a group with the topic's name reads."""
    program = [str(ENVIRONMENT / "bin/python"), str(E2E / "clients/librdkafka/secured.py")]
    result = subprocess.run(
        [*program, credentials["librdkafka.json"], topic, str(count), "0"],
        capture_output=True,
        text=True,
        timeout=60,
    )
    if result.returncode:
        raise CommandError(f"librdkafka: {result.stderr[-2000:]}")
    return result.stdout.split()


def login(settings):
    """Connects with librdkafka. Returns "accepted", "authentication failed", "TLS failed", or a
    description of the errors if no broker gave a verdict.
    """
    verdicts = {KafkaError._AUTHENTICATION: "authentication failed", KafkaError._SSL: "TLS failed"}
    errors = []
    client = Producer(settings | {"error_cb": errors.append, "log_level": 0})
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        client.poll(0)
        if failures := [verdicts[error.code()] for error in errors if error.code() in verdicts]:
            return failures[0]
        try:
            client.list_topics(timeout=1)
            return "accepted"
        except KafkaException:
            continue
    return f"no response: {errors[-3:]}"


def await_login(description, settings, expected="accepted"):
    wait_until(description, lambda: (actual := login(settings)) == expected or f"not yet: {actual}")


@contextmanager
def tls_connection(address, trusted, name=None, credentials=None):
    """Yields a TLS socket. Raises CommandError if the connection fails, also inside the block.

    The broker's certificate must chain to the PEM text `trusted`, unless that is None, and must be
    valid for `name`, which defaults to the address's host. `credentials` has a client certificate.
    """
    host, _, port = address.rpartition(":")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if trusted is None:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    else:
        context.load_verify_locations(cadata=trusted)
    if credentials:
        context.load_cert_chain(credentials.path("user.crt"), credentials.path("user.key"))
    try:
        with socket.create_connection((host, int(port)), TIMEOUT_S) as plain:
            with context.wrap_socket(plain, server_hostname=name or host) as connection:
                yield connection
    except OSError as error:
        raise CommandError(f"TLS connection to {name or host} at {address}: {error}") from error


def served_certificate(address, trusted, name=None):
    with tls_connection(address, trusted, name) as connection:
        return connection.getpeercert()


def advertised_addresses(connection):
    """Sends a Metadata request. Returns each broker's address by its ID, or None if the broker
    ends the connection instead, which is how TLS 1.3 rejects a client certificate.
    """
    # Version 4, without a client ID and without topics.
    request = struct.pack(">hhihi?", 3, 4, 1, -1, 0, False)
    try:
        connection.sendall(struct.pack(">i", len(request)) + request)
        with connection.makefile("rb") as stream:
            size = stream.read(4)
            response = stream.read(int.from_bytes(size))
    except (ssl.SSLError, ConnectionError):
        return None
    if not response:
        return None
    # The brokers follow the correlation ID and the throttle time.
    addresses, offset = {}, 12
    for _ in range(int.from_bytes(response[8:12])):
        broker, length = struct.unpack_from(">ih", response, offset)
        host, port, rack_length = struct.unpack_from(f">{length}sih", response, offset + 6)
        addresses[broker] = f"{host.decode()}:{port}"
        offset += 12 + length + max(rack_length, 0)
    return addresses
