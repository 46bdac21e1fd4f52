//! Finds the replicas that the metadata assigns to this broker, and sorts them by what a report
//! needs to say about them.

use crate::leadership::Leadership;
use crate::leadership::health::STALL_THRESHOLD;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_partition::Role;
use millrace_replica::{Engine, PartitionHandle};
use std::collections::HashSet;
use tokio::task::coop::consume_budget;

#[derive(Default)]
pub(super) struct LocalReplicas {
    pub led: Vec<RaftGroupId>,
    /// The replicas that know of no live leader.
    pub leaderless: Vec<RaftGroupId>,
    /// The replicas that are missing, offline, on a hung worker, or on a stalled or full disk.
    pub unhealthy: Vec<RaftGroupId>,
}

impl LocalReplicas {
    pub async fn find(
        engine: &Engine,
        image: &MetadataImage,
        leadership: &Leadership,
        me: BrokerId,
    ) -> LocalReplicas {
        let mut local = LocalReplicas::default();
        let mut running = HashSet::new();
        for handle in engine.partitions() {
            consume_budget().await;
            let group = handle.group();
            let positions = handle.positions();
            let partition = image.partition_of(group);
            if !partition.is_some_and(|partition| partition.replicas.contains(&me)) {
                continue;
            }
            running.insert(group);
            if !is_healthy(&handle) {
                local.unhealthy.push(group);
            }
            // A learner never campaigns, so it keeps following a leader that has stepped down.
            if positions.is_serving_leader() {
                local.led.push(group);
            } else if positions.role == Role::Leaderless || leadership.live_leader(group).is_none()
            {
                local.leaderless.push(group);
            }
        }
        local
            .unhealthy
            .extend(missing_replicas(image, me, &running));
        local
    }
}

/// Returns the replicas of `me` that are not among its `running` ones. The partitions of the whole
/// cluster are searched only if the counts differ.
fn missing_replicas(
    image: &MetadataImage,
    me: BrokerId,
    running: &HashSet<RaftGroupId>,
) -> Vec<RaftGroupId> {
    let count = image.usage.replicas(me).saturating_sub(running.len());
    let missing = image
        .topics
        .stored()
        .flat_map(|topic| &topic.partitions)
        .filter(|partition| partition.replicas.contains(&me))
        .map(|partition| partition.group)
        .filter(|group| !running.contains(group));
    missing.take(count).collect()
}

pub(super) fn is_healthy(handle: &PartitionHandle) -> bool {
    !handle.is_offline()
        && handle.has_room()
        && handle.current_write_duration() < STALL_THRESHOLD
        // The leader of a quiesced group cannot tell that a follower's worker hangs.
        && handle.current_step_duration() < STALL_THRESHOLD
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_metadata::image_with_groups;
    use millrace_partition::TopicConfig;
    use millrace_replica::test_util::{options, pause_worker, wait_until};

    #[test]
    fn replica_on_a_hung_worker_is_unhealthy() {
        let dir = tempfile::tempdir().expect("dir");
        let config = TopicConfig::default();
        let engine = Engine::open(&options(&[dir.path()]), &|_| config.clone()).expect("open");
        let handles = engine.create(&[(RaftGroupId(1), config)]).expect("create");
        let pause = pause_worker(&handles[0]);
        wait_until("an unhealthy replica", || !is_healthy(&handles[0]));
        drop(pause);
        wait_until("a healthy replica", || is_healthy(&handles[0]));
    }

    #[test]
    fn assigned_replica_that_is_not_running_is_missing() {
        let image = image_with_groups(1..5, &[1, 2]);
        let running = HashSet::from([1, 3].map(RaftGroupId));
        assert_eq!(
            missing_replicas(&image, 1, &running),
            [2, 4].map(RaftGroupId)
        );
        assert_eq!(missing_replicas(&image, 3, &HashSet::new()), []);
    }
}
