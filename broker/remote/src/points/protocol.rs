//! The messages with which the active controller takes a restore point.

use super::catalog::KeptNames;
use millrace_common::ports::{RaftGroupId, Term};
use millrace_rpc::{Request, kinds};
use millrace_tiered::PartitionBackup;
use serde::{Deserialize, Serialize};

/// The most entries in a list of a response, which travels on the urgent lane.
pub(super) const REPLICAS_PER_PAGE: usize = 2_000;
pub(super) const UPLOADS_PER_PAGE: usize = 250;
pub(super) const MAX_NAMED_COMMITS: usize = 10;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct StepRequest {
    /// A random number that identifies one attempt to take a point.
    pub(super) attempt: u64,
    pub(super) step: Step,
}

impl Request for StepRequest {
    const KIND: u16 = kinds::RESTORE_POINT_STEP;
    type Response = Result<StepResponse, String>;
}

/// The steps of an attempt, in their order.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Step {
    /// Notes the log starts and the start offsets of the share groups, and holds off removals.
    Begin(KeptNames),
    /// Pauses the decisions to commit, and waits for the markers of earlier ones.
    PauseCommits,
    TakeOffsets,
    TakeEnds,
    ResumeCommits,
    /// Returns a page of the replicas as `TakeEnds` found them, after skipping this many.
    ListReplicas {
        skip: usize,
    },
    /// Starts the uploads, and returns a page of their results, after skipping this many.
    Upload {
        skip: usize,
    },
    /// Ends the attempt, whether or not it has succeeded.
    End(KeptNames),
}

/// Each step fills only its own field.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StepResponse {
    /// `Begin`: whether the broker leads a partition that matters to the point.
    pub(super) is_leader: bool,
    /// `PauseCommits`: some of the transactional IDs whose commits lack markers.
    pub(super) unmarked_commits: Vec<String>,
    /// `ResumeCommits`: the partitions of `__transaction_state` that have decided no commit.
    pub(super) paused_coordinators: Vec<RaftGroupId>,
    pub(super) replicas: Vec<ReplicaReport>,
    pub(super) uploads: Vec<UploadResult>,
}

/// The state of one replica at the step `TakeEnds`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct ReplicaReport {
    pub group: RaftGroupId,
    pub term: Term,
    /// Whether the replica was a serving leader, and has taken the partition's offsets.
    pub has_cut: bool,
    pub has_records: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct UploadResult {
    pub group: RaftGroupId,
    pub backup: Result<PartitionBackup, String>,
}
