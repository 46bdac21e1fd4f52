//! The maintenance thread's queries about its partitions. They cost nothing for a partition that
//! they do not concern, and never occupy a raft worker for long.

use super::log_dir_host::{LogDirHost, PartitionVisit};
use super::shared::SharedPartition;
use crate::cleanup_plan;
use millrace_common::append_times::AppendTimes;
use millrace_common::ports::RaftGroupId;
use millrace_metadata as metadata;
use millrace_partition::Positions;
use millrace_partition::cleaner::LastProducerBatch;
use millrace_storage::seal::Checkpoint;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::channel;

/// The most groups that a raft worker visits before it returns to its other events.
pub(super) const MAX_GROUPS_PER_VISIT: usize = 2048;

impl LogDirHost {
    /// Runs `query` on each group's worker, and waits for the results. Groups that are offline or
    /// whose worker is overloaded are left out.
    pub(super) fn query<T: Send + 'static>(
        &self,
        ids: &[RaftGroupId],
        query: impl Fn(RaftGroupId, &mut PartitionVisit<'_>) -> T + Clone + Send + 'static,
    ) -> Vec<T> {
        let mut results = Vec::new();
        for ids in ids.chunks(MAX_GROUPS_PER_VISIT) {
            let (sender, receiver) = channel();
            let query = query.clone();
            self.visit(ids.to_vec(), move |group, visit| {
                let _ = sender.send(query(group, visit));
            });
            // The iterator ends when the workers have dropped the closures.
            results.extend(receiver);
        }
        results
    }

    /// Returns a checkpoint of each group's state machine. Groups whose worker is overloaded are
    /// left out.
    pub(super) fn checkpoints(&self, mut ids: Vec<RaftGroupId>) -> Vec<Checkpoint> {
        let mut checkpoints = Vec::new();
        ids.retain(|group| {
            let Some(checkpoint) = self.checkpoint_if_stopped(*group) else {
                return true;
            };
            checkpoints.push(checkpoint);
            false
        });
        if let (Some(metadata), true) = (&self.metadata, ids.contains(&metadata::GROUP)) {
            let (sender, receiver) = channel();
            metadata.checkpoint(sender);
            checkpoints.extend(receiver);
        }
        checkpoints.extend(self.query(&ids, checkpoint).into_iter().flatten());
        checkpoints
    }

    /// Returns each partition's offsets and append times as of the same entry.
    pub(super) fn cleanup_states(
        &self,
        partitions: &[Arc<SharedPartition>],
    ) -> HashMap<RaftGroupId, (Positions, AppendTimes)> {
        let ids = Vec::from_iter(partitions.iter().map(|shared| shared.group));
        let states = self.query(&ids, |group, visit| {
            let positions = visit.machine.view().positions();
            (group, (positions, visit.machine.append_times().clone()))
        });
        states.into_iter().collect()
    }

    /// Returns the last batch of each active producer, which compaction must keep. Returns `None`
    /// if the replica is offline or its worker is overloaded.
    pub(super) fn last_producer_batches(
        &self,
        group: RaftGroupId,
    ) -> Option<HashMap<i64, LastProducerBatch>> {
        let batches = self.query(&[group], |_, visit| visit.machine.last_producer_batches());
        batches.into_iter().next().map(HashMap::from_iter)
    }

    /// Must be called after a partition was registered or its configuration was replaced.
    pub(super) fn note_cleanup_policy(&self, shared: &SharedPartition) {
        if is_compacted(shared) {
            self.compacted.lock().insert(shared.group);
        }
        self.update_run_limits(shared);
    }

    pub(super) fn update_run_limits(&self, shared: &SharedPartition) {
        if let Ok(group) = self.log_dir.groups.get(shared.group) {
            let positions = shared.view.positions();
            group.set_limits(cleanup_plan::run_limits(&shared.config.read(), positions));
        }
    }

    /// Returns the partitions that have log compaction enabled.
    pub(super) fn compacted_partitions(&self) -> Vec<Arc<SharedPartition>> {
        let mut partitions = Vec::new();
        self.compacted.lock().retain(|group| {
            let Some(shared) = self.find(*group).filter(|shared| is_compacted(shared)) else {
                return false;
            };
            partitions.push(shared);
            true
        });
        partitions
    }
}

fn is_compacted(shared: &SharedPartition) -> bool {
    shared.config.read().cleanup_policy.is_compact()
}

fn checkpoint(group: RaftGroupId, visit: &mut PartitionVisit<'_>) -> Option<Checkpoint> {
    let state_machine = visit
        .machine_snapshot()
        .inspect_err(|error| tracing::error!(%group, %error, "cannot take a checkpoint"))
        .ok()?;
    Some(Checkpoint {
        group,
        applied: visit.applied,
        conf_state: visit.conf_state.clone(),
        state_machine,
        aborted: visit.machine.recent_aborted().to_vec(),
    })
}
