"""The validation of record batches, and the sequence numbers of idempotent producers."""

import time

from harness.protocol import CLOSED, batch

from .broker import READY_TIMEOUT_S
from .cases import Case, closes_connections, differential
from .errors import codes
from .transactions import READ_UNCOMMITTED, read, wait_for_coordinators

# An lz4 frame with one record, whose value is 20 zeros. The first eight come from a match with an
# offset of zero, which the format forbids but liblz4 reads.
LZ4_WITH_OFFSET_ZERO = bytes.fromhex("04224d18 604082 17000000 64 340000000128 0000 d0") + bytes(17)


@closes_connections("with acks=0 were rejected: UNKNOWN_TOPIC_OR_PARTITION")
@differential
def test_produce(broker):
    # The records have old timestamps. With the default retention, Kafka would delete them at an
    # unpredictable time.
    broker.create("produce", 2, retention_ms=-1)
    broker.create("size-limited", max_message_bytes=1_000, retention_ms=-1)
    broker.create("compact", cleanup_policy="compact")
    broker.create("sparse", retention_ms=-1)
    broker.create("append-time-flag", retention_ms=-1)
    broker.create("strict", message_timestamp_before_max_ms=50_000)
    broker.create("append-time", message_timestamp_type="LogAppendTime")
    now = int(time.time() * 1000)
    valid = batch([b"one", b"two", b"three"])
    for version in broker.versions("Produce"):

        def case(name, records, error=None, topic="produce", **options):
            response = broker.produce(topic, records, version, **options)
            return Case(f"Produce v{version}: {name}", response, error and codes(error))

        missing = "UNKNOWN_TOPIC_ID" if version >= 13 else "UNKNOWN_TOPIC_OR_PARTITION"
        for acks in (1, -1):
            yield case(f"a valid batch, acks={acks}", valid, "NONE", acks=acks)
        yield case("a valid gzip batch", batch([b"x" * 100] * 3, attributes=1), "NONE")
        yield case("log append time", valid, "NONE", topic="append-time")
        yield case("a wrong checksum", batch([b"x"], crc=1), "CORRUPT_MESSAGE")
        for magic in (0, 1, 3, -1):
            yield case(f"a batch with magic {magic}", batch([b"x"], magic=magic))
        records = batch([bytes(2_000)])
        yield case("too large for the topic", records, "MESSAGE_TOO_LARGE", topic="size-limited")
        yield case("an unknown topic", valid, missing, topic="missing")
        yield case("an unknown partition", valid, "UNKNOWN_TOPIC_OR_PARTITION", partition=5)
        for acks in (2, -2):
            yield case(f"acks={acks}", valid, "INVALID_REQUIRED_ACKS", acks=acks)
        for kind in (5, 6, 7):
            records = batch([b"x"], attributes=kind)
            yield case(f"unknown compression type {kind}", records)
        if version < 7:
            records = batch([b"x"], attributes=4)
            yield case("zstd before version 7", records, "UNSUPPORTED_COMPRESSION_TYPE")
        records = batch([b"x"], attributes=1, payload=b"not gzip at all")
        yield case("invalid gzip data", records)
        for kind, codec in ((2, "snappy"), (3, "lz4"), (4, "zstd")):
            records = batch([b"x"], attributes=kind, payload=b"no codec's work at all")
            yield case(f"invalid {codec} data", records)
        records = batch([bytes(20)], attributes=3, payload=LZ4_WITH_OFFSET_ZERO)
        yield case("an lz4 match with an offset of zero", records, "NONE")
        records = batch([b"x"], attributes=1, count=9)
        yield case("a gzip batch whose record count is too high", records)
        records = batch([b"x", b"y"], attributes=1, count=1)
        yield case("a gzip batch whose record count is too low", records)
        for attributes in (0, 1):
            records = batch([b"x"], attributes=attributes, trailing=b"stray")
            yield case(f"bytes after the last record, attributes {attributes}", records)
            records = batch(
                [b"x"], 1_600_000_000_000, attributes=attributes, max_timestamp=1_600_000_009_999
            )
            yield case(
                f"a max timestamp that no record has, attributes {attributes}", records, "NONE"
            )
            records = batch([b"x", b"y"], attributes=attributes, deltas=[0, 5])
            yield case(
                f"non-consecutive offset deltas, attributes {attributes}", records, topic="sparse"
            )
        for label in ("append-time-flag", "append-time"):
            records = batch([b"x"], attributes=8)
            yield case(f"a batch flagged LogAppendTime, to topic {label}", records, topic=label)
        records = batch([b"x", b"y"], now - 100_000)
        yield case(
            "a timestamp too old for the topic", records, "INVALID_TIMESTAMP", topic="strict"
        )
        yield case("no timestamp", batch([b"x"], -1), "NONE", topic="strict")
        yield case("no records (0 bytes)", b"")
        yield case("a batch of 0 records", batch([]))
        yield case("a record count that is too high", batch([b"x"], count=9))
        yield case("a record count that is too low", batch([b"x", b"y"], count=1))
        yield case("a negative record count", batch([b"x"], count=-1))
        yield case("a truncated batch", valid[:-4])
        yield case("only a base offset and a length", valid[:12])
        yield case("two batches", valid + valid)
        yield case("a key missing in a compacted topic", valid, "INVALID_RECORD", topic="compact")
        records = batch([b"x"], now + 7_200_000)
        yield case("a timestamp two hours ahead", records, "INVALID_TIMESTAMP")
        yield case("a control batch", batch([b"x"], attributes=0x20), "INVALID_RECORD")
        yield case("a base offset that is not 0", b"\0\0\0\0\0\0\0\x07" + valid[8:])
    response = broker.produce("missing", valid, acks=0)
    yield Case("Produce v9, acks=0, unknown topic: the connection is closed", response, CLOSED)
    for version in (3, 13):
        broker.connection.send(broker.produce_frame("produce", None, version, timeout_ms=1_000))
        # Kafka never responds to this request, so use a short timeout.
        yield Case(f"Produce v{version}: no records (null)", broker.receive("Produce", version, 3))
        broker.reconnect()
    # Compare the stored batches byte for byte.
    for partition in (0, 1):
        response = broker.fetch(12, "produce", 0, partition=partition)
        yield Case(f"Fetch: the stored batches of partition {partition}", response)
    response = broker.fetch(12, "append-time-flag", 0)
    yield Case("Fetch: the stored batches that were flagged LogAppendTime", response)
    broker.connection.send(broker.produce_frame("produce", valid, acks=0))
    response = broker.request("FindCoordinator", 1, {"Key": "k", "KeyType": 9})
    yield Case("Produce v9, acks=0: only the next request gets a response", response)


@differential
def test_idempotence(broker):
    broker.create("idempotent", retention_ms=-1)
    # Kafka reports a loading coordinator until it has a block of producer ids from its controller.
    body = {"TransactionalId": None, "TransactionTimeoutMs": 60_000}
    response = broker.request_with_retries("InitProducerId", 4, body, READY_TIMEOUT_S)
    yield Case("InitProducerId v4: the producer id for the sequence cases", response, codes("NONE"))
    producer = response["ProducerId"]

    def case(name, expected, sequence, epoch=0, values=(b"a", b"b"), producer=producer):
        records = batch(list(values), producer=producer, epoch=epoch, sequence=sequence)
        response = broker.produce("idempotent", records)
        return Case(f"Produce, idempotent: {name}", response, expected and codes(*expected))

    yield case("the first batch", ["NONE"], 0)
    yield case("a duplicate of the first batch", ["NONE"], 0)
    for i in range(1, 7):
        yield case(f"batch {i}", ["NONE"], 2 * i)
    yield case("a duplicate of the fifth-last batch", ["NONE"], 4)
    yield case("a duplicate older than the last five batches", None, 0)
    yield case("a sequence gap", ["OUT_OF_ORDER_SEQUENCE_NUMBER"], 20)
    yield case("a duplicate of half a batch", None, 12, values=[b"a"])
    yield case("a new epoch that does not begin at 0", None, 5, epoch=1)
    yield case("a new epoch", ["NONE"], 0, epoch=1)
    yield case("the old epoch", ["INVALID_PRODUCER_EPOCH"], 14, epoch=0)
    yield case(
        "an unknown producer with a nonzero sequence", None, 7, producer=producer + 1_000_000
    )
    yield case("a negative epoch", None, 0, epoch=-1)
    yield case("a negative sequence", None, -1)
    response = read(broker, "idempotent", isolation=READ_UNCOMMITTED)
    yield Case("Fetch: the batches stored by the sequence cases", response, codes("NONE"))
    body = {"Topics": [{"Name": broker.name("idempotent"), "PartitionIndexes": [0, 9]}]}
    response = sort_producers(broker.request("DescribeProducers", 0, body))
    yield Case("DescribeProducers: the producer state after the sequence cases", response)
    body = {"Topics": [{"Name": broker.name("missing"), "PartitionIndexes": [0]}]}
    response = broker.request("DescribeProducers", 0, body)
    yield Case("DescribeProducers: an unknown topic", response, codes("UNKNOWN_TOPIC_OR_PARTITION"))


@differential
def test_init_idempotent_producer(broker):
    wait_for_coordinators(broker)
    for version in broker.versions("InitProducerId"):
        body = {"TransactionalId": None, "TransactionTimeoutMs": 60_000}
        yield broker.case("InitProducerId", version, "no transactional id", body, codes("NONE"))
        body = {"TransactionalId": "", "TransactionTimeoutMs": 1}
        yield broker.case(
            "InitProducerId", version, "an empty transactional id", body, codes("INVALID_REQUEST")
        )
        if version >= 3:
            body = {
                "TransactionalId": None,
                "TransactionTimeoutMs": 60_000,
                "ProducerId": 5,
                "ProducerEpoch": -1,
            }
            yield broker.case(
                "InitProducerId", version, "an id without an epoch", body, codes("INVALID_REQUEST")
            )


def sort_producers(response):
    if isinstance(response, dict):
        for topic in response["Topics"]:
            for partition in topic["Partitions"]:
                partition["ActiveProducers"].sort(key=lambda p: p["ProducerId"])
    return response
