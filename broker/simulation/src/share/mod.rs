//! A share group that consumes two partitions with the real state machines of `millrace-share`.
//!
//! Every replica that believes that it is the leader serves consumers (`leader.rs`). `history.rs`
//! checks that no confirmed record is delivered again, and that no retained record is skipped. In
//! some runs the group is ordered by key, and the order of each key is checked too.

mod history;
mod leader;

use crate::oracle::{CheckResult, violation};
use crate::plan::InjectedBug;
use crate::state_machine::{Command as SimCommand, into_partition_result};
use crate::world::World;
use history::DeliveryHistory;
use leader::{ShareLeader, WriteOutcome};
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::{Command, PartitionView, Positions};
use millrace_raft::Reply;
use millrace_share::{DeliveryConfig, ShareChange, ShareCommand, SharePartition, ShareState};
use rand::RngExt;
use std::collections::BTreeMap;

const SHARE_GROUP: &str = "workers";

/// The most fetches that the group may need to finish a partition once faults have stopped.
const MAX_FINAL_FETCHES: usize = 3000;

/// The share group's consumption of one partition.
#[derive(Default)]
pub struct ShareQueue {
    /// The latest leadership of each broker.
    leaders: BTreeMap<usize, ShareLeader>,
    history: DeliveryHistory,
    is_ordered_by_key: bool,
}

impl World {
    pub fn run_share_group(&mut self, broker: usize) -> CheckResult {
        for group in [RaftGroupId(1), RaftGroupId(2)] {
            let mut queue = match self.share_queues.remove(&group) {
                Some(queue) => queue,
                None => ShareQueue {
                    is_ordered_by_key: self.rng.random(),
                    ..ShareQueue::default()
                },
            };
            self.serve_queue(broker, group, &mut queue)?;
            self.share_queues.insert(group, queue);
        }
        Ok(())
    }

    fn leader_view(&self, broker: usize, group: RaftGroupId) -> Option<PartitionView> {
        let view = self.brokers[broker].running.as_ref()?.view(group)?;
        view.positions().is_serving_leader().then_some(view)
    }

    fn serve_queue(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        queue: &mut ShareQueue,
    ) -> CheckResult {
        let Some(view) = self.leader_view(broker, group) else {
            return Ok(());
        };
        let positions = view.positions();

        // The coordinator's request is repeated until it succeeds, and a copy may arrive late.
        let is_late_copy = !self.is_healed && self.rng.random_bool(0.02);
        let Some(state) = view.share_state(SHARE_GROUP).filter(|_| !is_late_copy) else {
            let command = ShareCommand {
                group: SHARE_GROUP.into(),
                state_epoch: 1,
                change: ShareChange::Initialize {
                    start: None,
                    tenant: None,
                },
            };
            return self.submit_share(broker, group, command).map(drop);
        };

        let history = &mut queue.history;
        let mut leader = match queue.leaders.remove(&broker) {
            Some(leader) if leader.term == positions.term => leader,
            _ => self.new_share_leader(&state, positions, history, queue.is_ordered_by_key),
        };

        leader.partition.tick(positions.log_start, self.now_ms());
        leader.acknowledge(self, history);
        leader.complete_write(self, history)?;
        leader.write_dead_letters(self, history);
        leader.fetch(self, (broker, group), positions, history)?;
        if let Some(command) = leader.partition.take_write() {
            leader.write = Some(self.submit_share(broker, group, command)?);
        }

        queue.leaders.insert(broker, leader);
        Ok(())
    }

    fn new_share_leader(
        &mut self,
        state: &ShareState,
        positions: Positions,
        history: &DeliveryHistory,
        is_ordered_by_key: bool,
    ) -> ShareLeader {
        let config = DeliveryConfig {
            lock_duration_ms: self.rng.random_range(50..500),
            delivery_limit: self.rng.random_range(2..=5),
            max_record_locks: self.rng.random_range(8..60),
            backoff_ms: [0, 50][self.rng.random_range(0..2)],
            backoff_max_ms: 200,
            has_dead_letter_topic: true,
            is_ordered_by_key,
        };
        let mut partition =
            SharePartition::new(SHARE_GROUP.into(), state, positions.log_start, config);

        if self.plan.has_bug(InjectedBug::ResumeAfterDelivered) {
            partition.skip_missing(partition.start()..history.delivered_end);
        }
        ShareLeader::new(positions.term, partition, config)
    }

    fn submit_share(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        command: ShareCommand,
    ) -> CheckResult<WriteOutcome> {
        self.trace_event(format!("group {group}: broker {broker} writes {command:?}"));
        let (sender, outcome) = std::sync::mpsc::channel();
        let reply = Reply::new(move |result| {
            let _ = sender.send(into_partition_result(result));
        });

        // A failed read may have stopped the broker.
        if let Some(running) = &mut self.brokers[broker].running {
            let command = SimCommand::Partition(Command::Share(command));
            running
                .worker
                .command(group, command, Ack::Committed { voters: 1 }, reply);
        }
        self.drive_worker(broker)?;
        Ok(outcome)
    }

    /// Checks that the group reaches the end of each partition, and has skipped nothing.
    pub fn finish_share_group(&mut self) -> CheckResult {
        for (group, mut queue) in std::mem::take(&mut self.share_queues) {
            let end = self.drain_queue(group, &mut queue)?;
            queue
                .history
                .check_complete(&self.oracle, group, end, self.now_ms())?;
        }
        Ok(())
    }

    /// Consumes until the committed start offset is the last stable offset, and returns it.
    fn drain_queue(&mut self, group: RaftGroupId, queue: &mut ShareQueue) -> CheckResult<Offset> {
        for _ in 0..MAX_FINAL_FETCHES {
            let Some((broker, _)) = self.leader(group) else {
                return violation(format!("group {group} has no leader"));
            };
            self.serve_queue(broker, group, queue)?;
            self.settle("after a share fetch")?;

            if let Some(view) = self.leader_view(broker, group)
                && let Some(start) = view
                    .share_state(SHARE_GROUP)
                    .and_then(|state| state.start())
                && start >= view.positions().last_stable
            {
                return Ok(start);
            }
        }
        violation(format!("group {group}: the share group does not finish"))
    }
}
