"""The Spark Structured Streaming example."""

from contextlib import closing

from harness import wait_until
from harness.clients import create_topic
from harness.committed import TIMEOUT_S, CommittedReader

from .orders import PARTITIONS

EXAMPLE = "spark"


def test_spark_totals_follow_the_input(cluster, orders, start_job, tmp_path):
    def latest_totals():
        output.count()
        return {customer: int(totals[-1]) for customer, totals in output.values.items()}

    create_topic(cluster, "revenue", PARTITIONS)
    job = start_job(tmp_path / "checkpoints")
    with closing(CommittedReader(cluster, "revenue", PARTITIONS, [job])) as output:
        for _ in range(2):
            orders.write_batch()
            expected = {customer: sum(cents) for customer, cents in orders.amounts().items()}
            wait_until(f"the totals are {expected}", lambda: latest_totals() == expected, TIMEOUT_S)
