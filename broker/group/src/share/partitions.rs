//! The partitions in which a group has delivery state, and the pending changes of that state.
//!
//! A change is committed to the coordinator's log before it is sent, and stays pending until the
//! partition's leader confirms it. A new coordinator therefore finishes it. A later change replaces
//! a pending one, and its higher state epoch fences requests that are still in flight.

use super::{PartitionId, ShareGroup, StateAction, StateChange, StateOutcome, StateRequest};
use crate::catalog::TopicInfo;
use crate::effects::Effects;
use crate::{Name, Now, StepContext};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// A topic in which the group has delivery state. No partition is both ready and pending.
#[derive(Debug)]
pub(super) struct TrackedTopic {
    pub name: Name,
    /// The principal that is charged for the topic.
    pub owner: Name,
    /// The partition count when the group began to use the topic. Partitions that were added later
    /// start at offset 0, so that a group at `latest` does not skip their first records.
    pub initial_partitions: i32,
    pub ready: BTreeSet<i32>,
    pub pending: BTreeMap<i32, StateChange>,
}

impl TrackedTopic {
    pub fn partition_count(&self) -> usize {
        self.ready.len() + self.pending.len()
    }

    fn begin(&mut self, index: i32, epoch: i64, action: StateAction) {
        self.ready.remove(&index);
        self.pending.insert(index, StateChange { epoch, action });
    }

    /// Applies the outcome of a request. A follow-up change gets `next_epoch`. Returns
    /// false if nothing changed.
    fn complete(&mut self, request: StateRequest, outcome: StateOutcome, next_epoch: i64) -> bool {
        let index = request.partition.index;
        let is_current = match &request.change {
            Some(change) => self.pending.get(&index) == Some(change),
            None => self.ready.contains(&index),
        };

        match (outcome, request.change.map(|change| change.action)) {
            _ if !is_current => return false,
            (StateOutcome::PartitionDeleted, _)
            | (StateOutcome::Applied, Some(StateAction::Delete)) => {
                self.pending.remove(&index);
                self.ready.remove(&index);
            }
            (StateOutcome::Applied, _) => {
                self.pending.remove(&index);
                self.ready.insert(index);
            }
            // An earlier group of this name had a coordinator whose clock was ahead.
            (StateOutcome::Fenced { .. }, Some(action)) => self.begin(index, next_epoch, action),
            // An unclean election or a recovery has removed the state.
            (StateOutcome::Missing, None) => {
                self.begin(index, next_epoch, StateAction::Initialize(None));
            }
            _ => return false,
        }
        true
    }
}

impl ShareGroup {
    pub fn has_pending_changes(&self) -> bool {
        self.topics.values().any(|topic| !topic.pending.is_empty())
    }

    pub fn pending_changes(&self) -> impl Iterator<Item = StateRequest> {
        self.topics.iter().flat_map(|(&topic, tracked)| {
            tracked
                .pending
                .iter()
                .map(move |(&index, &change)| StateRequest {
                    partition: PartitionId { topic, index },
                    change: Some(change),
                })
        })
    }

    /// Returns the partitions that have delivery state and no pending change.
    pub fn ready_partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.topics.iter().flat_map(|(&topic, tracked)| {
            tracked
                .ready
                .iter()
                .map(move |&index| PartitionId { topic, index })
        })
    }

    /// Returns the ready partitions, and those with a pending change.
    pub fn tracked_partitions(&self) -> impl Iterator<Item = PartitionId> {
        let pending = self.pending_changes().map(|request| request.partition);
        self.ready_partitions().chain(pending)
    }

    /// Returns true if the group was deleted and none of its delivery state is left.
    pub(crate) fn is_deleted(&self) -> bool {
        self.is_deleting && self.topics.is_empty()
    }

    /// Counts the topic's partitions that are neither ready nor pending.
    pub(super) fn untracked_partitions(&self, topic: &TopicInfo) -> usize {
        let tracked = self
            .topics
            .get(&topic.id)
            .map_or(0, TrackedTopic::partition_count);
        topic.partitions().len().saturating_sub(tracked)
    }

    /// Initializes the member's partitions that are new to the group. Returns true if any are.
    pub(super) fn track_subscription(&mut self, ctx: &mut StepContext<'_>, id: &Name) -> bool {
        let member = &self.members[id];
        let owner = member.client.owner.clone();
        let catalog = ctx.catalog;
        let topics: Vec<_> = member
            .topics
            .iter()
            .filter_map(|name| catalog.topic_by_name(name))
            .filter(|topic| self.untracked_partitions(topic) > 0)
            .collect();
        if topics.is_empty() && !self.is_deleting {
            return false;
        }

        let epoch = self.next_state_epoch(ctx.now);
        for topic in &topics {
            let tracked = self.track(topic, &owner);
            for index in topic.partitions() {
                if !tracked.ready.contains(&index) && !tracked.pending.contains_key(&index) {
                    let start_offset = (index >= tracked.initial_partitions).then_some(0);
                    tracked.begin(index, epoch, StateAction::Initialize(start_offset));
                }
            }
        }

        // A member keeps a deleted group in existence, but the old state is still deleted first.
        self.is_deleting = false;
        ctx.effects.records.push(self.state_record());
        !topics.is_empty()
    }

    /// Sets start offsets. A negative one leaves the choice to `share.auto.offset.reset`.
    pub(crate) fn reset_offsets(
        &mut self,
        ctx: &mut StepContext<'_>,
        owner: &Name,
        offsets: &BTreeMap<PartitionId, i64>,
    ) {
        let epoch = self.next_state_epoch(ctx.now);
        for (partition, &offset) in offsets {
            if let Some(topic) = ctx.catalog.topic_by_id(&partition.topic) {
                let action = StateAction::Reset((offset >= 0).then_some(offset));
                self.track(topic, owner)
                    .begin(partition.index, epoch, action);
            }
        }
        self.is_deleting = false;
        ctx.effects.records.push(self.state_record());
    }

    /// Deletes the delivery state in some topics. Returns those of them that had state.
    pub(crate) fn delete_offsets(
        &mut self,
        effects: &mut Effects,
        topics: &BTreeSet<Uuid>,
    ) -> BTreeSet<Uuid> {
        self.state_epoch += 1;
        let mut deleted = BTreeSet::new();
        for (id, tracked) in self
            .topics
            .iter_mut()
            .filter(|(id, _)| topics.contains(*id))
        {
            let indexes =
                Vec::from_iter(tracked.ready.iter().chain(tracked.pending.keys()).copied());
            for index in indexes {
                tracked.begin(index, self.state_epoch, StateAction::Delete);
                tracked.initial_partitions = tracked.initial_partitions.max(index + 1);
            }
            deleted.insert(*id);
        }

        if !deleted.is_empty() {
            effects.records.push(self.state_record());
        }
        deleted
    }

    /// Deletes all delivery state, after which the group is removed.
    pub(crate) fn begin_deletion(&mut self, effects: &mut Effects) {
        self.is_deleting = true;
        let topics = self.topics.keys().copied().collect();
        self.delete_offsets(effects, &topics);
    }

    /// Applies the leaders' responses. Those to requests that have been replaced are ignored.
    pub(crate) fn complete(
        &mut self,
        ctx: &mut StepContext<'_>,
        outcomes: &[(StateRequest, StateOutcome)],
    ) {
        for (_, outcome) in outcomes {
            if let StateOutcome::Fenced { epoch } = outcome {
                self.state_epoch = self.state_epoch.max(*epoch);
            }
        }
        let next_epoch = self.next_state_epoch(ctx.now);

        let mut has_changed = false;
        let mut has_applied = false;
        for &(request, outcome) in outcomes {
            if let Some(tracked) = self.topics.get_mut(&request.partition.topic)
                && tracked.complete(request, outcome, next_epoch)
            {
                has_changed = true;
                has_applied |= outcome == StateOutcome::Applied;
            }
        }
        if has_changed {
            self.topics.retain(|_, topic| topic.partition_count() > 0);
            ctx.effects.records.push(self.state_record());
        }

        // The last assignment had to leave these partitions out, so the next one is not delayed.
        if has_applied && !self.members.is_empty() && !self.needs_assignment() {
            self.next_assignment_ms = 0;
            self.bump_epoch(ctx.effects);
        }
    }

    /// Raises the state epoch. It follows the wall clock, so that it keeps rising when a deleted
    /// group is created again.
    fn next_state_epoch(&mut self, now: Now) -> i64 {
        self.state_epoch = now.wall_ms.max(self.state_epoch + 1);
        self.state_epoch
    }

    fn track(&mut self, topic: &TopicInfo, owner: &Name) -> &mut TrackedTopic {
        self.topics.entry(topic.id).or_insert_with(|| TrackedTopic {
            name: topic.name.clone(),
            owner: owner.clone(),
            initial_partitions: topic.partitions().end,
            ready: BTreeSet::new(),
            pending: BTreeMap::new(),
        })
    }
}
