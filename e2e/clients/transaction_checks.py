"""The transaction checks of the Python clients.

Each client's transactions.py calls `run` with an adapter that has these members:

    NAME                the prefix of group names and transactional IDs
    GROUP_PROTOCOLS     the group protocols that the client supports
    FENCED_ERRORS       the error that a fenced producer's "commit" and "write" raise
    create_topic(label, partitions)
    send(topic, values)                       writes to partition 0, outside any transaction
    end_offset(topic, partition, isolation)
    committed_offset(group, topic)            for partition 0, without require_stable; or None
    expect_error(error, body)
    producer(transactional_id)                has begin, write, send_offset, commit, abort, close
    reader(topic, partition, isolation)       has poll, is_idle and close
    member(topic, group, protocol)            a read_committed reader in a group

`write` waits for the acknowledgments, and `poll` returns (offset, value) pairs.

The coordinator responds to EndTxn before it writes the markers, so the checks wait for the effects
of a commit or abort. Each marker takes one offset.
"""

from contextlib import closing

from statements import eventually, expect, name, states

COMMITTED, UNCOMMITTED = "read_committed", "read_uncommitted"
# How long a reader polls to show that it receives no records.
IDLE_MS = 300


def run(client):
    check_visibility(client)
    check_fencing(client)
    for protocol in client.GROUP_PROTOCOLS:
        check_offsets(client, protocol)


def new_producer(client, transactional_id=None):
    return closing(client.producer(transactional_id or name(client.NAME, "transaction")))


def expect_records(client, topic, isolation, expected, partition=0):
    with closing(client.reader(topic, partition, isolation)) as reader:
        expect(f"{isolation} records", expected, reader.poll(len(expected)))


def wait_for_stable_offset(client, topic, offset, partition=0):
    eventually(
        f"the last stable offset is {offset}",
        lambda: client.end_offset(topic, partition, COMMITTED) == offset,
    )


def check_visibility(client):
    @states("transactions: a commit makes the records visible in all partitions and topics")
    def _():
        one, two = client.create_topic("commit", 2), client.create_topic("commit", 1)
        partitions = [(one, 0), (one, 1), (two, 0)]
        with new_producer(client) as producer:
            producer.begin()
            for i, (topic, partition) in enumerate(partitions):
                producer.write(topic, partition, [f"a{i}", f"b{i}"])
            producer.commit()
        for i, (topic, partition) in enumerate(partitions):
            wait_for_stable_offset(client, topic, 3, partition)
            expect_records(client, topic, COMMITTED, [(0, f"a{i}"), (1, f"b{i}")], partition)

    @states("transactions: aborted records are visible only with read_uncommitted")
    def _():
        topic = client.create_topic("abort", 1)
        with new_producer(client) as producer:
            producer.begin()
            producer.write(topic, 0, ["a", "b"])
            producer.abort()
        wait_for_stable_offset(client, topic, 3)
        client.send(topic, ["plain"])
        expect_records(client, topic, COMMITTED, [(3, "plain")])
        expect_records(client, topic, UNCOMMITTED, [(0, "a"), (1, "b"), (3, "plain")])

    @states("transactions: an open transaction holds back read_committed and its end offset")
    def _():
        topic = client.create_topic("open", 1)
        records = [(0, "before"), (1, "open"), (2, "after")]
        client.send(topic, ["before"])
        with new_producer(client) as producer:
            producer.begin()
            producer.write(topic, 0, ["open"])
            client.send(topic, ["after"])
            expect("last stable offset", 1, client.end_offset(topic, 0, COMMITTED))
            expect("high watermark", 3, client.end_offset(topic, 0, UNCOMMITTED))
            expect_records(client, topic, UNCOMMITTED, records)
            with closing(client.reader(topic, 0, COMMITTED)) as reader:
                expect("records before the commit", records[:1], reader.poll(1))
                expect("the reader is held back", True, reader.is_idle(IDLE_MS))
                producer.commit()
                expect("records after the commit", records[1:], reader.poll(2))
        wait_for_stable_offset(client, topic, 4)

    @states("transactions: one producer commits and aborts several transactions in a row")
    def _():
        topic = client.create_topic("sequence", 1)
        expected = []
        with new_producer(client) as producer:
            for i, commits in enumerate([True, True, False, False, True, False, True]):
                producer.begin()
                producer.write(topic, 0, [f"a{i}", f"b{i}"])
                if commits:
                    producer.commit()
                    expected += [(3 * i, f"a{i}"), (3 * i + 1, f"b{i}")]
                else:
                    producer.abort()
        expect_records(client, topic, COMMITTED, expected)

    @states("transactions: an abort does not hide the interleaved records of another producer")
    def _():
        topic = client.create_topic("interleaved", 1)
        with new_producer(client) as aborting, new_producer(client) as committing:
            aborting.begin()
            committing.begin()
            for i in range(2):
                aborting.write(topic, 0, [f"aborted{i}"])
                committing.write(topic, 0, [f"committed{i}"])
            committing.commit()
            aborting.abort()
        expect_records(client, topic, COMMITTED, [(1, "committed0"), (3, "committed1")])


def check_fencing(client):
    for action, error in client.FENCED_ERRORS.items():

        @states(
            "transactions: a second producer with the same ID aborts the open transaction, and "
            f"the first can no longer {action}"
        )
        def _():
            topic = client.create_topic("fence", 1)
            transactional_id = name(client.NAME, "transaction")
            with new_producer(client, transactional_id) as first:
                first.begin()
                first.write(topic, 0, ["first"])
                with new_producer(client, transactional_id) as second:
                    wait_for_stable_offset(client, topic, 2)
                    if action == "commit":
                        client.expect_error(error, first.commit)
                    else:
                        client.expect_error(error, lambda: first.write(topic, 0, ["zombie"]))
                    second.begin()
                    second.write(topic, 0, ["second"])
                    second.commit()
            expect_records(client, topic, COMMITTED, [(2, "second")])


def check_offsets(client, protocol):
    @states(f"transactions: {protocol} group: consumed offsets take effect on commit, not on abort")
    def _():
        source, sink = client.create_topic("source", 1), client.create_topic("sink", 1)
        group = name(client.NAME, "group")
        client.send(source, ["a", "b", "c", "d"])

        def committed():
            return client.committed_offset(group, source)

        def begin_and_transform(records):
            producer.begin()
            producer.write(sink, 0, [value.upper() for _, value in records])

        with new_producer(client) as producer:
            with closing(client.member(source, group, protocol)) as member:
                records = member.poll(4)
                begin_and_transform(records[:2])
                producer.send_offset(member, source, 2)
                expect("offset before the commit", None, committed())
                producer.commit()
                eventually("offset 2 is committed", lambda: committed() == 2)
                begin_and_transform(records[2:])
                producer.send_offset(member, source, 4)
                producer.abort()
            with closing(client.member(source, group, protocol)) as member:
                records = member.poll(2)
                expect("records of the next member", [(2, "c"), (3, "d")], records)
                # This write succeeds only after all markers of the abort have been written.
                begin_and_transform(records)
                expect("offset after the abort", 2, committed())
                producer.send_offset(member, source, 4)
                producer.commit()
                eventually("offset 4 is committed", lambda: committed() == 4)
        expect_records(client, sink, COMMITTED, [(0, "A"), (1, "B"), (6, "C"), (7, "D")])
