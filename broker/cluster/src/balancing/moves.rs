//! Follows the moves that this controller has started, and remembers how they ended.

use millrace_balancer::{Mobility, Move};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long the preferred leader of a moved partition is given to take over.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct StartedMoves {
    /// With their target replicas.
    running: HashMap<RaftGroupId, Vec<BrokerId>>,
    /// Completed moves whose preferred leader has yet to take over.
    awaiting_leader: HashMap<RaftGroupId, Instant>,
    /// Recently moved partitions, and the goals for which they may be moved again.
    cooling_down: HashMap<RaftGroupId, (Instant, Mobility)>,
}

impl StartedMoves {
    pub fn insert(&mut self, group: RaftGroupId, started: Move) {
        self.running.insert(group, started.to);
    }

    pub fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Notices the moves that have ended. `elect` requests a preferred leader election, and returns
    /// false if none is needed.
    pub fn update(
        &mut self,
        image: &MetadataImage,
        now: Instant,
        elect: impl Fn(&Partition) -> bool,
    ) {
        self.running.retain(|group, target| {
            let Some(partition) = image.partition_of(*group) else {
                return false;
            };
            let mobility = match (partition.is_reassigning(), partition.replicas == *target) {
                (true, _) => return true,
                (false, true) => {
                    self.awaiting_leader.insert(*group, now);
                    Mobility::ExceptForLoad
                }
                // The move was cancelled, and starting it again at once would be futile.
                (false, false) => Mobility::EvacuationOnly,
            };
            self.cooling_down.insert(*group, (now, mobility));
            false
        });
        self.awaiting_leader.retain(|group, since| {
            now - *since < LEADER_TIMEOUT && image.partition_of(*group).is_some_and(&elect)
        });
    }

    /// Returns the limits on the partitions whose moves ended less than `cooldown` ago.
    pub fn limits(&mut self, now: Instant, cooldown: Duration) -> HashMap<RaftGroupId, Mobility> {
        self.cooling_down
            .retain(|_, (since, _)| now - *since < cooldown);
        self.cooling_down
            .iter()
            .map(|(group, (_, mobility))| (*group, *mobility))
            .collect()
    }
}
