"""Attacks on the brokers. One that fills a pool returns the pool's name in the metrics."""

import functools
import gzip
import itertools
import socket
import struct
import uuid
from concurrent.futures import ThreadPoolExecutor

from broker.security.raw_client import protocol
from harness.protocol import varint
from harness.server import http
from harness.wire_client import GROUP_KEY

from .attacker import LONG_TOPICS, costly_pattern
from .tenant import batch_of

MIB = 2**20
GZIP = 1
NOT_ENOUGH_REPLICAS = 19
POLICY_VIOLATION, CONCURRENT_TRANSACTIONS, INVALID_REGULAR_EXPRESSION = 44, 51, 128
# More requests than it takes to fill any pool.
MAX_ATTEMPTS = 40_000


def until_rejected(attempt, threads=8):
    """Calls `attempt` with different numbers until it returns an error, and returns the errors."""

    def run(first):
        return next(filter(None, map(attempt, range(first, MAX_ATTEMPTS, threads))), None)

    with ThreadPoolExecutor(threads) as pool:
        return set(pool.map(run, range(threads)))


def transaction_pattern(attacker):
    body = {"TransactionalIdPattern": costly_pattern(32_000)}
    for node in attacker.nodes:
        response = attacker.repeat(attacker.request, node, "ListTransactions", 2, body)
        assert response["ErrorCode"] == INVALID_REGULAR_EXPRESSION, response


def subscription_pattern(attacker):
    response = attacker.repeat(attacker.join_group, "mallory-pattern", costly_pattern(32_000))
    assert response["ErrorCode"] == INVALID_REGULAR_EXPRESSION, response


def log_filter(attacker):
    """Sets a field's value that, as a regular expression, would need an automaton of 2**40 states.

    The control port has no authentication, so a tenant on a broker's machine can reach it.
    """
    value = "(a|b)*a" + "(a|b)" * 40
    for listener in attacker.control_listeners:
        url = f"http://{listener}/log-level"
        body = f"{http(url).decode().strip()},[mallory{{field={value}}}]=debug"
        assert b"mallory" in attacker.repeat(http, url, "PUT", body.encode())


def telemetry(attacker):
    """Pushes a histogram with a name of 2 MB, and a data point that repeats its count."""

    def field(number, data):
        return bytes([number << 3 | 2]) + varint(len(data)) + data

    metric = field(1, b"n" * 2_000_000) + field(9, field(1, (b"\x21" + bytes(8)) * 100_000))
    payload = gzip.compress(field(1, field(2, field(2, metric))))

    def push(node):
        body = {"ClientInstanceId": uuid.uuid4().bytes}
        subscription = attacker.request(node, "GetTelemetrySubscriptions", 0, body)[
            "SubscriptionId"
        ]
        body |= {"SubscriptionId": subscription, "CompressionType": GZIP, "Metrics": payload}
        return attacker.request(node, "PushTelemetry", 0, body)

    for node in attacker.nodes:
        assert attacker.repeat(push, node)["ErrorCode"] == 0


def open_transactions(attacker):
    """Creates its producers first, because new IDs are rejected earlier than new partitions."""
    names = [f"mallory-open-{number}" for number in range(1200 * len(attacker.nodes))]
    with ThreadPoolExecutor(8) as pool:
        codes, producers = zip(*pool.map(attacker.init_producer, names), strict=True)
    assert set(codes) == {0}
    errors = until_rejected(
        lambda number: attacker.begin_transaction(producers[number], LONG_TOPICS)
    )
    assert errors == {CONCURRENT_TRANSACTIONS}
    return "transaction_partitions"


def transactional_ids(attacker):
    """Starts with the longest IDs, and fills the remaining space with shorter ones."""

    def create(length, number):
        return attacker.init_producer(f"mallory-{number}-".ljust(length, "x"))[0]

    for length in (32_000, 2000, 20):
        errors = until_rejected(functools.partial(create, length))
    assert errors == {POLICY_VIOLATION}
    return "transactional_ids"


def group_configs(attacker):
    """Starts with the longest group IDs, and fills the remaining space with shorter ones."""
    numbers = itertools.count()

    def create(length, count, _):
        groups = [f"mallory-{next(numbers)}-".ljust(length, "x") for _ in range(count)]
        return max(attacker.configure_groups(groups))

    for length, count in ((32_000, 10), (1000, 50), (20, 1)):
        errors = until_rejected(functools.partial(create, length, count))
    assert errors == {POLICY_VIOLATION}
    return "metadata"


def repeated_batches(attacker):
    """Lists one partition more often than a raft worker's queue has room for commands."""
    for node in attacker.nodes:
        partitions = [{"Index": node - 1, "Records": batch_of(1)}] * 20_000
        topics = [{"Name": attacker.topic, "PartitionData": partitions}]
        body = {"Acks": -1, "TimeoutMs": 30_000, "TopicData": topics}
        response = attacker.request(node, "Produce", 9, body)["Responses"][0]
        # The partition itself rejects the batches beyond 10,000 that wait for their commit.
        errors = {result["ErrorCode"] for result in response["PartitionResponses"]}
        assert errors - {NOT_ENOUGH_REPLICAS} == {0}


def slow_frames(attacker):
    """Announces Produce requests of 2 MiB, and then sends two bytes a second."""

    def announce(node):
        connection = attacker.connect(node).socket
        header = protocol().header(protocol().keys["Produce"], 9, flexible=True)
        # A broker reserves memory only for a frame whose beginning has arrived.
        connection.sendall(struct.pack(">i", 2 * MIB) + header + bytes(70_000))
        return connection

    for node in attacker.nodes:
        attacker.hold(16, functools.partial(announce, node), trickle=b"\0")
    return "data_frames"


def unread_responses(attacker):
    """Asks for 270 KB of committed offsets many times, and reads nothing."""
    group = "mallory-offsets"
    node = attacker.find_coordinator(GROUP_KEY, group)["NodeId"]
    topics = [
        {"Name": name, "Partitions": [{"CommittedMetadata": "m" * 4000}]} for name in LONG_TOPICS
    ]
    response = attacker.request(node, "OffsetCommit", 8, {"GroupId": group, "Topics": topics})
    assert {topic["Partitions"][0]["ErrorCode"] for topic in response["Topics"]} == {0}

    def ask():
        connection = attacker.connect(node)
        connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        for _ in range(64):
            connection.send("OffsetFetch", 7, {"GroupId": group, "Topics": None})
        return connection.socket

    attacker.hold(32, ask)
    return "responses"
