//! Broker settings for log directories, retention and compaction.

use super::reasons::{CLEANER, MOVES, SHARED_LOG, SYNCED, THREADS};
use super::settings;
use crate::setting::Support::{Ignored, Rejected, Supported};
use crate::setting::Validator::{Any, AtLeast, Between, BetweenOr, Items, OneOf, Within};

settings! {
    "log.dirs", List, none, Any, High, ReadOnly, Supported,
        "The directories that store records. Use one for each disk.";
    "log.dir", List, "/tmp/kafka-logs", Any, High, ReadOnly, Supported,
        "The directory that stores records if log.dirs is not set.";
    "cordoned.log.dirs", List, "", Any, Medium, PerBroker, Supported,
        "The log directories that receive no new replicas, or * for all. A broker whose \
         directories are all cordoned is not assigned any.";
    "log.dir.failure.timeout.ms", Long, "30000", AtLeast(1), Low, ReadOnly,
        Ignored("replicas in a failed log directory go offline immediately, and the broker keeps \
             running"),
        "How long a broker keeps running if it cannot report a failed log directory.";
    "message.max.bytes", Int, "1048588", AtLeast(0), High, ClusterWide, Supported,
        "The size limit for a record batch, as stored. A batch above 16 MiB is always rejected.";
    "compression.type", String, "producer", OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), High, ClusterWide, Supported,
        "How batches are compressed on disk: as the producer sent them, with a specific codec, or \
         not at all.";
    "compression.gzip.level", Int, "-1", BetweenOr(1, 9, -1), Medium, ClusterWide, Supported,
        "The gzip level used when the broker recompresses batches.";
    "compression.lz4.level", Int, "9", Between(1, 17), Medium, ClusterWide, Supported,
        "The lz4 level used when the broker recompresses batches.";
    "compression.zstd.level", Int, "3", Between(-131_072, 22), Medium, ClusterWide, Supported,
        "The zstd level used when the broker recompresses batches.";
    "min.insync.replicas", Int, "1", AtLeast(1), High, ClusterWide, Supported,
        "How many replicas must have a record before a write with acks=all is acknowledged. A \
         majority is always required.";
    "log.message.timestamp.type", String, "CreateTime", OneOf(&["CreateTime", "LogAppendTime"]), Medium, ClusterWide, Supported,
        "Whether records carry the producer's timestamp or the time at which the broker appended \
         them.";
    "log.message.timestamp.before.max.ms", Long, "9223372036854775807", AtLeast(0), Medium, ClusterWide, Supported,
        "How far a record's timestamp may be behind the broker's clock.";
    "log.message.timestamp.after.max.ms", Long, "3600000", AtLeast(0), Medium, ClusterWide, Supported,
        "How far a record's timestamp may be ahead of the broker's clock.";
    "log.cleanup.policy", List, "delete", Items(&["compact", "delete"]), Medium, ClusterWide, Supported,
        "How old records are removed: delete (by age and size), compact (by key), both, or \
         neither.";
    "log.retention.ms", Long, none, Any, High, ClusterWide, Supported,
        "How long records are kept. With -1, there is no time limit.";
    "log.retention.minutes", Int, none, Any, High, ReadOnly, Supported,
        "The retention time in minutes. It applies if log.retention.ms is not set.";
    "log.retention.hours", Int, "168", Any, High, ReadOnly, Supported,
        "The retention time in hours. It applies if neither log.retention.ms nor \
         log.retention.minutes is set.";
    "log.retention.bytes", Long, "-1", Any, High, ClusterWide, Supported,
        "How many bytes of each partition are kept. With -1, there is no size limit.";
    "log.retention.check.interval.ms", Long, "300000", AtLeast(1), Medium, ReadOnly, Supported,
        "How often the broker checks for records that are past their retention.";
    "log.segment.bytes", Int, "1073741824", AtLeast(1_048_576), High, ClusterWide, Supported,
        "How many bytes of a compacted partition's newest records are held back from compaction. \
         It also limits how far a partition exceeds its retention size.";
    "log.roll.ms", Long, none, Any, High, ClusterWide, Supported,
        "The longest time that a compacted partition's newest records are held back from \
         compaction. It also limits how long expired records stay readable.";
    "log.roll.hours", Int, "168", AtLeast(1), High, ReadOnly, Supported,
        "The equivalent of log.roll.ms in hours. It applies if log.roll.ms is not set.";
    "log.roll.jitter.ms", Long, none, Any, High, ClusterWide, Ignored(SHARED_LOG),
        "The largest random amount subtracted from log.roll.ms.";
    "log.roll.jitter.hours", Int, "0", AtLeast(0), High, ReadOnly, Ignored(SHARED_LOG),
        "The equivalent of log.roll.jitter.ms in hours. It applies if log.roll.jitter.ms is not \
         set.";
    "log.segment.delete.delay.ms", Long, "60000", AtLeast(0), High, ClusterWide, Ignored(SHARED_LOG),
        "How long a deleted segment file stays on disk.";
    "log.index.interval.bytes", Int, "4096", AtLeast(0), Medium, ClusterWide, Ignored(SHARED_LOG),
        "How many bytes of records lie between two entries of a partition's index.";
    "log.index.size.max.bytes", Int, "10485760", AtLeast(4), Medium, ClusterWide, Ignored(SHARED_LOG),
        "The size limit for a partition's index files.";
    "log.preallocate", Boolean, "false", Any, Medium, ClusterWide, Ignored(SHARED_LOG),
        "Whether a segment file is allocated at its full size when it is created.";
    "log.flush.interval.messages", Long, "9223372036854775807", AtLeast(1), High, ClusterWide, Ignored(SYNCED),
        "How many records may be written to a partition before it is synced to disk.";
    "log.flush.interval.ms", Long, none, Any, High, ClusterWide, Ignored(SYNCED),
        "How long records may stay in a partition before it is synced to disk.";
    "log.flush.scheduler.interval.ms", Long, "9223372036854775807", Any, High, ReadOnly, Ignored(SYNCED),
        "How often the broker checks for partitions that need to be synced.";
    "log.flush.offset.checkpoint.interval.ms", Int, "60000", AtLeast(0), High, ReadOnly, Ignored(SYNCED),
        "How often the recovery point of each log is saved.";
    "log.flush.start.offset.checkpoint.interval.ms", Int, "60000", AtLeast(0), High, ReadOnly, Ignored(SYNCED),
        "How often the start offset of each log is saved.";
    "log.initial.task.delay.ms", Long, "30000", AtLeast(0), Low, Internal, Supported,
        "The delay between startup and the first retention check, unless \
         log.retention.check.interval.ms is shorter.";
    "num.recovery.threads.per.data.dir", Int, "2", AtLeast(1), High, ClusterWide, Ignored(THREADS),
        "How many threads open and close each log directory.";
    "num.replica.alter.log.dirs.threads", Int, none, Any, High, ReadOnly, Ignored(MOVES),
        "How many threads move replicas between log directories.";
    "log.cleaner.enable", Boolean, "true", Any, Medium, ReadOnly,
        Rejected("compaction cannot be disabled globally; change cleanup.policy on the topics that \
             must not be compacted"),
        "Whether the broker runs compaction.";
    "log.cleaner.threads", Int, "1", AtLeast(0), Medium, ClusterWide, Ignored(THREADS),
        "How many threads run compaction.";
    "log.cleaner.backoff.ms", Long, "15000", AtLeast(0), Medium, ClusterWide, Supported,
        "How long compaction pauses when there is nothing to compact.";
    "log.cleaner.dedupe.buffer.size", Long, "134217728", Any, Medium, ClusterWide, Supported,
        "The memory for the key map in one round of compaction, at 24 bytes for each key. It is \
         limited to a quarter of millrace.memory.bytes, and divided among the log directories.";
    "log.cleaner.io.buffer.size", Int, "524288", AtLeast(0), Medium, ClusterWide, Ignored(CLEANER),
        "The buffer size for compaction's reads and writes.";
    "log.cleaner.io.buffer.load.factor", Double, "0.9", Any, Medium, ClusterWide, Supported,
        "How full compaction's key map may get. A value below 0.1 or above 0.95 counts as that limit.";
    "log.cleaner.io.max.bytes.per.second", Double, "1.7976931348623157E308", Any, Medium, ClusterWide, Supported,
        "The rate limit for compaction's reads and writes together. It is divided among the log \
         directories. Zero or less means no limit.";
    "log.cleaner.min.cleanable.ratio", Double, "0.5", Within(0.0, 1.0), Medium, ClusterWide, Supported,
        "The fraction of a log that must be uncompacted before compaction runs.";
    "log.cleaner.min.compaction.lag.ms", Long, "0", AtLeast(0), Medium, ClusterWide, Supported,
        "How long a new record is exempt from compaction.";
    "log.cleaner.max.compaction.lag.ms", Long, "9223372036854775807", AtLeast(1), Medium, ClusterWide, Supported,
        "The longest time that a record may wait for compaction.";
    "log.cleaner.delete.retention.ms", Long, "86400000", AtLeast(0), Medium, ClusterWide, Supported,
        "How long a tombstone stays readable in a compacted topic.";
}
