//! Share groups.

use super::reasons::SHARE_STATE;
use super::settings;
use crate::setting::Support::{Ignored, Supported};
use crate::setting::Validator::{Any, AtLeast, Between, Items};

/// The only assignor, by its name and by its class in Kafka.
const ASSIGNORS: &[&str] = &[
    "simple",
    "org.apache.kafka.coordinator.group.assignor.SimpleAssignor",
];

settings! {
    "errors.deadletterqueue.auto.create.topics.enable", Boolean, "false", Any, Medium, ClusterWide, Supported,
        "Whether dead-letter topics for share groups are created on demand (Kafka 4.4).";
    "errors.deadletterqueue.topic.name.prefix", String, "dlq.", Any, Medium, ClusterWide, Supported,
        "The required name prefix for dead-letter topics (Kafka 4.4).";
    "group.share.assignment.interval.ms", Int, "1000", AtLeast(0), Medium, ClusterWide, Supported,
        "The minimum time between two computations of a share group's assignment.";
    "group.share.assignors", List, "simple", Items(ASSIGNORS), Medium, ReadOnly, Supported,
        "The server-side assignors for share groups.";
    "group.share.delivery.count.limit", Int, "5", Between(2, 10), Medium, ReadOnly, Supported,
        "How many times a share group tries to deliver a record.";
    "group.share.heartbeat.interval.ms", Int, "5000", AtLeast(1), Medium, ReadOnly, Supported,
        "How often members of a share group send heartbeats.";
    "group.share.initialize.retry.interval.ms", Int, "30000", AtLeast(1), Low, Internal, Ignored(SHARE_STATE),
        "How long to wait before retrying a failed initialization of a share partition's state.";
    "group.share.max.assignment.interval.ms", Int, "15000", AtLeast(0), Medium, ReadOnly, Supported,
        "The longest assignment interval that a share group may configure.";
    "group.share.max.delivery.count.limit", Int, "10", Between(5, 25), Medium, ReadOnly, Supported,
        "The highest delivery count limit that a share group may configure.";
    "group.share.max.heartbeat.interval.ms", Int, "15000", AtLeast(1), Medium, ReadOnly, Supported,
        "The longest heartbeat interval that a share group may configure.";
    "group.share.max.partition.max.record.locks", Int, "4000", Between(2000, 10_000), Medium, ReadOnly, Supported,
        "The highest limit on record locks that a share group may configure.";
    "group.share.max.record.lock.duration.ms", Int, "60000", Between(30_000, 3_600_000), Medium, ReadOnly, Supported,
        "The longest record lock duration that a share group may configure.";
    "group.share.max.session.timeout.ms", Int, "60000", AtLeast(1), Medium, ReadOnly, Supported,
        "The longest session timeout that a share group may configure.";
    "group.share.max.share.sessions", Int, "100000", AtLeast(1), Medium, ReadOnly, Supported,
        "How many share sessions the broker caches, as far as they fit in their share of \
         millrace.memory.bytes. Kafka's default is 2000.";
    "group.share.max.size", Int, "200", Between(1, 1000), Medium, ReadOnly, Supported,
        "How many members a share group may have.";
    "group.share.min.assignment.interval.ms", Int, "0", AtLeast(0), Medium, ReadOnly, Supported,
        "The shortest assignment interval that a share group may configure.";
    "group.share.min.delivery.count.limit", Int, "2", Between(2, 5), Medium, ReadOnly, Supported,
        "The lowest delivery count limit that a share group may configure.";
    "group.share.min.heartbeat.interval.ms", Int, "5000", AtLeast(1), Medium, ReadOnly, Supported,
        "The shortest heartbeat interval that a share group may configure.";
    "group.share.min.partition.max.record.locks", Int, "100", Between(100, 2000), Medium, ReadOnly, Supported,
        "The lowest limit on record locks that a share group may configure.";
    "group.share.min.record.lock.duration.ms", Int, "15000", Between(1000, 30_000), Medium, ReadOnly, Supported,
        "The shortest record lock duration that a share group may configure.";
    "group.share.min.session.timeout.ms", Int, "45000", AtLeast(1), Medium, ReadOnly, Supported,
        "The shortest session timeout that a share group may configure.";
    "group.share.partition.max.record.locks", Int, "2000", Between(100, 10_000), Medium, ReadOnly, Supported,
        "How many records of one partition a share group may lock at a time.";
    "group.share.persister.class.name", String, "org.apache.kafka.server.share.persister.DefaultStatePersister", Any, Medium, Internal, Ignored(SHARE_STATE),
        "The Java class that stores the state of share groups.";
    "group.share.record.lock.duration.ms", Int, "30000", Between(1000, 3_600_000), Medium, ReadOnly, Supported,
        "How long a record stays locked for the share group member that fetched it.";
    "group.share.session.timeout.ms", Int, "45000", AtLeast(1), Medium, ReadOnly, Supported,
        "How long a share group member may go without a heartbeat before it is removed.";
    "share.coordinator.append.linger.ms", Int, "-1", AtLeast(-1), Medium, ReadOnly, Ignored(SHARE_STATE),
        "How long the share coordinator batches records before it writes them. With -1, the \
         coordinator decides.";
    "share.coordinator.cached.buffer.max.bytes", Int, "1048588", AtLeast(524_288), Medium, ClusterWide, Ignored(SHARE_STATE),
        "The size limit for a write buffer that the share coordinator keeps for reuse.";
    "share.coordinator.cold.partition.snapshot.interval.ms", Int, "300000", AtLeast(1), Low, Internal, Ignored(SHARE_STATE),
        "How often the state of idle share partitions is snapshotted.";
    "share.coordinator.load.buffer.size", Int, "5242880", AtLeast(1), High, ReadOnly, Ignored(SHARE_STATE),
        "How many bytes the share coordinator reads at a time when it loads its log.";
    "share.coordinator.snapshot.update.records.per.snapshot", Int, "500", Between(0, 500), Medium, ReadOnly, Ignored(SHARE_STATE),
        "How many updates the share coordinator writes between two snapshots.";
    "share.coordinator.state.topic.compression.codec", Int, "0", Any, High, ReadOnly, Ignored(SHARE_STATE),
        "The numeric ID of the compression codec for __share_group_state.";
    "share.coordinator.state.topic.min.isr", Short, "2", AtLeast(1), High, ReadOnly, Ignored(SHARE_STATE),
        "How many in-sync replicas a write to __share_group_state requires.";
    "share.coordinator.state.topic.num.partitions", Int, "50", AtLeast(1), High, ReadOnly, Ignored(SHARE_STATE),
        "The partition count of __share_group_state.";
    "share.coordinator.state.topic.prune.interval.ms", Int, "300000", AtLeast(1), Low, Internal, Ignored(SHARE_STATE),
        "How often obsolete records are deleted from __share_group_state.";
    "share.coordinator.state.topic.replication.factor", Short, "3", AtLeast(1), High, ReadOnly, Ignored(SHARE_STATE),
        "The replication factor of __share_group_state.";
    "share.coordinator.state.topic.segment.bytes", Int, "104857600", AtLeast(1), High, ReadOnly, Ignored(SHARE_STATE),
        "The segment size of __share_group_state.";
    "share.coordinator.threads", Int, "1", AtLeast(1), Medium, ReadOnly, Ignored(SHARE_STATE),
        "How many threads run the share coordinator.";
    "share.coordinator.write.timeout.ms", Int, "5000", AtLeast(1), High, ReadOnly, Ignored(SHARE_STATE),
        "How long a write by the share coordinator may wait for replication.";
}
