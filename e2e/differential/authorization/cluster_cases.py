"""Authorization of the requests that concern the whole cluster, and of those that need no right."""

from cluster_cases import CLUSTER_METADATA, UNKNOWN_BROKER

from .matrix import ANYONE, MIXED, SENT_APIS, Matrix, denials

DESCRIBE, ALTER = "Cluster:Describe", "Cluster:Alter"


def cluster(side):
    m = Matrix(side, "cluster")
    m.create_topics("granted", "hidden")
    user = [{"EntityType": "user", "EntityName": "quota-user"}]
    quota = {"Entity": user, "Ops": [{"Key": "producer_byte_rate", "Value": 1e9}]}
    quotas = {"Components": [{"EntityType": "user", "MatchType": 0, "Match": "quota-user"}]}
    partitions = m.topics(MIXED, "Topic", Partitions=[0])
    feature = {"Feature": "group.version", "MaxVersionLevel": 1}
    reassignments = m.topics(MIXED, Partitions=[{"PartitionIndex": 0, "Replicas": [1]}])
    moves = [{"Path": "/no/such", "Topics": m.topics(MIXED, Partitions=[0])}]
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
            {"Topics": m.topics(MIXED, PartitionIndexes=[0])},
            DESCRIBE,
            [],
        ),
        ("AlterReplicaLogDirs", {"Dirs": moves}, ALTER, []),
        ("UpdateFeatures", {"FeatureUpdates": [feature]}, ALTER, [1]),
        ("UnregisterBroker", {"BrokerId": UNKNOWN_BROKER}, ALTER, []),
    ):
        yield from m.cases(api, "a valid request", body, needs, also)
    yield from m.cases(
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
    yield from m.cases("DescribeQuorum", "a valid request", body, DESCRIBE, view=quorum_summary)

    # The voter requests are invalid, so that they change nothing. Kafka serves UpdateRaftVoter only
    # on its controller listener, so explained.toml specifies the other broker's decisions.
    voter = {"ClusterId": "another-cluster", "VoterId": UNKNOWN_BROKER}
    for api, needs in (
        ("AddRaftVoter", ALTER),
        ("RemoveRaftVoter", ALTER),
        ("UpdateRaftVoter", None),
    ):
        yield from m.cases(api, "another cluster's voter", voter, needs, view=denials)

    client_info = {"ClientSoftwareName": "differential", "ClientSoftwareVersion": "1"}
    for api, body in (
        ("ApiVersions", client_info),
        ("GetTelemetrySubscriptions", {}),
        ("PushTelemetry", {"ClientInstanceId": b"unknown-instance"}),
    ):
        yield from m.cases(api, "no right is needed", body, ANYONE, view=denials)
    for api, body in (("SaslHandshake", {"Mechanism": "PLAIN"}), ("SaslAuthenticate", {})):
        yield from m.cases(api, "after authentication", body, ANYONE)


def coverage(side):
    """Lists the advertised APIs that the earlier groups did not send to all principals."""
    advertised = {api["ApiKey"] for api in side.request("ApiVersions", 0, {})["ApiKeys"]}
    untested = advertised - {side.protocol.keys[api] for api in SENT_APIS}
    yield "every advertised API has a case", {"UntestedKeys": str(sorted(untested))}, None
