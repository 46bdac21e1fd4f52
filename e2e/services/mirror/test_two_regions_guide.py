"""The guide for two regions. The administrator is in the west, and the link to the east is slow."""

import json
from contextlib import closing

import pytest
from harness import wait_until
from harness.clients import create_topic, produce
from harness.faults import BROKER_DOWN
from harness.wire_admin import WireAdmin

from .guide import TWO_REGIONS
from .link import Region
from .records import (
    TransactionalWriter,
    assert_read_only,
    assert_same_records,
    committed_position,
    numbered,
    read_all,
    read_in_group,
    values,
)

TOPICS = ("orders", "payments")
NOT_COPIED = range(9000, 9010)


class Shop:
    """An application whose orders are numbered by their offsets."""

    def __init__(self):
        self.written = 0
        self.consumed = 0

    def work_in(self, region):
        """Writes orders, and consumes fewer, which must continue where the group has stopped."""
        produce(region, "orders", numbered(range(self.written, self.written + 100)))
        self.written += 100

        orders = read_in_group(region, "billing", ["orders"], 90)
        assert list(map(int, orders)) == list(range(self.consumed, self.consumed + 90))
        self.consumed += 90


@pytest.mark.expect_warnings(*BROKER_DOWN, "deleted the data of a replica that was replaced")
def test_guide_switches_fails_over_and_fails_back(start_cluster, administrator):
    east = start_cluster(Region, nodes=3)
    west = start_cluster(nodes=3)
    for topic in TOPICS:
        create_topic(east, topic)
    shop = Shop()

    addresses = {
        "east.example.com:9092": east.remote_bootstrap,
        "west.example.com:9092": west.bootstrap,
    }
    administrator.follow(TWO_REGIONS, "Mirror to the standby region", addresses)
    shop.work_in(east)

    administrator.follow(TWO_REGIONS, "Switch as planned")
    assert_read_only(east, "orders")
    shop.work_in(west)

    administrator.follow(TWO_REGIONS, "Switch back")
    assert_read_only(west, "orders")
    shop.work_in(east)

    with closing(TransactionalWriter(east, "payments")) as payments:
        payments.abort_one_and_commit_one()
        payments.begin()
        lose_region(east, west, shop)
        administrator.follow(TWO_REGIONS, "Fail over")
        promoted_at = shop.written

        # The copier now gets the response that was stuck in the link, and must not append it.
        east.link_is_up.set()

        # The promotion has aborted the open transaction, which would block consumers.
        payments.connect(west)
        payments.abort_one_and_commit_one()
        wait_until("payments are readable", lambda: values(west, "payments") == payments.committed)
        shop.work_in(west)

    restart(east)
    administrator.follow(TWO_REGIONS, "Fail back", {"--from 1500": f"--from {promoted_at}"})
    saved = (administrator.directory / "orders-0.json").read_text().splitlines()
    assert [int(json.loads(line)["value"]) for line in saved] == list(NOT_COPIED)

    administrator.follow(TWO_REGIONS, "Switch back")
    shop.work_in(east)
    wait_until("the west follows again", lambda: len(values(west, "orders")) == shop.written)
    for topic in TOPICS:
        assert_same_records(east, west, topic)


def lose_region(east, west, shop):
    """Kills the east once the west has everything except for the orders NOT_COPIED."""

    def has_caught_up():
        has_records = all(
            read_all(west, topic, "read_uncommitted") == read_all(east, topic, "read_uncommitted")
            for topic in TOPICS
        )
        return has_records and committed_position(west, "billing", "orders").offset == shop.consumed

    wait_until("the west has caught up", has_caught_up)
    east.link_is_up.clear()
    produce(east, "orders", numbered(NOT_COPIED))
    for node in east.nodes.values():
        node.kill()


def restart(region):
    for node in region.nodes.values():
        node.start(wait=False)
    WireAdmin(region).wait_until_in_sync(TOPICS)
