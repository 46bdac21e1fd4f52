"""No reader that starts at a time skips a record that arrives while it looks that time up.

If a partition has no record at or after the time, the reader starts at the end offset, which takes
a second request. A proxy writes a record as soon as the broker has answered the lookup by time.
"""

import pytest
from harness.admin import Admin
from harness.broker_proxy import LIST_OFFSETS, BrokerProxy
from harness.clients import create_topic
from harness.systems import Millrace
from harness.tools import run
from harness.topic_data import commit, committed, write

from .rest_proxy import Instance

TIME, TIME_MS = "2020-09-13T12:26:40.000Z", 1_600_000_000_000
RESET = ["kafka-consumer-groups.sh", "--reset-offsets", "--group", "g", "--topic", "t", "--execute"]


class LateRecordProxy(BrokerProxy):
    cluster, has_written = None, False

    def filter(self, api_key, request, response):
        is_lookup = api_key == LIST_OFFSETS and TIME_MS.to_bytes(8) in request
        if is_lookup and not self.has_written:
            write(self.cluster, "t", ['"late"'])
            self.has_written = True
        return response


@pytest.fixture
def racing_cluster(start_cluster):
    """The topic `t` has a record from before `TIME`. The late record gets the offset 1."""
    with LateRecordProxy() as proxy:
        cluster = proxy.cluster = start_cluster(node_settings=proxy.intercept)
        create_topic(cluster, "t", 1, {"retention.ms": "-1"})
        write(cluster, "t", [{"value": '"old"', "timestamp": TIME_MS - 1}])
        commit(cluster, "g", "t", 0)
        yield cluster
        assert proxy.has_written


def test_scan_includes_the_late_record(racing_cluster, start_gateway):
    page = start_gateway(racing_cluster).rest.get("/api/topics/t/records", timestamp=TIME_MS)
    assert [record["offset"] for record in page["records"]] == [1]


def test_seek_includes_the_late_record(racing_cluster, start_gateway):
    instance = Instance(start_gateway(racing_cluster).rest, "g").assign("t", 0)
    instance.post("/positions", {"timestamps": [{"topic": "t", "partition": 0, "timestamp": TIME}]})
    assert instance.values(1) == ["late"]


def test_console_reset_includes_the_late_record(racing_cluster, start_gateway):
    body = {"topic": "t", "partitions": [0], "to": "timestamp", "value": TIME_MS, "preview": False}
    start_gateway(racing_cluster).rest.call("POST", "/api/groups/g/reset", body)
    assert committed(racing_cluster, "g", "t") == 1


def test_script_reset_includes_the_late_record(racing_cluster):
    Admin(racing_cluster).run(*RESET, "--to-datetime", TIME)
    assert committed(racing_cluster, "g", "t") == 1


def test_millracectl_reset_includes_the_late_record(racing_cluster):
    arguments = f"group reset g --to {TIME} --yes --bootstrap-server {racing_cluster.bootstrap}"
    run([Millrace().program("millracectl"), *arguments.split()])
    assert committed(racing_cluster, "g", "t") == 1
