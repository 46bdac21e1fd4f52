"""Streams groups: membership, topologies, tasks and commits."""

import functools

import pytest
from harness import wait_until
from harness.streams_groups import (
    FAST_TASK_ASSIGNMENT,
    StreamsMember,
    join_request,
    subtopology,
    word_count,
)

from .cases import Case, cases_of, differential
from .configs import GROUP, SET, apply
from .errors import codes
from .transactions import wait_for_coordinators

HEARTBEAT = "StreamsGroupHeartbeat"


@pytest.fixture(scope="module")
def clusters(start_module_cluster, systems):
    return [start_module_cluster(system=each, settings=FAST_TASK_ASSIGNMENT) for each in systems]


def create_input(broker):
    wait_for_coordinators(broker)
    return broker.create("input", 2)


def new_member(broker, group, subtopologies, name="first", version=1):
    send = functools.partial(broker.request, HEARTBEAT, version)
    return StreamsMember(send, join_request(group, name, subtopologies))


def describe(broker, group, name, version=1):
    body = {"GroupIds": [group], "IncludeAuthorizedOperations": True}
    return broker.case("StreamsGroupDescribe", version, name, body)


@differential
def test_streams_membership(broker):
    subtopologies = [subtopology(0, [create_input(broker)])]
    for version in broker.versions(HEARTBEAT):
        case = cases_of(f"{HEARTBEAT} v{version}")
        group = broker.name(f"group-{version}")
        heartbeat = new_member(broker, group, subtopologies, version=version).heartbeat

        for name, fields in (
            ("an empty group id", {"GroupId": ""}),
            ("an empty member id", {"MemberId": ""}),
            ("an empty rack", {"RackId": ""}),
            ("no topology", {"Topology": None}),
            ("no rebalance timeout", {"RebalanceTimeoutMs": -1}),
            ("a join with tasks", {"ActiveTasks": [{"SubtopologyId": "0", "Partitions": [0]}]}),
            ("a topology after the join", {"MemberEpoch": 1}),
            ("epoch -3", {"MemberEpoch": -3, "Topology": None}),
        ):
            yield case(name, heartbeat(**fields), "INVALID_REQUEST")
        yield case("no group", heartbeat(MemberEpoch=1, Topology=None), "GROUP_ID_NOT_FOUND")
        yield describe(broker, group, "an unknown group", version)

        yield case("a new member", heartbeat(RackId="rack"))
        yield case("no change", heartbeat())
        yield case("only some task lists", heartbeat(StandbyTasks=None), "INVALID_REQUEST")
        yield case("a future epoch", heartbeat(MemberEpoch=99), "FENCED_MEMBER_EPOCH")
        yield case("an unknown member", heartbeat(MemberId="x"), "UNKNOWN_MEMBER_ID")
        yield describe(broker, group, "one member", version)

        listed = broker.request("ListGroups", 5, {"TypesFilter": ["streams"]})["Groups"]
        own = [entry for entry in listed if entry["GroupId"] == group]
        yield Case("ListGroups v5: streams groups", {"Groups": own})
        yield broker.case("ConsumerGroupDescribe", 1, "a streams group", {"GroupIds": [group]})
        yield broker.case("DescribeGroups", 6, "a streams group", {"Groups": [group]})
        yield broker.case("DeleteGroups", 2, "an active streams group", {"GroupsNames": [group]})

        yield case("a request to shut down", heartbeat(ShutdownApplication=True))
        yield case("a leaving member", heartbeat(MemberEpoch=-1))
        yield broker.case("DeleteGroups", 2, "an empty streams group", {"GroupsNames": [group]})


@differential
def test_streams_topologies(broker):
    source = create_input(broker)
    wide = broker.create("wide", 3)
    case = cases_of(f"{HEARTBEAT} v1")

    invalid = "STREAMS_INVALID_TOPOLOGY"
    sized = {"Name": broker.name("sized"), "Partitions": 2}
    joined = {"SourceTopics": [source, wide], "CopartitionGroups": [{"SourceTopics": [0, 1]}]}
    for name, fields, error in (
        ("a missing source", {"SourceTopics": [broker.name("missing")]}, "NONE"),
        ("a join of unequal topics", joined, "NONE"),
        ("a changelog of the wrong size", {"StateChangelogTopics": [{"Name": wide}]}, "NONE"),
        ("a changelog with a fixed size", {"StateChangelogTopics": [sized]}, invalid),
        ("an invalid topic name", {"SourceTopics": ["a b"]}, invalid),
        ("the offsets topic", {"SourceTopics": ["__consumer_offsets"]}, invalid),
        ("a pattern", {"SourceTopicRegex": ["a.*"]}, "INVALID_REQUEST"),
    ):
        member = new_member(broker, broker.name(name), [subtopology(0, [source]) | fields])
        yield case(name, member.heartbeat(), error)
    yield describe(broker, broker.name("a missing source"), "a group that is not ready")

    # The epochs depend on how many heartbeats the creation of the internal topics takes.
    group = broker.name("group")
    member = new_member(broker, group, word_count(group, wide))
    member.wait_for_tasks()
    yield case("the tasks of two subtopologies", member.tasks)
    described = describe(broker, group, "internal topics")
    yield Case(described.name, described.response["Groups"][0]["Topology"])

    changed = new_member(broker, group, word_count(group, source), "second")
    yield case("a changed topology", changed.heartbeat(), "INVALID_REQUEST")


@differential
def test_streams_tasks_and_commits(broker):
    source = create_input(broker)
    group = broker.name("group")
    store = {"Name": broker.create("store-changelog", 2)}
    subtopologies = [subtopology(0, [source], StateChangelogTopics=[store])]
    first = new_member(broker, group, subtopologies)
    second = new_member(broker, group, subtopologies, "second")

    def commit(name, member, epoch, index, error="NONE"):
        topic = {"Name": source, "Partitions": [{"PartitionIndex": index, "CommittedOffset": 7}]}
        body = {"GroupId": group, "MemberId": member, "GenerationIdOrMemberEpoch": epoch}
        response = broker.request("OffsetCommit", 9, body | {"Topics": [topic]})
        # The assignors may give a member different partitions.
        code = response["Topics"][0]["Partitions"][0]["ErrorCode"]
        return Case(f"OffsetCommit v9: {name}", {"ErrorCode": code}, codes(error))

    def is_balanced():
        first.heartbeat()
        second.heartbeat()
        return all(each.count() == each.count("StandbyTasks") == 1 for each in (first, second))

    yield apply(broker, GROUP, "standbys", group, [("streams.num.standby.replicas", SET, "1")])
    yield commit("a classic group", "", -1, 0)
    endpoint = {"Host": "first", "Port": 80}
    yield Case(f"{HEARTBEAT} v1: a conversion", first.heartbeat(UserEndpoint=endpoint), [])
    yield broker.case("OffsetFetch", 7, "a converted group", {"GroupId": group, "Topics": None})

    old_epoch = first.epoch
    wait_until(f"each member on {broker} has an active task and a standby task", is_balanced)
    (kept,) = first.tasks["ActiveTasks"][0]["Partitions"]
    assert first.tasks["StandbyTasks"] == second.tasks["ActiveTasks"] != first.tasks["ActiveTasks"]

    yield commit("the current epoch", "first", first.epoch, kept)
    yield commit("an old epoch and a kept task", "first", old_epoch, kept)
    yield commit("an old epoch and a lost task", "first", old_epoch, 1 - kept, "STALE_MEMBER_EPOCH")
    yield commit("a future epoch", "first", first.epoch + 1, kept, "STALE_MEMBER_EPOCH")
    yield commit("an administrator", "", -1, kept, "UNKNOWN_MEMBER_ID")
