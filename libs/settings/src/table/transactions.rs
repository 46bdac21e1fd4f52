//! Transactions and idempotent producers.

use super::reasons::{COORDINATOR_LOG, RETRIES};
use super::settings;
use crate::setting::Support::{Ignored, Rejected, Supported};
use crate::setting::Validator::{Any, AtLeast};

settings! {
    "transactional.id.expiration.ms", Int, "604800000", AtLeast(1), High, ReadOnly, Supported,
        "How long an unused transactional ID is kept.";
    "transaction.max.timeout.ms", Int, "900000", AtLeast(1), High, ReadOnly, Supported,
        "The longest transaction timeout that a producer may request.";
    "transaction.abort.timed.out.transaction.cleanup.interval.ms", Int, "10000", AtLeast(1), Low, ReadOnly, Supported,
        "How often the coordinator checks for transactions that have timed out.";
    "transaction.remove.expired.transaction.cleanup.interval.ms", Int, "3600000", AtLeast(1), Low, ReadOnly, Supported,
        "How often the coordinator checks for expired transactional IDs.";
    "transaction.partition.verification.enable", Boolean, "true", Any, Low, ClusterWide,
        Ignored("a transactional write is always checked against its transaction"),
        "Whether a leader verifies a transactional write with the coordinator before it accepts \
         the write.";
    "transaction.two.phase.commit.enable", Boolean, "false", Any, Low, ReadOnly,
        Rejected("only the producer can complete its transactions; leave this set to false"),
        "Whether an external coordinator may decide the outcome of a producer's transaction.";
    "transaction.state.log.num.partitions", Int, "50", AtLeast(1), High, ReadOnly, Supported,
        "The partition count of __transaction_state. It cannot change once the topic exists.";
    "transaction.state.log.replication.factor", Short, "3", AtLeast(1), High, ReadOnly, Supported,
        "The replication factor of __transaction_state. The topic has fewer replicas while there \
         are too few brokers.";
    "transaction.state.log.min.isr", Int, "2", AtLeast(1), High, ReadOnly, Supported,
        "How many in-sync replicas a write to __transaction_state requires.";
    "transaction.state.log.segment.bytes", Int, "104857600", AtLeast(1), High, ReadOnly, Supported,
        "The segment.bytes with which __transaction_state is created, but at least 1 MiB. A \
         coordinator that takes over reads up to this much that is not compacted yet.";
    "transaction.state.log.load.buffer.size", Int, "5242880", AtLeast(1), High, ReadOnly, Ignored(COORDINATOR_LOG),
        "How many bytes a transaction coordinator reads at a time when it loads its log.";
    "add.partitions.to.txn.retry.backoff.ms", Int, "20", AtLeast(1), High, ReadOnly, Ignored(RETRIES),
        "The initial backoff before the broker retries adding a partition to a transaction.";
    "add.partitions.to.txn.retry.backoff.max.ms", Int, "100", AtLeast(0), High, ReadOnly, Ignored(RETRIES),
        "How long the broker keeps trying to add a partition to a transaction.";
    "producer.id.expiration.ms", Int, "86400000", AtLeast(1), Low, ClusterWide, Supported,
        "How long the sequence numbers of an idle producer are kept.";
    "producer.id.expiration.check.interval.ms", Int, "600000", AtLeast(1), Low, Internal, Supported,
        "How often the broker checks for expired producer IDs.";
}
