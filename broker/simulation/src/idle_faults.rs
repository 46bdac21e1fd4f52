//! Changes the leaders of idle groups while the link between two of three brokers is cut. The link
//! never heals, and no client writes, but no replica may keep relying on a former leader.

use crate::oracle::{CheckResult, violation};
use crate::world::World;
use millrace_common::ports::RaftGroupId;
use rand::RngExt;
use rand::seq::SliceRandom;

/// The number of rounds in which most groups quiesce.
const IDLE_ROUNDS: usize = 30;

/// The number of rounds in which every replica must notice, even if its worker ticks one group at a
/// time.
const MAX_ROUNDS: usize = 1500;

impl World {
    pub fn run_idle_fault(&mut self) -> CheckResult {
        let mut brokers = [0, 1, 2];
        brokers.shuffle(&mut self.rng);
        let [unaware, successor, voter] = brokers;
        self.trace_event(format!("link between {unaware} and {successor} is cut"));
        self.network
            .blocked
            .extend([(unaware, successor), (successor, unaware)]);
        for _ in 0..IDLE_ROUNDS {
            self.round()?;
        }

        // Only a periodic wake-up helps if the voter's messages are lost too, without any report.
        if self.plan.wake_ups_per_tick > 0 && self.rng.random_bool(0.5) {
            self.network.blocked.insert((voter, unaware));
        }
        for group in self.groups() {
            self.change_leader(group, successor, voter)?;
        }
        self.network.blocked.remove(&(voter, unaware));

        let mut outdated = self.groups();
        for _ in 0..MAX_ROUNDS {
            self.round()?;
            outdated.retain(|group| self.has_outdated_replica(*group));
            if outdated.is_empty() {
                return Ok(());
            }
        }
        violation(format!(
            "idle replicas of {outdated:?} still rely on a former leader"
        ))
    }

    /// Makes `voter` hand its leadership to `successor`, or forget its leader and vote for it.
    fn change_leader(&mut self, group: RaftGroupId, successor: usize, voter: usize) -> CheckResult {
        let (Some(target), Some(status)) =
            (self.status(successor, group), self.status(voter, group))
        else {
            return Ok(());
        };

        if status.leader == status.peer {
            self.running(voter)
                .worker
                .transfer_leader(group, target.peer);
        } else {
            self.running(voter).worker.leader_lost(group, status.leader);
            self.running(successor).worker.campaign(group);
        }
        self.drive_worker(voter)?;
        self.drive_worker(successor)?;
        self.deliver_all()
    }

    /// Returns whether two replicas name different leaders.
    fn has_outdated_replica(&self, group: RaftGroupId) -> bool {
        let mut leaders = (0..self.brokers.len())
            .filter_map(|broker| Some(self.status(broker, group)?.leader))
            .filter(|leader| *leader != raft::INVALID_ID);
        let first = leaders.next();
        leaders.any(|leader| Some(leader) != first)
    }
}
