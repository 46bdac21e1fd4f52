"""A round trip through SeaweedFS and Azurite, which stand in for Amazon S3 and Azure Blob Storage."""

import pytest
from harness import wait_until
from harness.admin import Admin
from harness.metrics import metric
from harness.s3 import S3Server

from .azurite import Azurite
from .commands import millrace
from .support import Partition, alter_topic, cluster_options, health, values

pytestmark = pytest.mark.millrace_only("Apache Kafka has no client for these stores")


@pytest.mark.parametrize("kind", [S3Server, Azurite])
def test_upload_read_restore_and_delete(start_cluster, tmp_path, kind):
    with kind(tmp_path / "store", "records") as store:
        cluster = start_cluster(**cluster_options(store))
        node = cluster.nodes[1]
        wait_until("the bucket works", lambda: health(node)["healthy"] == [1])
        # An object of this size is uploaded in several parts.
        config = {"segment.bytes": 20 << 20, "local.retention.bytes": -2}
        partition = Partition.create(cluster, config=config)
        written = values(24_000)
        partition.write(written)
        alter_topic(cluster, "events", "local.retention.bytes=0")
        partition.wait_until_remote()
        assert partition.read_values() == written

        millrace(node, "restore server.properties --at newest-records --topic events --as copy")
        directory = partition.directory(store)
        Admin(cluster).run("kafka-topics.sh", "--delete", "--topic", "events")
        wait_until("the objects are deleted", lambda: not store.keys(directory))
        copy = Partition(cluster, "copy")
        assert copy.read_values() == written

        directory = copy.directory(store)
        copy.delete_records(len(written))
        wait_until("only the last footer remains", lambda: len(store.keys(directory)) == 1)
        assert metric(node, "millrace_remote_errors_total") == 0
        cluster.close()
