//! Tiered storage.

use super::reasons::NO_TIERS;
use super::settings;
use crate::setting::Support::{Ignored, Rejected};
use crate::setting::Validator::{Any, AtLeast, NonEmpty, Within};

settings! {
    "remote.log.storage.system.enable", Boolean, "false", Any, Medium, ReadOnly, Rejected(NO_TIERS),
        "Whether old records can move to remote storage.";
    "log.local.retention.bytes", Long, "-2", AtLeast(-2), Medium, ClusterWide, Ignored(NO_TIERS),
        "How many bytes of a tiered partition stay on the broker. With -2, log.retention.bytes \
         applies.";
    "log.local.retention.ms", Long, "-2", AtLeast(-2), Medium, ClusterWide, Ignored(NO_TIERS),
        "How long records of a tiered partition stay on the broker. With -2, log.retention.ms \
         applies.";
    "follower.fetch.last.tiered.offset.enable", Boolean, "false", Any, Medium, ClusterWide, Ignored(NO_TIERS),
        "Whether a new replica starts after the last offset in remote storage.";
    "remote.fetch.max.wait.ms", Int, "500", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How long a fetch waits for remote storage.";
    "remote.list.offsets.request.timeout.ms", Long, "30000", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How long an offset lookup waits for remote storage.";
    "remote.log.index.file.cache.total.size.bytes", Long, "1073741824", AtLeast(1), Low, ClusterWide, Ignored(NO_TIERS),
        "The disk space for caching indexes from remote storage.";
    "remote.log.index.file.cache.ttl.ms", Long, "900000", AtLeast(-1), Low, Internal, Ignored(NO_TIERS),
        "How long an unused remote index stays cached.";
    "remote.log.manager.copier.thread.pool.size", Int, "10", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How many threads copy segments to remote storage.";
    "remote.log.manager.copy.max.bytes.per.second", Long, "9223372036854775807", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "The rate limit for copying to remote storage.";
    "remote.log.manager.copy.quota.window.num", Int, "11", AtLeast(1), Medium, ReadOnly, Ignored(NO_TIERS),
        "How many samples are used to measure the remote copy rate.";
    "remote.log.manager.copy.quota.window.size.seconds", Int, "1", AtLeast(1), Medium, ReadOnly, Ignored(NO_TIERS),
        "How long each sample of the remote copy rate lasts.";
    "remote.log.manager.expiration.thread.pool.size", Int, "10", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How many threads delete expired segments from remote storage.";
    "remote.log.manager.fetch.max.bytes.per.second", Long, "9223372036854775807", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "The rate limit for reading from remote storage.";
    "remote.log.manager.fetch.quota.window.num", Int, "11", AtLeast(1), Medium, ReadOnly, Ignored(NO_TIERS),
        "How many samples are used to measure the remote read rate.";
    "remote.log.manager.fetch.quota.window.size.seconds", Int, "1", AtLeast(1), Medium, ReadOnly, Ignored(NO_TIERS),
        "How long each sample of the remote read rate lasts.";
    "remote.log.manager.follower.thread.pool.size", Int, "2", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How many threads track, on followers, what the leader has copied to remote storage.";
    "remote.log.manager.task.interval.ms", Long, "30000", AtLeast(1), Low, ReadOnly, Ignored(NO_TIERS),
        "How often remote storage tasks run.";
    "remote.log.manager.task.retry.backoff.max.ms", Long, "30000", AtLeast(1), Low, Internal, Ignored(NO_TIERS),
        "The longest backoff after a remote storage failure.";
    "remote.log.manager.task.retry.backoff.ms", Long, "500", AtLeast(1), Low, Internal, Ignored(NO_TIERS),
        "The initial backoff after a remote storage failure.";
    "remote.log.manager.task.retry.jitter", Double, "0.2", Within(0.0, 0.5), Low, Internal, Ignored(NO_TIERS),
        "The random variation applied to the backoff after a remote storage failure.";
    "remote.log.manager.thread.pool.size", Int, "2", AtLeast(1), Medium, ReadOnly, Ignored(NO_TIERS),
        "How many threads run remote storage tasks.";
    "remote.log.metadata.custom.metadata.max.bytes", Int, "128", AtLeast(0), Low, ReadOnly, Ignored(NO_TIERS),
        "The size limit for the custom metadata that a plugin stores with a segment.";
    "remote.log.metadata.manager.class.name", String, "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager", NonEmpty, Medium, ReadOnly, Rejected(NO_TIERS),
        "The Java class that tracks remote segments.";
    "remote.log.metadata.manager.class.path", String, none, Any, Medium, ReadOnly, Rejected(NO_TIERS),
        "The class path of the remote log metadata manager.";
    "remote.log.metadata.manager.impl.prefix", String, "rlmm.config.", NonEmpty, Medium, ReadOnly, Ignored(NO_TIERS),
        "The prefix of the settings passed to the remote log metadata manager.";
    "remote.log.metadata.manager.listener.name", String, none, NonEmpty, Medium, ReadOnly, Ignored(NO_TIERS),
        "The listener that the remote log metadata manager connects to.";
    "remote.log.reader.max.pending.tasks", Int, "100", AtLeast(1), Medium, ReadOnly, Ignored(NO_TIERS),
        "How many reads from remote storage may be queued.";
    "remote.log.reader.threads", Int, "10", AtLeast(1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How many threads read from remote storage.";
    "remote.log.storage.manager.class.name", String, none, NonEmpty, Medium, ReadOnly, Rejected(NO_TIERS),
        "The Java class that accesses remote storage.";
    "remote.log.storage.manager.class.path", String, none, Any, Medium, ReadOnly, Rejected(NO_TIERS),
        "The class path of the remote storage manager.";
    "remote.log.storage.manager.impl.prefix", String, "rsm.config.", NonEmpty, Medium, ReadOnly, Ignored(NO_TIERS),
        "The prefix of the settings passed to the remote storage manager.";
    "log.remote.copy.lag.bytes", Long, "0", AtLeast(-1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How many bytes of newer data must exist before a record is copied to remote storage \
         (Kafka 4.4).";
    "log.remote.copy.lag.ms", Long, "0", AtLeast(-1), Medium, ClusterWide, Ignored(NO_TIERS),
        "How long a record waits before it is copied to remote storage (Kafka 4.4).";
}
