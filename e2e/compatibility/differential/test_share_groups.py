"""Share groups: membership, offsets, sessions and the delivery of records."""

import pytest
from harness.share_groups import ACCEPT, FAST_ASSIGNMENT, GAP, REJECT, RELEASE, RENEW

from .cases import Case, cases_of, differential
from .configs import GROUP, SET, alter, apply
from .share_groups import (
    CLOSE,
    OPEN,
    Session,
    alter_request,
    create_group,
    delete_request,
    describe_request,
    join,
    join_request,
)
from .transactions import wait_for_coordinators

BRIEF_WAIT = {"MaxWaitMs": 100}
NO_RECORDS = dict.fromkeys(("MaxWaitMs", "MinBytes", "MaxBytes", "MaxRecords", "BatchSize"), 0)


@pytest.fixture(scope="module")
def clusters(start_module_cluster, systems):
    """Separate brokers, because Kafka's __share_group_state would show in other tests' listings."""
    settings = FAST_ASSIGNMENT | {"group.share.min.record.lock.duration.ms": 1000}
    return [start_module_cluster(system=each, settings=settings) for each in systems]


def create_jobs(broker):
    """Creates the topic `jobs`, whose partition 0 has four batches of five records."""
    wait_for_coordinators(broker)
    broker.create_filled("jobs")


def session_in_new_group(broker, version, group):
    create_group(broker, group, ["jobs"])
    return Session(broker, version, group, "jobs")


@differential
def test_share_membership(broker):
    wait_for_coordinators(broker)
    broker.create("jobs")
    case = cases_of("ShareGroupHeartbeat v1")

    def heartbeat(**fields):
        body = join_request(broker, "group", "first", ["missing"]) | fields
        return broker.request("ShareGroupHeartbeat", 1, body)

    def describe(name):
        body = {"GroupIds": [broker.name("group")], "IncludeAuthorizedOperations": True}
        return broker.case("ShareGroupDescribe", 1, name, body)

    for name, fields in (
        ("an empty group id", {"GroupId": ""}),
        ("an empty member id", {"MemberId": ""}),
        ("an empty rack", {"RackId": ""}),
        ("no subscription", {"SubscribedTopicNames": None}),
        ("an empty subscription", {"SubscribedTopicNames": []}),
        ("epoch -2", {"MemberEpoch": -2}),
    ):
        yield case(name, heartbeat(**fields), "INVALID_REQUEST")
    yield case("an unknown group", heartbeat(MemberEpoch=1), "GROUP_ID_NOT_FOUND")
    yield describe("an unknown group")

    joined = heartbeat(RackId="rack")
    epoch = joined["MemberEpoch"]
    yield case("a new member", joined)
    yield case("no change", heartbeat(MemberEpoch=epoch, SubscribedTopicNames=None))
    yield case("a future epoch", heartbeat(MemberEpoch=epoch + 1), "FENCED_MEMBER_EPOCH")
    yield case("an unknown member", heartbeat(MemberEpoch=1, MemberId="x"), "UNKNOWN_MEMBER_ID")
    yield describe("one member")

    groups = [broker.name("group")]
    listed = broker.request("ListGroups", 5, {"TypesFilter": ["share"]})["Groups"]
    own = [group for group in listed if group["GroupId"] in groups]
    yield Case("ListGroups v5: share groups", {"Groups": own})
    yield broker.case("ConsumerGroupDescribe", 1, "a share group", {"GroupIds": groups})
    yield broker.case("DescribeGroups", 6, "a share group", {"Groups": groups})
    yield broker.case("DeleteGroups", 2, "a share group with a member", {"GroupsNames": groups})

    yield case("a leaving member", heartbeat(MemberEpoch=-1))
    yield broker.case("DeleteGroups", 2, "an empty share group", {"GroupsNames": groups})
    yield describe("a deleted group")

    for member in ("first", "second"):
        response = join(broker, "sharing", member, ["jobs"])
        yield case(f"the {member} member for one partition", response["Assignment"])


@differential
def test_share_offsets(broker):
    create_jobs(broker)
    # Kafka creates its state topic for the first group.
    create_group(broker, "active", ["jobs"])
    join(broker, "active", "first", ["jobs"])

    def describe(name, *arguments):
        api = "DescribeShareGroupOffsets"
        for version in broker.versions(api):
            yield broker.case(api, version, name, describe_request(broker, *arguments))

    def reset(name, *arguments):
        return broker.case("AlterShareGroupOffsets", 0, name, alter_request(broker, *arguments))

    def delete(name, *arguments):
        return broker.case("DeleteShareGroupOffsets", 0, name, delete_request(broker, *arguments))

    yield from describe("an unknown group", "group")
    yield delete("an unknown group", "group", ["jobs"])
    yield reset("a group with a member", "active", ["jobs"])
    yield delete("a group with a member", "active", ["jobs"])

    yield reset("a new group", "group", ["jobs"], 7)
    yield from describe("all topics", "group")
    yield from describe("a partition without state", "group", ["jobs"], [1])
    yield from describe("an unknown topic", "group", ["missing"])
    yield reset("an unknown topic", "group", ["missing"])
    yield reset("an unknown partition", "group", ["jobs"], 0, [9])
    yield reset("an earlier offset", "group", ["jobs"], 3)
    yield from describe("after a reset", "group", ["jobs"])

    session = Session(broker, 2, "group", "jobs")
    yield Case("ShareFetch v2: a start offset inside a batch", session.fetch())
    yield Case("ShareAcknowledge v2: a later batch", session.acknowledge((10, 14, ACCEPT)))
    yield from describe("finished records above the start offset", "group")

    yield delete("an unknown topic", "group", ["missing"])
    yield delete("a topic", "group", ["jobs"])
    yield from describe("after the deletion", "group")


@differential
def test_share_sessions(broker):
    create_jobs(broker)
    for version in broker.versions("ShareFetch"):
        group = f"group-{version}"
        session = session_in_new_group(broker, version, group)
        fetch = cases_of(f"ShareFetch v{version}")
        acknowledge = cases_of(f"ShareAcknowledge v{version}")
        not_found, invalid_epoch = "SHARE_SESSION_NOT_FOUND", "INVALID_SHARE_SESSION_EPOCH"

        for epoch in (1, CLOSE):
            name = f"epoch {epoch} without a session"
            yield fetch(name, session.fetch(epoch=epoch), not_found)
            yield acknowledge(name, session.acknowledge(epoch=epoch), not_found)
        yield acknowledge("epoch 0", session.acknowledge(epoch=OPEN), invalid_epoch)
        response = session.fetch((0, 0, ACCEPT), epoch=OPEN)
        yield fetch("epoch 0 with an acknowledgement", response, "INVALID_REQUEST")

        yield fetch("a new session", session.fetch())
        yield fetch("a future epoch", session.fetch(epoch=9), invalid_epoch)
        yield acknowledge("a future epoch", session.acknowledge(epoch=9), invalid_epoch)
        yield fetch("no available record", session.fetch(**BRIEF_WAIT))
        yield acknowledge("the last request", session.acknowledge((0, 9, ACCEPT), epoch=CLOSE))

        successor = Session(broker, version, group, "jobs", "second")
        yield fetch("the records of a closed session", successor.fetch())
        unknown = Session(broker, version, group, "missing", "third")
        yield fetch("an unknown topic", unknown.fetch(**BRIEF_WAIT), "UNKNOWN_TOPIC_ID")


@differential
def test_share_acknowledgements(broker):
    create_jobs(broker)
    for version in broker.versions("ShareAcknowledge"):
        group = f"group-{version}"
        session = session_in_new_group(broker, version, group)
        other = Session(broker, version, group, "jobs", "second")
        fetch = cases_of(f"ShareFetch v{version}")
        case = cases_of(f"ShareAcknowledge v{version}")

        yield fetch("a record limit inside a batch", session.fetch(MaxRecords=7))
        yield fetch("a second member, with a batch size", other.fetch(BatchSize=5))
        for name, batches, error in (
            ("a reversed range", [(3, 2, ACCEPT)], "INVALID_REQUEST"),
            ("unordered ranges", [(3, 4, ACCEPT), (0, 1, ACCEPT)], "INVALID_REQUEST"),
            ("no type", [(0, 1)], "INVALID_REQUEST"),
            ("too few types", [(0, 2, ACCEPT, ACCEPT)], "INVALID_REQUEST"),
            ("an unknown type", [(0, 0, 9)], "INVALID_REQUEST"),
            ("a renewal without its flag", [(0, 0, RENEW)], "INVALID_REQUEST"),
            ("another member's records", [(10, 14, ACCEPT)], "INVALID_RECORD_STATE"),
            ("own and other records", [(0, 9, ACCEPT), (10, 14, ACCEPT)], "INVALID_RECORD_STATE"),
            ("a type for each offset", [(0, 4, ACCEPT, REJECT, GAP, RELEASE, ACCEPT)], "NONE"),
            ("below the start offset", [(0, 0, ACCEPT)], "NONE"),
            ("an accepted record", [(4, 4, ACCEPT)], "INVALID_RECORD_STATE"),
            ("a released record", [(3, 3, ACCEPT)], "INVALID_RECORD_STATE"),
            ("the remaining records", [(5, 9, ACCEPT)], "NONE"),
        ):
            yield case(name, session.acknowledge(*batches), error)

        for count in range(2, 6):
            yield fetch(f"delivery {count}", session.fetch())
            yield case(f"release {count}", session.acknowledge((3, 3, RELEASE)))
        yield fetch("after the delivery limit", session.fetch(**BRIEF_WAIT))

        response = session.fetch((10, 14, ACCEPT), **BRIEF_WAIT)
        yield fetch("an invalid acknowledgement", response, "INVALID_RECORD_STATE")
        yield fetch("an acknowledgement", other.fetch((10, 19, ACCEPT), **BRIEF_WAIT))


@differential
def test_share_locks(broker):
    create_jobs(broker)
    case = cases_of("ShareFetch v2")

    session = session_in_new_group(broker, 2, "renewing")
    yield case("record_limit mode", session.fetch(ShareAcquireMode=1, MaxRecords=3))
    yield case("a renewal", session.fetch((0, 2, RENEW), IsRenewAck=True, **NO_RECORDS))
    response = session.acknowledge((0, 2, RENEW, ACCEPT, RENEW), IsRenewAck=True)
    yield Case("ShareAcknowledge v2: a renewal", response, [])
    response = session.fetch((0, 0, RENEW), IsRenewAck=True)
    yield case("a renewal that asks for records", response, "INVALID_REQUEST")

    short_lock = [("share.record.lock.duration.ms", SET, "1000")]
    yield apply(broker, GROUP, "a short lock", broker.name("expiring"), short_lock)
    session = session_in_new_group(broker, 2, "expiring")
    yield case("a short lock", session.fetch())
    yield case("after the lock has expired", session.fetch())


@differential
def test_share_configs(broker):
    for key, values in {
        "share.auto.offset.reset": ("earliest", "none", "by_duration:PT1H", "by_duration:-PT1H"),
        "share.record.lock.duration.ms": ("999", "60000", "60001"),
        "share.delivery.count.limit": ("1", "2", "10", "11"),
        "share.partition.max.record.locks": ("99", "100", "4000", "4001"),
        "share.isolation.level": ("read_committed", "x"),
        "share.renew.acknowledge.enable": ("false", "x"),
        "errors.deadletterqueue.topic.name": ("", "dlq.jobs", "__consumer_offsets"),
    }.items():
        for value in values:
            operations = [(key, SET, value)]
            yield alter(broker, GROUP, 1, f"{key}={value}", broker.name("group"), operations)
