"""The Storm example."""

import re
from contextlib import closing

from harness.admin import Admin
from harness.clients import create_topic
from harness.committed import CommittedReader
from harness.tools import run

from .orders import PARTITIONS

EXAMPLE = "storm"
MINIMUM_CENTS = 5000


def test_storm_copies_the_large_orders_and_commits_its_offsets(cluster, orders, start_job):
    admin = Admin(cluster)

    def has_no_lag():
        # The tool fails until the first commit creates the group.
        line = admin.command("kafka-consumer-groups.sh", "--describe", "--group=storm-large-orders")
        table = run(line, check=False).stdout
        return re.findall(r" orders +\d+ +\d+ +\d+ +(\d+)", table) == ["0"] * PARTITIONS

    create_topic(cluster, "large-orders", PARTITIONS)
    job = start_job()
    with closing(CommittedReader(cluster, "large-orders", PARTITIONS, [job])) as output:
        for _ in range(2):
            orders.write_batch()
            large = {line for line in orders.lines if int(line.split(b",")[2]) >= MINIMUM_CENTS}
            output.wait_for(len(large))
        admin.wait_until("the spout has committed all offsets", has_no_lag)
        copies = output.read_to_the_end()

    # Delivery is at least once, so duplicates are allowed.
    records = {(customer, line) for customer, lines in copies.items() for line in lines}
    assert records == {(line.split(b",")[1], line) for line in large}
