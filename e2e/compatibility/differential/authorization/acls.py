"""ACL bindings and filters in their wire format."""

RESOURCE_TYPES = {
    "Any": 1,
    "Topic": 2,
    "Group": 3,
    "Cluster": 4,
    "TransactionalId": 5,
    "DelegationToken": 6,
    "User": 7,
}
OPERATIONS = {
    "Any": 1,
    "All": 2,
    "Read": 3,
    "Write": 4,
    "Create": 5,
    "Delete": 6,
    "Alter": 7,
    "Describe": 8,
    "ClusterAction": 9,
    "DescribeConfigs": 10,
    "AlterConfigs": 11,
    "IdempotentWrite": 12,
    "CreateTokens": 13,
    "DescribeTokens": 14,
    "TwoPhaseCommit": 15,
}
ANY = 1
MATCH, LITERAL, PREFIXED = 2, 3, 4
DENY, ALLOW = 2, 3
CLUSTER_NAME = "kafka-cluster"

MATCH_ALL = {
    "ResourceTypeFilter": ANY,
    "ResourceNameFilter": None,
    "PatternTypeFilter": ANY,
    "PrincipalFilter": None,
    "HostFilter": None,
    "Operation": ANY,
    "PermissionType": ANY,
}


def acl(grant, name, pattern=LITERAL, principal="User:alice", host="*"):
    """Builds a binding from a grant such as `Topic:Read`. `!Topic:Read` is a deny rule."""
    resource_type, operation = grant.removeprefix("!").split(":")
    return {
        "ResourceType": RESOURCE_TYPES[resource_type],
        "ResourceName": name,
        "ResourcePatternType": pattern,
        "Principal": principal,
        "Host": host,
        "Operation": OPERATIONS[operation],
        "PermissionType": DENY if grant.startswith("!") else ALLOW,
    }
