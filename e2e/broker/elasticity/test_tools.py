"""The tools change only what they were asked to, and do not hide an outage."""

import fcntl
import json
import signal
import subprocess
import sys
import termios

import pytest
from harness.admin import Admin
from harness.clients import create_topic, produce
from harness.faults import BROKER_DOWN, MOVE_CANCELLED
from harness.tools import run

from .slow_moves import PAUSED, THROTTLE, fill

CONSUMER = "kafka-console-consumer.sh"
GROUPS = "kafka-consumer-groups.sh"
REASSIGN = "kafka-reassign-partitions.sh"


@pytest.mark.expect_warnings(*MOVE_CANCELLED)
def test_cancel_keeps_the_throttles_of_other_moves(start_cluster, tmp_path):
    cluster = start_cluster(nodes=3, settings=PAUSED)
    admin = Admin(cluster)

    def reassign(topic, *options, partition=0):
        plan = tmp_path / "plan.json"
        move = {"topic": topic, "partition": partition, "replicas": [2]}
        plan.write_text(json.dumps({"version": 1, "partitions": [move]}))
        return admin.run(REASSIGN, "--reassignment-json-file", plan, *options)

    def configs(*entity):
        return admin.run("kafka-configs.sh", "--describe", *entity)

    for topic in ("moving", "other"):
        create_topic(cluster, topic, replica_assignment=[[1]])
    fill(cluster, "moving", mib=1)
    # The throttle is in effect before the move starts, which therefore cannot finish.
    admin.alter_broker(cluster.nodes[1], "--add-config", f"{THROTTLE}=1")
    replicas = "leader.replication.throttled.replicas=0:1"
    admin.run("kafka-configs.sh", "--alter", "--topic", "moving", "--add-config", replicas)
    admin.wait_until("the rate is set", lambda: THROTTLE in configs("--broker", 1))
    admin.wait_until("the topic is throttled", lambda: replicas in configs("--topic", "moving"))
    reassign("moving", "--execute", "--throttle", 1)

    output = reassign("other", "--cancel")
    assert "Clearing broker-level throttles on broker 3\n" in output
    assert "still moving moving-0" in output
    assert THROTTLE in configs("--broker", 1)
    admin.run("kafka-topics.sh", "--alter", "--topic", "moving", "--partitions", 2)
    assert "topic-level" not in reassign("moving", "--cancel", partition=1)
    assert "leader.replication.throttled.replicas" in configs("--topic", "moving")
    assert "Clearing broker-level throttles on brokers 1,2,3\n" in reassign("moving", "--cancel")


def test_reset_plans_all_groups_first_and_exports_only_csv(start_cluster):
    cluster = start_cluster(nodes=1)
    admin = Admin(cluster)
    create_topic(cluster, "t")
    produce(cluster, "t", [(b"k", b"v")] * 3)
    reset = [GROUPS, "--reset-offsets", "--group", "g", "--topic", "t"]
    admin.run(*reset, "--to-latest", "--execute")

    error = admin.error_of(*reset, "--group", "zz", "--shift-by", -1, "--execute")
    assert admin.run(*reset, "--to-current", "--export").split() == ["t,0,3"]
    assert "group zz has none" in error

    result = run(admin.command(*reset, "--to-datetime", "2999-01-01T00:00:00.000", "--export"))
    assert result.stdout.split() == ["t,0,3"]
    assert "Warn: partition 0" in result.stderr
    # This time is -1 ms, which in a ListOffsets request would mean the end offset.
    before_1970 = ["--to-datetime", "1969-12-31T23:59:59.999", "--export"]
    assert admin.run(*reset, *before_1970).split() == ["t,0,0"]


def test_failed_reset_lists_the_groups_that_it_has_changed(start_cluster):
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    cluster = start_cluster(nodes=1, settings=settings)
    admin = Admin(cluster)
    create_topic(cluster, "t")
    # The tool may plan the reset of zz, but not commit it.
    allow = ["--allow-principal", "User:ANONYMOUS", "--operation", "Describe"]
    admin.run("kafka-acls.sh", "--add", *allow, "--group", "zz")
    reset = [GROUPS, "--reset-offsets", "--group", "g", "--group", "zz", "--topic", "t"]
    result = run(admin.command(*reset, "--to-latest", "--execute", "--export"), check=False)
    assert (result.returncode, result.stdout.split()) == (1, ["g,t,0,0"])
    assert "stopped at group zz" in result.stderr


@pytest.mark.parametrize("options", [[], ["--sync"]])
def test_producer_stops_after_a_signal_although_its_broker_hangs(start_cluster, options):
    cluster = start_cluster(nodes=1)
    admin = Admin(cluster)
    create_topic(cluster, "t")
    options = ["--topic", "t", "--request-timeout-ms", 90_000, *options]
    command = admin.command("kafka-console-producer.sh", *options)
    with subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, bufsize=0) as producer:
        try:
            producer.stdin.write(b"first\n")
            offsets = ["kafka-get-offsets.sh", "--topic", "t"]
            admin.wait_until("the first record is stored", lambda: "t:0:1" in admin.run(*offsets))
            cluster.nodes[1].suspend()
            producer.stdin.write(b"second\n")
            admin.wait_until("the record is read", lambda: unread_bytes(producer.stdin) == 0)
            producer.terminate()
            assert producer.wait(45) == 128 + signal.SIGTERM
        finally:
            producer.kill()
            cluster.nodes[1].kill()


def unread_bytes(pipe):
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_consumer_timeout_is_a_failure_only_in_an_outage(start_cluster):
    slow_joins = {"group.initial.rebalance.delay.ms": 300_000}
    cluster = start_cluster(nodes=3, settings=PAUSED | slow_joins)
    admin = Admin(cluster)
    create_topic(cluster, "t", 2, replica_assignment=[[1], [3]])
    produce(cluster, "t", [(b"k", b"v")])
    # The timeout leaves a busy machine time for the first response.
    consume = [CONSUMER, "--from-beginning", "--timeout-ms", 3000, "--topic"]
    admin.run(*consume, "missing")
    admin.run(*consume, "t", "--group", "g")

    cluster.nodes[3].kill()
    admin.wait_until("t-1 is offline", lambda: admin.partitions("t")[1].leader is None)
    assert "partitions without a leader: t-1" in admin.error_of(*consume, "t")
    cluster.nodes[2].kill()
    # Broker 1 may be the coordinator, until it notices that it has lost its majority.
    member = admin.command(*consume, "t", "--group", "g")
    cause = "its coordinator is unavailable"
    admin.wait_until("the outage is named", lambda: cause in run(member, check=False).stderr)
