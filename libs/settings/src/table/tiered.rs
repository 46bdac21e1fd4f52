//! Tiered storage.

use super::reasons::{REMOTE_MANIFEST, REMOTE_PLUGIN, REMOTE_RATE, REMOTE_TASKS};
use super::settings;
use crate::setting::Support::{Ignored, Rejected, Supported};
use crate::setting::Validator::{Any, AtLeast, NonEmpty, Within};

settings! {
    "remote.log.storage.system.enable", Boolean, "false", Any, Medium, ReadOnly, Supported,
        "Whether old records can move to remote storage.";
    "millrace.remote.storage.url", String, none, NonEmpty, High, ReadOnly, Supported,
        "The bucket for tiered storage, with an optional path: s3://bucket/path, gs://bucket/path, \
         az://container/path, or file:///path for a single machine. It must be the same on all \
         nodes. The credentials come from the environment.";
    "millrace.remote.storage.endpoint", String, none, NonEmpty, Medium, ReadOnly, Supported,
        "The HTTP or HTTPS address of an S3-compatible or Azure-compatible store.";
    "millrace.remote.storage.region", String, none, NonEmpty, Medium, ReadOnly, Supported,
        "The region of an S3 bucket. Without it, AWS_REGION applies, or else us-east-1.";
    "millrace.remote.storage.delete.delay.ms", Long, "3600000", AtLeast(0), Medium, ReadOnly, Supported,
        "How long the objects of a deleted topic stay in the bucket. Until then, the topic can be \
         restored. A new leader also waits this long before it looks again for objects that the \
         previous leader left behind.";
    "millrace.remote.storage.backup.topics", List, "", Any, High, ClusterWide, Supported,
        "The topics that restore points include in addition to the tiered ones. A * stands for any \
         text, so * alone backs up every topic.";
    "millrace.remote.storage.backup.interval.ms", Long, "600000", AtLeast(1), Medium, ClusterWide, Supported,
        "How often a restore point is taken.";
    "millrace.remote.storage.backup.window.ms", Long, "0", AtLeast(0), High, ClusterWide, Supported,
        "How far back a restore can go. Restore points, and the records that they need, stay in \
         the bucket for this long, and for at least one interval. The newest point always stays.";
    "millrace.remote.storage.schema.topics", List, "_schemas", Any, Low, ReadOnly, Supported,
        "The compacted topics of schema registries. They are copied whole to the bucket whenever \
         they change, and a cluster is restored with their newest copy, so that no schema ID is \
         used twice.";
    "millrace.remote.storage.restore.cluster", String, none, NonEmpty, Medium, ReadOnly, Supported,
        "The ID of a cluster to restore from the bucket when this cluster first starts. The \
         brokers serve no clients until its topics and ACLs exist.";
    "millrace.remote.storage.restore.at", String, none, NonEmpty, Medium, ReadOnly, Supported,
        "The time to restore the cluster to, such as 2027-01-31T12:00:00Z. The last restore point \
         up to then is used, and by default the newest. With newest-records, each partition gets \
         its newest records instead, and transactions can be restored in part.";
    "millrace.remote.storage.restore.url", String, none, NonEmpty, Low, ReadOnly, Supported,
        "The millrace.remote.storage.url of the cluster to restore, if it differs from this \
         cluster's.";
    "millrace.remote.storage.restore.take.over", Boolean, "false", Any, Low, ReadOnly, Supported,
        "Whether the restore takes over the objects of a cluster that is gone for good, instead \
         of copying them. Retention in this cluster then deletes them.";
    "log.local.retention.bytes", Long, "-2", AtLeast(-2), Medium, ClusterWide, Supported,
        "How many bytes of a tiered partition stay on the broker. With -2, log.retention.bytes \
         applies.";
    "log.local.retention.ms", Long, "-2", AtLeast(-2), Medium, ClusterWide, Supported,
        "How long records of a tiered partition stay on the broker. With -2, log.retention.ms \
         applies.";
    "follower.fetch.last.tiered.offset.enable", Boolean, "false", Any, Medium, ClusterWide, Supported,
        "Whether a new replica starts after the last offset in remote storage.";
    "remote.fetch.max.wait.ms", Int, "500", AtLeast(1), Medium, ClusterWide, Supported,
        "How long a fetch waits for remote storage.";
    "remote.list.offsets.request.timeout.ms", Long, "30000", AtLeast(1), Medium, ClusterWide, Supported,
        "How long an offset lookup waits for remote storage.";
    "remote.log.index.file.cache.total.size.bytes", Long, "1073741824", AtLeast(1), Low, ClusterWide, Ignored(REMOTE_TASKS),
        "The disk space for caching indexes from remote storage.";
    "remote.log.index.file.cache.ttl.ms", Long, "900000", AtLeast(-1), Low, Internal, Ignored(REMOTE_TASKS),
        "How long an unused remote index stays cached.";
    "remote.log.manager.copier.thread.pool.size", Int, "10", AtLeast(1), Medium, ClusterWide, Ignored(REMOTE_TASKS),
        "How many threads copy segments to remote storage.";
    "remote.log.manager.copy.max.bytes.per.second", Long, "9223372036854775807", AtLeast(1), Medium, ClusterWide, Supported,
        "The rate limit for copying to remote storage.";
    "remote.log.manager.copy.quota.window.num", Int, "11", AtLeast(1), Medium, ReadOnly, Ignored(REMOTE_RATE),
        "How many samples are used to measure the remote copy rate.";
    "remote.log.manager.copy.quota.window.size.seconds", Int, "1", AtLeast(1), Medium, ReadOnly, Ignored(REMOTE_RATE),
        "How long each sample of the remote copy rate lasts.";
    "remote.log.manager.expiration.thread.pool.size", Int, "10", AtLeast(1), Medium, ClusterWide, Ignored(REMOTE_TASKS),
        "How many threads delete expired segments from remote storage.";
    "remote.log.manager.fetch.max.bytes.per.second", Long, "9223372036854775807", AtLeast(1), Medium, ClusterWide, Supported,
        "The rate limit for reading from remote storage.";
    "remote.log.manager.fetch.quota.window.num", Int, "11", AtLeast(1), Medium, ReadOnly, Ignored(REMOTE_RATE),
        "How many samples are used to measure the remote read rate.";
    "remote.log.manager.fetch.quota.window.size.seconds", Int, "1", AtLeast(1), Medium, ReadOnly, Ignored(REMOTE_RATE),
        "How long each sample of the remote read rate lasts.";
    "remote.log.manager.follower.thread.pool.size", Int, "2", AtLeast(1), Medium, ClusterWide, Ignored(REMOTE_MANIFEST),
        "How many threads track, on followers, what the leader has copied to remote storage.";
    "remote.log.manager.task.interval.ms", Long, "30000", AtLeast(1), Low, ReadOnly, Supported,
        "How often a broker checks its partitions for uploads and deletions, and checks its access \
         to the bucket.";
    "remote.log.manager.task.retry.backoff.max.ms", Long, "30000", AtLeast(1), Low, Internal, Ignored(REMOTE_TASKS),
        "The longest backoff after a remote storage failure.";
    "remote.log.manager.task.retry.backoff.ms", Long, "500", AtLeast(1), Low, Internal, Ignored(REMOTE_TASKS),
        "The initial backoff after a remote storage failure.";
    "remote.log.manager.task.retry.jitter", Double, "0.2", Within(0.0, 0.5), Low, Internal, Ignored(REMOTE_TASKS),
        "The random variation applied to the backoff after a remote storage failure.";
    "remote.log.manager.thread.pool.size", Int, "2", AtLeast(1), Medium, ReadOnly, Ignored(REMOTE_TASKS),
        "How many threads run remote storage tasks.";
    "remote.log.metadata.custom.metadata.max.bytes", Int, "128", AtLeast(0), Low, ReadOnly, Ignored(REMOTE_MANIFEST),
        "The size limit for the custom metadata that a plugin stores with a segment.";
    "remote.log.metadata.manager.class.name", String, "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager", NonEmpty, Medium, ReadOnly, Rejected(REMOTE_PLUGIN),
        "The Java class that tracks remote segments.";
    "remote.log.metadata.manager.class.path", String, none, Any, Medium, ReadOnly, Rejected(REMOTE_PLUGIN),
        "The class path of the remote log metadata manager.";
    "remote.log.metadata.manager.impl.prefix", String, "rlmm.config.", NonEmpty, Medium, ReadOnly, Ignored(REMOTE_MANIFEST),
        "The prefix of the settings passed to the remote log metadata manager.";
    "remote.log.metadata.manager.listener.name", String, none, NonEmpty, Medium, ReadOnly, Ignored(REMOTE_MANIFEST),
        "The listener that the remote log metadata manager connects to.";
    "remote.log.reader.max.pending.tasks", Int, "100", AtLeast(1), Medium, ReadOnly, Supported,
        "How many downloads from remote storage may be running or queued.";
    "remote.log.reader.threads", Int, "10", AtLeast(1), Medium, ClusterWide, Ignored(REMOTE_TASKS),
        "How many threads read from remote storage.";
    "remote.log.storage.manager.class.name", String, none, NonEmpty, Medium, ReadOnly, Rejected(REMOTE_PLUGIN),
        "The Java class that accesses remote storage.";
    "remote.log.storage.manager.class.path", String, none, Any, Medium, ReadOnly, Rejected(REMOTE_PLUGIN),
        "The class path of the remote storage manager.";
    "remote.log.storage.manager.impl.prefix", String, "rsm.config.", NonEmpty, Medium, ReadOnly, Ignored(REMOTE_MANIFEST),
        "The prefix of the settings passed to the remote storage manager.";
    "log.remote.copy.lag.bytes", Long, "-1", AtLeast(-1), Medium, ClusterWide, Supported,
        "How many bytes of newer data must exist before a record is copied to remote storage \
         (Kafka 4.4).";
    "log.remote.copy.lag.ms", Long, "0", AtLeast(-1), Medium, ClusterWide, Supported,
        "How long a record waits before it is copied to remote storage (Kafka 4.4).";
}
