//! Explains why reassignments do not advance. A partition's leader reports the broker that its
//! reassignment waits for, and the planner turns that into advice for the administrator.

use crate::Mobility;
use crate::model::{Model, PartitionModel};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::BrokerId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The replica without which a reassignment cannot take its next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReassignmentWait {
    pub broker: BrokerId,
    pub reason: WaitReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitReason {
    CatchingUp,
    Down,
    ShuttingDown,
    DiskUnhealthy,
    /// The broker is up, but its replica does not answer the leader.
    NotResponding,
    /// Repeated snapshot transfers bring the replica no closer to the leader.
    TransfersStalled,
}

/// A reassignment that cannot end until a broker recovers or an administrator acts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockedReassignment {
    /// The broker that it waits for, or `None` if the partition has no leader.
    pub broker: Option<BrokerId>,
    /// Names the partition, the cause and the way out.
    pub explanation: String,
}

impl ReassignmentWait {
    /// Returns false if the wait will end by itself.
    pub fn is_blocked(&self) -> bool {
        self.reason != WaitReason::CatchingUp
    }
}

pub(crate) fn blocked_reassignments(
    model: &Model<'_>,
) -> BTreeMap<RaftGroupId, BlockedReassignment> {
    model
        .partitions
        .iter()
        .filter(|partition| partition.current().is_reassigning())
        .filter_map(|partition| Some((partition.current().group, explain(partition)?)))
        .collect()
}

fn explain(partition: &PartitionModel<'_>) -> Option<BlockedReassignment> {
    let mut blocked = explain_wait(partition)?;
    if partition.topic.is_kept() {
        blocked.explanation = format!(
            "a reassignment of the deleted topic {} cannot end; start its brokers, or remove it \
             with `millracectl topic delete --purge`",
            partition.topic.name
        );
    }
    Some(blocked)
}

fn explain_wait(partition: &PartitionModel<'_>) -> Option<BlockedReassignment> {
    let name = format!("{}-{}", partition.topic.name, partition.index);
    if partition.mobility == Mobility::Offline {
        return Some(BlockedReassignment {
            broker: None,
            explanation: format!(
                "the reassignment of partition {name} waits for a leader; start the partition's \
                 brokers, or run an unclean election"
            ),
        });
    }

    let ReassignmentWait { broker, reason } = partition.wait?;
    let cause = match reason {
        WaitReason::CatchingUp => return None,
        WaitReason::TransfersStalled => "whose replica is not catching up; see the leader's log",
        WaitReason::Down => "which is down; start that broker",
        WaitReason::ShuttingDown => "which is shutting down; start that broker again",
        WaitReason::DiskUnhealthy => "which has a stalled or full disk; repair that disk",
        WaitReason::NotResponding => {
            "whose replica does not respond; check that broker's log and whether `millrace strays \
             list` shows a blocking stray there"
        }
    };
    let alternative = if partition.current().is_cancelled() {
        "assign the partition to other brokers"
    } else {
        "cancel the reassignment"
    };

    Some(BlockedReassignment {
        broker: Some(broker),
        explanation: format!(
            "the reassignment of partition {name} waits for broker {broker}, {cause}, or \
             {alternative}"
        ),
    })
}
