"""The Flink DataStream example."""

from contextlib import closing

from harness.clients import create_topic
from harness.committed import CommittedReader

from .orders import PARTITIONS, increments

EXAMPLE = "flink-datastream"


def test_flink_commits_one_total_for_each_order(cluster, orders, start_job, tmp_path):
    create_topic(cluster, "revenue", PARTITIONS)
    job = start_job(tmp_path / "checkpoints")
    with closing(CommittedReader(cluster, "revenue", PARTITIONS, [job])) as output:
        # Each batch needs another transaction, so the sink reuses its transactional IDs.
        for _ in range(4):
            orders.write_batch()
            output.wait_for(len(orders.lines))
        assert increments(output.read_to_the_end()) == orders.amounts()
