"""Authorization of the requests that concern the whole cluster, and of those that need no right."""

from ..broker import CLIENT_INFO, CLUSTER_METADATA, UNKNOWN_BROKER
from ..cases import differential
from .matrix import ANYONE, MIXED, Matrix, covers, denials

DESCRIBE, ALTER = "Cluster:Describe", "Cluster:Alter"


@differential
@covers(
    "DescribeCluster",
    "AlterClientQuotas",
    "DescribeClientQuotas",
    "ElectLeaders",
    "AlterPartitionReassignments",
    "ListPartitionReassignments",
    "AlterReplicaLogDirs",
    "UpdateFeatures",
    "UnregisterBroker",
    "DescribeLogDirs",
    "DescribeQuorum",
    "AddRaftVoter",
    "RemoveRaftVoter",
    "UpdateRaftVoter",
    "ApiVersions",
    "GetTelemetrySubscriptions",
    "PushTelemetry",
    "SaslHandshake",
    "SaslAuthenticate",
)
def test_cluster(broker):
    matrix = Matrix(broker)
    matrix.create_topics("granted", "hidden")
    user = [{"EntityType": "user", "EntityName": "quota-user"}]
    quota = {"Entity": user, "Ops": [{"Key": "producer_byte_rate", "Value": 1e9}]}
    quotas = {"Components": [{"EntityType": "user", "MatchType": 0, "Match": "quota-user"}]}
    partitions = matrix.topics(MIXED, "Topic", Partitions=[0])
    feature = {"Feature": "group.version", "MaxVersionLevel": 1}
    reassignments = matrix.topics(MIXED, Partitions=[{"PartitionIndex": 0, "Replicas": [1]}])
    moves = [{"Path": "/no/such", "Topics": matrix.topics(MIXED, Partitions=[0])}]
    for api, body, needs, also in (
        ("DescribeCluster", {"IncludeClusterAuthorizedOperations": True}, ANYONE, []),
        (
            "AlterClientQuotas",
            {"Entries": [quota], "ValidateOnly": True},
            "Cluster:AlterConfigs",
            [],
        ),
        ("DescribeClientQuotas", quotas, "Cluster:DescribeConfigs", []),
        ("ElectLeaders", {"TopicPartitions": partitions}, ALTER, [1]),
        ("AlterPartitionReassignments", {"Topics": reassignments}, ALTER, []),
        (
            "ListPartitionReassignments",
            {"Topics": matrix.topics(MIXED, PartitionIndexes=[0])},
            DESCRIBE,
            [],
        ),
        ("AlterReplicaLogDirs", {"Dirs": moves}, ALTER, []),
        ("UpdateFeatures", {"FeatureUpdates": [feature]}, ALTER, [1]),
        ("UnregisterBroker", {"BrokerId": UNKNOWN_BROKER}, ALTER, []),
    ):
        yield from matrix.cases(api, "a valid request", body, needs, also)
    yield from matrix.cases(
        "DescribeLogDirs",
        "a valid request",
        {"Topics": partitions},
        DESCRIBE,
        also=[3],
        allowed=lambda response: response["Results"],
    )

    def quorum_summary(response):
        return {"ErrorCode": response["ErrorCode"], "Topics": list(response["Topics"])}

    body = {"Topics": [{"TopicName": CLUSTER_METADATA, "Partitions": [{"PartitionIndex": 0}]}]}
    yield from matrix.cases(
        "DescribeQuorum", "a valid request", body, DESCRIBE, view=quorum_summary
    )

    # The voter requests are invalid, so that they change nothing. Kafka serves UpdateRaftVoter only
    # on its controller listener, so explained.toml specifies the other broker's decisions.
    voter = {"ClusterId": "another-cluster", "VoterId": UNKNOWN_BROKER}
    for api, needs in (
        ("AddRaftVoter", ALTER),
        ("RemoveRaftVoter", ALTER),
        ("UpdateRaftVoter", None),
    ):
        yield from matrix.cases(api, "another cluster's voter", voter, needs, view=denials)

    for api, body in (
        ("ApiVersions", CLIENT_INFO),
        ("GetTelemetrySubscriptions", {}),
        ("PushTelemetry", {"ClientInstanceId": b"unknown-instance"}),
    ):
        yield from matrix.cases(api, "no right is needed", body, ANYONE, view=denials)
    for api, body in (("SaslHandshake", {"Mechanism": "PLAIN"}), ("SaslAuthenticate", {})):
        yield from matrix.cases(api, "after authentication", body, ANYONE)
