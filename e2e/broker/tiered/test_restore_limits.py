"""A restore copies in parallel and within the rate limits, and does not stop other work."""

import time

import pytest
from harness import wait_until
from harness.faults import BUCKET_UNAVAILABLE
from harness.metrics import metric
from harness.s3 import S3Server
from harness.s3_proxy import HOLD_TIMEOUT_S, StoreProxy
from harness.topic_data import commit, committed

from .commands import RESTORE_TOPIC, follow
from .support import Partition, cluster_options, health, values, wait_for_backup

pytestmark = [
    pytest.mark.millrace_only("Apache Kafka cannot restore from tiered storage"),
    # On a slow machine, a request that is held times out.
    pytest.mark.expect_warnings(*BUCKET_UNAVAILABLE),
]
PARTITIONS = 12
COPY_REQUEST = b"x-amz-copy-source:"
LIST_PARTITION_REQUEST = b"%2Ftopics%2F"


def proxied_options(proxy, settings=None):
    settings = {"millrace.remote.storage.endpoint": proxy.endpoint} | (settings or {})
    return cluster_options(proxy.store, settings)


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with S3Server(tmp_path_factory.mktemp("store") / "s3", "records") as server:
        yield server


@pytest.fixture
def proxy(store):
    with StoreProxy(store) as server:
        yield server


def test_stalled_copies_run_in_parallel_and_stop_neither_groups_nor_uploads(
    proxy, store, start_cluster
):
    original = start_cluster(**cluster_options(store, {"offsets.topic.num.partitions": 1}))
    Partition.create(original, "orders", partitions=PARTITIONS)
    commit(original, "readers", "orders", 2)
    written = [
        Partition(original, "orders", index).write_objects(2, seed=index)
        for index in range(PARTITIONS)
    ]
    original.close()

    with proxy.holding(COPY_REQUEST):
        settings = {
            "millrace.remote.storage.restore.cluster": original.id,
            "millrace.remote.storage.restore.at": "newest-records",
        }
        cluster = start_cluster(**proxied_options(proxy, settings))
        proxy.wait_until_held(1)
        other = Partition.create(cluster, "other", {"retention.ms": 3_600_000})
        other.write_objects(3)
        assert committed(cluster, "readers", "orders") == 2
        proxy.wait_until_held(16)
        assert health(cluster.nodes[1])["restoringPartitions"] == PARTITIONS

    wait_until("the restore ends", lambda: not health(cluster.nodes[1])["restoringPartitions"])
    for index, expected in enumerate(written):
        assert Partition(cluster, "orders", index).read_values() == expected


def test_lag_grows_while_a_leader_waits_for_a_listing(proxy, start_cluster):
    cluster = start_cluster(**proxied_options(proxy))
    partition, node = Partition.create(cluster), cluster.nodes[1]

    def shows_lag():
        lag_bytes = metric(node, "millrace_remote_upload_lag_bytes")
        return lag_bytes > 100_000 and metric(node, "millrace_remote_upload_delay_seconds") > 0

    with proxy.holding(LIST_PARTITION_REQUEST):
        partition.write([b"first"])
        proxy.wait_until_held(1)
        partition.write(values(200))
        wait_until("the metrics show the lag", shows_lag, HOLD_TIMEOUT_S)
    partition.wait_until_remote()


def test_large_objects_are_streamed_from_another_bucket_in_parallel(proxy, store, start_cluster):
    store.create_bucket("original")
    url = "s3://original/millrace"
    original = start_cluster(**cluster_options(store, {"millrace.remote.storage.url": url}))
    config = {"segment.bytes": 6 << 20, "local.retention.bytes": -2}
    written = values(250, size=100_000)
    Partition.create(original, "orders", config).write(written)
    uploaded = "millrace_remote_uploaded_objects_total"
    wait_until("three objects are uploaded", lambda: metric(original.nodes[1], uploaded) >= 3)

    settings = {
        "millrace.remote.storage.restore.cluster": original.id,
        "millrace.remote.storage.restore.at": "newest-records",
        "millrace.remote.storage.restore.url": url,
    }
    with proxy.holding(b"partNumber=1&"):
        cluster = start_cluster(**proxied_options(proxy, settings))
        proxy.wait_until_held(3)
        Partition.create(cluster, "other").write_objects(1)

    restored = Partition(cluster, "orders").read_values()
    assert len(restored) > 180 and restored == written[: len(restored)]


@pytest.mark.parametrize("limit", ["copy", "fetch"])
def test_restore_obeys_the_rate_limit(start_tiered, bucket, limit):
    original = start_tiered()
    orders = Partition.create(original, "orders")
    for value in values(6, size=100_000):
        orders.write([value])
        orders.wait_until_remote()
    wait_for_backup(bucket, b"orders", "/metadata/")

    cluster = start_tiered({f"remote.log.manager.{limit}.max.bytes.per.second": 100_000})
    started = time.monotonic()
    follow(cluster.nodes[1], RESTORE_TOPIC, flag=f"--cluster={original.id}")
    # Each object takes a second. The first does not wait, and the second is the allowed burst.
    assert time.monotonic() - started >= 4
