//! A scenario in which one group loses its quorum with an uncommitted tail, while the others keep
//! writing. The shared log of every broker must stay within its limit.

use crate::oracle::{CheckResult, violation};
use crate::plan::InjectedBug;
use crate::world::World;
use millrace_common::ports::RaftGroupId;
use millrace_storage::log_dir::relocate;
use millrace_storage::seal::{self, Checkpoint, SealScope};
use millrace_storage::{Error, indexed};
use rand::RngExt;

/// The number of batches produced between two rounds of maintenance.
const BATCHES_PER_ROUND: usize = 20;
const MAX_ROUNDS: usize = 2000;

impl World {
    pub fn run_with_uncommitted_tail(&mut self) -> CheckResult {
        self.heal()?;
        self.settle("before the quorum is lost")?;
        let stuck = self.random_partition_group();
        let leader = self.append_without_quorum(stuck)?;
        self.flush(leader)?;
        // Write twice the limit, as seen by the broker that has the tail.
        let mut written = 0;
        let limit = self.plan.log_dir.log_limit_bytes;
        for _ in 0..MAX_ROUNDS {
            self.step += 1;
            let before = self.running(leader).log_dir.log.written_bytes();
            for _ in 0..BATCHES_PER_ROUND {
                let group = self.random_partition_group();
                if group != stuck {
                    self.produce_plain(group)?;
                }
            }
            self.round()?;
            written += self.running(leader).log_dir.log.written_bytes() - before;
            (0..self.brokers.len()).try_for_each(|broker| self.maintain_log(broker))?;
            if self.rng.random_bool(0.02) {
                self.crash(leader)?;
                self.open(leader)?;
            }
            if written > 2 * limit {
                self.network.blocked_group = None;
                return Ok(());
            }
        }
        violation(format!("healthy groups wrote only {written} bytes"))
    }

    /// Blocks the group's messages, and appends to its leader. Returns the leader's broker.
    fn append_without_quorum(&mut self, group: RaftGroupId) -> CheckResult<usize> {
        for _ in 0..MAX_ROUNDS {
            if let Some((leader, before)) = self.leader(group) {
                self.network.blocked_group = Some(group);
                for _ in 0..self.rng.random_range(1..=20) {
                    self.produce_plain(group)?;
                }
                let after = self.status(leader, group);
                if after.is_some_and(|after| after.last_index > before.last_index) {
                    self.trace_event(format!("group {group} loses its quorum"));
                    return Ok(leader);
                }
                self.network.blocked_group = None;
            }
            // A leader rejects records while it transfers its leadership, until that times out.
            self.round()?;
        }
        violation(format!("group {group} accepts no records"))
    }

    /// Shrinks the log as the sealing thread does, and checks its size.
    fn maintain_log(&mut self, broker: usize) -> CheckResult {
        let relocates = !self.plan.has_bug(InjectedBug::PinnedSegment);
        let running = self.running(broker);
        let log_dir = running.log_dir.clone();
        let mut round = || -> Result<bool, Error> {
            let pinning = seal::groups_pinning_oldest_segment(&log_dir).into_iter();
            let checkpoints: Vec<Checkpoint> = pinning
                .filter_map(|group| running.checkpoint(group, false))
                .collect();
            let sealed =
                seal::throttled(&log_dir, &checkpoints, SealScope::OlderHalf, &mut |_| ())?;
            let stuck: Vec<RaftGroupId> = checkpoints
                .iter()
                .filter(|it| relocates && log_dir.groups.has_nothing_to_seal(it))
                .map(|checkpoint| checkpoint.group)
                .collect();
            relocate::tails(&log_dir, &stuck, &mut |_| ())?;
            let mut has_progressed = sealed.truncated > 0;
            has_progressed |=
                indexed::copy_out_oldest(&log_dir, SealScope::All, &mut |_| ())?.runs > 0;
            while log_dir.release_oldest_segment()? {
                has_progressed = true;
            }
            Ok(has_progressed)
        };

        while log_dir.log.over_budget() || log_dir.log.has_indexed_segments() {
            match round() {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => return violation(format!("broker {broker} cannot seal: {error}")),
            }
        }

        let bytes = log_dir.log.bytes();
        let limit = log_dir.options().log_limit_bytes;
        if bytes > limit {
            return violation(format!(
                "the log of broker {broker} has {bytes} bytes, but its limit is {limit}"
            ));
        }
        Ok(())
    }
}
