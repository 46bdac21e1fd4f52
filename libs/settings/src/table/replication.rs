//! Replication and elections.

use super::reasons::{MOVES, RAFT};
use super::settings;
use crate::setting::Support::{Ignored, Supported};
use crate::setting::Validator::{Any, AtLeast, OneOf};

settings! {
    "replica.lag.time.max.ms", Long, "30000", Any, High, ReadOnly, Supported,
        "How long a replica may lag behind the leader and still count as in sync.";
    "unclean.leader.election.enable", Boolean, "false", Any, High, ClusterWide,
        Ignored("unclean elections are never automatic: use kafka-leader-election.sh"),
        "Whether an out-of-sync replica may become leader when no in-sync replica is available.";
    "unclean.leader.election.interval.ms", Long, "300000", AtLeast(1), Medium, Internal,
        Ignored("unclean elections are never automatic: use kafka-leader-election.sh"),
        "How often the controller checks for partitions that need an unclean election.";
    "auto.leader.rebalance.enable", Boolean, "true", Any, High, ReadOnly, Supported,
        "Whether leadership automatically returns to each partition's preferred replica.";
    "leader.imbalance.check.interval.seconds", Long, "300", AtLeast(1), High, ReadOnly, Supported,
        "How often the cluster checks for partitions that are not led by their preferred replica.";
    "num.replica.fetchers", Int, "1", AtLeast(1), High, ClusterWide, Ignored(RAFT),
        "How many threads fetch from each leader.";
    "replica.fetch.backoff.ms", Int, "1000", AtLeast(0), Medium, ReadOnly, Ignored(RAFT),
        "How long a follower waits after a failed fetch.";
    "replica.fetch.max.bytes", Int, "1048576", AtLeast(0), Medium, ReadOnly, Ignored(RAFT),
        "How many bytes a follower requests from each partition.";
    "replica.fetch.min.bytes", Int, "1", Any, High, ReadOnly, Ignored(RAFT),
        "How many bytes a leader collects before it responds to a follower.";
    "replica.fetch.response.max.bytes", Int, "10485760", AtLeast(0), Medium, ReadOnly, Ignored(RAFT),
        "How many bytes a follower requests in total.";
    "replica.fetch.wait.max.ms", Int, "500", Any, High, ReadOnly, Ignored(RAFT),
        "How long a leader waits for records before it responds to a follower.";
    "replica.high.watermark.checkpoint.interval.ms", Long, "5000", Any, High, ReadOnly, Ignored(RAFT),
        "How often high watermarks are saved to disk.";
    "replica.socket.receive.buffer.bytes", Int, "65536", Any, High, ReadOnly, Ignored(RAFT),
        "The size of the receive buffer on followers' sockets.";
    "replica.socket.timeout.ms", Int, "30000", Any, High, ReadOnly, Ignored(RAFT),
        "How long a follower waits for a response.";
    "replica.selector.class", String, none,
        OneOf(&["org.apache.kafka.common.replica.LeaderSelector", "org.apache.kafka.common.replica.RackAwareReplicaSelector"]), Medium, ReadOnly, Supported,
        "Selects the replica that a consumer reads from: the leader, or a replica whose \
         broker.rack matches the consumer's client.rack. No other Java classes can be loaded.";
    "leader.replication.throttled.rate", Long, "9223372036854775807", AtLeast(0), Medium, DynamicOnly, Supported,
        "The limit, in bytes per second, at which a broker sends records to new replicas of the \
         partitions in leader.replication.throttled.replicas.";
    "follower.replication.throttled.rate", Long, "9223372036854775807", AtLeast(0), Medium, DynamicOnly, Supported,
        "The limit, in bytes per second, at which a broker receives records for its new replicas \
         in follower.replication.throttled.replicas.";
    "replica.alter.log.dirs.io.max.bytes.per.second", Long, "9223372036854775807", AtLeast(0), Medium, DynamicOnly, Ignored(MOVES),
        "The limit, in bytes per second, at which replicas move between log directories.";
}
