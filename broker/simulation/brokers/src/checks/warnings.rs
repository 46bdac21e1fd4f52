//! The warnings and errors that brokers may log. Any other fails the run, which is how a violated
//! `invariant!` and a replica that goes missing without a cause are detected.

use crate::faults::FaultKind;
use crate::plan::Plan;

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
    "truncating the torn tail of the log",
    // A crash while the log directory is created leaves an empty marker.
    "the log's end marker is invalid",
    // A replica has moved away and back without its broker noticing.
    "deleted the data of a replica that was replaced",
    // A paused broker finds that its last write has taken long.
    "log directory stalled or full",
    "slow request",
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
];

const DISK_LOST: &[&str] = &[
    "replicas were lost with their log directory",
    "cannot record lost replicas in the metadata",
    "broker rejoined with a new directory",
];

const DISK_FAILED: &[&str] = &[
    "injected sync failure",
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
];

const DATA_DAMAGED: &[&str] = &["corrupt"];

const BUCKET_UNREACHABLE: &[&str] = &["(unavailable)", "no response from"];

pub struct ExpectedWarnings {
    /// Parts of the messages, including their fields.
    fragments: Vec<&'static str>,
}

impl ExpectedWarnings {
    pub fn new(plan: &Plan) -> ExpectedWarnings {
        let mut fragments = BROKER_DOWN.to_vec();
        for fault in &plan.faults {
            fragments.extend(match fault {
                FaultKind::LostDisk => DISK_LOST,
                FaultKind::FailingDisk => DISK_FAILED,
                FaultKind::FullDisk => DISK_FULL,
                FaultKind::DamagedBlock => DATA_DAMAGED,
                FaultKind::BucketOutage => BUCKET_UNREACHABLE,
                _ => &[],
            });
        }
        ExpectedWarnings { fragments }
    }

    pub fn includes(&self, warning: &str) -> bool {
        self.fragments
            .iter()
            .any(|fragment| warning.contains(fragment))
    }
}
