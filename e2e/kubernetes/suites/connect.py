"""Tests KafkaConnect and KafkaConnector with the manifests in manifests/examples/connect.

PostgreSQL, Apache Kafka and a Maven repository run on the host.
"""

import atexit
import http.server
import json
import re
import threading
from contextlib import ExitStack, closing
from pathlib import Path

from host_clients import KAFKA, Credentials, new_directory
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
    operator_writes,
    step,
    wait_until,
)

# isort: split
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness import Cluster, debezium
from harness.clients import consume, create_topic, produce
from harness.postgres import PostgresServer
from harness.wait import assert_stays

EXAMPLES = Path(HERE).parents[2] / "manifests" / "examples"
HOST = host_address()
TIMEOUT_S = 300
PASSWORDS = ("first-password-5e1d", "second-password-9b2c")

logs = Logs()
data = Namespace("connect")
cleanup = ExitStack()
atexit.register(cleanup.close)
database = PostgresServer(new_directory(), HOST)
cleanup.callback(database.kill)


class Repository(http.server.BaseHTTPRequestHandler):
    """Serves Debezium's archive at its Maven path."""

    def do_GET(self):
        version, archive = debezium.CONNECTORS["postgres"][0], debezium.archive("postgres")
        if self.path != f"/io/debezium/debezium-connector-postgres/{version}/{archive.name}":
            return self.send_error(404)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(archive.read_bytes())

    def log_message(self, *_):
        pass


def apply_example(name, replacements):
    text = (EXAMPLES / "connect" / name).read_text()
    for old, new in replacements.items():
        assert old in text, f"{name} lacks {old}"
        text = text.replace(old, new)
    workers = r"(kind: KafkaConnect\n.*?\nspec:\n)"
    data.apply(re.sub(workers, rf"\1  template: {json.dumps(QUICK_JVM)}\n", text, flags=re.S))


def set_password(password):
    database.execute(f"ALTER ROLE app PASSWORD '{password}'")
    literal = f"--from-literal=password={password}"
    data.apply(
        data.kubectl(
            "create", "secret", "generic", "postgres", literal, "--dry-run=client", "-oyaml"
        )
    )


def disconnect():
    database.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")


def change(name, **spec):
    data.patch("kafkaconnector", name, {"spec": spec})


def status(name):
    return data.get("kafkaconnector", name)["status"]


def await_ready(*names):
    for name in names:
        data.await_ready("kafkaconnector", name, TIMEOUT_S)


def await_reason(name, reason):
    return data.await_reason("kafkaconnector", name, reason, TIMEOUT_S)


def is_copy_equal():
    if not database.count("orders_copy"):
        return False
    return database.rows("TABLE orders ORDER BY id") == database.rows(
        "TABLE orders_copy ORDER BY id"
    )


def write_orders():
    database.execute(
        """
        INSERT INTO orders (amount) SELECT generate_series(1, 100);
        UPDATE orders SET amount = amount + 1 WHERE id % 3 = 0;
        DELETE FROM orders WHERE id % 10 = 0;
        """
    )


def check_pipeline():
    write_orders()
    wait_until("the copy is equal", is_copy_equal, TIMEOUT_S, interval_s=1)


def pod_of(instance):
    pods = data.get("pods", selector=f"app.kubernetes.io/instance={instance}")
    return next(it["metadata"]["name"] for it in pods if "deletionTimestamp" not in it["metadata"])


def fetch(instance, port, path):
    return data.kubectl(
        "get", "--raw", f"/api/v1/namespaces/connect/pods/{pod_of(instance)}:{port}/proxy{path}"
    )


@step("the cluster, the images and the database are ready")
def _():
    install()
    data.apply((EXAMPLES / "secure.yaml").read_text())
    data.patch("kafkacluster", "secure", {"spec": {"authorization": {"superUsers": ["tester"]}}})
    data.apply_resource("KafkaUser", "tester", {"clusterRef": {"name": "secure"}})
    load_image("connect")
    load_image("connect-jvm")
    debezium.archive("postgres")
    database.start()
    database.execute("CREATE ROLE app SUPERUSER LOGIN")
    database.execute("CREATE TABLE orders (id serial PRIMARY KEY, amount integer)")
    set_password(PASSWORDS[0])
    data.await_ready("kafkacluster", "secure")
    data.await_ready("kafkauser", "tester")


@step("Debezium on a KafkaConnect and the native sink copy a table")
def _():
    repository = http.server.ThreadingHTTPServer((HOST, 0), Repository)
    threading.Thread(target=repository.serve_forever, daemon=True).start()
    write_orders()
    apply_example(
        "debezium.yaml",
        {
            "  plugins:": f"  mavenRepository: http://{HOST}:{repository.server_port}\n  plugins:",
            "hostname: postgres": f"hostname: {HOST}",
            "5432": str(database.port),
        },
    )
    apply_example("postgres-sink.yaml", {"postgres:5432": f"{HOST}:{database.port}"})
    await_ready("changes", "copy")
    check_pipeline()
    data.await_ready("kafkaconnect", "workers")
    plugins = data.get("kafkaconnect", "workers")["status"]["connectorPlugins"]
    assert "io.debezium.connector.postgresql.PostgresConnector" in plugins, plugins
    expect(
        "the tasks",
        [{"id": 0, "state": "RUNNING", "pod": pod_of("workers")}],
        status("changes")["tasks"],
    )


@step("both runtimes have metrics, and protect their REST API")
def _():
    assert "millrace_connect_records_written_total{" in fetch("copy", 8083, "/metrics")
    assert "kafka_connect_source_task_source_record_write_total{" in fetch(
        "workers", 9404, "/metrics"
    )
    for instance in ("copy", "workers"):
        try:
            fetch(instance, 8083, "/connectors")
        except CommandError as error:
            assert "logged in" in str(error) or "nauthorized" in str(error), error
        else:
            raise AssertionError(f"{instance} responded without a password")


@step("a cosmetic change and idleness cause no writes")
def _():
    before = pod_of("copy")
    change("copy", config={"delete.enabled": "true"})
    change("changes", config={"topic.creation.default.partitions": "3"})
    await_ready("changes", "copy")
    writes = operator_writes()
    assert_stays("the operator writes nothing", lambda: operator_writes() == writes, 20)
    expect("the pod", before, pod_of("copy"))


@step("a rotated Secret reaches both connectors")
def _():
    before = pod_of("copy")
    set_password(PASSWORDS[1])
    wait_until("the native pod is replaced", lambda: pod_of("copy") != before, TIMEOUT_S)
    disconnect()
    check_pipeline()
    await_ready("changes", "copy")
    stored = data.admin_tool(
        "secure-broker-0",
        "kafka-console-consumer",
        *("--topic", "workers-configs", "--from-beginning", "--timeout-ms", 3000),
    )
    assert "${secret:" in stored and not any(it in stored for it in PASSWORDS)


@step("invalid settings are reported by name, and the connectors continue")
def _():
    change("copy", config={"insert.mode": "merge"})
    change("changes", config={"snapshot.mode": "sometimes"})
    message = await_reason("copy", "PodFailed")
    assert 'insert.mode: "merge" is invalid' in message, message
    message = await_reason("changes", "InvalidSettings")
    assert message.startswith("snapshot.mode: "), message
    check_pipeline()
    change("copy", config={"insert.mode": "upsert"})
    change("changes", config={"snapshot.mode": None})
    await_ready("changes", "copy")


@step("paused and stopped connectors copy nothing until they are resumed")
def _():
    for name, state in (("copy", "paused"), ("changes", "stopped")):
        change(name, state=state)
        await_ready(name)
        expect("the state", state.upper(), status(name)["state"])
        write_orders()
        assert_stays("the copy differs", lambda: not is_copy_equal(), 4)
        change(name, state="running")
        await_ready(name)
        check_pipeline()


@step("a failed task shows its error, and is restarted")
def _():
    database.execute(
        """
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'closed'; END$$;
        CREATE TRIGGER fail BEFORE INSERT ON orders_copy EXECUTE FUNCTION fail();
        """
    )
    write_orders()
    assert "closed" in await_reason("copy", "Failed")
    assert "closed" in status("copy")["autoRestart"]["lastError"]
    database.execute("DROP TRIGGER fail ON orders_copy")
    check_pipeline()


@step("resetting the offsets fills the copy again")
def _():
    database.execute("TRUNCATE orders_copy")
    change("copy", resetOffsets=1)
    await_ready("copy")
    wait_until("the copy is equal", is_copy_equal, TIMEOUT_S, interval_s=1)


@step("deleting the connectors stops them and removes their secrets")
def _():
    data.kubectl("delete", "kafkaconnector", "changes", "copy")
    sessions = "SELECT 1 FROM pg_stat_activity WHERE usename = 'app'"
    wait_until("the connections are closed", lambda: not database.execute(sessions), TIMEOUT_S)
    expect("the shared secrets", {}, data.secret("workers-connect-secrets"))
    data.kubectl("delete", "kafkaconnect", "workers")


class SourceCluster(Cluster):
    def _role_settings(self, node):
        self.external = f"{HOST}:{self.ports.take()}"
        settings = super()._role_settings(node)
        for name in ("listeners", "advertised.listeners"):
            settings[name] += f",EXTERNAL://{self.external}"
        return settings


@step("a consumer moves from Apache Kafka to Millrace without skipping a record")
def _():
    protocols = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT"
    kafka = SourceCluster(
        KAFKA, new_directory(), settings={"listener.security.protocol.map": protocols}
    )
    cleanup.callback(kafka.close)
    kafka.start()
    records = [(b"key", b"%d" % number) for number in range(1000)]
    create_topic(kafka, "invoices")
    produce(kafka, "invoices", records)
    # The offsets in the two clusters differ by 300.
    admin = AdminClient(kafka.client_config())
    for future in admin.delete_records([TopicPartition("invoices", 0, 300)]).values():
        future.result(30)
    group = {"group.id": "accounting", "enable.auto.commit": False, "auto.offset.reset": "error"}
    with closing(Consumer(kafka.client_config() | group)) as consumer:
        consumer.commit(offsets=[TopicPartition("invoices", 0, 600)], asynchronous=False)

    apply_example("mirror.yaml", {"kafka.example.com:9092": kafka.external})
    await_ready("records", "offsets")
    with closing(Consumer(Credentials(data, "tester").librdkafka() | group)) as consumer:

        def has_offset():
            return consumer.committed([TopicPartition("invoices", 0)], 30)[0].offset >= 0

        wait_until("the group has an offset on Millrace", has_offset, TIMEOUT_S, interval_s=1)
        data.kubectl("delete", "kafkaconnector", "offsets")
        consumer.subscribe(["invoices"])
        first = int(consume(consumer, 1)[0][1])
        assert 300 <= first <= 600, f"the consumer continued at {first}"
        expect("the other records", records[first + 1 :], consume(consumer, 999 - first))
    return f"{600 - first} records were repeated"


@step("the namespace can be deleted, and every WARN and ERROR in the logs is explained")
def _():
    result = logs.check()
    data.kubectl("delete", "namespace", data.name)
    return result
