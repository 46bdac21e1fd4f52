"""Authorization of the requests to the group coordinator."""

import uuid

from transaction_client import poll

from .matrix import ANYONE, EVERYTHING, MIXED, ONE, PRINCIPALS, SUPER_USER, Matrix

EPOCHS = ("GroupEpoch", "AssignmentEpoch", "MemberEpoch")


def commit_request(fixture, group, labels, partitions=(0,), offset=1):
    entries = [{"PartitionIndex": index, "CommittedOffset": offset} for index in partitions]
    topics = fixture.topics(labels, with_id=True, Partitions=entries)
    return {"GroupId": fixture.name(group), "Topics": topics}


def offset_fetch_request(fixture, groups, labels, partitions=(0,)):
    """Versions before 8 ask only for the first group. Without labels, it asks for all topics."""

    def topics(with_id):
        return labels and fixture.topics(labels, with_id=with_id, PartitionIndexes=partitions)

    entries = [{"GroupId": fixture.name(group), "Topics": topics(True)} for group in groups]
    return {"GroupId": entries[0]["GroupId"], "Topics": topics(False), "Groups": entries}


def join_request(fixture, group):
    return {
        "GroupId": fixture.name(group),
        "SessionTimeoutMs": 600_000,
        "RebalanceTimeoutMs": 600_000,
        "ProtocolType": "test",
        "Protocols": [{"Name": "protocol", "Metadata": b"metadata"}],
    }


def start_classic_group(fixture, group):
    """Starts a stable group with one member. Returns the fields that identify the member."""
    member_id = fixture.prepare("JoinGroup", 3, join_request(fixture, group))["MemberId"]
    member = {"GroupId": fixture.name(group), "GenerationId": 1, "MemberId": member_id}
    assignments = [{"MemberId": member_id, "Assignment": b"assignment"}]
    fixture.prepare("SyncGroup", 3, {**member, "Assignments": assignments})
    return member


def classic_groups(side):
    m = Matrix(side, "classic")
    member = start_classic_group(m, "granted")
    start_classic_group(m, "hidden")

    def find(key_type):
        def body(labels, _):
            keys = [m.name(label) for label in labels]
            return {"Key": keys[0], "KeyType": key_type, "CoordinatorKeys": keys}

        return body

    def leave(version, client):
        leaving = start_classic_group(m, f"granted-leave-{version}-{client.index}")
        del leaving["GenerationId"]
        return {**leaving, "Members": [{"MemberId": leaving["MemberId"]}]}

    def delete(version, client):
        label = f"granted-delete-{version}-{client.index}"
        m.prepare("OffsetCommit", 8, commit_request(m, label, ONE))
        return {"GroupsNames": [m.name(label)]}

    def describe(labels, _):
        return {"Groups": [m.name(x) for x in labels], "IncludeAuthorizedOperations": True}

    api = "FindCoordinator"
    yield from m.one_and_mixed(api, find(0), "Group:Describe", "groups", also=[3])
    yield from m.one_and_mixed(
        api, find(1), "TransactionalId:Describe", "transactions", only=[1, 6]
    )
    yield from m.one_and_mixed("DescribeGroups", describe, "Group:Describe", also=[3, 5])
    yield from m.cases(
        "ListGroups",
        "all groups",
        {},
        "Group:Describe|Cluster:Describe",
        allowed=lambda response: "granted" in response["Groups"],
    )
    sync = {**member, "ProtocolType": "test", "ProtocolName": "protocol"}
    for api, name, body in (
        ("JoinGroup", "a new group", lambda v, c: join_request(m, f"granted-join-{v}-{c.index}")),
        ("JoinGroup", "an invalid timeout", join_request(m, "granted") | {"SessionTimeoutMs": 1}),
        ("SyncGroup", "a member", sync),
        ("Heartbeat", "a member", member),
        ("Heartbeat", "a missing group", member | {"GroupId": m.name("granted-missing")}),
        ("LeaveGroup", "a member", leave),
    ):
        yield from m.cases(api, name, body, "Group:Read")
    yield from m.cases("SyncGroup", "no protocol name", member, ANYONE, only=[5])
    yield from m.cases("Heartbeat", "an empty group id", member | {"GroupId": ""}, None, only=[4])
    m.create_topics("granted")
    yield from m.cases("DeleteGroups", "an empty group", delete, "Group:Delete")
    yield from m.cases("DeleteGroups", "mixed", {"GroupsNames": [m.name(x) for x in MIXED]}, None)
    yield m.state("classic groups: the groups afterwards", "ListGroups", 5, {})


def offsets(side):
    """Each principal uses its own partition, so the final offsets show who changed what."""
    m = Matrix(side, "offsets")
    existing, partitions = MIXED[:2], range(len(PRINCIPALS))
    m.create_topics(*existing, partitions=len(partitions))
    for group in existing:
        m.prepare("OffsetCommit", 8, commit_request(m, group, existing))
    m.prepare("OffsetCommit", 8, commit_request(m, "granted-delete", existing, partitions))

    def committed(name, group):
        return m.state(name, "OffsetFetch", 8, offset_fetch_request(m, [group], None))

    def delete(group, labels, client):
        entries = [{"PartitionIndex": client.index}]
        return {"GroupId": m.name(group), "Topics": m.topics(labels, Partitions=entries)}

    def lists_offsets(response):
        return "granted" in response.get("Groups", {"granted": response})["granted"]["Topics"]

    api, describe = "OffsetFetch", "Group:Describe+Topic:Describe"
    yield from m.one_and_mixed(
        api, lambda labels, _: offset_fetch_request(m, ONE, labels), describe, also=[2, 7, 8]
    )
    body = offset_fetch_request(m, ONE, None)
    yield from m.cases(api, "all topics", body, describe, only=[2, 8, 10], allowed=lists_offsets)
    yield from m.cases(api, "mixed groups", offset_fetch_request(m, MIXED, ONE), None, only=[8, 10])

    api, read = "OffsetCommit", "Group:Read+Topic:Read"
    yield from m.one_and_mixed(
        api,
        lambda labels, client: commit_request(m, "granted-commit", labels, [client.index]),
        read,
        also=[9],
    )
    body = commit_request(m, "granted", MIXED) | {"GenerationIdOrMemberEpoch": 5, "MemberId": "x"}
    yield from m.cases(api, "mixed, from an unknown member", body, None, only=[8])
    yield committed("OffsetCommit: the offsets afterwards", "granted-commit")

    api, needs = "OffsetDelete", "Group:Delete+Topic:Read"
    yield from m.one_and_mixed(api, lambda labels, c: delete("granted-delete", labels, c), needs)
    yield from m.cases(
        api, "a missing group", lambda _, c: delete("granted-missing", MIXED, c), "Group:Delete"
    )
    yield committed("OffsetDelete: the offsets afterwards", "granted-delete")


def heartbeat_request(fixture, group, labels=None, regex=None):
    """Returns the heartbeat with which a new member joins."""
    return {
        "GroupId": fixture.name(group),
        "MemberId": str(uuid.uuid4()),
        "RebalanceTimeoutMs": 600_000,
        "SubscribedTopicNames": labels and [fixture.name(label) for label in labels],
        "SubscribedTopicRegex": regex,
        "TopicPartitions": [],
    }


def await_assignment(fixture, client, join):
    """Joins a consumer group, acknowledges the first assigned partitions, and returns them."""
    beat = {field: join[field] for field in ("GroupId", "MemberId")}
    requests = iter([join])

    def heartbeat():
        response = fixture.prepare_as(client, "ConsumerGroupHeartbeat", 1, next(requests, beat))
        beat["MemberEpoch"] = response["MemberEpoch"]
        return response["Assignment"] or {"TopicPartitions": []}

    assignment = poll(heartbeat, lambda assignment: assignment["TopicPartitions"])
    beat["TopicPartitions"] = [
        topic | {"TopicId": uuid.UUID(topic["TopicId"]).bytes}
        for topic in assignment["TopicPartitions"]
    ]
    heartbeat()
    return fixture.comparable(assignment)


def without_epochs(value):
    """Removes the epochs, which depend on when a coordinator computes assignments."""
    if isinstance(value, dict):
        return {k: v > 0 if k in EPOCHS else without_epochs(v) for k, v in value.items()}
    return [without_epochs(item) for item in value] if isinstance(value, list) else value


def consumer_groups(side):
    m = Matrix(side, "consumer")
    m.create_topics("granted", "hidden")

    def decision(response):
        return without_epochs({field: response[field] for field in ("ErrorCode", "MemberEpoch")})

    api, needs = "ConsumerGroupHeartbeat", "Group:Read+Topic:Describe"
    for index, (name, labels, regex, rule, only) in enumerate(
        (
            ("one topic", ONE, None, needs, None),
            ("a missing topic", ["granted-missing"], None, needs, [1]),
            ("a granted and a hidden topic", MIXED[:2], None, None, None),
            ("a hidden missing topic", ["hidden-missing"], None, None, [1]),
            ("a regular expression", None, m.name(".*"), "Group:Read", [1]),
            ("an invalid regular expression", None, "(", "Group:Read", [1]),
        )
    ):

        def join(version, client, index=index, labels=labels, regex=regex):
            return heartbeat_request(m, f"granted-{index}-{version}-{client.index}", labels, regex)

        yield from m.cases(api, name, join, rule, only=only, view=decision)

    for index, principal in enumerate((SUPER_USER, "Group:Read+Topic:Describe", EVERYTHING)):
        join = heartbeat_request(m, f"granted-regex-{index}", regex=m.name(".*"))
        assignment = await_assignment(m, m.clients[principal], join)
        yield (
            f"{api} v1: the topics that match a regular expression, as {principal}",
            assignment,
            [],
        )

    for group, labels in (
        ("granted", ONE),
        ("hidden", ONE),
        ("granted-assigned", MIXED[:2]),
        ("granted-subscribed", ["granted", "hidden-missing"]),
    ):
        await_assignment(m, m.admin, heartbeat_request(m, group, labels))

    def describe(labels, _=None):
        return {"GroupIds": [m.name(x) for x in labels], "IncludeAuthorizedOperations": True}

    api, needs = "ConsumerGroupDescribe", "Group:Describe+Topic:Describe"
    yield from m.one_and_mixed(api, describe, needs, view=without_epochs)
    for name, group, rule in (
        ("a hidden topic is assigned", "granted-assigned", None),
        ("a hidden missing topic is subscribed", "granted-subscribed", needs),
    ):
        yield from m.cases(api, name, describe([group]), rule, only=[1], view=without_epochs)
