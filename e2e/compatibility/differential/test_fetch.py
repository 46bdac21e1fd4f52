"""The requests that read records, look up offsets and delete records."""

from .cases import Case, cases_of, differential
from .errors import codes


@differential
def test_fetch(broker):
    broker.create_filled("fetch")
    for version in broker.versions("Fetch"):

        def case(name, offset=0, label="fetch", expected=codes("NONE"), **options):
            response = broker.fetch(version, label, offset, **options)
            return Case(f"Fetch v{version}: {name}", response, expected)

        yield case("from the start")
        yield case("from the middle of a batch", 7)
        yield case("from a compressed batch", 12)
        yield case("at the end", 20)
        yield case("at the end, waiting", 20, max_wait_ms=100)
        yield case("an empty partition", partition=1)
        yield case("beyond the end", 21, expected=None)
        yield case("a negative offset", -5, expected=None)
        yield case("a 1-byte partition limit returns a whole batch", 3, partition_max=1)
        limit = {"MaxBytes": 1}
        yield case("a 1-byte response limit returns a whole batch", 3, request_fields=limit)
        yield case("a partition limit that ends mid-batch", partition_max=300)
        yield case("a 0-byte partition limit", partition_max=0)
        yield case("read_committed", request_fields={"IsolationLevel": 1})
        yield case("an unknown topic", label="missing", expected=None)
        yield case("an unknown partition", partition=9, expected=None)
        current = {"CurrentLeaderEpoch": 0}
        if version >= 9:
            yield case("the current leader epoch", **current)
            yield case("a future current leader epoch", CurrentLeaderEpoch=5, expected=None)
        if version >= 12:
            yield case("the correct last fetched epoch", 10, LastFetchedEpoch=0, **current)
            future = current | {"LastFetchedEpoch": 5}
            yield case("a future last fetched epoch", 10, expected=None, **future)
        if version >= 7:
            yield from sessions(broker, version)


def sessions(broker, version):
    def case(name, session, epoch, offset=0, error="NONE", **options):
        response = broker.fetch(version, "fetch", offset, session=(session, epoch), **options)
        return Case(f"Fetch v{version}, session: {name}", response, codes(error))

    opened = case("opened", 0, 0)
    yield opened
    session = opened.response["SessionId"]
    yield case("an incremental fetch at the same position", session, 1, topics=[])
    yield case("moved to the end, no new records", session, 2, offset=20)
    yield case("still no new records", session, 3, topics=[])
    yield case("another partition added", session, 4, partition=1)
    yield case("moved beyond the end", session, 5, offset=99, error="OFFSET_OUT_OF_RANGE")
    yield case("both partitions forgotten", session, 6, topics=[], forgotten=[0, 1])
    opened = case("reopened, since forgetting all partitions closed it", 0, 0, offset=20)
    yield opened
    session, not_found = opened.response["SessionId"], "FETCH_SESSION_ID_NOT_FOUND"
    yield case("a wrong epoch", session, 50, error="INVALID_FETCH_SESSION_EPOCH", topics=[])
    yield case("closed", session, -1, topics=[])
    yield case("used after it was closed", session, 7, error=not_found, topics=[])
    yield case("an unknown session id", 123_456, 1, error=not_found, topics=[])


@differential
def test_list_offsets(broker):
    broker.create_filled("offsets")
    for version in broker.versions("ListOffsets"):

        def case(name, timestamp, label="offsets", partition=0, isolation=0, epoch=-1):
            item = {
                "PartitionIndex": partition,
                "CurrentLeaderEpoch": epoch,
                "Timestamp": timestamp,
            }
            topics = [{"Name": broker.name(label), "Partitions": [item]}]
            body = {
                "ReplicaId": -1,
                "IsolationLevel": isolation,
                "Topics": topics,
                "TimeoutMs": 30_000,
            }
            return broker.case("ListOffsets", version, name, body)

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


@differential
def test_offset_for_leader_epoch(broker):
    broker.create_filled("offsets")
    for version in broker.versions("OffsetForLeaderEpoch"):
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
            topics = [{"Topic": broker.name(label), "Partitions": [item]}]
            body = {"ReplicaId": -1, "Topics": topics}
            yield broker.case("OffsetForLeaderEpoch", version, name, body)


@differential
def test_delete_records(broker):
    broker.create_filled("offsets")
    for version in broker.versions("DeleteRecords"):
        for name, offset, label, partition in (
            ("beyond the end", 21, "offsets", 0),
            ("a negative offset", -2, "offsets", 0),
            ("offset 0", 0, "offsets", 0),
            ("an unknown partition", 0, "offsets", 9),
            ("an unknown topic", 0, "missing", 0),
            ("up to an offset inside the log", 3 + version, "offsets", 0),
        ):
            partitions = [{"PartitionIndex": partition, "Offset": offset}]
            topics = [{"Name": broker.name(label), "Partitions": partitions}]
            body = {"TimeoutMs": 30_000, "Topics": topics}
            yield broker.case("DeleteRecords", version, name, body)
        case = cases_of(f"Fetch after DeleteRecords v{version}")
        response = broker.fetch(12, "offsets", 2)
        yield case("below the log start offset", response, "OFFSET_OUT_OF_RANGE")
        yield case("within the batch", broker.fetch(12, "offsets", 3 + version))
    topics = [{"Name": broker.name("offsets"), "Partitions": [{"PartitionIndex": 0, "Offset": -1}]}]
    body = {"TimeoutMs": 30_000, "Topics": topics}
    yield broker.case("DeleteRecords", 2, "all records, with offset -1", body, codes("NONE"))
