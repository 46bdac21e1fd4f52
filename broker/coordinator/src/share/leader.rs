//! The partition leader's side of a coordinator's requests for delivery state.

use super::Outcomes;
use super::rpc::RequestBatch;
use crate::GroupCoordinators;
use crate::peers::RPC_TIMEOUT;
use futures_util::future::join_all;
use millrace_common::ids::Offset;
use millrace_common::metrics::Limit;
use millrace_group::share::{ShareProgress, StateAction, StateChange, StateOutcome, StateRequest};
use millrace_partition::PartitionRejection;
use millrace_raft::RaftError;
use millrace_replica::{AppendError, PartitionHandle};
use millrace_share::{ShareChange, ShareCommand, ShareRejection};

impl GroupCoordinators {
    pub(super) async fn execute_batch(&self, batch: &RequestBatch) -> Outcomes {
        let executions = batch
            .requests
            .iter()
            .map(|&request| self.execute(batch, request));
        join_all(executions).await.into_iter().flatten().collect()
    }

    /// Returns `None` if this broker does not lead the partition, or the outcome is unknown.
    async fn execute(
        &self,
        batch: &RequestBatch,
        request: StateRequest,
    ) -> Option<(StateRequest, StateOutcome)> {
        let hosted = self.replicas.hosted();
        let topic = hosted.stored_topic(&request.partition.topic)?;
        let handle = topic.partition(request.partition.index)?;
        // A partition that is being restored does not have the records at its start offsets yet.
        let is_restoring = topic.topic.is_restoring(request.partition.index);
        if is_restoring || !handle.positions().is_serving_leader() {
            return None;
        }
        let Some(change) = request.change else {
            return Some((request, read(handle, &batch.group)));
        };

        // Leave time for the response, so that one slow partition does not fail the others.
        let applied = tokio::time::timeout(RPC_TIMEOUT * 3 / 4, apply(handle, batch, change));
        let outcome = applied.await.ok()??;
        if outcome == StateOutcome::TooManyGroups {
            let partition = request.partition.index;
            let reason = format_args!("{}-{partition} has too many share groups", topic.topic.name);
            let group = format_args!("group {}", batch.group);
            self.refusals
                .record(Limit::PartitionShareGroups, group, reason);
        }
        Some((request, outcome))
    }
}

fn read(handle: &PartitionHandle, group: &str) -> StateOutcome {
    let Some(state) = handle.view().share_state(group) else {
        return StateOutcome::Missing;
    };
    let positions = handle.positions();
    let summary = state.summary(positions.log_start, positions.high_watermark);
    StateOutcome::Found(summary.map(|summary| ShareProgress {
        start_offset: summary.start.0,
        leader_epoch: positions.leader_epoch(),
        lag: u64::try_from(summary.lag).unwrap_or(0),
        redeliveries: u64::try_from(summary.redeliveries).unwrap_or(0),
    }))
}

async fn apply(
    handle: &PartitionHandle,
    batch: &RequestBatch,
    change: StateChange,
) -> Option<StateOutcome> {
    let stored_epoch = || Some(handle.view().share_state(&batch.group)?.state_epoch);
    let share_change = match change.action {
        // A coordinator that has lost its own records must not undo the group's acknowledgements.
        StateAction::Initialize(_) if stored_epoch().is_some() => {
            handle.confirm_leadership().await.ok()?;
            return Some(StateOutcome::Applied);
        }
        StateAction::Initialize(start) | StateAction::Reset(start) => ShareChange::Initialize {
            start: start.map(Offset),
            tenant: batch.tenant.clone(),
        },
        StateAction::Delete => ShareChange::Delete,
    };

    let command = ShareCommand {
        group: batch.group.clone(),
        state_epoch: change.epoch,
        change: share_change,
    };
    match handle.submit_share(command).await {
        Ok(()) => Some(StateOutcome::Applied),
        Err(AppendError::Failed(RaftError::Rejected(PartitionRejection::Share(rejection)))) => {
            match rejection {
                ShareRejection::Fenced => {
                    stored_epoch().map(|epoch| StateOutcome::Fenced { epoch })
                }
                ShareRejection::TooManyGroups => Some(StateOutcome::TooManyGroups),
            }
        }
        Err(_) => None,
    }
}
