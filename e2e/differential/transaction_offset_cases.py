"""Cases for consumer offsets that are committed in a transaction (KIP-447)."""

from transaction_client import (
    ABORT,
    COMMIT,
    OFFSETS_TOPIC,
    V1,
    V2,
    Producer,
    await_coordinators,
    cases_of,
    fenced_error,
    offsets_partition,
    poll,
    send,
    succeeded,
)
from transaction_data_cases import marker, write_markers

TOPIC = "txn-input"
PARTITION_0 = {TOPIC: [0]}
UNSTABLE, UNKNOWN_PARTITION = "UNSTABLE_OFFSET_COMMIT", "UNKNOWN_TOPIC_OR_PARTITION"
UNKNOWN_MEMBER, ILLEGAL_GENERATION = "UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION"


def txn_offsets(side):
    await_coordinators(side)
    side.create(TOPIC, 3)
    for v in side.versions("AddOffsetsToTxn"):
        yield from add_offsets(side, v)
    for v in side.versions("TxnOffsetCommit"):
        yield from commit_offsets(side, v)
        yield from classic_members(side, v)
        yield from consumer_members(side, v)
    yield from pending_offsets(side)
    for protocol in (V1, V2):
        yield from competing_commits(side, protocol)


def describe(producer, group):
    """Describes a transaction. The group's partition depends on its id, so it is replaced."""
    response, own = producer.describe(), offsets_partition(producer.side, group)
    for state in response["TransactionStates"] if isinstance(response, dict) else ():
        for topic in state["Topics"]:
            topic["Partitions"] = ["the group's" if p == own else p for p in topic["Partitions"]]
    return response


def fetch_offsets(side, group, version=9, require_stable=True, indexes=(0, 1, 2)):
    """Fetches the given partitions of TOPIC, or all offsets if `indexes` is None."""
    topics = indexes and [
        side.topic(TOPIC, version, 10, Name=side.name(TOPIC), PartitionIndexes=indexes)
    ]
    entry = {"GroupId": side.name(group), "Topics": topics}
    body = {**entry, "Groups": [entry], "RequireStable": require_stable}
    return send(side, "OffsetFetch", version, body)


def commit_without_transaction(side, group, index, offset):
    partitions = [{"PartitionIndex": index, "CommittedOffset": offset}]
    topics = [{"Name": side.name(TOPIC), "Partitions": partitions}]
    return send(side, "OffsetCommit", 9, {"GroupId": side.name(group), "Topics": topics})


def add_and_commit(producer, version, group, partitions, offset, **options):
    """Commits offsets as a client of that version does: V1 first adds the group."""
    if version < V2.offset_commit:
        producer.add_offsets(3, group)
    return producer.commit_offsets(version, group, partitions, offset, **options)


def add_offsets(side, v):
    case, group = cases_of(f"AddOffsetsToTxn v{v}"), f"add-offsets-{v}"
    producer = Producer.start(side, group, epoch=2)
    for name, invalid, error in producer.invalid_copies(fenced_error(v, 2)):
        yield case(name, invalid.add_offsets(v, group), error)
    yield case("state after the errors", describe(producer, group))
    yield case("a group", producer.add_offsets(v, group))
    yield case("the same group again", producer.add_offsets(v, group))
    yield case("state after adding", describe(producer, group))
    yield case("an empty group id", producer.add_offsets(v, ""))
    yield case("commit without offsets", producer.end(V1.end, COMMIT))


def commit_offsets(side, v):
    case, group = cases_of(f"TxnOffsetCommit v{v}"), f"commit-offsets-{v}"
    protocol = V2 if v >= V2.offset_commit else V1
    not_added = "TRANSACTION_ABORTABLE" if v >= 4 else "INVALID_TXN_STATE"
    producer = Producer.start(side, group, epoch=2)

    def commit(partitions, offset, producer=producer, **options):
        return producer.commit_offsets(v, group, partitions, offset, **options)

    if protocol is V1:
        yield case("without AddOffsetsToTxn", commit(PARTITION_0, 1), not_added)
        producer.add_offsets(3, group)
    for name, invalid, error in producer.invalid_copies("INVALID_PRODUCER_EPOCH"):
        yield case(name, commit(PARTITION_0, 2, invalid), error)
    yield case("no topics", commit({}, 3))
    yield case("an unknown topic", commit({"missing": [0]}, 3), UNKNOWN_PARTITION)
    yield case("state after the errors", describe(producer, group))
    yield case("offsets after the errors", fetch_offsets(side, group))
    yield case("an offset", commit(PARTITION_0, 10))
    yield case("state with a pending offset", describe(producer, group))
    for name, epoch in (("an old", 1), ("a future", 3)):
        response = commit(PARTITION_0, 4, producer.copy(epoch=epoch))
        yield case(f"{name} epoch with a pending offset", response, "INVALID_PRODUCER_EPOCH")
    response = commit({TOPIC: [1, 9], "missing": [0]}, 11, metadata=None)
    yield case("known and unknown partitions, null metadata", response, UNKNOWN_PARTITION)
    response = commit({TOPIC: [2]}, 5, metadata="x" * 4_097)
    yield case("metadata that is too large", response, "OFFSET_METADATA_TOO_LARGE")
    yield case("offsets before the commit", fetch_offsets(side, group), UNSTABLE)
    before = producer.copy()
    yield case("commit", producer.end(protocol.end, COMMIT))
    yield case("offsets after the commit", fetch_offsets(side, group))
    error = not_added if protocol is V1 else "INVALID_PRODUCER_EPOCH"
    yield case("an offset after the marker", commit(PARTITION_0, 6, before), error)
    yield case("the next transaction", add_and_commit(producer, v, group, {TOPIC: [0, 2]}, 20))
    yield case("abort", producer.end(protocol.end, ABORT))
    yield case("offsets after the abort", fetch_offsets(side, group))
    response = add_and_commit(producer, v, "", PARTITION_0, 7)
    yield case("an empty group id", response, "INVALID_GROUP_ID")
    producer.end(protocol.end, ABORT)


def commit_as_members(side, v, case, group, attempts):
    """Tries each (name, member id, generation, instance id, error), each with a higher offset."""
    producer = Producer.start(side, group)
    # Versions before 3 have no member fields, so only the first attempt applies to them.
    for offset, attempt in enumerate(attempts if v >= 3 else attempts[:1]):
        name, member_id, generation, instance_id, error = attempt
        member = {"MemberId": member_id, "GenerationId": generation, "GroupInstanceId": instance_id}
        yield case(name, add_and_commit(producer, v, group, PARTITION_0, offset, **member), error)
    yield case("commit", producer.end(V2.end if v >= V2.offset_commit else V1.end, COMMIT))
    yield case("offsets after the commit", fetch_offsets(side, group))


def classic_members(side, v):
    case, group = cases_of(f"TxnOffsetCommit v{v}, classic group"), f"classic-{v}"
    if v >= 3:
        producer = Producer.start(side, f"{group}-early")
        response = add_and_commit(producer, v, group, PARTITION_0, 1, MemberId="m", GenerationId=1)
        yield case("a generation of an unknown group", response, ILLEGAL_GENERATION)
    static = {"GroupId": side.name(group), "GroupInstanceId": "instance"}
    body = {"SessionTimeoutMs": 300_000, "RebalanceTimeoutMs": 300_000, "ProtocolType": "other"}
    joined = send(side, "JoinGroup", 5, {**static, **body, "Protocols": [{"Name": "any"}]})
    assert succeeded(joined), f"{side.address} rejected JoinGroup: {joined}"
    member, generation = joined["MemberId"], joined["GenerationId"]
    identity = {"MemberId": member, "GenerationId": generation}
    if v >= 3:
        response = add_and_commit(producer, v, group, {TOPIC: [1]}, 1, **identity)
        yield case("during a rebalance", response)
        producer.end(V2.end, ABORT)
    yield case("SyncGroup", send(side, "SyncGroup", 3, {**static, **identity}))
    attempts = (
        ("no member", "", -1, None, "NONE"),
        ("the member", member, generation, None, "NONE"),
        ("the member and its instance id", member, generation, "instance", "NONE"),
        ("an old generation", member, generation - 1, None, ILLEGAL_GENERATION),
        ("a future generation", member, generation + 1, None, ILLEGAL_GENERATION),
        ("the member without a generation", member, -1, None, ILLEGAL_GENERATION),
        ("a generation without a member", "", generation, None, UNKNOWN_MEMBER),
        ("an unknown member", "other", generation, None, UNKNOWN_MEMBER),
        ("an unknown instance id", member, generation, "other", UNKNOWN_MEMBER),
        ("another member's instance id", "other", generation, "instance", "FENCED_INSTANCE_ID"),
    )
    yield from commit_as_members(side, v, case, group, attempts)


def consumer_members(side, v):
    case, group = cases_of(f"TxnOffsetCommit v{v}, consumer group"), f"consumer-{v}"
    member = "member"
    body = {
        "GroupId": side.name(group),
        "MemberId": member,
        "MemberEpoch": 0,
        "RebalanceTimeoutMs": 300_000,
        "SubscribedTopicNames": [side.name(TOPIC)],
        "TopicPartitions": [],
    }
    joined = poll(
        lambda: send(side, "ConsumerGroupHeartbeat", 1, body),
        lambda response: (response["Assignment"] or {}).get("TopicPartitions"),
    )
    assert succeeded(joined), f"{side.address} rejected ConsumerGroupHeartbeat: {joined}"
    epoch = joined["MemberEpoch"]
    attempts = (
        ("no member", "", -1, None, "NONE"),
        ("the member", member, epoch, None, "NONE"),
        ("the member and an unknown instance id", member, epoch, "other", "NONE"),
        ("an epoch before the assignment", member, epoch - 1, None, ILLEGAL_GENERATION),
        ("a future epoch", member, epoch + 1, None, ILLEGAL_GENERATION),
        ("the member without an epoch", member, -1, None, ILLEGAL_GENERATION),
        ("an epoch without a member", "", epoch, None, UNKNOWN_MEMBER),
        ("an unknown member", "other", epoch, None, UNKNOWN_MEMBER),
    )
    yield from commit_as_members(side, v, case, group, attempts)


def pending_offsets(side):
    """Partitions 0 and 2 have committed offsets, and partitions 0 and 1 have pending ones."""
    group = "pending"
    producer = Producer.start(side, group)
    for index in (0, 2):
        commit_without_transaction(side, group, index, 1)
    producer.commit_offsets(V2.offset_commit, group, {TOPIC: [0, 1]}, 10)
    for stage, error in (("pending offsets", UNSTABLE), ("after the commit", "NONE")):
        for v in side.versions("OffsetFetch"):
            case = cases_of(f"OffsetFetch v{v}, {stage}")
            yield case("three partitions", fetch_offsets(side, group, v, False))
            if v >= 2:
                yield case("all partitions", fetch_offsets(side, group, v, False, None))
            if v >= 7:
                yield case("three partitions, require_stable", fetch_offsets(side, group, v), error)
                response = fetch_offsets(side, group, v, indexes=None)
                yield case("all partitions, require_stable", response, error)
        producer.end(V2.end, COMMIT)


def competing_commits(side, protocol):
    """The offset that was written last wins, whatever the order of the markers."""
    case, group = cases_of(f"Pending offsets, {protocol.name}"), f"competing-{protocol.name}"
    first, second = (Producer.start(side, f"{group}-{n}") for n in ("first", "second"))

    def commit(producer, indexes, offset):
        return add_and_commit(producer, protocol.offset_commit, group, {TOPIC: indexes}, offset)

    commit_without_transaction(side, group, 0, 1)
    commit(first, [0, 1, 2], 2)
    yield case("a plain commit", commit_without_transaction(side, group, 1, 3))
    yield case("a second transaction", commit(second, [2], 4))
    second.end(protocol.end, COMMIT)
    yield case("offsets while the first is open", fetch_offsets(side, group), UNSTABLE)
    first.end(protocol.end, COMMIT)
    yield case("offsets after both commits", fetch_offsets(side, group))

    commit(first, [0], 5)
    first.init()
    yield case("offsets after the producer is fenced", fetch_offsets(side, group))

    commit(first, [0, 1], 6)
    topics = [{"Name": side.name(TOPIC), "Partitions": [{"PartitionIndex": 0}]}]
    body = {"GroupId": side.name(group), "Topics": topics}
    yield case("OffsetDelete", send(side, "OffsetDelete", 0, body))
    first.end(protocol.end, COMMIT)
    yield case("offsets after OffsetDelete and the commit", fetch_offsets(side, group))

    commit(first, [1], 7)
    yield case("DeleteGroups", send(side, "DeleteGroups", 2, {"GroupsNames": [side.name(group)]}))
    first.end(protocol.end, COMMIT)
    yield case("offsets after DeleteGroups and the commit", fetch_offsets(side, group))

    commit(second, [0], 8)
    write_markers(side, 1, marker(second, {OFFSETS_TOPIC: [offsets_partition(side, group)]}))
    yield case("offsets after an abort by WriteTxnMarkers", fetch_offsets(side, group))
