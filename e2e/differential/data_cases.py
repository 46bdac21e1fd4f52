"""Cases for the requests that write, read and look up records.

Each case is a tuple (name, response, expected), where `expected` lists the error codes that Kafka
must return, or is None if they are not checked.
"""

import time

from protocol import CLOSED, batch, crc32c


def codes(*names):
    return [CODES[n] for n in names if n != "NONE"]


CODES = {
    "UNKNOWN_SERVER_ERROR": -1,
    "NONE": 0,
    "OFFSET_OUT_OF_RANGE": 1,
    "CORRUPT_MESSAGE": 2,
    "UNKNOWN_TOPIC_OR_PARTITION": 3,
    "MESSAGE_TOO_LARGE": 10,
    "OFFSET_METADATA_TOO_LARGE": 12,
    "COORDINATOR_LOAD_IN_PROGRESS": 14,
    "COORDINATOR_NOT_AVAILABLE": 15,
    "NOT_COORDINATOR": 16,
    "INVALID_TOPIC_EXCEPTION": 17,
    "NOT_ENOUGH_REPLICAS": 19,
    "INVALID_REQUIRED_ACKS": 21,
    "ILLEGAL_GENERATION": 22,
    "INVALID_GROUP_ID": 24,
    "UNKNOWN_MEMBER_ID": 25,
    "TOPIC_AUTHORIZATION_FAILED": 29,
    "GROUP_AUTHORIZATION_FAILED": 30,
    "CLUSTER_AUTHORIZATION_FAILED": 31,
    "INVALID_TIMESTAMP": 32,
    "UNSUPPORTED_SASL_MECHANISM": 33,
    "ILLEGAL_SASL_STATE": 34,
    "UNSUPPORTED_VERSION": 35,
    "TOPIC_ALREADY_EXISTS": 36,
    "INVALID_PARTITIONS": 37,
    "INVALID_REPLICATION_FACTOR": 38,
    "INVALID_REPLICA_ASSIGNMENT": 39,
    "INVALID_CONFIG": 40,
    "INVALID_REQUEST": 42,
    "OUT_OF_ORDER_SEQUENCE_NUMBER": 45,
    "INVALID_PRODUCER_EPOCH": 47,
    "INVALID_TXN_STATE": 48,
    "INVALID_PRODUCER_ID_MAPPING": 49,
    "INVALID_TRANSACTION_TIMEOUT": 50,
    "CONCURRENT_TRANSACTIONS": 51,
    "TRANSACTION_COORDINATOR_FENCED": 52,
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED": 53,
    "OPERATION_NOT_ATTEMPTED": 55,
    "SASL_AUTHENTICATION_FAILED": 58,
    "FETCH_SESSION_ID_NOT_FOUND": 70,
    "INVALID_FETCH_SESSION_EPOCH": 71,
    "UNKNOWN_LEADER_EPOCH": 75,
    "UNSUPPORTED_COMPRESSION_TYPE": 76,
    "FENCED_INSTANCE_ID": 82,
    "INVALID_RECORD": 87,
    "UNSTABLE_OFFSET_COMMIT": 88,
    "PRODUCER_FENCED": 90,
    "RESOURCE_NOT_FOUND": 91,
    "DUPLICATE_RESOURCE": 92,
    "UNACCEPTABLE_CREDENTIAL": 93,
    "UNKNOWN_TOPIC_ID": 100,
    "TRANSACTIONAL_ID_NOT_FOUND": 105,
    "MISMATCHED_ENDPOINT_TYPE": 114,
    "UNSUPPORTED_ENDPOINT_TYPE": 115,
    "TRANSACTION_ABORTABLE": 120,
    "INVALID_REGULAR_EXPRESSION": 128,
}


def produce(side):
    # The records have old timestamps. With the default retention, Kafka would delete them at an
    # unpredictable time.
    side.create("produce", 2, retention_ms=-1)
    side.create("size-limited", max_message_bytes=1_000, retention_ms=-1)
    side.create("compact", cleanup_policy="compact")
    side.create("sparse", retention_ms=-1)
    side.create("append-time-flag", retention_ms=-1)
    side.create("strict", message_timestamp_before_max_ms=50_000)
    side.create("append-time", message_timestamp_type="LogAppendTime")
    now = int(time.time() * 1000)
    valid = batch([b"one", b"two", b"three"])
    for v in side.versions("Produce"):

        def case(name, expected, label, records, acks=-1, partition=0, v=v):
            response = side.produce(label, records, v, acks, partition)
            return (
                f"Produce v{v}: {name}",
                response,
                expected if expected is None else codes(*expected),
            )

        missing = "UNKNOWN_TOPIC_ID" if v >= 13 else "UNKNOWN_TOPIC_OR_PARTITION"
        for acks in (1, -1):
            yield case(f"a valid batch, acks={acks}", ["NONE"], "produce", valid, acks)
        yield case("a valid gzip batch", ["NONE"], "produce", batch([b"x" * 100] * 3, attributes=1))
        yield case("log append time", ["NONE"], "append-time", valid)
        yield case("a wrong checksum", ["CORRUPT_MESSAGE"], "produce", batch([b"x"], crc=1))
        for magic in (0, 1, 3, -1):
            yield case(f"a batch with magic {magic}", None, "produce", batch([b"x"], magic=magic))
        yield case(
            "too large for the topic", ["MESSAGE_TOO_LARGE"], "size-limited", batch([bytes(2_000)])
        )
        yield case("an unknown topic", [missing], "missing", valid)
        yield case(
            "an unknown partition", ["UNKNOWN_TOPIC_OR_PARTITION"], "produce", valid, partition=5
        )
        for acks in (2, -2):
            yield case(f"acks={acks}", ["INVALID_REQUIRED_ACKS"], "produce", valid, acks)
        for kind in (5, 6, 7):
            yield case(
                f"unknown compression type {kind}", None, "produce", batch([b"x"], attributes=kind)
            )
        if v < 7:
            yield case(
                "zstd before version 7",
                ["UNSUPPORTED_COMPRESSION_TYPE"],
                "produce",
                batch([b"x"], attributes=4),
            )
        yield case(
            "invalid gzip data",
            None,
            "produce",
            batch([b"x"], attributes=1, payload=b"not gzip at all"),
        )
        for kind, codec in ((2, "snappy"), (3, "lz4"), (4, "zstd")):
            yield case(
                f"invalid {codec} data",
                None,
                "produce",
                batch([b"x"], attributes=kind, payload=b"no codec's work at all"),
            )
        yield case(
            "a gzip batch whose record count is too high",
            None,
            "produce",
            batch([b"x"], attributes=1, count=9),
        )
        yield case(
            "a gzip batch whose record count is too low",
            None,
            "produce",
            batch([b"x", b"y"], attributes=1, count=1),
        )
        for attributes in (0, 1):
            yield case(
                f"bytes after the last record, attributes {attributes}",
                None,
                "produce",
                batch([b"x"], attributes=attributes, trailing=b"stray"),
            )
            yield case(
                f"a max timestamp that no record has, attributes {attributes}",
                ["NONE"],
                "produce",
                batch(
                    [b"x"],
                    1_600_000_000_000,
                    attributes=attributes,
                    max_timestamp=1_600_000_009_999,
                ),
            )
            yield case(
                f"non-consecutive offset deltas, attributes {attributes}",
                None,
                "sparse",
                batch([b"x", b"y"], attributes=attributes, deltas=[0, 5]),
            )
        for label in ("append-time-flag", "append-time"):
            yield case(
                f"a batch flagged LogAppendTime, to topic {label}",
                None,
                label,
                batch([b"x"], attributes=8),
            )
        yield case(
            "a timestamp too old for the topic",
            ["INVALID_TIMESTAMP"],
            "strict",
            batch([b"x", b"y"], now - 100_000),
        )
        yield case("no timestamp", ["NONE"], "strict", batch([b"x"], -1))
        yield case("no records (0 bytes)", None, "produce", b"")
        yield case("a batch of 0 records", None, "produce", batch([]))
        yield case("a record count that is too high", None, "produce", batch([b"x"], count=9))
        yield case("a record count that is too low", None, "produce", batch([b"x", b"y"], count=1))
        yield case("a negative record count", None, "produce", batch([b"x"], count=-1))
        yield case("a truncated batch", None, "produce", valid[:-4])
        yield case("only a base offset and a length", None, "produce", valid[:12])
        yield case("two batches", None, "produce", valid + valid)
        yield case("a key missing in a compacted topic", ["INVALID_RECORD"], "compact", valid)
        yield case(
            "a timestamp two hours ahead",
            ["INVALID_TIMESTAMP"],
            "produce",
            batch([b"x"], now + 7_200_000),
        )
        yield case("a control batch", ["INVALID_RECORD"], "produce", batch([b"x"], attributes=0x20))
        yield case(
            "a base offset that is not 0", None, "produce", b"\0\0\0\0\0\0\0\x07" + valid[8:]
        )
    for v in (3, 13):
        null = side.topic(
            "produce",
            v,
            13,
            **({} if v >= 13 else {"Name": side.name("produce")}),
            PartitionData=[{"Index": 0, "Records": None}],
        )
        side.connection.send(
            side.protocol.request(
                "Produce",
                v,
                {"TransactionalId": None, "Acks": -1, "TimeoutMs": 1_000, "TopicData": [null]},
            )
        )
        # Kafka never responds to this request, so use a short timeout.
        yield f"Produce v{v}: no records (null)", side.receive("Produce", v, 3), None
        side.reconnect()
    # Compare the stored batches byte for byte.
    for partition in (0, 1):
        yield (
            f"Fetch: the stored batches of partition {partition}",
            fetch(side, 12, "produce", 0, partition=partition),
            None,
        )
    yield (
        "Fetch: the stored batches that were flagged LogAppendTime",
        fetch(side, 12, "append-time-flag", 0),
        None,
    )
    frame = side.protocol.request(
        "Produce",
        9,
        {
            "TransactionalId": None,
            "Acks": 0,
            "TimeoutMs": 1_000,
            "TopicData": [
                {"Name": side.name("produce"), "PartitionData": [{"Index": 0, "Records": valid}]}
            ],
        },
    )
    side.connection.send(frame)
    yield (
        "Produce v9, acks=0: only the next request gets a response",
        side.request("FindCoordinator", 1, {"Key": "k", "KeyType": 9}),
        None,
    )
    to_missing_topic = side.protocol.request(
        "Produce",
        9,
        {
            "TransactionalId": None,
            "Acks": 0,
            "TimeoutMs": 1_000,
            "TopicData": [
                {"Name": side.name("missing"), "PartitionData": [{"Index": 0, "Records": valid}]}
            ],
        },
    )
    yield (
        "Produce v9, acks=0, unknown topic: the connection is closed",
        side.send_frame(to_missing_topic, "Produce", 9),
        CLOSED,
    )


def idempotence(side):
    side.create("idempotent", retention_ms=-1)
    response = side.first_producer_id()
    yield "InitProducerId v4: the producer id for the sequence cases", response, codes("NONE")
    producer = response["ProducerId"]

    def case(name, expected, sequence, epoch=0, values=(b"a", b"b"), producer=producer):
        records = batch(list(values), producer=producer, epoch=epoch, sequence=sequence)
        return (
            f"Produce, idempotent: {name}",
            side.produce("idempotent", records),
            expected if expected is None else codes(*expected),
        )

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
    yield (
        "Fetch: the batches stored by the sequence cases",
        without_producer_ids(fetch(side, 12, "idempotent", 0)),
        codes("NONE"),
    )
    yield (
        "DescribeProducers: the producer state after the sequence cases",
        sort_producers(
            side.request(
                "DescribeProducers",
                0,
                {"Topics": [{"Name": side.name("idempotent"), "PartitionIndexes": [0, 9]}]},
            )
        ),
        None,
    )
    yield (
        "DescribeProducers: an unknown topic",
        side.request(
            "DescribeProducers",
            0,
            {"Topics": [{"Name": side.name("missing"), "PartitionIndexes": [0]}]},
        ),
        codes("UNKNOWN_TOPIC_OR_PARTITION"),
    )
    for v in side.versions("InitProducerId"):
        yield (
            f"InitProducerId v{v}: no transactional id",
            side.request(
                "InitProducerId", v, {"TransactionalId": None, "TransactionTimeoutMs": 60_000}
            ),
            codes("NONE"),
        )
        yield (
            f"InitProducerId v{v}: an empty transactional id",
            side.request("InitProducerId", v, {"TransactionalId": "", "TransactionTimeoutMs": 1}),
            codes("INVALID_REQUEST"),
        )
        if v >= 3:
            yield (
                f"InitProducerId v{v}: an id without an epoch",
                side.request(
                    "InitProducerId",
                    v,
                    {
                        "TransactionalId": None,
                        "TransactionTimeoutMs": 60_000,
                        "ProducerId": 5,
                        "ProducerEpoch": -1,
                    },
                ),
                codes("INVALID_REQUEST"),
            )


def without_producer_ids(response):
    """Removes each batch's producer id and checksum, which differ between brokers.

    The checksum is replaced by whether it is valid.
    """
    if isinstance(response, dict):
        for topic in response["Responses"]:
            for partition in topic["Partitions"]:
                data, parts = partition["Records"] or b"", []
                while len(data) >= 61:
                    size = 12 + int.from_bytes(data[8:12], "big")
                    batch_bytes = data[:size]
                    crc = (
                        "valid"
                        if crc32c(batch_bytes[21:]) == int.from_bytes(batch_bytes[17:21], "big")
                        else "invalid"
                    )
                    parts.append(
                        f"{batch_bytes[:17].hex()} {crc} {batch_bytes[21:43].hex()} "
                        f"{batch_bytes[51:].hex()}"
                    )
                    data = data[size:]
                partition["Records"] = parts
    return response


def sort_producers(response):
    if isinstance(response, dict):
        for topic in response["Topics"]:
            for partition in topic["Partitions"]:
                partition["ActiveProducers"].sort(key=lambda p: p["ProducerId"])
    return response


def fetch(
    side,
    version,
    label,
    offset,
    partition=0,
    partition_max=1_000_000,
    session=(0, -1),
    wait=(0, 1),
    forgotten=(),
    topics=None,
    **fields,
):
    request_fields = fields.pop("request_fields", {})
    item = {
        "Partition": partition,
        "FetchOffset": offset,
        "PartitionMaxBytes": partition_max,
        **fields,
    }
    name = {} if version >= 13 else {"Topic": side.name(label)}
    body = {
        "ReplicaId": -1,
        "MaxWaitMs": wait[0],
        "MinBytes": wait[1],
        "MaxBytes": 10_000_000,
        "SessionId": session[0],
        "SessionEpoch": session[1],
        "Topics": [side.topic(label, version, 13, **name, Partitions=[item])]
        if topics is None
        else topics,
        **request_fields,
    }
    if version >= 7:
        body["ForgottenTopicsData"] = [
            side.topic(
                h, version, 13, **({} if version >= 13 else {"Topic": side.name(h)}), Partitions=[p]
            )
            for h, p in forgotten
        ]
    return side.request("Fetch", version, body)


def fetching(side):
    side.create_filled("fetch")
    for v in side.versions("Fetch"):

        def case(name, expected, *args, v=v, **fields):
            return (
                f"Fetch v{v}: {name}",
                fetch(side, v, *args, **fields),
                expected if expected is None else codes(*expected),
            )

        yield case("from the start", ["NONE"], "fetch", 0)
        yield case("from the middle of a batch", ["NONE"], "fetch", 7)
        yield case("from a compressed batch", ["NONE"], "fetch", 12)
        yield case("at the end", ["NONE"], "fetch", 20)
        yield case("at the end, waiting", ["NONE"], "fetch", 20, wait=(100, 1))
        yield case("an empty partition", ["NONE"], "fetch", 0, partition=1)
        yield case("beyond the end", None, "fetch", 21)
        yield case("a negative offset", None, "fetch", -5)
        yield case(
            "a 1-byte partition limit returns a whole batch", ["NONE"], "fetch", 3, partition_max=1
        )
        yield case(
            "a 1-byte response limit returns a whole batch",
            ["NONE"],
            "fetch",
            3,
            request_fields={"MaxBytes": 1},
        )
        yield case("a partition limit that ends mid-batch", ["NONE"], "fetch", 0, partition_max=300)
        yield case("a 0-byte partition limit", ["NONE"], "fetch", 0, partition_max=0)
        yield case("read_committed", ["NONE"], "fetch", 0, request_fields={"IsolationLevel": 1})
        yield case("an unknown topic", None, "missing", 0)
        yield case("an unknown partition", None, "fetch", 0, partition=9)
        if v >= 9:
            yield case("the current leader epoch", ["NONE"], "fetch", 0, CurrentLeaderEpoch=0)
            yield case("a future current leader epoch", None, "fetch", 0, CurrentLeaderEpoch=5)
        if v >= 12:
            yield case(
                "the correct last fetched epoch",
                ["NONE"],
                "fetch",
                10,
                CurrentLeaderEpoch=0,
                LastFetchedEpoch=0,
            )
            yield case(
                "a future last fetched epoch",
                None,
                "fetch",
                10,
                CurrentLeaderEpoch=0,
                LastFetchedEpoch=5,
            )
        if v >= 7:
            yield from sessions(side, v)


def sessions(side, v):
    def case(name, response, expected):
        return f"Fetch v{v}, session: {name}", response, codes(*expected)

    opened = fetch(side, v, "fetch", 0, session=(0, 0))
    yield case("opened", opened, ["NONE"])
    session = opened["SessionId"] if isinstance(opened, dict) else 0
    yield case(
        "an incremental fetch at the same position",
        fetch(side, v, "fetch", 0, session=(session, 1), topics=[]),
        ["NONE"],
    )
    yield case(
        "moved to the end, no new records",
        fetch(side, v, "fetch", 20, session=(session, 2)),
        ["NONE"],
    )
    yield case(
        "still no new records",
        fetch(side, v, "fetch", 0, session=(session, 3), topics=[]),
        ["NONE"],
    )
    yield case(
        "another partition added",
        fetch(side, v, "fetch", 0, partition=1, session=(session, 4)),
        ["NONE"],
    )
    yield case(
        "moved beyond the end",
        fetch(side, v, "fetch", 99, session=(session, 5)),
        ["NONE", "OFFSET_OUT_OF_RANGE"],
    )
    yield case(
        "both partitions forgotten",
        fetch(
            side,
            v,
            "fetch",
            0,
            session=(session, 6),
            topics=[],
            forgotten=[("fetch", 0), ("fetch", 1)],
        ),
        ["NONE"],
    )
    opened = fetch(side, v, "fetch", 20, session=(0, 0))
    yield case("reopened, since forgetting all partitions closed it", opened, ["NONE"])
    session = opened["SessionId"] if isinstance(opened, dict) else 0
    yield case(
        "a wrong epoch",
        fetch(side, v, "fetch", 0, session=(session, 50), topics=[]),
        ["INVALID_FETCH_SESSION_EPOCH"],
    )
    yield case("closed", fetch(side, v, "fetch", 0, session=(session, -1), topics=[]), ["NONE"])
    yield case(
        "used after it was closed",
        fetch(side, v, "fetch", 0, session=(session, 7), topics=[]),
        ["FETCH_SESSION_ID_NOT_FOUND"],
    )
    yield case(
        "an unknown session id",
        fetch(side, v, "fetch", 0, session=(123_456, 1), topics=[]),
        ["FETCH_SESSION_ID_NOT_FOUND"],
    )


def offsets(side):
    side.create_filled("offsets")
    for v in side.versions("ListOffsets"):

        def case(name, timestamp, label="offsets", partition=0, isolation=0, epoch=-1, v=v):
            item = {
                "PartitionIndex": partition,
                "CurrentLeaderEpoch": epoch,
                "Timestamp": timestamp,
            }
            body = {
                "ReplicaId": -1,
                "IsolationLevel": isolation,
                "Topics": [{"Name": side.name(label), "Partitions": [item]}],
                "TimeoutMs": 30_000,
            }
            return f"ListOffsets v{v}: {name}", side.request("ListOffsets", v, body), None

        for special in range(-8, 0):
            yield case(f"the special timestamp {special}", special)
            yield case(
                f"the special timestamp {special} in an empty partition", special, partition=1
            )
        for timestamp in (0, 1_000_000, 1_000_001, 1_000_200, 1_000_300, 1_000_301):
            yield case(f"the timestamp {timestamp}", timestamp)
        yield case("read_committed", -1, isolation=1)
        yield case("an unknown topic", -1, "missing")
        yield case("an unknown partition", -1, partition=9)
        yield case("a future current leader epoch", -1, epoch=9)
    for v in side.versions("OffsetForLeaderEpoch"):
        for name, requested, current, label, partition in (
            ("epoch 0", 0, 0, "offsets", 0),
            ("a future requested epoch", 7, -1, "offsets", 0),
            ("no epoch", -1, -1, "offsets", 0),
            ("an empty partition", 0, -1, "offsets", 1),
            ("a future current leader epoch", 0, 9, "offsets", 0),
            ("an unknown partition", 0, -1, "offsets", 9),
            ("an unknown topic", 0, -1, "missing", 0),
        ):
            item = {"Partition": partition, "CurrentLeaderEpoch": current, "LeaderEpoch": requested}
            yield (
                f"OffsetForLeaderEpoch v{v}: {name}",
                side.request(
                    "OffsetForLeaderEpoch",
                    v,
                    {
                        "ReplicaId": -1,
                        "Topics": [{"Topic": side.name(label), "Partitions": [item]}],
                    },
                ),
                None,
            )
    for v in side.versions("DeleteRecords"):
        for name, offset, label, partition in (
            ("beyond the end", 21, "offsets", 0),
            ("a negative offset", -2, "offsets", 0),
            ("offset 0", 0, "offsets", 0),
            ("an unknown partition", 0, "offsets", 9),
            ("an unknown topic", 0, "missing", 0),
            ("up to an offset inside the log", 3 + v, "offsets", 0),
        ):
            yield (
                f"DeleteRecords v{v}: {name}",
                side.request(
                    "DeleteRecords",
                    v,
                    {
                        "TimeoutMs": 30_000,
                        "Topics": [
                            {
                                "Name": side.name(label),
                                "Partitions": [{"PartitionIndex": partition, "Offset": offset}],
                            }
                        ],
                    },
                ),
                None,
            )
        yield (
            f"Fetch after DeleteRecords v{v}: below the log start offset",
            fetch(side, 12, "offsets", 2),
            codes("NONE", "OFFSET_OUT_OF_RANGE"),
        )
        yield (
            f"Fetch after DeleteRecords v{v}: within the batch",
            fetch(side, 12, "offsets", 3 + v),
            codes("NONE"),
        )
    yield (
        "DeleteRecords v2: all records, with offset -1",
        side.request(
            "DeleteRecords",
            2,
            {
                "TimeoutMs": 30_000,
                "Topics": [
                    {
                        "Name": side.name("offsets"),
                        "Partitions": [{"PartitionIndex": 0, "Offset": -1}],
                    }
                ],
            },
        ),
        codes("NONE"),
    )
