"""The requests with which a client discovers the APIs, brokers and topics."""

from .broker import CLIENT_INFO, UNKNOWN_ID
from .cases import Case, differential
from .errors import codes


@differential
def test_api_versions(broker):
    for version in broker.versions("ApiVersions"):
        response = broker.request("ApiVersions", version, CLIENT_INFO)
        yield Case(f"ApiVersions v{version}", response, codes("NONE"))
    body = {**CLIENT_INFO, "ClientSoftwareName": "a b"}
    yield broker.case(
        "ApiVersions", 3, "a client name with a space", body, codes("INVALID_REQUEST")
    )
    yield broker.case("ApiVersions", 3, "no client name", {}, codes("INVALID_REQUEST"))
    # A client that is newer than the broker gets a version 0 response.
    frame = broker.protocol.header(18, 99, flexible=True) + broker.protocol.encode(
        "ApiVersionsRequest", 3, CLIENT_INFO
    )
    response = broker.send_frame(frame, "ApiVersions", 0)
    yield Case("ApiVersions v99", response, codes("UNSUPPORTED_VERSION"))


@differential
def test_metadata(broker):
    known, missing = {"Name": broker.create("metadata", 3)}, {"Name": broker.name("missing")}
    by_id = {"TopicId": broker.ids["metadata"], "Name": None}
    for version in broker.versions("Metadata"):

        def case(name, expected, topics, only_own=False, **fields):
            body = {"Topics": topics, "AllowAutoTopicCreation": False, **fields}
            response = broker.request("Metadata", version, body)
            if isinstance(response, dict):
                for topic in response["Topics"]:
                    topic["Partitions"].sort(key=lambda p: p["PartitionIndex"])
                if only_own:  # Ignore unrelated topics.
                    listed = response["Topics"]
                    listed[:] = [topic for topic in listed if topic["Name"] == known["Name"]]
            return Case(f"Metadata v{version}: {name}", response, expected and codes(*expected))

        yield case("all topics", None, [] if version == 0 else None, only_own=True)
        if version >= 1:
            yield case("no topics", None, [])
        yield case("a topic", ["NONE"], [known])
        if version >= 4:  # Earlier versions auto-create the topic.
            yield case("an unknown topic", ["UNKNOWN_TOPIC_OR_PARTITION"], [missing])
            yield case("a known and an unknown topic", None, [known, missing])
            yield case("a topic twice", None, [known] * 2)
        yield case("an invalid name", ["INVALID_TOPIC_EXCEPTION"], [{"Name": "bad name"}])
        yield case("an empty name", None, [{"Name": ""}])
        if version >= 8:
            flags = {f"Include{kind}AuthorizedOperations": True for kind in ("Topic", "Cluster")}
            yield case("authorized operations", None, [known], **flags)
        if version >= 10:
            yield case("by id", None, [by_id])
            yield case("an id twice", None, [by_id] * 2)
            yield case("an unknown id twice", None, [{"TopicId": UNKNOWN_ID, "Name": None}] * 2)
            yield case("one by name, one by id", None, [missing, by_id])
            yield case("by an unknown id", None, [{"TopicId": UNKNOWN_ID, "Name": None}])
            yield case("by neither name nor id", None, [{"Name": None}])
            yield case("by name and id", None, [by_id | known])


@differential
def test_describe_cluster(broker):
    for version in broker.versions("DescribeCluster"):
        for endpoint in (1, 2, 9) if version >= 1 else (1,):
            body = {"EndpointType": endpoint}
            yield broker.case("DescribeCluster", version, f"endpoint type {endpoint}", body)
        body = {"IncludeClusterAuthorizedOperations": True, "EndpointType": 1}
        yield broker.case("DescribeCluster", version, "authorized operations", body)


@differential
def test_describe_topic_partitions(broker):
    broker.create("metadata", 3)
    for name, topics, limit, cursor in (
        ("a topic", ["metadata"], 2_000, None),
        ("the first page", ["metadata"], 2, None),
        ("the second page", ["metadata"], 2, ("metadata", 2)),
        ("an unknown topic", ["missing"], 2_000, None),
        ("a known and an unknown topic", ["metadata", "missing"], 2_000, None),
        ("a limit of 0", ["metadata"], 0, None),
        ("a cursor past the last partition", ["metadata"], 2_000, ("metadata", 9)),
        ("a negative cursor", ["metadata"], 2_000, ("metadata", -1)),
    ):
        cursor = cursor and {"TopicName": broker.name(cursor[0]), "PartitionIndex": cursor[1]}
        body = {
            "Topics": [{"Name": broker.name(t)} for t in topics],
            "ResponsePartitionLimit": limit,
            "Cursor": cursor,
        }
        response = broker.request("DescribeTopicPartitions", 0, body)
        yield Case(f"DescribeTopicPartitions: {name}", response)


@differential
def test_describe_log_dirs(broker):
    broker.create("metadata", 3)
    for version in broker.versions("DescribeLogDirs"):
        for label in ("metadata", "missing"):
            body = {"Topics": [{"Topic": broker.name(label), "Partitions": [0, 2]}]}
            response = broker.request("DescribeLogDirs", version, body)
            if isinstance(response, dict):
                for topic in (t for result in response["Results"] for t in result["Topics"]):
                    topic["Partitions"].sort(key=lambda p: p["PartitionIndex"])
            yield Case(f"DescribeLogDirs v{version}: {label}", response)


@differential
def test_find_coordinator(broker):
    for version in broker.versions("FindCoordinator"):
        key = {"Key": "k", "CoordinatorKeys": ["k"]}
        if version >= 1:
            body = {**key, "KeyType": 9}
            yield broker.case(
                "FindCoordinator", version, "an invalid key type", body, codes("INVALID_REQUEST")
            )
        if version >= 4:
            yield broker.case("FindCoordinator", version, "no keys", {"KeyType": 0})
