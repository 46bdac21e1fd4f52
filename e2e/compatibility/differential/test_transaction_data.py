"""Cases for the partitions of a transaction: Produce, markers and read_committed consumers."""

from harness.protocol import batch

from .cases import cases_of, differential
from .transactions import (
    ABORT,
    COMMIT,
    OFFSETS_TOPIC,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    STATE_TOPIC,
    V1,
    V2,
    Producer,
    create_topic,
    describe_producers,
    marker,
    read,
    send,
    wait_for_coordinators,
    write_markers,
)

OLD_EPOCH, OUT_OF_ORDER = "INVALID_PRODUCER_EPOCH", "OUT_OF_ORDER_SEQUENCE_NUMBER"
UNKNOWN_PARTITION = "UNKNOWN_TOPIC_OR_PARTITION"


@differential
def test_txn_produce(broker):
    wait_for_coordinators(broker)
    for version in broker.versions("Produce"):
        protocol = V2 if version >= V2.produce else V1
        create_topic(broker, f"txn-produce-{version}", 4)
        yield from produce_transactions(broker, version, protocol, f"txn-produce-{version}")
        yield from produce_errors(broker, version, protocol, f"txn-produce-{version}")


def not_added_error(version):
    return "TRANSACTION_ABORTABLE" if version >= 11 else "INVALID_TXN_STATE"


def produce_transactions(broker, version, protocol, topic):
    """Writes two transactions to partitions 0 and 1."""
    case = cases_of(f"Produce v{version}, transactional")
    producer = Producer.start(broker, topic, epoch=2)
    if protocol is V1:
        yield case(
            "no open transaction", producer.produce(version, topic), not_added_error(version)
        )
        producer.add_partitions(3, {topic: [0]})
    yield case("the first batch", producer.produce(version, topic))
    yield case("a duplicate", producer.produce(version, topic, sequence=0))
    yield case("a sequence gap", producer.produce(version, topic, sequence=9), OUT_OF_ORDER)
    error = not_added_error(version) if protocol is V1 else "NONE"
    yield case("an added and another partition", producer.produce(version, topic, (0, 1)), error)
    yield case("an old epoch", producer.copy(epoch=1).produce(version, topic), OLD_EPOCH)
    response = producer.produce(version, topic, attributes=0)
    yield case("a non-transactional batch in an open transaction", response, "INVALID_TXN_STATE")
    yield case("state of the open transaction", producer.describe())
    yield case("producers of the open transaction", describe_producers(broker, topic, (0, 1)))

    before = producer.copy()
    yield case("commit", producer.end(protocol.end, COMMIT))
    yield case("producers after the marker", describe_producers(broker, topic, (0, 1)))
    error = not_added_error(version) if protocol is V1 else OLD_EPOCH
    yield case("a batch after the marker", before.produce(version, topic), error)
    yield case("state after the late batch", producer.describe())

    # Sequences continue across transactions in V1, and restart with the new epoch in V2.
    if protocol is V1:
        producer.add_partitions(3, {topic: [0]})
    response = producer.produce(version, topic, sequence=9 if protocol is V1 else 4)
    yield case("the next transaction, with a wrong sequence", response, OUT_OF_ORDER)
    yield case("the next transaction", producer.produce(version, topic))

    # Kafka remembers the epoch and sequence of a batch that fails verification, and then rejects
    # higher sequences. These cases therefore come last.
    response = producer.copy(epoch=producer.epoch + 1).produce(version, topic)
    yield case("a future epoch", response, OLD_EPOCH)
    before = producer.copy()
    yield case("abort", producer.end(protocol.end, ABORT))
    response = before.produce(version, topic, sequence=4 if protocol is V1 else 0)
    yield case("a duplicate after the marker", response, error)
    yield case("the log", read(broker, topic))


def produce_errors(broker, version, protocol, topic):
    """Sends batches to partitions 2 and 3, which have no state for the producer."""
    case = cases_of(f"Produce v{version}, transactional, first batch")
    producer = Producer.start(broker, f"{topic}-errors", epoch=2)
    if protocol is V1:
        producer.add_partitions(3, {topic: [2, 3]})
    response = producer.produce(version, topic, [2], sequence=5)
    yield case("a nonzero sequence", response, OUT_OF_ORDER if protocol is V2 else "NONE")
    yield case("state after the nonzero sequence", producer.describe())
    response = producer.copy(transactional_id=None).produce(version, topic, [3])
    yield case("no transactional id", response, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
    for name, invalid, error in producer.invalid_copies(OLD_EPOCH):
        yield case(name, invalid.produce(version, topic, [3]), error)
    error = "UNKNOWN_TOPIC_ID" if version >= 13 else UNKNOWN_PARTITION
    yield case("an unknown topic", producer.produce(version, "missing"), error)
    response = producer.produce(version, topic, [3, 9])
    yield case("a known and an unknown partition", response, UNKNOWN_PARTITION)
    yield case("state after the errors", producer.describe())
    yield case("producers after the errors", describe_producers(broker, topic, (2, 3)))
    if version < 13:  # Later versions would need the ids of the internal topics.
        error = not_added_error(version) if protocol is V1 else "INVALID_TOPIC_EXCEPTION"
        yield case(OFFSETS_TOPIC, producer.produce(version, OFFSETS_TOPIC), error)
        response = producer.produce(version, STATE_TOPIC, attributes=0)
        yield case(f"{STATE_TOPIC}, non-transactional", response, "INVALID_TOPIC_EXCEPTION")


@differential
def test_txn_read_committed(broker):
    wait_for_coordinators(broker)
    topic = "isolation"
    create_topic(broker, topic)
    long, short, open_ = (Producer.start(broker, f"read-{n}") for n in ("long", "short", "open"))
    broker.produce(topic, batch([b"plain"], 1_000))  # Offset 0
    long.write(V1, topic)  # 1-2
    short.write(V2, topic)  # 3-4
    short.end(V2.end, ABORT)  # 5
    short.write(V2, topic)  # 6-7
    short.end(V2.end, COMMIT)  # 8
    yield from read_log(broker, topic, "the first transaction is open", (0, 1, 3))
    long.write(V1, topic)  # 9-10
    long.end(V1.end, ABORT)  # 11
    long.write(V1, topic)  # 12-13
    long.end(V1.end, COMMIT)  # 14
    open_.write(V2, topic)  # 15-16
    broker.produce(topic, batch([b"plain"], 1_700_000_000_000))  # 17
    yield from read_log(broker, topic, "the last transaction is open", (0, 5, 6, 11, 12, 15, 18))
    open_.end(V2.end, ABORT)  # 18
    yield from read_log(broker, topic, "no transaction is open", (0, 16, 19))

    case = cases_of("Fetch v12, read_committed")
    for offset in (0, 1, 3, 9):
        yield case(f"one batch at {offset}", read(broker, topic, offset, partition_max=1))
    partitions = [{"PartitionIndex": 0, "Offset": 9}]
    body = {"TimeoutMs": 30_000, "Topics": [{"Name": broker.name(topic), "Partitions": partitions}]}
    yield case("delete the start of an aborted transaction", send(broker, "DeleteRecords", 2, body))
    yield case("the rest of that transaction", read(broker, topic, 9))


def read_log(broker, topic, stage, offsets):
    for version in broker.versions("Fetch"):
        case = cases_of(f"Fetch v{version}, {stage}")
        for offset in offsets:
            yield case(f"read_committed from {offset}", read(broker, topic, offset, version))
        yield case("read_uncommitted from 0", read(broker, topic, 0, version, READ_UNCOMMITTED))
    response = read(broker, topic, offsets[-1], max_wait_ms=100)
    yield cases_of(f"Fetch v12, {stage}")("read_committed, waiting", response)
    for version in broker.versions("ListOffsets"):
        case = cases_of(f"ListOffsets v{version}, {stage}")
        for level, isolation in (("committed", READ_COMMITTED), ("uncommitted", READ_UNCOMMITTED)):
            # The last timestamp matches the first transactional batch.
            for timestamp in (-1, -2, 1_000, 1_001):
                partitions = [{"PartitionIndex": 0, "Timestamp": timestamp}]
                body = {
                    "ReplicaId": -1,
                    "IsolationLevel": isolation,
                    "Topics": [{"Name": broker.name(topic), "Partitions": partitions}],
                    "TimeoutMs": 30_000,
                }
                response = send(broker, "ListOffsets", version, body)
                yield case(f"read_{level}, timestamp {timestamp}", response)
    yield cases_of("DescribeProducers v0")(stage, describe_producers(broker, topic))


@differential
def test_txn_markers(broker):
    wait_for_coordinators(broker)
    for version in broker.versions("WriteTxnMarkers"):
        for protocol in (V1, V2):
            yield from abort_as_administrator(broker, version, protocol)
        yield from unusual_markers(broker, version)
        if version >= 2:
            yield from markers_with_epoch_bump(broker, version)


def abort_as_administrator(broker, version, protocol):
    """Aborts a transaction in one partition, as `kafka-transactions.sh abort` does."""
    case = cases_of(f"WriteTxnMarkers v{version}, written with {protocol.name}")
    topic = f"markers-{version}-{protocol.name}"
    create_topic(broker, topic)
    producer = Producer.start(broker, topic, epoch=1)
    producer.write(protocol, topic)

    def abort(coordinator_epoch, producer=producer):
        return write_markers(
            broker, version, marker(producer, {topic: [0]}, ABORT, coordinator_epoch)
        )

    yield case("an old producer epoch", abort(5, producer.copy(epoch=0)), OLD_EPOCH)
    yield case("producers before the abort", describe_producers(broker, topic))
    yield case("abort", abort(5))
    yield case("producers after the abort", describe_producers(broker, topic))
    yield case("the coordinator's state is unchanged", producer.describe())
    yield case("a retry", abort(5))
    yield case("an older coordinator epoch", abort(4), "TRANSACTION_COORDINATOR_FENCED")
    yield case("coordinator epoch -1", abort(-1), "TRANSACTION_COORDINATOR_FENCED")
    yield case("a newer producer epoch", abort(6, producer.copy(epoch=4)))
    yield case("a batch with the old epoch", producer.produce(protocol.produce, topic), OLD_EPOCH)
    yield case("the log", read(broker, topic))


def unusual_markers(broker, version):
    case, topic = cases_of(f"WriteTxnMarkers v{version}"), f"markers-{version}"
    create_topic(broker, topic, 2)
    first, second = (Producer.start(broker, f"{topic}-{n}") for n in ("first", "second"))
    yield case("no markers", write_markers(broker, version))
    yield case("no topics", write_markers(broker, version, marker(first, {})))
    response = write_markers(broker, version, marker(first, {"missing": [0]}))
    yield case("an unknown topic", response, UNKNOWN_PARTITION)
    yield case(
        "a producer without state", write_markers(broker, version, marker(first, {topic: [0]}))
    )
    yield case("producers after that marker", describe_producers(broker, topic))
    first.write(V1, topic, (0, 1))
    second.write(V1, topic, (1,))
    markers = marker(first, {topic: [0]}, COMMIT), marker(second, {topic: [1]})
    yield case("a commit and an abort", write_markers(broker, version, *markers))
    response = write_markers(broker, version, marker(first, {topic: [1, 9], "missing": [0]}))
    yield case("known and unknown partitions", response, UNKNOWN_PARTITION)
    for partition in (0, 1):
        yield case(f"the log of partition {partition}", read(broker, topic, partition=partition))


def markers_with_epoch_bump(broker, version):
    """A V2 marker needs a higher epoch, unless it is a retry (KIP-1228, KAFKA-19999)."""
    case, topic = (
        cases_of(f"WriteTxnMarkers v{version}, transaction version 2"),
        f"markers-{version}-bump",
    )
    create_topic(broker, topic)
    producer = Producer.start(broker, topic, epoch=1)
    producer.write(V2, topic)
    for name, epoch, *errors in (
        ("a lower epoch", 0, OLD_EPOCH),
        ("the epoch of the open transaction", 1, OLD_EPOCH),
        ("the next epoch", 2),
        ("a retry", 2),
        ("the epoch of the ended transaction", 1, OLD_EPOCH),
    ):
        entry = marker(producer.copy(epoch=epoch), {topic: [0]}, COMMIT, transaction_version=2)
        yield case(name, write_markers(broker, version, entry), *errors)
    yield case("producers after the markers", describe_producers(broker, topic))
    yield case("the log", read(broker, topic))
