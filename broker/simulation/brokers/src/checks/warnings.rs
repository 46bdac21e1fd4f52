//! The warnings and errors that brokers may log. Any other fails the run, which is how a violated
//! `invariant!` and a replica that goes missing without a cause are detected.

use crate::faults::FaultKind;
use crate::plan::BrokerId;
use parking_lot::Mutex;

/// Every run has brokers that start, stop and lose contact, also in the middle of their work.
const BROKER_DOWN: &[&str] = &[
    "broker disconnected",
    "cannot reach broker",
    "inbound connection from broker failed",
    "outbound connection to broker closed",
    "closing inter-broker connection after a failed handshake",
    "suppressed log lines about peer connections",
    "waiting for all initial controllers",
    "waiting for the metadata quorum to elect a leader",
    "join request rejected; retrying",
    "cannot start: no active controller",
    "cannot send the metadata snapshot; retrying",
    "cannot change the metadata quorum's voters",
    "leaders stepped down because a majority of their replicas did not respond",
    "cannot campaign at term",
    "controlled shutdown timed out",
    // A request that waits for the controller outlasts the shutdown.
    "the log directories are still in use",
    "truncating the torn tail of the log",
    // A crash while the log directory is created leaves an empty marker.
    "the log's end marker is invalid",
    // A replica has moved away and back without its broker noticing.
    "deleted the data of a replica that was replaced",
    "slow request",
    "stale_metadata",
    "this broker's metadata is stale",
    "failed to create __",
    "failed to load a coordinator: the high watermark did not reach the log end",
    "failed to append coordinator records",
    "cannot write transaction markers to all partitions",
    "timed out waiting for replicas to be created or deleted",
    "cannot record created replicas in the metadata",
    "cannot record the completion of a reassignment",
    "cannot move all replicas off a draining or dead broker",
    "reassignments are blocked",
    "snapshot transfer to a follower failed",
    "follower is not catching up",
    "topic has replication factor 2",
    "broker rejoined with a new directory",
    "tiered storage: the restore point of",
];

const DISK_LOST: &[&str] = &[
    "replicas were lost with their log directory",
    "cannot record lost replicas in the metadata",
];

const DISK_FAILED: &[&str] = &[
    "injected sync failure",
    "log directory stalled or full",
    "the log rejects writes after an earlier I/O failure",
    "is offline, and the broker cannot run without it",
    // A new broker cannot tell whether the directory that has failed is empty.
    "the metadata is missing, but partitions exist",
    "replica is offline: its data is not in any directory that could be opened",
];

const DISK_FULL: &[&str] = &[
    "disk is nearly full",
    "disk is full",
    "need more disk space",
    "no storage space",
    "rewriting a run needs",
    "for the copy plus a reserve of",
    "the disk is too full to copy the records that are kept",
    "log directory stalled or full",
];

/// A paused broker also finds that its last write has taken long.
const BROKER_SLOW: &[&str] = &[
    "log directory stalled or full",
    "log directory is not responding",
    // A replica was deleted while the read of its records for sealing hung.
    "was released",
    // A stalled directory puts off the creation of a joining replica, which is then retried.
    "timed out waiting for pending log writes",
    "broker is sick",
    "broker has demoted itself",
];

/// Two nodes that disagree cannot tell whose clock is wrong, and links have two ends.
const OTHERS_AFFECTED: &[&str] = &["wrong_clock", "slow_links"];

const DATA_DAMAGED: &[&str] = &[
    "corrupt",
    "found damaged records",
    "cannot repair damaged records",
    "taking a damaged file out of RocksDB",
];

const BUCKET_UNREACHABLE: &[&str] = &["(unavailable)", "no response from"];

/// The further warnings that each broker may log, because of the faults that have struck it.
static EXPECTED: Mutex<Vec<(BrokerId, &[&str])>> = Mutex::new(Vec::new());

/// Allows `broker` to log the warnings that the fault explains, from now on.
pub fn expect_for(fault: FaultKind, broker: BrokerId) {
    let fragments = match fault {
        FaultKind::LostDisk => DISK_LOST,
        FaultKind::FailingDisk => DISK_FAILED,
        FaultKind::FullDisk => DISK_FULL,
        FaultKind::SlowDisk
        | FaultKind::HungDisk
        | FaultKind::HungReads
        | FaultKind::Pause
        | FaultKind::Starved
        | FaultKind::RepeatedPauses => BROKER_SLOW,
        FaultKind::DamagedBlock | FaultKind::DamagedLog => DATA_DAMAGED,
        FaultKind::BucketOutage => BUCKET_UNREACHABLE,
        _ => return,
    };
    EXPECTED.lock().push((broker, fragments));
}

/// `warning` is the message together with its fields.
pub fn is_expected(broker: BrokerId, warning: &str) -> bool {
    let matches = |fragments: &[&str]| fragments.iter().any(|fragment| warning.contains(fragment));
    let explains =
        |(struck, fragments): &(BrokerId, &[&str])| *struck == broker && matches(fragments);

    let is_common = matches(BROKER_DOWN) || matches(OTHERS_AFFECTED);
    !warning.contains("invariant") && (is_common || EXPECTED.lock().iter().any(explains))
}
