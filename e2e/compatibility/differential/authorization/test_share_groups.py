"""Authorization of the requests of share groups."""

import pytest
from harness.share_groups import ACCEPT

from ..cases import differential
from ..share_groups import (
    Session,
    alter_request,
    create_group,
    delete_request,
    describe_request,
    join,
    join_request,
)
from .matrix import MIXED, ONE, PRINCIPALS, Matrix, covers, denials
from .settings import SaslCluster
from .test_groups import without_epochs

EXISTING = MIXED[:2]
READ, DESCRIBE = "Group:Read+Topic:Read", "Group:Describe+Topic:Describe"


@pytest.fixture(scope="module")
def clusters(start_module_cluster, systems):
    """Separate brokers, because Kafka's __share_group_state would show in other tests' listings."""
    return [start_module_cluster(SaslCluster, each) for each in systems]


@differential
@covers("ShareGroupHeartbeat", "ShareGroupDescribe")
def test_share_membership(broker):
    matrix = Matrix(broker)
    matrix.create_topics(*EXISTING)
    for group, topics in (("granted", ONE), ("hidden", ONE), ("granted-assigned", ["hidden"])):
        create_group(matrix.admin, group, topics)
        join(matrix.admin, group, "first", topics)

    def heartbeat(labels, client):
        return join_request(matrix, "granted-joining", client.user, labels)

    def describe(labels, _=None):
        return {"GroupIds": list(map(matrix.name, labels)), "IncludeAuthorizedOperations": True}

    needs = "Group:Read+Topic:Describe"
    yield from matrix.one_and_mixed("ShareGroupHeartbeat", heartbeat, needs, view=denials)

    api = "ShareGroupDescribe"
    yield from matrix.one_and_mixed(api, describe, DESCRIBE, view=without_epochs)
    body = describe(["granted-assigned"])
    yield from matrix.cases(api, "a hidden topic is assigned", body, None, view=without_epochs)


@differential
@covers("ShareFetch", "ShareAcknowledge")
def test_share_delivery(broker):
    """Each principal has its own partition, and each version its own group."""
    matrix = Matrix(broker)
    matrix.create_topics("granted", partitions=len(PRINCIPALS), records=1)
    for version in broker.versions("ShareFetch"):
        create_group(matrix.admin, f"granted-{version}", ONE, range(len(PRINCIPALS)))

    def session(version, client):
        group = f"granted-{version}"
        return Session(matrix.admin, version, group, "granted", client.user, client.index)

    def fetch(version, client):
        return session(version, client).fetch_request()

    def acknowledge(version, client):
        return session(version, client).request((0, 0, ACCEPT), epoch=1)

    yield from matrix.cases("ShareFetch", "a record", fetch, READ)
    yield from matrix.cases("ShareAcknowledge", "that record", acknowledge, READ)


@differential
@covers("DescribeShareGroupOffsets", "AlterShareGroupOffsets", "DeleteShareGroupOffsets")
def test_share_offsets(broker):
    matrix = Matrix(broker)
    matrix.create_topics(*EXISTING, records=1)
    create_group(matrix.admin, "granted", EXISTING)

    def describe(labels, _=None):
        return describe_request(matrix, "granted", labels)

    def lists_offsets(response):
        return "granted" in response["Groups"]["granted"]["Topics"]

    def alter(labels, client):
        return alter_request(matrix, f"granted-alter-{client.index}", labels)

    def delete(labels, client):
        group = f"granted-delete-{client.index}"
        create_group(matrix.admin, group, EXISTING)
        return delete_request(matrix, group, labels)

    api = "DescribeShareGroupOffsets"
    yield from matrix.one_and_mixed(api, describe, DESCRIBE)
    yield from matrix.cases(api, "all topics", describe(None), DESCRIBE, allowed=lists_offsets)
    yield from matrix.one_and_mixed("AlterShareGroupOffsets", alter, READ)
    yield from matrix.one_and_mixed("DeleteShareGroupOffsets", delete, "Group:Delete+Topic:Read")
