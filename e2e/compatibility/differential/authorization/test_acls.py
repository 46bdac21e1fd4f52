"""CreateAcls, DescribeAcls and DeleteAcls: the rights they need, their validation and filters."""

from harness.protocol import CLOSED

from ..cases import Case, differential
from ..errors import codes
from .acls import (
    ALLOW,
    ANY,
    CLUSTER_NAME,
    DENY,
    LITERAL,
    MATCH,
    MATCH_ALL,
    OPERATIONS,
    PREFIXED,
    RESOURCE_TYPES,
    acl,
)
from .matrix import Matrix, covers
from .sandbox import Sandbox

INVALID, SERVER_ERROR = codes("INVALID_REQUEST"), codes("UNKNOWN_SERVER_ERROR")
UNKNOWN, OUT_OF_RANGE = 0, 99
VALID = acl("Topic:Read", "orders")


@differential
@covers("CreateAcls", "DescribeAcls", "DeleteAcls")
def test_acl_rights(broker):
    matrix = Matrix(broker)
    of_alice = MATCH_ALL | {"PrincipalFilter": "User:alice"}

    def create(version, client):
        return {"Creations": [acl("Topic:Read", f"created-{version}-{client.index}")]}

    def delete(version, client):
        name = f"deleted-{version}-{client.index}"
        matrix.prepare("CreateAcls", 3, {"Creations": [acl("Topic:Read", name)]})
        return {"Filters": [of_alice | {"ResourceNameFilter": name}]}

    yield from matrix.cases("CreateAcls", "one ACL", create, "Cluster:Alter")
    body = {"Creations": [acl("Topic:Read", ""), acl("Cluster:Alter", "other")]}
    yield from matrix.cases("CreateAcls", "invalid ACLs", body, "Cluster:Alter", only=[3])
    matrix.admin.wait_for_metadata()
    yield from matrix.cases("DescribeAcls", "one principal", of_alice, "Cluster:Describe")
    yield from matrix.cases("DeleteAcls", "one ACL", delete, "Cluster:Alter")
    yield matrix.state(
        "CreateAcls and DeleteAcls: the ACLs afterwards", "DescribeAcls", 3, MATCH_ALL
    )


@differential
def test_acl_validation(broker):
    sandbox = Sandbox(broker)
    creations = [
        ("the same ACL twice", VALID, []),
        ("an empty name", VALID | {"ResourceName": ""}, INVALID),
        ("an invalid topic name", VALID | {"ResourceName": "a b/ü"}, []),
        ("another cluster name", acl("Cluster:Alter", "other"), INVALID),
        ("the cluster wildcard", acl("Cluster:Alter", "*"), INVALID),
        ("a prefixed cluster name", acl("Cluster:Alter", CLUSTER_NAME, PREFIXED), []),
        ("an operation of another resource type", acl("Group:IdempotentWrite", "group"), []),
        ("a delegation token", acl("DelegationToken:Describe", "token"), []),
        ("a user", acl("User:CreateTokens", "User:bob"), []),
        ("two-phase commit", acl("TransactionalId:TwoPhaseCommit", "id"), []),
        ("pattern type MATCH", VALID | {"ResourcePatternType": MATCH}, SERVER_ERROR),
    ]
    for principal in ("alice", "", "*"):
        creations.append((f"principal '{principal}'", VALID | {"Principal": principal}, INVALID))
    for principal in ("User:", ":alice", "Group:a", "User:a:b", "User:CN=a, O=b"):
        creations.append((f"principal '{principal}'", VALID | {"Principal": principal}, []))
    creations.append(("host ''", VALID | {"Host": ""}, INVALID))
    for host in ("not a host", "::1", "10.0.0.0/8"):
        creations.append((f"host '{host}'", VALID | {"Host": host}, []))
    for field in ("ResourceType", "ResourcePatternType", "Operation", "PermissionType"):
        creations += [
            (f"{field} UNKNOWN", VALID | {field: UNKNOWN}, CLOSED),
            (f"{field} ANY", VALID | {field: ANY}, SERVER_ERROR),
            (f"{field} out of range", VALID | {field: OUT_OF_RANGE}, INVALID),
        ]
    for name, creation, expected in creations:
        sandbox.set_acls([])
        response = sandbox.compared(
            sandbox.admin, "CreateAcls", 3, {"Creations": [creation, VALID]}
        )
        yield Case(f"CreateAcls v3: {name}, and a valid ACL", response, expected)
        yield sandbox.state(
            f"CreateAcls v3: {name}, the ACLs afterwards", "DescribeAcls", 3, MATCH_ALL
        )
    for name, entries in (("an existing ACL", [VALID]), ("no ACL", [])):
        yield Case(
            f"CreateAcls v3: {name}",
            sandbox.compared(sandbox.admin, "CreateAcls", 3, {"Creations": entries}),
            [],
        )


@differential
def test_acl_filters(broker):
    sandbox = Sandbox(broker)
    acls = [
        VALID,
        acl("!Topic:Read", "orders"),
        acl("Topic:All", "orders", principal="User:*"),
        acl("Topic:Write", "orders", PREFIXED, principal="User:bob"),
        acl("Topic:Describe", "ord", PREFIXED, host="10.0.0.1"),
        acl("Topic:Read", "orders-eu", PREFIXED),
        acl("Topic:Read", "*"),
        acl("Topic:Read", "*", PREFIXED),
        acl("Group:Read", "orders"),
        acl("Cluster:Alter", CLUSTER_NAME),
    ]
    filters = [{}]
    for pattern in (ANY, MATCH, LITERAL, PREFIXED):
        for name in (None, "orders", "orders-us", "*", ""):
            filters.append({"PatternTypeFilter": pattern, "ResourceNameFilter": name})
    for field, values in (
        ("ResourceTypeFilter", [RESOURCE_TYPES[t] for t in ("Topic", "Cluster", "User")]),
        ("PrincipalFilter", ["User:alice", "User:*", "alice", ""]),
        ("HostFilter", ["10.0.0.1", "*", ""]),
        ("Operation", [OPERATIONS[o] for o in ("All", "Read", "Describe")]),
        ("PermissionType", [ALLOW, DENY]),
    ):
        filters += [{field: value} for value in values]
    for field in ("ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"):
        filters += [{field: UNKNOWN}, {field: OUT_OF_RANGE}]

    def delete(version, *filters):
        response = sandbox.compared(sandbox.admin, "DeleteAcls", version, {"Filters": filters})
        sandbox.admin.wait_for_metadata()
        return {
            "Response": response,
            "Left": sandbox.compared(sandbox.admin, "DescribeAcls", 3, MATCH_ALL),
        }

    for index, fields in enumerate(filters):
        sandbox.set_acls(acls)
        version = 1 if index % 4 == 3 else 3
        name = ", ".join(f"{field} {value!r}" for field, value in fields.items()) or "all ACLs"
        response = sandbox.compared(sandbox.admin, "DescribeAcls", version, MATCH_ALL | fields)
        yield Case(
            f"DescribeAcls v{version}: {name}",
            response,
            CLOSED if UNKNOWN in fields.values() else [],
        )
        yield Case(f"DeleteAcls v{version}: {name}", delete(version, MATCH_ALL | fields))
    reads = MATCH_ALL | {"Operation": OPERATIONS["Read"]}
    for name, entries in (
        ("no filter", []),
        ("overlapping filters", [reads, MATCH_ALL]),
        ("an invalid and a valid filter", [MATCH_ALL | {"Operation": OUT_OF_RANGE}, reads]),
    ):
        sandbox.set_acls(acls)
        yield Case(f"DeleteAcls v3: {name}", delete(3, *entries))
