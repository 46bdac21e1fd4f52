//! Settings for the metadata quorum. Brokers store the metadata themselves, so most of Kafka's
//! controller settings have no effect.

use super::reasons::METADATA;
use super::settings;
use crate::setting::Support::{Ignored, Supported};
use crate::setting::Validator::{Any, AtLeast};

settings! {
    "controller.quorum.voters", List, "", Any, High, ReadOnly, Supported,
        "The initial voters of the metadata quorum, as id@host:port. Use the same list on every \
         broker.";
    "controller.quorum.bootstrap.servers", List, "", Any, High, ReadOnly, Supported,
        "Addresses, as host:port, that a broker contacts to discover the metadata quorum.";
    "controller.quorum.auto.join.enable", Boolean, "false", Any, Low, ReadOnly, Ignored("the \
         cluster chooses its voters automatically, and a voter that was removed manually stays \
         removed"),
        "Whether a new controller adds itself to the voters.";
    "controller.quorum.append.linger.ms", Int, "25", AtLeast(0), Medium, ReadOnly, Ignored(METADATA),
        "How long the active controller batches metadata changes before it writes them.";
    "controller.quorum.election.backoff.max.ms", Int, "1000", AtLeast(0), High, ReadOnly, Ignored(METADATA),
        "The longest backoff between two elections.";
    "controller.quorum.election.timeout.ms", Int, "1000", AtLeast(0), High, ReadOnly, Ignored(METADATA),
        "How long a candidate waits for votes.";
    "controller.quorum.fetch.max.bytes", Int, "1048576", AtLeast(1), Low, ReadOnly, Ignored(METADATA),
        "How many bytes a controller fetches in one request.";
    "controller.quorum.fetch.snapshot.max.bytes", Int, "1048576", AtLeast(1), Low, ReadOnly, Ignored(METADATA),
        "How many bytes of a snapshot a controller fetches in one request.";
    "controller.quorum.fetch.timeout.ms", Int, "2000", AtLeast(0), High, ReadOnly, Ignored(METADATA),
        "How long a follower waits for the leader before it starts an election.";
    "controller.quorum.request.timeout.ms", Int, "2000", AtLeast(0), Medium, ReadOnly, Ignored(METADATA),
        "How long a controller waits for a response.";
    "controller.quorum.retry.backoff.ms", Int, "20", AtLeast(0), Low, ReadOnly, Ignored(METADATA),
        "How long a controller waits before it retries a request.";
    "controller.socket.timeout.ms", Int, "30000", Any, Medium, ReadOnly, Ignored(METADATA),
        "How long a broker waits for a response from the controller.";
    "controller.performance.always.log.threshold.ms", Long, "2000", AtLeast(0), Medium, Internal, Ignored(METADATA),
        "Controller events that take longer than this are always logged.";
    "controller.performance.sample.period.ms", Long, "60000", AtLeast(100), Medium, Internal, Ignored(METADATA),
        "How often the controller logs its slowest events.";
    "metadata.log.dir", String, none, Any, High, ReadOnly, Ignored("the metadata is stored in the \
         first directory of log.dirs"),
        "The directory that stores the metadata log. On a dedicated controller, or without \
         log.dirs, any value other than the first log directory is rejected.";
    "metadata.log.max.record.bytes.between.snapshots", Long, "20971520", AtLeast(1), High, ReadOnly, Ignored(METADATA),
        "How many bytes the metadata log may grow by before a snapshot is taken.";
    "metadata.log.max.snapshot.interval.ms", Long, "3600000", AtLeast(0), High, ReadOnly, Ignored(METADATA),
        "The longest time between two metadata snapshots.";
    "metadata.log.segment.bytes", Int, "1073741824", AtLeast(8_388_608), High, ReadOnly, Ignored(METADATA),
        "The segment size of the metadata log.";
    "metadata.log.segment.ms", Long, "604800000", Any, High, ReadOnly, Ignored(METADATA),
        "How long a segment of the metadata log accepts records.";
    "metadata.max.idle.interval.ms", Int, "500", AtLeast(0), Low, ReadOnly, Ignored(METADATA),
        "How often an idle controller writes a no-op record.";
    "metadata.max.retention.bytes", Long, "104857600", Any, High, ReadOnly, Ignored(METADATA),
        "How many bytes of the metadata log are kept.";
    "metadata.max.retention.ms", Long, "604800000", Any, High, ReadOnly, Ignored(METADATA),
        "How long the metadata log is kept.";
    "internal.metadata.delete.delay.millis", Long, "60000", Any, Low, Internal, Ignored(METADATA),
        "How long a deleted metadata file stays on disk.";
    "internal.metadata.log.segment.bytes", Int, none, Any, Low, Internal, Ignored(METADATA),
        "The segment size of the metadata log, for use in tests.";
    "internal.metadata.max.batch.size.in.bytes", Int, "8388608", Any, Low, Internal, Ignored(METADATA),
        "The size limit for a batch in the metadata log.";
}
