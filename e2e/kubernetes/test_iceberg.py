"""The KafkaConnector of docs/guides/iceberg.md, with the catalog and the bucket on the host.

The catalog requires an OAuth token and vends the bucket's key, as the guide's manifest expects. The
connect image of this suite has the Iceberg sink; see services/iceberg for its build.
"""

import json
from contextlib import closing

import pytest
import yaml
from harness import logs
from harness.gateway import CONNECTION_RETRIED
from harness.http_api import HttpApi
from harness.installed import REPOSITORY
from harness.markdown import code
from harness.s3 import S3Server
from harness.schemas import record
from harness.systems import Millrace
from services.iceberg.build import build_connect
from services.iceberg.catalog import Catalog
from services.iceberg.engines import Engines
from services.iceberg.lake import INTERVAL, topic_paused, topic_stopped
from services.iceberg.proxy import CatalogProxy, OAuth

from .support.images import load_images
from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.wait import wait_for, wait_for_value

pytestmark = pytest.mark.timeout(600)

GUIDE = REPOSITORY / "docs" / "guides" / "iceberg.md"
CONNECTOR, REGISTRY_URL = "lake", "http://demo-gateway:8081"
CLIENT_SECRET = "client-secret-7f3a"
QUICK = {
    INTERVAL: 500,
    "consumer.override.session.timeout.ms": 6000,
    "consumer.override.heartbeat.interval.ms": 1000,
}
TIMEOUT_S = 90


@pytest.fixture(scope="module")
def images(kind, tmp_path_factory):
    """An image is built from a directory with all programs, in which Connect is replaced."""
    directory = tmp_path_factory.mktemp("programs")
    programs = {path.name: path for path in Millrace().programs.glob("millrace*")}
    programs["millrace-connect"] = build_connect() / "millrace-connect"
    for name, path in programs.items():
        (directory / name).symlink_to(path)
    load_images(kind, "gateway", "connect", programs=directory)


@pytest.fixture(scope="module")
def catalog(kind, tmp_path_factory):
    with (
        S3Server(tmp_path_factory.mktemp("s3"), "lake", kind.host_address()) as s3,
        Catalog(tmp_path_factory.mktemp("catalog"), s3) as server,
    ):
        yield server


@pytest.fixture(scope="module")
def engines(catalog):
    with closing(Engines(catalog)) as engines:
        yield engines


@pytest.fixture(scope="module")
def kafka(images, module_namespace):
    kafka = KafkaCluster(module_namespace, "demo")
    with logs.expecting(*CONNECTION_RETRIED):
        kafka.create(replicas=1, config=NO_REBALANCE_DELAY, gateway={"replicas": 1})
        module_namespace.wait_until_ready("kafkaclusters", "demo", section="gateway")
    module_namespace.apply_secret("catalog", {"credential": f"sink:{CLIENT_SECRET}"})
    return kafka


@pytest.fixture
def proxy(kind, catalog):
    with CatalogProxy(catalog, kind.host_address()) as proxy:
        proxy.authentication = OAuth("sink", CLIENT_SECRET, lifetime_s=3600)
        proxy.edit_table = lambda table: table.update(config=catalog.storage)
        yield proxy


@pytest.fixture
def sink(kafka, catalog, engines, proxy):
    sink = Sink(kafka, catalog, engines, proxy)
    yield sink
    options = ("--ignore-not-found", "--cascade=foreground")
    kafka.namespace.kubectl("delete", "kafkaconnector", CONNECTOR, *options)


class Sink:
    """The guide's connector, and one topic of Avro records with the field `id`."""

    def __init__(self, kafka, catalog, engines, proxy):
        self.namespace, self._kafka = kafka.namespace, kafka
        self._catalog, self._engines, self._proxy = catalog, engines, proxy
        self._topic = None

    def create_topic(self, topic, numbers, partitions=1):
        self._topic = topic
        self._kafka.create_topic(topic, partitions)
        register = ["schema", "register", f"{topic}-value", "--type=avro", "--file=-"]
        self._millracectl(*register, stdin=json.dumps(record("Event", id="long")))
        self.send(numbers)

    def send(self, numbers):
        """Each record has its own key, which spreads the records over the partitions."""
        lines = "".join(f"{number}={json.dumps({'id': number})}\n" for number in numbers)
        self._millracectl("produce", self._topic, "--key-separator", "=", stdin=lines)

    def send_bad_record(self):
        self._millracectl("produce", self._topic, "--value-schema=none", stdin="plain text\n")

    def apply(self, config=None):
        """Applies the guide's manifest with the test's addresses, and waits until it is ready."""
        text = code(GUIDE, "yaml", "Run it on Kubernetes")
        text = text.replace("https://registry.example.com", REGISTRY_URL)
        manifest = yaml.safe_load(text.replace("https://catalog.example.com", self._proxy.url))
        manifest["spec"]["config"] |= config or {}
        self.namespace.apply(json.dumps(manifest))
        self.wait_until_ready()

    def start(self, topic, numbers, partitions=1):
        """Starts a sink that commits often, and waits until it has written the numbers."""
        self.create_topic(topic, numbers, partitions)
        self.apply(QUICK | {"topics.regex": topic})
        self.assert_arrives(numbers)

    def change(self, **spec):
        self.namespace.change("kafkaconnectors", CONNECTOR, **spec)
        self.wait_until_ready()

    def wait_until_ready(self):
        self.namespace.wait_until_ready("kafkaconnectors", CONNECTOR, timeout_s=TIMEOUT_S)

    def wait_for_problem(self, cause):
        """Waits until both the Ready condition and the task's status have the cause."""
        options = {"mentions": cause, "timeout_s": TIMEOUT_S}
        self.namespace.wait_until_not_ready("kafkaconnectors", CONNECTOR, "Retrying", **options)
        (task,) = self.namespace.status("kafkaconnectors", CONNECTOR)["tasks"]
        assert cause in task["error"]

    def pod(self):
        (name,) = self.namespace.list("pods", f"app.kubernetes.io/instance={CONNECTOR}")
        return name

    def set_offset(self, offset):
        """Sets the offset of partition 0 through the REST API of the stopped connector."""
        password = self.namespace.secret(f"{CONNECTOR}-connector-rest")["password"].decode()
        partition = {"kafka_topic": self._topic, "kafka_partition": 0}
        body = {"offsets": [{"partition": partition, "offset": {"kafka_offset": offset}}]}
        with self.namespace.port_forward(f"deployment/{CONNECTOR}-connector", 8083) as address:
            api = HttpApi(f"http://{address}").as_user("admin", password)
            api.call("PATCH", f"/connectors/{self.namespace.name}.{CONNECTOR}/offsets", body)

    def assert_arrives(self, numbers):
        """Waits for as many rows, and checks that both readers find exactly these numbers."""
        table = f"shop.{self._topic.replace('-', '_')}"
        wait_for(
            f"{table} has {len(numbers)} rows",
            lambda: [snapshot["summary"] for snapshot in self._catalog.snapshots(table)],
            lambda summaries: count_rows(summaries) >= len(numbers),
            timeout_s=TIMEOUT_S,
        )
        for reader, rows in self._engines.read(table).items():
            assert sorted(row["id"] for row in rows) == sorted(numbers), reader

    def _millracectl(self, *arguments, stdin):
        command = ["millracectl", *arguments, "--bootstrap-server=localhost:9092"]
        command.append(f"--schema-registry-url={REGISTRY_URL}")
        self.namespace.kubectl("exec", "--stdin", self._kafka.tool_pod, "--", *command, stdin=stdin)


def count_rows(summaries):
    return sum(int(summary.get("added-records", 0)) for summary in summaries)


def test_manifest_of_the_guide_fills_a_table(sink):
    def lag():
        return sink.namespace.status("kafkaconnectors", CONNECTOR).get("lag", {}).get("records")

    sink.create_topic("shop-orders", range(100), partitions=3)
    sink.apply()

    sink.assert_arrives(range(100))
    wait_for_value("the lag", lag, 0, timeout_s=TIMEOUT_S)
    assert CLIENT_SECRET not in sink.namespace.kubectl(
        "get", "kafkaconnectors,configmaps,pods", "--output=json"
    )


def test_pod_that_is_deleted_during_a_commit_neither_loses_nor_repeats_records(sink, proxy):
    sink.start("clicks", range(100), partitions=3)
    delayed = proxy.delay_next_commit()
    sink.send(range(100, 200))
    delayed.wait_for_arrival()

    sink.namespace.kubectl("delete", "pod", sink.pod(), "--grace-period=1")
    sink.assert_arrives(range(200))

    # The commit of the deleted pod reaches the catalog after that of its successor.
    assert delayed.finish() == 409
    sink.send(range(200, 300))
    sink.assert_arrives(range(300))


@pytest.mark.expect_warnings(topic_paused("the catalog"))
def test_paused_topic_is_in_the_status_until_it_recovers(sink, proxy):
    sink.start("visits", range(5))

    proxy.forbidden = "/tables/visits"
    sink.send([5])
    sink.wait_for_problem("topic visits is paused: the catalog answered 403")

    proxy.forbidden = None
    sink.assert_arrives(range(6))
    sink.wait_until_ready()


@pytest.mark.expect_warnings(topic_stopped("bad record in topic"))
def test_stopped_topic_is_in_the_status_until_its_offset_is_set(sink):
    sink.start("payments", range(5))

    sink.send_bad_record()
    sink.send([5])
    sink.wait_for_problem("topic payments is stopped until the task restarts: bad record")

    sink.change(state="stopped")
    sink.set_offset(6)
    sink.change(state="running")
    sink.assert_arrives(range(6))


def test_resetting_the_offsets_appends_the_topic_again(sink):
    sink.start("returns", range(5))

    sink.change(resetOffsets=1)

    sink.assert_arrives([*range(5)] * 2)
