"""Writes the golden data of a release. Run `tools/golden-data.sh`, and see golden_cluster.py.

Each `write_*` generator creates one kind of state, and yields the queries that describe it.
"""

import json
import re
import shutil
import socket
import sys
import tarfile
import tempfile
import uuid
from pathlib import Path

from broker.tiered.commands import millrace
from broker.tiered.support import FAST_TASKS, LATEST, DirectoryBucket, Partition, wait_for_backup
from confluent_kafka import Producer, TopicPartition
from harness import Cluster, wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic, produce
from harness.cluster import write_peer_secret
from harness.gateway import Gateway
from harness.metrics import metric
from harness.mirror import Copier
from harness.security import acl, create_acls, password, sasl_login
from harness.share_groups import ACCEPT, REJECT, RELEASE, create_share_group, set_group_config
from harness.streams_groups import FAST_TASK_ASSIGNMENT, StreamsMember, join_request, word_count
from harness.systems import Millrace
from harness.topic_data import commit, open_consumer, write
from harness.wire_admin import WireAdmin

from .golden_cluster import CENTURY_MS, GOLDEN, STAGES, GoldenCluster

TOPIC, CLIENT_METRICS, GROUP = 2, 16, 32
ANY = 1
COMPACTED = {"cleanup.policy": "compact", "delete.retention.ms": CENTURY_MS}
LARGE_VALUE = bytes(512 << 10)


def tool(cluster, line, config=None):
    return Admin(cluster, config).run(*line.split())


def bucket_of(cluster):
    return DirectoryBucket(cluster.node.directory / "bucket")


def begin_transaction(cluster, topic, value):
    config = {"transactional.id": f"{topic}-{value}", "transaction.timeout.ms": 900_000}
    producer = Producer(cluster.client_config() | config)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(topic, value)
    assert producer.flush(TIMEOUT_S) == 0
    return producer


def records_query(topic, isolation="read_committed"):
    return "Records", 0, {"topic": topic, "isolation": isolation}


def config_query(kind, name, key):
    resource = {"ResourceType": kind, "ResourceName": name, "ConfigurationKeys": [key]}
    return "DescribeConfigs", 1, {"Resources": [resource]}


def write_records(cluster, topic):
    create_topic(cluster, topic, config={"max.message.bytes": 123456})
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        record = {"key": codec, "value": codec * 100, "headers": {"codec": codec}}
        write(cluster, topic, [record, record, {"key": "null"}], {"compression.type": codec})
    produce(cluster, topic, [(None, b"idempotent")])
    Partition(cluster, topic).delete_records(1)
    tool(cluster, f"kafka-topics.sh --alter --topic {topic} --partitions 2")

    yield records_query(topic)
    yield config_query(TOPIC, topic, "max.message.bytes")
    epoch = {"Partition": 0, "LeaderEpoch": Partition(cluster, topic).lookup(LATEST)["LeaderEpoch"]}
    yield "OffsetForLeaderEpoch", 4, {"Topics": [{"Topic": topic, "Partitions": [epoch]}]}


def write_compacted(cluster, topic):
    create_topic(cluster, topic, config=COMPACTED | {"max.compaction.lag.ms": 1})
    produce(cluster, topic, [("a", "old"), ("b", "old"), ("c", "kept"), ("a", "new"), ("b", None)])
    wait_until("the topic is compacted", lambda: len(Partition(cluster, topic).read()) == 3)
    yield records_query(topic)


def write_transactions(cluster, topic):
    create_topic(cluster, topic)
    for offset, outcome in enumerate(("committed", "aborted", "open"), 1):
        producer = begin_transaction(cluster, topic, outcome)
        with open_consumer(cluster, topic) as consumer:
            group = consumer.consumer_group_metadata()
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], group, TIMEOUT_S)

        if outcome == "committed":
            producer.commit_transaction(TIMEOUT_S)
        elif outcome == "aborted":
            producer.abort_transaction(TIMEOUT_S)
        yield "DescribeTransactions", 0, {"TransactionalIds": [f"{topic}-{outcome}"]}

    yield records_query(topic)
    yield records_query(topic, "read_uncommitted")
    yield "DescribeProducers", 0, {"Topics": [{"Name": topic, "PartitionIndexes": [0]}]}
    yield "OffsetFetch", 7, {"GroupId": topic, "Topics": None}


def write_groups(cluster, topic):
    """The members send raw requests, because a real client would leave its group."""
    create_topic(cluster, topic)
    classic, consumer, streams = (f"{topic}-{kind}" for kind in ("classic", "consumer", "streams"))

    join = {"GroupId": classic, "SessionTimeoutMs": 1_800_000, "RebalanceTimeoutMs": 60_000}
    join |= {"ProtocolType": "golden", "Protocols": [{"Name": "range", "Metadata": b"wanted"}]}
    joined = cluster.send("JoinGroup", 5, join | {"GroupInstanceId": "static"})
    member = {"MemberId": joined["MemberId"]}
    sync = member | {"GroupId": classic, "GenerationId": joined["GenerationId"]}
    cluster.send("SyncGroup", 3, sync | {"Assignments": [member | {"Assignment": b"assigned"}]})
    yield "DescribeGroups", 5, {"Groups": [classic]}

    join = {"GroupId": consumer, "MemberId": "member", "RebalanceTimeoutMs": 60_000}
    join |= {"SubscribedTopicNames": [topic], "SubscribedTopicRegex": topic, "TopicPartitions": []}
    cluster.send("ConsumerGroupHeartbeat", 1, join)
    yield "ConsumerGroupDescribe", 0, {"GroupIds": [consumer]}

    join = join_request(streams, "thread", word_count(streams, topic))
    thread = StreamsMember(lambda body: cluster.send("StreamsGroupHeartbeat", 0, body), join)
    thread.wait_for_tasks()
    yield "StreamsGroupDescribe", 0, {"GroupIds": [streams]}

    commit(cluster, f"{topic}-deleted", topic, 0)
    tool(cluster, f"kafka-consumer-groups.sh --delete --group {topic}-deleted")


def write_queue(cluster, name):
    create_topic(cluster, name)
    write(cluster, name, ["accepted", "released", "rejected", "accepted"], {"linger.ms": 500})
    set_group_config(cluster.bootstrap, name, {"share.auto.offset.reset": "earliest"})
    create_share_group(cluster.bootstrap, name, name, 1)
    member = {"GroupId": name, "MemberId": "Z29sZGVuLXdvcmtlci0wMQ"}
    cluster.send("ShareGroupHeartbeat", 1, member | {"SubscribedTopicNames": [name]})

    (described,) = cluster.send("Metadata", 12, {"Topics": [{"Name": name}]})["Topics"]
    partition = {"PartitionIndex": 0}
    topic = {"TopicId": uuid.UUID(described["TopicId"]).bytes, "Partitions": [partition]}
    request = member | {"Topics": [topic]}
    limits = {"MaxWaitMs": 5000, "MinBytes": 1, "MaxRecords": 4, "BatchSize": 4}
    assert_no_error(cluster.send("ShareFetch", 1, request | limits))
    outcomes = {"LastOffset": 3, "AcknowledgeTypes": [ACCEPT, RELEASE, REJECT, ACCEPT]}
    partition["AcknowledgementBatches"] = [outcomes]
    assert_no_error(cluster.send("ShareAcknowledge", 1, request | {"ShareSessionEpoch": 1}))

    yield "ShareGroupDescribe", 1, {"GroupIds": [name]}
    yield "DescribeShareGroupOffsets", 1, {"Groups": [{"GroupId": name, "Topics": None}]}
    yield config_query(GROUP, name, "share.auto.offset.reset")


def write_mirrors(cluster, name):
    with Cluster(cluster.system, cluster.directory / name) as source:
        for topic in (f"{name}-following", f"{name}-promoted"):
            create_topic(source, topic)
            write(source, topic, ["deleted", "first", "second"])
            Partition(source, topic).delete_records(1)

            configs = source.client_config(), cluster.client_config()
            with Copier(cluster.directory / topic, *configs, topic) as copier:
                copier.wait_until_mirroring(topic)
                Partition(cluster, topic).wait_for(LATEST, 3)
                if topic.endswith("promoted"):
                    copier.promote("--force")

            yield records_query(topic)
            yield "DescribeMirrors", 0, {"Partitions": [{"Topic": topic}]}


def write_tiered(cluster, topic):
    partition = Partition.create(cluster, topic)
    begin_transaction(cluster, topic, "aborted").abort_transaction(TIMEOUT_S)
    partition.write_objects(3)
    yield records_query(topic)

    group = f"{topic}-readers"
    commit(cluster, group, topic, 5)
    wait_for_backup(bucket_of(cluster), group.encode(), "/topics/")
    yield "OffsetFetch", 7, {"GroupId": group, "Topics": None}

    Partition.create(cluster, f"{topic}-deleted").write_objects(1)
    tool(cluster, f"kafka-topics.sh --delete --topic {topic}-deleted")


def write_user(cluster, user):
    alter = f"kafka-configs.sh --alter --entity-name {user} --entity-type"
    tool(cluster, f"{alter} users --add-config SCRAM-SHA-512=[password={password(user)}]")
    tool(cluster, f"{alter} users --add-config producer_byte_rate=12345")
    tool(cluster, f"{alter} client-metrics --add-config interval.ms=54321")
    denial = acl(user, "GROUP", "private-", "READ", "DENY", "PREFIXED")
    create_acls(cluster, acl(user, "TOPIC", "*", "DESCRIBE"), denial)

    login = cluster.sasl_config(sasl_login(user))
    tool(cluster, "kafka-delegation-tokens.sh --create --max-life-time-period -1", login)
    yield config_query(CLIENT_METRICS, user, "interval.ms")


def write_moves(cluster, topic):
    """Moves a partition to a second broker, and back by decommissioning that broker."""
    create_topic(cluster, topic)
    write(cluster, topic, ["moved"])
    tool(cluster, f"millrace-balancer.sh pin --topic {topic}")

    admin = WireAdmin(cluster)
    node = cluster.add_node()
    assert admin.reassign({(topic, 0): [node.id]}) == []
    wait_until("the move ends", lambda: admin.partitions([topic])[topic, 0].replicas == [node.id])
    tool(cluster, f"millrace-balancer.sh decommission --brokers {node.id}")
    cluster.nodes.pop(node.id).kill()
    yield records_query(topic)


def write_runs(cluster):
    """Fills the shared log until the earlier entries have left their raft logs."""
    # A compacted topic is never indexed, and this one is large enough to have closed runs.
    create_topic(cluster, "large", config=COMPACTED | {"segment.bytes": 1 << 20})
    produce(cluster, "large", [(key, LARGE_VALUE) for key in "abc"])
    yield records_query("large")

    create_topic(cluster, "filler")
    while not metric(cluster.node, "millrace_indexed_bytes_total"):
        write(cluster, "filler", [LARGE_VALUE] * 8)
    yield records_query("filler")


def write_stage(cluster, stage):
    yield from write_records(cluster, f"{stage}-records")
    yield from write_compacted(cluster, f"{stage}-compacted")
    yield from write_transactions(cluster, f"{stage}-transactions")
    yield from write_groups(cluster, f"{stage}-groups")
    yield from write_queue(cluster, f"{stage}-queue")
    yield from write_mirrors(cluster, f"{stage}-mirror")
    yield from write_tiered(cluster, f"{stage}-tiered")
    yield from write_user(cluster, f"{stage}-user")


def write_all(cluster):
    sealed, logged = STAGES
    tool(cluster, "millrace-balancer.sh pause")
    yield from write_stage(cluster, sealed)
    yield from write_runs(cluster)
    yield from write_stage(cluster, logged)
    yield from write_moves(cluster, "moved")
    tool(cluster, "kafka-features.sh downgrade --feature share.version=1")

    with Gateway(cluster, cluster.directory / "gateway") as gateway:
        gateway.register_schema("golden", {"schema": '"string"'})
        gateway.registry.call("PUT", "/config/golden", {"compatibility": "FULL"})
    wait_for_backup(bucket_of(cluster), b"FULL", "/topics/")
    wait_for_backup(bucket_of(cluster), b"_schemas", "/metadata/")

    acls = dict.fromkeys(("ResourceTypeFilter", "PatternTypeFilter"), ANY)
    acls |= dict.fromkeys(("ResourceNameFilter", "PrincipalFilter", "HostFilter"))
    yield "DescribeAcls", 3, acls | {"Operation": ANY, "PermissionType": ANY}
    yield "DescribeClientQuotas", 1, {}
    yield "DescribeUserScramCredentials", 0, {"Users": None}
    yield "DescribeBalancer", 0, {}
    yield "ApiVersions", 3, {"ClientSoftwareName": "golden", "ClientSoftwareVersion": "1"}
    yield "Metadata", 12, {"Topics": None}
    yield "ListGroups", 5, {}


def assert_no_error(response):
    assert not re.search(r"ErrorCode': [^0]", repr(response)), response


def archive(directory, path):
    def without_local_details(member):
        # RocksDB's diagnostic log describes the machine, and no broker reads it.
        if Path(member.name).name.startswith("LOG"):
            return None
        if member.isfile():
            content = (directory / member.name).read_bytes()
            assert bytes(directory.parent) not in content, f"{member.name} contains a local path"

        member.uid = member.gid = 0
        member.uname = member.gname = ""
        return member

    with tarfile.open(path, "w:xz", preset=2) as tar:
        for name in ("data", "bucket", "metadata.backup"):
            tar.add(directory / name, name, filter=without_local_details)


def main(output, scratch):
    assert not output.exists(), f"{output} exists, and may be deleted only before its release"
    socket.sethostname("localhost")

    settings = FAST_TASKS | FAST_TASK_ASSIGNMENT | {"log.cleaner.backoff.ms": 100}
    settings["millrace.remote.storage.delete.delay.ms"] = CENTURY_MS
    settings |= Millrace().peer_secret_settings(write_peer_secret(scratch))
    with GoldenCluster(Millrace(), scratch, settings=settings) as cluster:
        queries = list(write_all(cluster))
        expected = [[query, cluster.answer(*query)] for query in queries]
        millrace(cluster.node, "metadata backup server.properties metadata.backup")
    for entry in expected:
        assert_no_error(entry)

    # A partial directory would break the tests and prevent a retry.
    staged = scratch / "staged"
    staged.mkdir()
    archive(cluster.node.directory, staged / "data.tar.xz")
    (staged / "expected.jsonl").write_text("".join(json.dumps(entry) + "\n" for entry in expected))
    shutil.move(staged, output)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(GOLDEN / sys.argv[1], Path(temporary))
