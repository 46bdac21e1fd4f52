//! The maintenance thread's queries about its partitions. They cost nothing for a partition that
//! they do not concern, and never occupy a raft worker for long.

use super::log_dir_host::{LogDirHost, PartitionVisit};
use super::shared::SharedPartition;
use crate::cleanup_plan;
use millrace_common::append_times::AppendTimes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_metadata as metadata;
use millrace_partition::cleaner::LastProducerBatch;
use millrace_partition::{Partition, Positions};
use millrace_storage::seal::Checkpoint;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::channel;

/// The most groups that a raft worker visits before it returns to its other events.
pub(super) const MAX_GROUPS_PER_VISIT: usize = 2048;

/// A visit also ends once its groups have this many producers, which take about 2 ms to encode.
pub(super) const MAX_PRODUCERS_PER_VISIT: usize = 8192;

impl LogDirHost {
    /// Runs `query` on each group's worker, and waits for the results. Groups that are offline or
    /// whose worker is overloaded are left out.
    pub(super) fn query<T: Send + 'static>(
        &self,
        ids: &[RaftGroupId],
        query: impl Fn(RaftGroupId, &mut PartitionVisit<'_>) -> T + Clone + Send + 'static,
    ) -> Vec<T> {
        let mut results = Vec::new();
        let mut remaining = ids;
        while !remaining.is_empty() {
            let ids;
            (ids, remaining) = remaining.split_at(self.visit_length(remaining));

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

    /// Returns how many of the groups the next visit includes.
    pub(super) fn visit_length(&self, ids: &[RaftGroupId]) -> usize {
        let mut producers = 0;
        let has_room = |group: &&RaftGroupId| {
            let is_full = producers >= MAX_PRODUCERS_PER_VISIT;
            producers += self
                .find(**group)
                .map_or(0, |shared| shared.view.producer_count());
            !is_full
        };
        ids.iter()
            .take(MAX_GROUPS_PER_VISIT)
            .take_while(has_room)
            .count()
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

        let stored_base =
            |group: &RaftGroupId| Some((*group, self.log_dir.groups.base_end(*group)?));
        let base_ends = Arc::new(HashMap::<_, _>::from_iter(
            ids.iter().filter_map(stored_base),
        ));
        checkpoints.extend(self.query(&ids, move |group, visit| {
            checkpoint(group, visit, base_ends.get(&group).copied())
        }));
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

fn checkpoint(
    group: RaftGroupId,
    visit: &mut PartitionVisit<'_>,
    base_end: Option<Offset>,
) -> Checkpoint {
    let (state_machine, base) = visit
        .machine
        .checkpoint(base_end, Partition::MIN_PRODUCERS_FOR_BASE);
    Checkpoint {
        group,
        applied: visit.applied,
        conf_state: visit.conf_state.clone(),
        state_machine,
        base,
        aborted: visit.machine.recent_aborted().to_vec(),
    }
}
