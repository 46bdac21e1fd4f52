//! The final phase of a run: faults stop, and the cluster must converge within a bounded number of
//! steps.

use crate::oracle::{CheckResult, violation};
use crate::world::World;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_raft::RaftRole;
use rand::RngExt;

/// Maximum number of rounds for the cluster to converge. Each round ticks every broker once, so
/// this allows a few dozen elections.
const MAX_ROUNDS: usize = 1500;

/// Maximum number of messages delivered per round, so that a message storm does not count as
/// progress.
const MAX_MESSAGES_PER_ROUND: usize = 5000;

impl World {
    pub fn finish(&mut self) -> CheckResult {
        self.trace_event("final phase starts");
        if self.rng.random_bool(0.3) {
            // All brokers lose power at the same time.
            for broker in 0..self.brokers.len() {
                self.crash(broker)?;
            }
        }
        self.heal()?;
        self.settle("after faults stopped")?;
        self.finish_mirror()?;
        self.produce_final_records()?;
        self.settle("after the final produce")?;
        for producer in &mut self.clients.producers {
            producer.end_transaction(true);
        }
        self.settle("after the final transactions")?;
        self.finish_tiered_storage()?;
        self.finish_share_group()?;
        for broker in 0..self.brokers.len() {
            self.check_contents(broker)?;
        }
        self.check_converged()?;
        self.check_metadata()
    }

    /// Clears all faults and starts every broker.
    pub fn heal(&mut self) -> CheckResult {
        self.is_healed = true;
        self.network.blocked.clear();
        for broker in 0..self.brokers.len() {
            self.free_disk(broker);
            let broker = &mut self.brokers[broker];
            (broker.paused_until, broker.stalled_until, broker.skew_ms) = (0, 0, 0);
        }
        for broker in 0..self.brokers.len() {
            // Restart the broker to expose pending failures and undetected corruption.
            let is_suspect = self.has_pending_failure(broker) || self.brokers[broker].is_corrupted;
            if is_suspect && self.brokers[broker].is_up() {
                self.crash(broker)?;
            }
            for _ in 0..2 {
                if !self.brokers[broker].is_up() {
                    self.open(broker)?;
                }
            }
            // Startup verified the replayed log, so any remaining corruption there is in data that
            // is no longer needed.
            if self.has_hidden_corruption(broker) {
                self.trace_event(format!("broker {broker} has corrupt records"));
                self.replace_volume(broker)?;
            }
            self.brokers[broker].is_corrupted = false;
            self.brokers[broker].corrupt_segments.clear();
        }
        Ok(())
    }

    pub fn settle(&mut self, phase: &str) -> CheckResult {
        for _ in 0..MAX_ROUNDS {
            self.step += 1;
            self.round()?;
            if self.is_settled() {
                return Ok(());
            }
        }
        violation(format!(
            "cluster did not converge within {MAX_ROUNDS} ticks {phase}: {}",
            self.describe_unsettled()
        ))
    }

    pub fn round(&mut self) -> CheckResult {
        if let Some(broker) = self.brokers.iter().position(|broker| !broker.is_up()) {
            return violation(format!(
                "broker {broker} is down although faults have stopped"
            ));
        }

        for broker in self.running_brokers() {
            self.refresh_liveness(broker)?;
            self.running(broker).worker.tick();
            self.drive_worker(broker)?;
        }
        self.deliver_all()?;

        for producer in 0..self.clients.producers.len() {
            self.produce_more(producer, false)?;
        }
        self.run_admin_client(false)?;
        for group in self.groups() {
            self.reconcile(group)?;
        }
        Ok(())
    }

    pub fn running_brokers(&self) -> Vec<usize> {
        Vec::from_iter((0..self.brokers.len()).filter(|broker| self.brokers[*broker].is_up()))
    }

    /// Completes all writes and delivers all messages, including those that result.
    pub fn deliver_all(&mut self) -> CheckResult {
        let running = self.running_brokers();
        for _ in 0..MAX_MESSAGES_PER_ROUND {
            for broker in &running {
                self.flush(*broker)?;
            }
            match self.network.take_oldest() {
                Some(in_flight) => self.deliver(in_flight)?,
                None => break,
            }
        }
        Ok(())
    }

    pub fn groups(&self) -> Vec<RaftGroupId> {
        self.configs.keys().copied().collect()
    }

    /// Returns whether every group has a leader whose log is fully replicated, and all client
    /// requests have completed.
    fn is_settled(&self) -> bool {
        self.network.len() == 0
            && self.clients.are_done()
            && self.admin_clients.are_done()
            && self
                .groups()
                .into_iter()
                .all(|group| self.is_group_settled(group))
    }

    fn is_group_settled(&self, group: RaftGroupId) -> bool {
        let Some((_, leader)) = self.leader(group) else {
            return false;
        };
        let mut replicas = (0..self.brokers.len()).filter_map(|broker| self.status(broker, group));
        self.is_membership_stable(group)
            && leader.applied == leader.last_index
            && replicas.all(|replica| {
                replica.applied == leader.applied
                    && replica.last_index == leader.last_index
                    && (replica.role == RaftRole::Leader) == (replica.peer == leader.peer)
            })
    }

    fn describe_unsettled(&self) -> String {
        let mut text = format!(
            "{} messages in flight, producers done: {}, admin clients done: {}",
            self.network.len(),
            self.clients.are_done(),
            self.admin_clients.are_done()
        );
        for producer in &self.clients.producers {
            let pending: Vec<_> = producer
                .outstanding
                .iter()
                .map(|batch| (batch.sequence, batch.request))
                .collect();
            if !pending.is_empty() {
                let id = producer.id;
                let group = producer.group;
                text += &format!("\n  producer {id} of group {group} waits for {pending:?}");
            }
        }
        for group in self.groups() {
            if self.is_group_settled(group) {
                continue;
            }
            for broker in 0..self.brokers.len() {
                let status = self.status(broker, group);
                text += &format!("\n  group {group}, broker {broker}: {status:?}");
            }
        }
        text
    }

    /// Checks that every group still accepts new records.
    fn produce_final_records(&mut self) -> CheckResult {
        for producer in 0..self.clients.producers.len() {
            self.produce_more(producer, true)?;
            if self.clients.producers[producer].outstanding.is_empty() && self.plan.brokers > 1 {
                let group = self.clients.producers[producer].group;
                return violation(format!(
                    "group {group} acknowledged a batch before any replica wrote it"
                ));
            }
        }
        Ok(())
    }

    /// Checks that all replicas of a group have the same applied index and state.
    fn check_converged(&mut self) -> CheckResult {
        for group in self.groups() {
            let mut first = None;
            for broker in 0..self.brokers.len() {
                // Replicas move aborted transactions to disk at different times.
                self.running(broker)
                    .release_aborted(group, Offset(i64::MAX));
                let Some(state) = self.running(broker).snapshot(group) else {
                    continue;
                };
                match &first {
                    None => first = Some(state),
                    Some(first) if *first == state => {}
                    Some(first) => {
                        return violation(format!(
                            "group {group}: state of broker {broker} at index {} differs from the \
                             first replica's at index {}",
                            state.0, first.0
                        ));
                    }
                }
            }
            let end = self.oracle.model(group).next_offset;
            for broker in 0..self.brokers.len() {
                let positions = self.running(broker).positions(group);
                if positions.is_some_and(|positions| positions.high_watermark.0 != end) {
                    return violation(format!(
                        "group {group}: high watermark of broker {broker} did not reach {end}"
                    ));
                }
            }
        }
        Ok(())
    }
}
