"""Millrace's tools while the leader of one of their partitions hangs."""

import re

import pytest
from harness.clients import create_topic
from harness.faults import BROKER_DOWN
from harness.tools import connection_options, run, script
from harness.topic_data import write
from harness.wire_admin import WireAdmin

pytestmark = pytest.mark.millrace_only("the tools under test are Millrace's own")


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_delete_records_reports_the_other_leaders_results(start_cluster, json_file, tmp_path):
    cluster = start_cluster(nodes=3, controllers=1)
    create_topic(cluster, "orders", 3, replica_assignment=[[1], [2], [3]])
    WireAdmin(cluster).wait_until_in_sync(["orders"])
    write(cluster, "orders", ({"partition": n % 3} for n in range(30)))
    offsets = [{"topic": "orders", "partition": n, "offset": 4} for n in range(3)]
    command = script(tmp_path, "kafka-delete-records.sh")
    command += ["--offset-json-file", json_file(partitions=offsets)]
    # The API timeout cancels the first attempt before the request to broker 2 times out.
    timeouts = {"default.api.timeout.ms": 8000, "socket.connection.setup.timeout.ms": 30_000}
    config = {"bootstrap.servers": cluster.nodes[1].address}
    command += connection_options(tmp_path, config, timeouts)
    with cluster.nodes[2].hanging():
        result = run(command, check=False)
    results = re.findall(r"orders-\d\t(low_watermark: \d+|error)", result.stdout)
    assert results == ["low_watermark: 4", "error", "low_watermark: 4"], result
    assert result.returncode == 1
