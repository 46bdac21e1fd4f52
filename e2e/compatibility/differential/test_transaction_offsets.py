"""Cases for consumer offsets that are committed in a transaction (KIP-447)."""

from .broker import poll
from .cases import cases_of, differential
from .errors import succeeded
from .transactions import (
    ABORT,
    COMMIT,
    OFFSETS_TOPIC,
    V1,
    V2,
    Producer,
    fenced_error,
    marker,
    offsets_partition,
    send,
    wait_for_coordinators,
    write_markers,
)

TOPIC = "txn-input"
PARTITION_0 = {TOPIC: [0]}
UNSTABLE, UNKNOWN_PARTITION = "UNSTABLE_OFFSET_COMMIT", "UNKNOWN_TOPIC_OR_PARTITION"
UNKNOWN_MEMBER, ILLEGAL_GENERATION = "UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION"
# This version of TxnOffsetCommit has topic ids and more specific errors (KIP-1319).
TOPIC_ID_VERSION = 6


@differential
def test_txn_offsets(broker):
    wait_for_coordinators(broker)
    broker.create(TOPIC, 3)
    for version in broker.versions("AddOffsetsToTxn"):
        yield from add_offsets(broker, version)
    for version in broker.versions("TxnOffsetCommit"):
        yield from commit_offsets(broker, version)
        yield from classic_members(broker, version)
        yield from consumer_members(broker, version)
    yield from pending_offsets(broker)
    for protocol in (V1, V2):
        yield from competing_commits(broker, protocol)


def describe(producer, group):
    """Describes a transaction. The group's partition depends on its id, so it is replaced."""
    response, own = producer.describe(), offsets_partition(producer.broker, group)
    for state in response["TransactionStates"] if isinstance(response, dict) else ():
        for topic in state["Topics"]:
            topic["Partitions"] = ["the group's" if p == own else p for p in topic["Partitions"]]
    return response


def fetch_offsets(broker, group, version=9, require_stable=True, indexes=(0, 1, 2)):
    """Fetches the given partitions of TOPIC, or all offsets if `indexes` is None."""
    topic = {"TopicId": broker.ids[TOPIC]} if version >= 10 else {"Name": broker.name(TOPIC)}
    topics = indexes and [topic | {"PartitionIndexes": indexes}]
    entry = {"GroupId": broker.name(group), "Topics": topics}
    body = {**entry, "Groups": [entry], "RequireStable": require_stable}
    return send(broker, "OffsetFetch", version, body)


def commit_without_transaction(broker, group, index, offset):
    partitions = [{"PartitionIndex": index, "CommittedOffset": offset}]
    topics = [{"Name": broker.name(TOPIC), "Partitions": partitions}]
    return send(broker, "OffsetCommit", 9, {"GroupId": broker.name(group), "Topics": topics})


def add_and_commit(producer, version, group, partitions, offset, **options):
    """Commits offsets as a client of that version does: V1 first adds the group."""
    if version < V2.offset_commit:
        producer.add_offsets(3, group)
    return producer.commit_offsets(version, group, partitions, offset, **options)


def add_offsets(broker, version):
    case, group = cases_of(f"AddOffsetsToTxn v{version}"), f"add-offsets-{version}"
    producer = Producer.start(broker, group, epoch=2)
    for name, invalid, error in producer.invalid_copies(fenced_error(version, 2)):
        yield case(name, invalid.add_offsets(version, group), error)
    yield case("state after the errors", describe(producer, group))
    yield case("a group", producer.add_offsets(version, group))
    yield case("the same group again", producer.add_offsets(version, group))
    yield case("state after adding", describe(producer, group))
    yield case("an empty group id", producer.add_offsets(version, ""))
    yield case("commit without offsets", producer.end(V1.end, COMMIT))


def commit_offsets(broker, version):
    case, group = cases_of(f"TxnOffsetCommit v{version}"), f"commit-offsets-{version}"
    protocol = V2 if version >= V2.offset_commit else V1
    not_added = "TRANSACTION_ABORTABLE" if version >= 4 else "INVALID_TXN_STATE"
    unknown_topic = "UNKNOWN_TOPIC_ID" if version >= TOPIC_ID_VERSION else UNKNOWN_PARTITION
    producer = Producer.start(broker, group, epoch=2)

    def commit(partitions, offset, producer=producer, **options):
        return producer.commit_offsets(version, group, partitions, offset, **options)

    if protocol is V1:
        yield case("without AddOffsetsToTxn", commit(PARTITION_0, 1), not_added)
        producer.add_offsets(3, group)
    for name, invalid, error in producer.invalid_copies("INVALID_PRODUCER_EPOCH"):
        yield case(name, commit(PARTITION_0, 2, invalid), error)
    yield case("no topics", commit({}, 3))
    yield case("an unknown topic", commit({"missing": [0]}, 3), unknown_topic)
    yield case("state after the errors", describe(producer, group))
    yield case("offsets after the errors", fetch_offsets(broker, group))
    yield case("an offset", commit(PARTITION_0, 10))
    yield case("state with a pending offset", describe(producer, group))
    for name, epoch in (("an old", 1), ("a future", 3)):
        response = commit(PARTITION_0, 4, producer.copy(epoch=epoch))
        yield case(f"{name} epoch with a pending offset", response, "INVALID_PRODUCER_EPOCH")
    response = commit({TOPIC: [1, 9], "missing": [0]}, 11, metadata=None)
    errors = dict.fromkeys([UNKNOWN_PARTITION, unknown_topic])
    yield case("known and unknown partitions, null metadata", response, *errors)
    response = commit({TOPIC: [2]}, 5, metadata="x" * 4_097)
    yield case("metadata that is too large", response, "OFFSET_METADATA_TOO_LARGE")
    yield case("offsets before the commit", fetch_offsets(broker, group), UNSTABLE)
    before = producer.copy()
    yield case("commit", producer.end(protocol.end, COMMIT))
    yield case("offsets after the commit", fetch_offsets(broker, group))
    error = not_added if protocol is V1 else "INVALID_PRODUCER_EPOCH"
    yield case("an offset after the marker", commit(PARTITION_0, 6, before), error)
    yield case(
        "the next transaction", add_and_commit(producer, version, group, {TOPIC: [0, 2]}, 20)
    )
    yield case("abort", producer.end(protocol.end, ABORT))
    yield case("offsets after the abort", fetch_offsets(broker, group))
    response = add_and_commit(producer, version, "", PARTITION_0, 7)
    yield case("an empty group id", response, "INVALID_GROUP_ID")
    producer.end(protocol.end, ABORT)


def commit_as_members(broker, version, case, group, attempts):
    """Tries each (name, member id, generation, instance id, error), each with a higher offset."""
    producer = Producer.start(broker, group)
    # Versions before 3 have no member fields, so only the first attempt applies to them.
    for offset, attempt in enumerate(attempts if version >= 3 else attempts[:1]):
        name, member_id, generation, instance_id, error = attempt
        member = {
            "MemberId": member_id,
            "GenerationIdOrMemberEpoch": generation,
            "GroupInstanceId": instance_id,
        }
        yield case(
            name, add_and_commit(producer, version, group, PARTITION_0, offset, **member), error
        )
    yield case("commit", producer.end(V2.end if version >= V2.offset_commit else V1.end, COMMIT))
    yield case("offsets after the commit", fetch_offsets(broker, group))


def classic_members(broker, version):
    case, group = cases_of(f"TxnOffsetCommit v{version}, classic group"), f"classic-{version}"
    if version >= 3:
        producer = Producer.start(broker, f"{group}-early")
        response = add_and_commit(
            producer, version, group, PARTITION_0, 1, MemberId="m", GenerationIdOrMemberEpoch=1
        )
        error = "GROUP_ID_NOT_FOUND" if version >= TOPIC_ID_VERSION else ILLEGAL_GENERATION
        yield case("a generation of an unknown group", response, error)
    static = {"GroupId": broker.name(group), "GroupInstanceId": "instance"}
    body = {"SessionTimeoutMs": 300_000, "RebalanceTimeoutMs": 300_000, "ProtocolType": "other"}
    joined = send(broker, "JoinGroup", 5, {**static, **body, "Protocols": [{"Name": "any"}]})
    assert succeeded(joined), f"{broker} rejected JoinGroup: {joined}"
    member, generation = joined["MemberId"], joined["GenerationId"]
    identity = {"MemberId": member, "GenerationId": generation}
    if version >= 3:
        response = add_and_commit(
            producer,
            version,
            group,
            {TOPIC: [1]},
            1,
            MemberId=member,
            GenerationIdOrMemberEpoch=generation,
        )
        yield case("during a rebalance", response)
        producer.end(V2.end, ABORT)
    yield case("SyncGroup", send(broker, "SyncGroup", 3, {**static, **identity}))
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
    yield from commit_as_members(broker, version, case, group, attempts)


def consumer_members(broker, version):
    case, group = cases_of(f"TxnOffsetCommit v{version}, consumer group"), f"consumer-{version}"
    member = "member"
    body = {
        "GroupId": broker.name(group),
        "MemberId": member,
        "MemberEpoch": 0,
        "RebalanceTimeoutMs": 300_000,
        "SubscribedTopicNames": [broker.name(TOPIC)],
        "TopicPartitions": [],
    }
    joined = poll(
        lambda: send(broker, "ConsumerGroupHeartbeat", 1, body),
        lambda response: (response["Assignment"] or {}).get("TopicPartitions"),
    )
    assert succeeded(joined), f"{broker} rejected ConsumerGroupHeartbeat: {joined}"
    epoch = joined["MemberEpoch"]
    stale = "STALE_MEMBER_EPOCH" if version >= TOPIC_ID_VERSION else ILLEGAL_GENERATION
    attempts = (
        ("no member", "", -1, None, "NONE"),
        ("the member", member, epoch, None, "NONE"),
        ("the member and an unknown instance id", member, epoch, "other", "NONE"),
        ("an epoch before the assignment", member, epoch - 1, None, stale),
        ("a future epoch", member, epoch + 1, None, stale),
        ("the member without an epoch", member, -1, None, stale),
        ("an epoch without a member", "", epoch, None, UNKNOWN_MEMBER),
        ("an unknown member", "other", epoch, None, UNKNOWN_MEMBER),
    )
    yield from commit_as_members(broker, version, case, group, attempts)


def pending_offsets(broker):
    """Partitions 0 and 2 have committed offsets, and partitions 0 and 1 have pending ones."""
    group = "pending"
    producer = Producer.start(broker, group)
    for index in (0, 2):
        commit_without_transaction(broker, group, index, 1)
    producer.commit_offsets(V2.offset_commit, group, {TOPIC: [0, 1]}, 10)
    for stage, error in (("pending offsets", UNSTABLE), ("after the commit", "NONE")):
        for version in broker.versions("OffsetFetch"):
            case = cases_of(f"OffsetFetch v{version}, {stage}")
            yield case("three partitions", fetch_offsets(broker, group, version, False))
            if version >= 2:
                yield case("all partitions", fetch_offsets(broker, group, version, False, None))
            if version >= 7:
                yield case(
                    "three partitions, require_stable", fetch_offsets(broker, group, version), error
                )
                response = fetch_offsets(broker, group, version, indexes=None)
                yield case("all partitions, require_stable", response, error)
        producer.end(V2.end, COMMIT)


def competing_commits(broker, protocol):
    """The offset that was written last wins, whatever the order of the markers."""
    case, group = cases_of(f"Pending offsets, {protocol.name}"), f"competing-{protocol.name}"
    first, second = (Producer.start(broker, f"{group}-{n}") for n in ("first", "second"))

    def commit(producer, indexes, offset):
        return add_and_commit(producer, protocol.offset_commit, group, {TOPIC: indexes}, offset)

    commit_without_transaction(broker, group, 0, 1)
    commit(first, [0, 1, 2], 2)
    yield case("a plain commit", commit_without_transaction(broker, group, 1, 3))
    yield case("a second transaction", commit(second, [2], 4))
    second.end(protocol.end, COMMIT)
    yield case("offsets while the first is open", fetch_offsets(broker, group), UNSTABLE)
    first.end(protocol.end, COMMIT)
    yield case("offsets after both commits", fetch_offsets(broker, group))

    commit(first, [0], 5)
    first.init()
    yield case("offsets after the producer is fenced", fetch_offsets(broker, group))

    commit(first, [0, 1], 6)
    topics = [{"Name": broker.name(TOPIC), "Partitions": [{"PartitionIndex": 0}]}]
    body = {"GroupId": broker.name(group), "Topics": topics}
    yield case("OffsetDelete", send(broker, "OffsetDelete", 0, body))
    first.end(protocol.end, COMMIT)
    yield case("offsets after OffsetDelete and the commit", fetch_offsets(broker, group))

    commit(first, [1], 7)
    yield case(
        "DeleteGroups", send(broker, "DeleteGroups", 2, {"GroupsNames": [broker.name(group)]})
    )
    first.end(protocol.end, COMMIT)
    yield case("offsets after DeleteGroups and the commit", fetch_offsets(broker, group))

    commit(second, [0], 8)
    write_markers(broker, 1, marker(second, {OFFSETS_TOPIC: [offsets_partition(broker, group)]}))
    yield case("offsets after an abort by WriteTxnMarkers", fetch_offsets(broker, group))
