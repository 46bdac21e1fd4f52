"""Brokers meet a millrace.erase.delay.ms of one minute."""

import time

import pytest
from harness import erasure, wait_until
from harness.clients import create_topic, verified_writes

pytestmark = pytest.mark.millrace_only("Apache Kafka has no millrace.erase.delay.ms")

DELAY_S = 60
SETTINGS = erasure.erasure_settings(DELAY_S)


def test_quiet_broker_meets_the_delay(start_cluster):
    cluster = start_cluster(nodes=1, settings=SETTINGS)
    node = cluster.nodes[1]
    erasure.remove_records(cluster)
    erasure.wait_until_erased([node], DELAY_S)
    wait_until("no erasure is due", lambda: erasure.pending_age_s(node) == 0)
    erasure.assert_kept_records_are_readable(cluster)


def test_leaders_and_followers_meet_the_delay_during_writes(start_cluster):
    cluster = start_cluster(nodes=3, settings=SETTINGS)
    create_topic(cluster, "busy", partitions=3)
    with verified_writes(cluster, "busy", 3):
        erasure.remove_records(cluster)
        erasure.wait_until_erased(cluster.nodes.values(), DELAY_S)
    erasure.assert_kept_records_are_readable(cluster)


@pytest.mark.expect_warnings("truncating the torn tail of the log")
def test_crashes_do_not_postpone_erasure(start_cluster):
    cluster = start_cluster(nodes=1, settings=SETTINGS)
    node = cluster.nodes[1]
    erasure.remove_records(cluster)
    deadline = time.monotonic() + DELAY_S
    for age_s in (5, 12):
        wait_until(f"the age is {age_s} s", lambda age_s=age_s: erasure.pending_age_s(node) > age_s)
        node.kill()
        node.start()
        assert erasure.pending_age_s(node) > age_s
    erasure.wait_until_erased([node], deadline - time.monotonic())
    erasure.assert_kept_records_are_readable(cluster)
