"""One workload for each feature.

Each is a context manager that keeps its feature busy during the block. At the end of the block, it
lets the work finish and checks the results. A workload yields its server, if it has one.
"""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial

from broker.chaos.report import Report
from broker.chaos.scenario import JAVA_SOURCES, START_TIMEOUT_S
from broker.chaos.workloads import TIERED_CONFIG
from harness import wait_until
from harness.client_pool import ClientPool
from harness.clients import continuous_writes, create_topic
from harness.committed import CommittedReader
from harness.connect import ConnectWorker
from harness.gateway import Gateway
from harness.installed import java_classes
from harness.mirror import Copier
from harness.security import sasl_login
from harness.systems import java
from services.connect.records import wait_for_commit
from services.mirror.applications import PARTITIONS, Applications, assert_exact_sums

# Records per second of each producer of the chaos suite.
RATE = 10
JSON_V2 = {"Content-Type": "application/vnd.kafka.json.v2+json"}
# librdkafka would log every refused connection.
QUIET = {"log_level": 0}


@contextmanager
def repeating(action, interval_s):
    """Calls `action` in a thread during the block. Its exception is raised after the block."""
    stopping = threading.Event()

    def repeat():
        while not stopping.wait(interval_s):
            action()

    with ThreadPoolExecutor(1) as pool:
        thread = pool.submit(repeat)
        try:
            yield
        finally:
            stopping.set()
    thread.result()


@contextmanager
def chaos_clients(cluster, kind):
    """Runs a workload of the chaos suite, which also kills its clients, and checks its history."""
    java_command = partial(java, classes=java_classes(JAVA_SOURCES.glob("*.java")))
    with ClientPool(cluster.directory / kind.__name__.lower()) as pool:
        workload = kind(pool, cluster.anonymous_bootstrap, java_command, seed=1, rate=RATE)
        workload.create_topics(is_tiered=True)
        workload.start_clients()
        wait_until("all clients are at work", workload.has_started, START_TIMEOUT_S)

        # Each poll can replace a JVM, which must have time to start on a busy machine.
        with repeating(workload.poll, 30):
            yield
        report = Report(workload.finish(), workload)

    print(report.summary())
    assert not report.problems(), "\n".join(report.problems())


@contextmanager
def streams(cluster):
    """Kafka Streams must add each number to its sum exactly once."""
    for topic in ("numbers", "sums"):
        create_topic(cluster, topic, PARTITIONS, TIERED_CONFIG)

    with Applications().running_sums(cluster) as sums:
        with continuous_writes(cluster, "numbers", PARTITIONS, QUIET) as acknowledged:
            sums.wait_for(1)
            with repeating(sums.count, 1):
                yield
        sums.wait_for(len(acknowledged))
        assert_exact_sums(sums.read_to_the_end(), range(len(acknowledged)))


@contextmanager
def connector(cluster):
    """The S3 sink must upload each record exactly once, to the store that the brokers also use."""
    store = cluster.store
    create_topic(cluster, "events", PARTITIONS, TIERED_CONFIG)
    sink = {
        "name": "sink",
        "connector.class": "S3Sink",
        "topics": "events",
        "store.url": store.endpoint,
        "s3.bucket.name": store.bucket,
        "aws.access.key.id": store.environment["AWS_ACCESS_KEY_ID"],
        "aws.secret.access.key": store.environment["AWS_SECRET_ACCESS_KEY"],
        "rotate.schedule.interval.ms": 3000,
    }
    config = cluster.client_config(sasl_login("app"))

    with ConnectWorker(cluster, cluster.directory / "connect", [sink], config=config) as worker:
        with continuous_writes(cluster, "events", PARTITIONS, QUIET) as acknowledged:
            yield worker
        wait_for_commit(worker, "sink", len(acknowledged))

    uploaded = b"".join(map(store.read, store.keys("topics/events/"))).splitlines()
    assert sorted(uploaded) == sorted(acknowledged)


@contextmanager
def mirror(cluster, source):
    """A tiered mirror topic must have each record of a healthy source at the same offset."""
    create_topic(source, "mirrored", PARTITIONS)
    configs = source.client_config(), cluster.client_config()
    options = [f"--topic-config={name}={value}" for name, value in TIERED_CONFIG.items()]

    with Copier(cluster.directory / "mirror", *configs, "mirrored", options) as copier:
        copier.wait_until_mirroring("mirrored")
        with continuous_writes(source, "mirrored", PARTITIONS):
            yield copier
        copier.promote()
        copier.verify()


@contextmanager
def gateway(cluster):
    """Each record that the REST API acknowledges must be stored once, at the reported offset."""
    create_topic(cluster, "posted", config=TIERED_CONFIG)
    numbers, acknowledged = itertools.count(), {}

    def post_and_read():
        number = next(numbers)
        posted = api.request("POST", "/topics/posted", {"records": [{"value": number}]}, JSON_V2)
        if posted.status == 200 and not (result := posted.json["offsets"][0])["error_code"]:
            acknowledged[b"%d" % number] = result["offset"]
        read = api.request("GET", "/api/topics/posted/records")
        assert {posted.status, read.status} <= {200, 503}, (posted.content, read.content)

    with Gateway(cluster, cluster.directory / "gateway", tls=True) as server:
        api = server.rest.as_user("app")
        with repeating(post_and_read, 1):
            yield server

        before = len(acknowledged)
        post_and_read()
        assert len(acknowledged) > before > 0, "the gateway does not accept records"

    with closing(CommittedReader(cluster, "posted", 1, [])) as reader:
        stored = reader.read_to_the_end()[None]
    assert len(set(stored)) == len(stored), "records are duplicated"
    assert not acknowledged.items() - set(zip(stored, itertools.count())), "records are lost"
