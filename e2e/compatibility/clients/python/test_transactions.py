"""Transactions: the visibility of records, fencing, and consumer offsets.

The coordinator responds to EndTxn before it writes the markers, so the tests wait for the effects
of a commit or abort. Each marker takes one offset.
"""

import pytest
from harness import wait_until

COMMITTED, UNCOMMITTED = "read_committed", "read_uncommitted"
# How long a consumer polls to show that it receives no records.
IDLE_MS = 300


@pytest.fixture
def producer(client, name):
    return client.producer(transactional_id=name)


def records(*values, partition=0):
    return [{"partition": partition, "value": value.encode()} for value in values]


def poll(client, consumer, count):
    return [(record.offset, record.value.decode()) for record in client.poll(consumer, count)]


def assert_records(client, topic, isolation, expected, partition=0):
    consumer = client.reader(topic, [partition], isolation_level=isolation)
    assert poll(client, consumer, len(expected)) == expected


def wait_for_stable_offset(client, topic, offset, partition=0):
    wait_until(
        f"the last stable offset is {offset}",
        lambda: client.end_offset(topic, COMMITTED, partition) == offset,
    )


def test_commit_makes_records_visible_in_all_partitions_and_topics(client, producer):
    first, second = client.new_topic(2), client.new_topic()
    partitions = [(first, 0), (first, 1), (second, 0)]
    producer.begin_transaction()
    for n, (topic, partition) in enumerate(partitions):
        client.write(producer, topic, records(f"a{n}", f"b{n}", partition=partition))
    producer.commit_transaction()
    for n, (topic, partition) in enumerate(partitions):
        wait_for_stable_offset(client, topic, 3, partition)
        assert_records(client, topic, COMMITTED, [(0, f"a{n}"), (1, f"b{n}")], partition)


def test_aborted_records_are_visible_only_with_read_uncommitted(client, topic, producer):
    producer.begin_transaction()
    client.write(producer, topic, records("a", "b"))
    producer.abort_transaction()
    wait_for_stable_offset(client, topic, 3)
    client.send(topic, records("plain"))
    assert_records(client, topic, COMMITTED, [(3, "plain")])
    assert_records(client, topic, UNCOMMITTED, [(0, "a"), (1, "b"), (3, "plain")])


def test_open_transaction_holds_back_read_committed(client, topic, producer):
    client.send(topic, records("before"))
    producer.begin_transaction()
    client.write(producer, topic, records("open"))
    client.send(topic, records("after"))
    assert client.end_offset(topic, COMMITTED) == 1
    assert client.end_offset(topic, UNCOMMITTED) == 3
    assert_records(client, topic, UNCOMMITTED, [(0, "before"), (1, "open"), (2, "after")])
    consumer = client.reader(topic, isolation_level=COMMITTED)
    assert poll(client, consumer, 1) == [(0, "before")]
    assert client.poll_once(consumer, IDLE_MS) == []

    producer.commit_transaction()
    assert poll(client, consumer, 2) == [(1, "open"), (2, "after")]
    wait_for_stable_offset(client, topic, 4)


def test_producer_commits_and_aborts_several_transactions(client, topic, producer):
    expected = []
    for n, commits in enumerate([True, True, False, False, True, False, True]):
        producer.begin_transaction()
        client.write(producer, topic, records(f"a{n}", f"b{n}"))
        if commits:
            producer.commit_transaction()
            expected += [(3 * n, f"a{n}"), (3 * n + 1, f"b{n}")]
        else:
            producer.abort_transaction()
    assert_records(client, topic, COMMITTED, expected)


def test_abort_does_not_hide_interleaved_records(client, topic, producer, name):
    aborting = client.producer(transactional_id=f"{name}-aborting")
    aborting.begin_transaction()
    producer.begin_transaction()
    for n in range(2):
        client.write(aborting, topic, records(f"aborted{n}"))
        client.write(producer, topic, records(f"committed{n}"))
    producer.commit_transaction()
    aborting.abort_transaction()
    assert_records(client, topic, COMMITTED, [(1, "committed0"), (3, "committed1")])


@pytest.mark.parametrize("action", ["commit", "write"])
def test_second_producer_with_the_same_id_fences_the_first(client, topic, name, action):
    first = client.producer(transactional_id=name)
    first.begin_transaction()
    client.write(first, topic, records("first"))
    second = client.producer(transactional_id=name)
    wait_for_stable_offset(client, topic, 2)
    with client.raises(client.fenced_errors[action]):
        if action == "commit":
            first.commit_transaction()
        else:
            client.write(first, topic, records("zombie"))
    second.begin_transaction()
    client.write(second, topic, records("second"))
    second.commit_transaction()
    assert_records(client, topic, COMMITTED, [(2, "second")])


@pytest.mark.parametrize(
    "client, protocol",
    [
        ("librdkafka", "classic"),
        ("librdkafka", "consumer"),
        ("kafka-python", "classic"),
        ("aiokafka", "classic"),
    ],
    indirect=["client"],
)
def test_offsets_take_effect_on_commit_but_not_on_abort(client, producer, group_id, protocol):
    source, sink = client.new_topic(), client.new_topic()
    client.send(source, records("a", "b", "c", "d"))
    settings = {"group_protocol": protocol} if protocol == "consumer" else {}

    def begin_and_transform(consumed):
        producer.begin_transaction()
        client.write(producer, sink, records(*(value.upper() for _, value in consumed)))

    member = client.subscriber(source, group_id, isolation_level=COMMITTED, **settings)
    consumed = poll(client, member, 4)
    begin_and_transform(consumed[:2])
    client.send_offset(producer, member, group_id, source, 2)
    assert client.committed_offset(group_id, source) is None
    producer.commit_transaction()
    wait_until("offset 2 is committed", lambda: client.committed_offset(group_id, source) == 2)
    begin_and_transform(consumed[2:])
    client.send_offset(producer, member, group_id, source, 4)
    producer.abort_transaction()
    member.close()

    member = client.subscriber(source, group_id, isolation_level=COMMITTED, **settings)
    consumed = poll(client, member, 2)
    assert consumed == [(2, "c"), (3, "d")]
    # This write succeeds only after all markers of the abort have been written.
    begin_and_transform(consumed)
    assert client.committed_offset(group_id, source) == 2
    client.send_offset(producer, member, group_id, source, 4)
    producer.commit_transaction()
    wait_until("offset 4 is committed", lambda: client.committed_offset(group_id, source) == 4)
    assert_records(client, sink, COMMITTED, [(0, "A"), (1, "B"), (6, "C"), (7, "D")])
