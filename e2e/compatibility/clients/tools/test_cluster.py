"""The tools that describe the cluster and manage its features, leaders and replicas."""

import pytest


@pytest.fixture
def reassign(json_file, topic, broker_id):
    """Returns a function that makes a command line for partition 0, which by default stays put."""

    def line(action, **changes):
        partition = {"topic": topic, "partition": 0, "replicas": [broker_id]} | changes
        path = json_file(partitions=[partition])
        return f"reassign-partitions --{action} --reassignment-json-file {path}"

    return line


def test_log_dirs_describes_a_partition(tools, filled_topic):
    entry = rf'"partition":"{filled_topic}-0","size":[1-9]\d*,"offsetLag":0,"isFuture":false'
    tools.succeeds(f"log-dirs --describe --topic-list {filled_topic}", entry)


def test_cluster_id_is_printed(tools):
    tools.succeeds("cluster cluster-id", r"^Cluster ID: [\w-]{22}$")


def test_endpoints_are_listed(tools, bootstrap):
    tools.succeeds("cluster list-endpoints", bootstrap.rpartition(":")[2])


def test_supported_and_usable_api_versions_are_listed(tools, bootstrap, broker_id):
    tools.succeeds(
        "broker-api-versions",
        rf"^{bootstrap} \(id: {broker_id} .*-> \(",
        r"Produce\(0\): 0 to 13 \[usable: 13\]",
        r"Fetch\(1\): 4 to 18 \[usable: 18\]",
        r"Metadata\(3\): 0 to 13 \[usable: 13\]",
        r"ApiVersions\(18\): 0 to 5 \[usable: 5\]",
    )


def test_quorum_status_has_the_leader_and_the_voters(tools, broker_id):
    tools.succeeds(
        "metadata-quorum describe --status",
        f"^LeaderId: +{broker_id}$",
        r"^LeaderEpoch: +\d+$",
        r"^HighWatermark: +\d+$",
        "^MaxFollowerLag: +0$",
        rf'^CurrentVoters: +\[\{{"id": {broker_id}',
        r"^CurrentObservers: +\[\]$",
    )


def test_quorum_replication_has_the_lag_of_each_voter(tools, broker_id):
    rows = "^NodeId.*LogEndOffset.*Lag", rf"^{broker_id} .*\d+.*Leader"
    tools.succeeds("metadata-quorum describe --replication", *rows)


def test_features_are_described_with_their_versions(tools):
    tools.succeeds(
        "features describe",
        r"^Feature: metadata.version +SupportedMinVersion: [\d.]+-IV\d+ +SupportedMaxVersion: "
        r".*FinalizedVersionLevel: [\d.]+-IV\d+ +Epoch: \d+",
        "^Feature: group.version +SupportedMinVersion: 0 +SupportedMaxVersion: 1"
        " +FinalizedVersionLevel: 1",
    )


def test_feature_is_upgraded_to_its_current_level(tools):
    line = "features upgrade --feature group.version=1"
    tools.succeeds(line, r"^group.version was upgraded to 1\.$")


def test_unknown_feature_is_rejected(tools):
    # Kafka and Millrace word the reason differently.
    reason = "Invalid update version 1 for feature no.such|This feature is unknown"
    error = rf"Could not upgrade no.such to 1\. .*({reason})"
    tools.fails("features upgrade --feature no.such=1", error)


def test_feature_downgrade_has_a_dry_run(tools):
    line = "features downgrade --feature group.version=0 --dry-run"
    tools.succeeds(line, r"^group.version can be downgraded to 0\.$")


@pytest.mark.usefixtures("topic")
def test_preferred_election_for_all_partitions_succeeds(tools):
    tools.succeeds("leader-election --election-type preferred --all-topic-partitions")


@pytest.mark.parametrize("kind, partition", [("preferred", 0), ("unclean", 1)])
def test_unnecessary_election_is_reported(tools, topic, kind, partition):
    line = f"leader-election --election-type {kind} --topic {topic} --partition {partition}"
    tools.succeeds(line, f"^Valid replica already elected for partitions {topic}-{partition}$")


def test_election_for_an_unknown_topic_is_rejected(tools, name):
    line = f"leader-election --election-type preferred --topic {name} --partition 0"
    tools.fails(line, f"partition: {name}-0: .*UnknownTopicOrPartitionException")


def test_reassignment_is_generated(tools, topic, broker_id, json_file):
    topics = f"--topics-to-move-json-file {json_file(topics=[{'topic': topic}])}"
    tools.succeeds(
        f"reassign-partitions --generate {topics} --broker-list {broker_id}",
        "^Proposed partition reassignment configuration",
        rf'"topic":"{topic}","partition":1,"replicas":\[{broker_id}\],"log_dirs":\["any"\]',
    )


def test_reassignment_to_the_current_replicas_completes_at_once(tools, topic, reassign):
    started = f"^Successfully started partition reassignment for {topic}-0$"
    tools.succeeds(reassign("execute"), started)
    tools.succeeds(reassign("verify"), rf"^Reassignment of partition {topic}-0 is completed\.$")
    tools.succeeds("reassign-partitions --list", r"^No partition reassignments found\.$")
    inactive = r"^None of the specified partition reassignments are active\.$"
    tools.succeeds(reassign("cancel"), inactive)


def test_reassignment_to_an_unknown_broker_is_rejected(tools, reassign):
    tools.fails(reassign("execute", replicas=[97]), "Unknown broker id 97")


def test_reassignment_to_an_unknown_log_directory_is_rejected(tools, topic, reassign):
    line = reassign("execute", log_dirs=["/no/such/directory"])
    tools.fails(line, f"Failed to alter dir for {topic}-0")
