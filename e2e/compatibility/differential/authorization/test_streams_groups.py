"""Authorization of the requests of streams groups, and of the topics that a heartbeat creates."""

import functools

from harness.streams_groups import StreamsMember, join_request, subtopology, word_count

from ..cases import Case, differential
from .acls import CLUSTER_NAME, PREFIXED, acl
from .matrix import Matrix, covers, denials
from .sandbox import Client, Sandbox

HEARTBEAT = "StreamsGroupHeartbeat"
DESCRIBE = "StreamsGroupDescribe"


def disclosed(response):
    """Reduces descriptions to their errors, and to whether they reveal anything."""
    return {
        name: {field: group[field] for field in ("ErrorCode", "AuthorizedOperations")}
        | {field: bool(group[field]) for field in ("Topology", "Members")}
        for name, group in response["Groups"].items()
    }


@differential
@covers(HEARTBEAT, DESCRIBE)
def test_streams_membership(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden")

    def join(group, labels, member="first", **fields):
        topology = [subtopology(0, map(matrix.name, labels), **fields)]
        return join_request(matrix.name(group), member, topology)

    def heartbeat(labels, client):
        return join(f"granted-joining-{len(labels)}", labels, client.user)

    def describe(labels, _=None):
        return {"GroupIds": list(map(matrix.name, labels)), "IncludeAuthorizedOperations": True}

    yield from matrix.one_and_mixed(HEARTBEAT, heartbeat, "Group:Read+Topic:Describe", view=denials)
    changelog = {"Name": matrix.name("hidden")}
    body = join("granted-stateful", ["granted"], StateChangelogTopics=[changelog])
    yield from matrix.cases(HEARTBEAT, "a hidden changelog", body, None, view=denials)

    for group in ("granted", "hidden"):
        matrix.prepare(HEARTBEAT, 0, join(group, ["granted"]))
    needs = "Group:Describe+Topic:Describe"
    yield from matrix.one_and_mixed(DESCRIBE, describe, needs, view=disclosed)
    body = describe(["granted-stateful"])
    yield from matrix.cases(DESCRIBE, "a hidden changelog", body, None, view=disclosed)


@differential
def test_streams_internal_topics(broker):
    sandbox = Sandbox(broker)
    sandbox.create_topics("input")
    send = functools.partial(sandbox.prepare_as, Client(broker, "alice"), HEARTBEAT, 0)
    basic = [acl(grant, sandbox.name(""), PREFIXED) for grant in ("Group:Read", "Topic:Describe")]

    def member(label):
        group = sandbox.name(label)
        topology = word_count(group, sandbox.name("input"))
        return StreamsMember(send, join_request(group, "first", topology))

    def topics(name, expected):
        listed = sandbox.state(name, "Metadata", 12, {"Topics": None}).response["Topics"]
        changelogs = sorted(topic for topic in listed if topic.endswith("-changelog"))
        assert changelogs == [f"{label}-counts-changelog" for label in expected]
        return Case(name, {"Changelogs": changelogs})

    sandbox.set_acls([*basic, acl("Topic:Create", sandbox.name("granted"), PREFIXED)])
    hidden = member("hidden")
    hidden.heartbeat()
    member("granted").wait_for_tasks()
    yield topics("Create on some topics", ["granted"])

    sandbox.set_acls([*basic, acl("Cluster:Create", CLUSTER_NAME)])
    hidden.wait_for_tasks()
    yield topics("Create on the cluster", ["granted", "hidden"])
