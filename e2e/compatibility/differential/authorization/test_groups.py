"""Authorization of the requests to the group coordinator."""

import uuid

from ..broker import poll
from ..cases import Case, differential
from .matrix import ANYONE, EVERYTHING, MIXED, ONE, PRINCIPALS, SUPER_USER, Matrix, covers
from .requests import commit_request, offset_fetch_request

EPOCHS = ("GroupEpoch", "AssignmentEpoch", "MemberEpoch")


def join_request(sandbox, group):
    return {
        "GroupId": sandbox.name(group),
        "SessionTimeoutMs": 600_000,
        "RebalanceTimeoutMs": 600_000,
        "ProtocolType": "test",
        "Protocols": [{"Name": "protocol", "Metadata": b"metadata"}],
    }


def start_classic_group(sandbox, group):
    """Starts a stable group with one member. Returns the fields that identify the member."""
    member_id = sandbox.prepare("JoinGroup", 3, join_request(sandbox, group))["MemberId"]
    member = {"GroupId": sandbox.name(group), "GenerationId": 1, "MemberId": member_id}
    assignments = [{"MemberId": member_id, "Assignment": b"assignment"}]
    sandbox.prepare("SyncGroup", 3, {**member, "Assignments": assignments})
    return member


@differential
@covers(
    "FindCoordinator",
    "DescribeGroups",
    "ListGroups",
    "JoinGroup",
    "SyncGroup",
    "Heartbeat",
    "LeaveGroup",
    "DeleteGroups",
)
def test_classic_groups(broker):
    matrix = Matrix(broker)
    member = start_classic_group(matrix, "granted")
    start_classic_group(matrix, "hidden")

    def find(key_type):
        def body(labels, _):
            keys = [matrix.name(label) for label in labels]
            return {"Key": keys[0], "KeyType": key_type, "CoordinatorKeys": keys}

        return body

    def leave(version, client):
        leaving = start_classic_group(matrix, f"granted-leave-{version}-{client.index}")
        del leaving["GenerationId"]
        return {**leaving, "Members": [{"MemberId": leaving["MemberId"]}]}

    def delete(version, client):
        label = f"granted-delete-{version}-{client.index}"
        matrix.prepare("OffsetCommit", 8, commit_request(matrix, label, ONE))
        return {"GroupsNames": [matrix.name(label)]}

    def describe(labels, _):
        return {"Groups": [matrix.name(x) for x in labels], "IncludeAuthorizedOperations": True}

    api = "FindCoordinator"
    yield from matrix.one_and_mixed(api, find(0), "Group:Describe", "groups", also=[3])
    yield from matrix.one_and_mixed(
        api, find(1), "TransactionalId:Describe", "transactions", only=[1, 6]
    )
    yield from matrix.one_and_mixed("DescribeGroups", describe, "Group:Describe", also=[3, 5])
    yield from matrix.cases(
        "ListGroups",
        "all groups",
        {},
        "Group:Describe|Cluster:Describe",
        allowed=lambda response: "granted" in response["Groups"],
    )
    sync = {**member, "ProtocolType": "test", "ProtocolName": "protocol"}
    for api, name, body in (
        (
            "JoinGroup",
            "a new group",
            lambda version, c: join_request(matrix, f"granted-join-{version}-{c.index}"),
        ),
        (
            "JoinGroup",
            "an invalid timeout",
            join_request(matrix, "granted") | {"SessionTimeoutMs": 1},
        ),
        ("SyncGroup", "a member", sync),
        ("Heartbeat", "a member", member),
        ("Heartbeat", "a missing group", member | {"GroupId": matrix.name("granted-missing")}),
        ("LeaveGroup", "a member", leave),
    ):
        yield from matrix.cases(api, name, body, "Group:Read")
    yield from matrix.cases("SyncGroup", "no protocol name", member, ANYONE, only=[5])
    yield from matrix.cases(
        "Heartbeat", "an empty group id", member | {"GroupId": ""}, None, only=[4]
    )
    matrix.create_topics("granted")
    yield from matrix.cases("DeleteGroups", "an empty group", delete, "Group:Delete")
    yield from matrix.cases(
        "DeleteGroups", "mixed", {"GroupsNames": [matrix.name(x) for x in MIXED]}, None
    )
    yield matrix.state("classic groups: the groups afterwards", "ListGroups", 5, {})


@differential
@covers("OffsetFetch", "OffsetCommit", "OffsetDelete")
def test_offsets(broker):
    """Each principal uses its own partition, so the final offsets show who changed what."""
    matrix = Matrix(broker)
    existing, partitions = MIXED[:2], range(len(PRINCIPALS))
    matrix.create_topics(*existing, partitions=len(partitions))
    for group in existing:
        matrix.prepare("OffsetCommit", 8, commit_request(matrix, group, existing))
    matrix.prepare(
        "OffsetCommit", 8, commit_request(matrix, "granted-delete", existing, partitions)
    )

    def committed(name, group):
        return matrix.state(name, "OffsetFetch", 8, offset_fetch_request(matrix, [group], None))

    def delete(group, labels, client):
        entries = [{"PartitionIndex": client.index}]
        return {"GroupId": matrix.name(group), "Topics": matrix.topics(labels, Partitions=entries)}

    def lists_offsets(response):
        return "granted" in response.get("Groups", {"granted": response})["granted"]["Topics"]

    api, describe = "OffsetFetch", "Group:Describe+Topic:Describe"
    yield from matrix.one_and_mixed(
        api, lambda labels, _: offset_fetch_request(matrix, ONE, labels), describe, also=[2, 7, 8]
    )
    body = offset_fetch_request(matrix, ONE, None)
    yield from matrix.cases(
        api, "all topics", body, describe, only=[2, 8, 10], allowed=lists_offsets
    )
    yield from matrix.cases(
        api, "mixed groups", offset_fetch_request(matrix, MIXED, ONE), None, only=[8, 10]
    )

    api, read = "OffsetCommit", "Group:Read+Topic:Read"
    yield from matrix.one_and_mixed(
        api,
        lambda labels, client: commit_request(matrix, "granted-commit", labels, [client.index]),
        read,
        also=[9],
    )
    body = commit_request(matrix, "granted", MIXED) | {
        "GenerationIdOrMemberEpoch": 5,
        "MemberId": "x",
    }
    yield from matrix.cases(api, "mixed, from an unknown member", body, None, only=[8])
    yield committed("OffsetCommit: the offsets afterwards", "granted-commit")

    api, needs = "OffsetDelete", "Group:Delete+Topic:Read"
    yield from matrix.one_and_mixed(
        api, lambda labels, c: delete("granted-delete", labels, c), needs
    )
    yield from matrix.cases(
        api, "a missing group", lambda _, c: delete("granted-missing", MIXED, c), "Group:Delete"
    )
    yield committed("OffsetDelete: the offsets afterwards", "granted-delete")


def heartbeat_request(sandbox, group, labels=None, regex=None):
    """Returns the heartbeat with which a new member joins."""
    return {
        "GroupId": sandbox.name(group),
        "MemberId": str(uuid.uuid4()),
        "RebalanceTimeoutMs": 600_000,
        "SubscribedTopicNames": labels and [sandbox.name(label) for label in labels],
        "SubscribedTopicRegex": regex,
        "TopicPartitions": [],
    }


def wait_for_assignment(sandbox, client, join):
    """Joins a consumer group, acknowledges the first assigned partitions, and returns them."""
    beat = {field: join[field] for field in ("GroupId", "MemberId")}
    requests = iter([join])

    def heartbeat():
        response = sandbox.prepare_as(client, "ConsumerGroupHeartbeat", 1, next(requests, beat))
        beat["MemberEpoch"] = response["MemberEpoch"]
        return response["Assignment"] or {"TopicPartitions": []}

    assignment = poll(heartbeat, lambda assignment: assignment["TopicPartitions"])
    beat["TopicPartitions"] = [
        topic | {"TopicId": uuid.UUID(topic["TopicId"]).bytes}
        for topic in assignment["TopicPartitions"]
    ]
    heartbeat()
    return sandbox.comparable(assignment)


def without_epochs(value):
    """Removes the epochs, which depend on when a coordinator computes assignments."""
    if isinstance(value, dict):
        return {k: v > 0 if k in EPOCHS else without_epochs(v) for k, v in value.items()}
    return [without_epochs(item) for item in value] if isinstance(value, list) else value


@differential
@covers("ConsumerGroupHeartbeat", "ConsumerGroupDescribe")
def test_consumer_groups(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden")

    def decision(response):
        return without_epochs({field: response[field] for field in ("ErrorCode", "MemberEpoch")})

    api, needs = "ConsumerGroupHeartbeat", "Group:Read+Topic:Describe"
    for index, (name, labels, regex, rule, only) in enumerate(
        (
            ("one topic", ONE, None, needs, None),
            ("a missing topic", ["granted-missing"], None, needs, [1]),
            ("a granted and a hidden topic", MIXED[:2], None, None, None),
            ("a hidden missing topic", ["hidden-missing"], None, None, [1]),
            ("a regular expression", None, matrix.name(".*"), "Group:Read", [1]),
            ("an invalid regular expression", None, "(", "Group:Read", [1]),
        )
    ):

        def join(version, client, index=index, labels=labels, regex=regex):
            return heartbeat_request(
                matrix, f"granted-{index}-{version}-{client.index}", labels, regex
            )

        yield from matrix.cases(api, name, join, rule, only=only, view=decision)

    for index, principal in enumerate((SUPER_USER, "Group:Read+Topic:Describe", EVERYTHING)):
        join = heartbeat_request(matrix, f"granted-regex-{index}", regex=matrix.name(".*"))
        assignment = wait_for_assignment(matrix, matrix.clients[principal], join)
        yield Case(
            f"{api} v1: the topics that match a regular expression, as {principal}", assignment, []
        )

    for group, labels in (
        ("granted", ONE),
        ("hidden", ONE),
        ("granted-assigned", MIXED[:2]),
        ("granted-subscribed", ["granted", "hidden-missing"]),
    ):
        wait_for_assignment(matrix, matrix.admin, heartbeat_request(matrix, group, labels))

    def describe(labels, _=None):
        return {"GroupIds": [matrix.name(x) for x in labels], "IncludeAuthorizedOperations": True}

    api, needs = "ConsumerGroupDescribe", "Group:Describe+Topic:Describe"
    yield from matrix.one_and_mixed(api, describe, needs, view=without_epochs)
    for name, group, rule in (
        ("a hidden topic is assigned", "granted-assigned", None),
        ("a hidden missing topic is subscribed", "granted-subscribed", needs),
    ):
        yield from matrix.cases(api, name, describe([group]), rule, only=[1], view=without_epochs)
