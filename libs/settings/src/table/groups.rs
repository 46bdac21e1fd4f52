//! Broker settings for consumer groups and committed offsets.

use super::reasons::{COORDINATOR_LOG, NO_CLASSES, PATTERNS, STREAMS_TAGS, THREADS};
use super::settings;
use crate::setting::Support::{Ignored, Rejected, Supported};
use crate::setting::Validator::{Any, AtLeast, Items, OneOfAnyCase};

settings! {
    "offsets.retention.minutes", Int, "10080", AtLeast(1), High, ReadOnly, Supported,
        "How long committed offsets are kept after their group becomes empty.";
    "offsets.retention.check.interval.ms", Long, "600000", AtLeast(1), High, ReadOnly, Supported,
        "How often the coordinator checks for expired offsets.";
    "offset.metadata.max.bytes", Int, "4096", Any, High, ReadOnly, Supported,
        "The size limit for the metadata that a client commits with an offset.";
    "offsets.commit.timeout.ms", Int, "5000", AtLeast(1), High, ReadOnly, Supported,
        "How long an offset commit may wait for replication.";
    "offsets.load.buffer.size", Int, "5242880", AtLeast(1), High, ReadOnly, Ignored(COORDINATOR_LOG),
        "How many bytes a coordinator reads at a time when it loads its log.";
    "offsets.topic.num.partitions", Int, "50", AtLeast(1), High, ReadOnly, Supported,
        "The partition count of __consumer_offsets. It cannot change once the topic exists.";
    "offsets.topic.replication.factor", Short, "3", AtLeast(1), High, ReadOnly, Supported,
        "The replication factor of __consumer_offsets. The topic has fewer replicas until there \
         are enough brokers.";
    "offsets.topic.segment.bytes", Int, "104857600", AtLeast(1), High, ReadOnly, Supported,
        "The segment.bytes with which __consumer_offsets is created, but at least 1 MiB. A \
         coordinator that takes over reads up to this much that is not compacted yet.";
    "offsets.topic.compression.codec", Int, "0", Any, High, ReadOnly, Ignored(COORDINATOR_LOG),
        "The numeric ID of the compression codec for __consumer_offsets.";
    "group.initial.rebalance.delay.ms", Int, "3000", Any, Medium, ReadOnly, Supported,
        "How long the first rebalance of an empty group waits for more members.";
    "group.min.session.timeout.ms", Int, "6000", Any, Medium, ReadOnly, Supported,
        "The shortest session timeout that a classic group member may request.";
    "group.max.session.timeout.ms", Int, "1800000", Any, Medium, ReadOnly, Supported,
        "The longest session timeout that a classic group member may request.";
    "group.max.size", Int, "2147483647", AtLeast(1), Medium, ReadOnly, Supported,
        "How many members a classic group may have.";
    "group.coordinator.rebalance.protocols", List, "classic,consumer,streams", Items(&["consumer", "classic", "share", "streams"]), Medium, ReadOnly, Supported,
        "The enabled group protocols, which must include classic. The feature share.version \
         enables share groups. Kafka 4.4 deprecates this setting.";
    "group.coordinator.append.linger.ms", Int, "-1", AtLeast(-1), Medium, ReadOnly, Ignored(COORDINATOR_LOG),
        "How long a coordinator batches records before it writes them. With -1, the coordinator \
         decides.";
    "group.coordinator.cached.buffer.max.bytes", Int, "1048588", AtLeast(524_288), Medium, ClusterWide, Ignored(COORDINATOR_LOG),
        "The size limit for a write buffer that a coordinator keeps for reuse.";
    "group.coordinator.background.threads", Int, "2", AtLeast(1), High, ReadOnly, Ignored(THREADS),
        "How many threads run the group coordinator's background tasks.";
    "group.coordinator.threads", Int, "4", AtLeast(1), High, ReadOnly, Ignored(THREADS),
        "How many threads run the group coordinators.";
    "group.consumer.assignment.interval.ms", Int, "1000", AtLeast(0), Medium, ClusterWide, Supported,
        "The minimum time between two computations of a consumer group's target assignment.";
    "group.consumer.assignors", List, "uniform,range", Items(ASSIGNORS), Medium, ReadOnly, Supported,
        "The server-side assignors for consumer groups. The first is the default. Kafka's class \
         names are accepted as aliases.";
    "group.consumer.heartbeat.interval.ms", Int, "5000", AtLeast(1), Medium, ReadOnly, Supported,
        "How often members of a consumer group send heartbeats.";
    "group.consumer.max.assignment.interval.ms", Int, "15000", AtLeast(0), Medium, ReadOnly, Supported,
        "The longest assignment interval that a consumer group may configure.";
    "group.consumer.max.heartbeat.interval.ms", Int, "15000", AtLeast(1), Medium, ReadOnly, Supported,
        "The longest heartbeat interval that a consumer group may configure.";
    "group.consumer.max.session.timeout.ms", Int, "60000", AtLeast(1), Medium, ReadOnly, Supported,
        "The longest session timeout that a consumer group may configure.";
    "group.consumer.max.size", Int, "2147483647", AtLeast(1), Medium, ReadOnly, Supported,
        "How many members a consumer group may have.";
    "group.consumer.migration.policy", String, "bidirectional", OneOfAnyCase(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]), Medium, ReadOnly, Supported,
        "The directions in which a group with members may switch between the classic and consumer \
         protocols.";
    "group.consumer.min.assignment.interval.ms", Int, "0", AtLeast(0), Medium, ReadOnly, Supported,
        "The shortest assignment interval that a consumer group may configure.";
    "group.consumer.min.heartbeat.interval.ms", Int, "5000", AtLeast(1), Medium, ReadOnly, Supported,
        "The shortest heartbeat interval that a consumer group may configure.";
    "group.consumer.min.session.timeout.ms", Int, "45000", AtLeast(1), Medium, ReadOnly, Supported,
        "The shortest session timeout that a consumer group may configure.";
    "group.consumer.regex.refresh.interval.ms", Int, "600000", AtLeast(10_000), Medium, Internal, Ignored(PATTERNS),
        "How often regex subscriptions are matched against the topics again.";
    "group.consumer.session.timeout.ms", Int, "45000", AtLeast(1), Medium, ReadOnly, Supported,
        "How long a consumer group member may go without a heartbeat before it is removed.";
    "group.streams.assignment.interval.ms", Int, "1000", AtLeast(0), Medium, ClusterWide, Supported,
        "The minimum time between two computations of a streams group's assignment.";
    "group.streams.assignors", List, "sticky", Items(&["sticky"]), Medium, ReadOnly, Supported,
        "The server-side assignors for streams groups. The first is the default (Kafka 4.4).";
    "group.streams.heartbeat.interval.ms", Int, "5000", AtLeast(1), Medium, ReadOnly, Supported,
        "How often members of a streams group send heartbeats.";
    "group.streams.initial.rebalance.delay.ms", Int, "3000", AtLeast(0), Medium, ReadOnly, Supported,
        "How long a new streams group waits for more members before its first assignment.";
    "group.streams.max.assignment.interval.ms", Int, "15000", AtLeast(0), Medium, ReadOnly, Supported,
        "The longest assignment interval that a streams group may configure.";
    "group.streams.max.heartbeat.interval.ms", Int, "15000", AtLeast(1), Medium, ReadOnly, Supported,
        "The longest heartbeat interval that a streams group may configure.";
    "group.streams.max.session.timeout.ms", Int, "60000", AtLeast(1), Medium, ReadOnly, Supported,
        "The longest session timeout that a streams group may configure.";
    "group.streams.max.size", Int, "2147483647", AtLeast(1), Medium, ReadOnly, Supported,
        "How many members a streams group may have.";
    "group.streams.max.standby.replicas", Int, "2", AtLeast(0), Medium, ReadOnly, Supported,
        "The most standby replicas per task that a streams group may configure.";
    "group.streams.min.assignment.interval.ms", Int, "0", AtLeast(0), Medium, ReadOnly, Supported,
        "The shortest assignment interval that a streams group may configure.";
    "group.streams.min.heartbeat.interval.ms", Int, "5000", AtLeast(1), Medium, ReadOnly, Supported,
        "The shortest heartbeat interval that a streams group may configure.";
    "group.streams.min.session.timeout.ms", Int, "45000", AtLeast(1), Medium, ReadOnly, Supported,
        "The shortest session timeout that a streams group may configure.";
    "group.streams.num.standby.replicas", Int, "0", AtLeast(0), Medium, ReadOnly, Supported,
        "How many standby replicas each task of a streams group has.";
    "group.streams.rack.aware.assignment.tags", List, "", Any, Low, ReadOnly, Ignored(STREAMS_TAGS),
        "The client tags across which standby tasks are spread (Kafka 4.4).";
    "group.streams.session.timeout.ms", Int, "45000", AtLeast(1), Medium, ReadOnly, Supported,
        "How long a streams group member may go without a heartbeat before it is removed.";
    "group.streams.topology.description.plugin.class", Class, none, Any, Medium, ReadOnly, Rejected(NO_CLASSES),
        "A Java class that stores topology descriptions (Kafka 4.4).";
}

/// The valid entries of `group.consumer.assignors`.
const ASSIGNORS: &[&str] = &[
    "uniform",
    "range",
    "org.apache.kafka.coordinator.group.assignor.UniformAssignor",
    "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
];

/// Maps Kafka's assignor class names to their short names. Other names are returned unchanged.
pub fn assignor_name(given: &str) -> &str {
    match given.strip_prefix("org.apache.kafka.coordinator.group.assignor.") {
        Some("UniformAssignor") => "uniform",
        Some("RangeAssignor") => "range",
        _ => given,
    }
}
