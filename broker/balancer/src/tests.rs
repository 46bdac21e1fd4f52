//! Examples of each goal. `properties` checks the invariants on random clusters, and `work` checks
//! the cost of planning for large ones.

#![allow(clippy::unwrap_used)]

mod leader_racks;
mod properties;
pub mod work;

use crate::test_cluster::{GIB, MIB, TestCluster};
use crate::{
    BrokerStatus, Goal, Mobility, Move, PartitionLoad, ReassignmentWait, WaitReason, take_startable,
};
use millrace_metadata::deleted::SoftDeletion;
use millrace_metadata::{BrokerId, BrokerState, MetadataCommand};
use uuid::Uuid;

fn with_racks(racks: &[&str]) -> TestCluster {
    let mut cluster = TestCluster::new(0);
    for rack in racks {
        cluster.add_broker(Some(rack));
    }
    cluster
}

/// Returns a cluster in which only the first three brokers hold replicas.
fn grown_from_three(brokers: usize, partitions: usize) -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.create_topic(partitions, 3);
    assert_eq!(cluster.plan().moves, [], "three brokers are balanced");
    for _ in 3..brokers {
        cluster.add_broker(None);
    }
    cluster
}

fn copied_replicas(moves: &[Move]) -> usize {
    moves.iter().flat_map(Move::added).count()
}

fn goals(moves: &[Move]) -> Vec<Goal> {
    moves.iter().map(|planned| planned.goal).collect()
}

fn stored(bytes: u64) -> PartitionLoad {
    PartitionLoad {
        bytes,
        ..PartitionLoad::default()
    }
}

fn reassign(cluster: &mut TestCluster, id: Uuid, replicas: &[BrokerId]) {
    cluster.submit(MetadataCommand::Reassign {
        id,
        partition: 0,
        replicas: Some(replicas.to_vec()),
    });
}

#[track_caller]
fn assert_blocked(cluster: &TestCluster, broker: BrokerId, replicas: usize, reason: &str) {
    let blocker = &cluster.plan().blocked[&broker];
    assert_eq!((blocker.replicas, blocker.lacks_capacity), (replicas, true));
    assert!(blocker.reason.contains(reason), "{}", blocker.reason);
}

#[test]
fn growing_from_three_to_five_brokers_copies_the_fewest_replicas() {
    let mut cluster = grown_from_three(5, 60);
    let moves = cluster.converge();
    for (broker, totals) in cluster.plan().totals {
        let replicas = cluster.replicas(broker);
        assert!((35..=37).contains(&replicas), "broker {broker}: {replicas}");
        assert_eq!(totals.leaders, 12, "broker {broker}");
    }
    // The average is 36, so each new broker needs 35 replicas to be within 5 %.
    assert_eq!(copied_replicas(&moves), 2 * 35);
}

#[test]
fn shrinking_to_three_brokers_copies_only_the_drained_replicas() {
    let mut cluster = grown_from_three(5, 60);
    cluster.converge();
    let drained = cluster.replicas(3) + cluster.replicas(4);
    cluster.set_state(3, BrokerState::Draining);
    cluster.set_state(4, BrokerState::Draining);
    assert_eq!(copied_replicas(&cluster.converge()), drained);
    let totals = cluster.plan().totals;
    for broker in 0..3 {
        assert_eq!(cluster.replicas(broker), 60);
        assert!((19..=21).contains(&totals[&broker].leaders), "{totals:?}");
    }
}

#[test]
fn pinned_topic_is_not_balanced_until_it_is_unpinned() {
    let mut cluster = with_racks(&["a", "a", "b", "b"]);
    let id = cluster.create_topic_on(vec![vec![0, 1]; 6], true);
    assert_eq!(cluster.plan().moves, []);
    let is_pinned = false;
    cluster.submit(MetadataCommand::SetTopicPin { id, is_pinned });
    cluster.converge();
    assert_eq!([0, 1, 2, 3].map(|id| cluster.replicas(id)), [3; 4]);
}

#[test]
fn drain_moves_pinned_topics_even_while_balancing_is_paused() {
    let mut cluster = TestCluster::new(4);
    let topic = cluster.create_topic_on(vec![vec![0, 1, 2]; 6], true);
    cluster.is_balancing = false;
    cluster.set_state(1, BrokerState::Draining);
    assert_eq!(goals(&cluster.converge()), [Goal::Drain; 6]);
    for index in 0..6 {
        assert_eq!(cluster.partition(topic, index).replicas, [0, 3, 2]);
    }
    assert!(cluster.image().topic_by_id(&topic).unwrap().is_pinned);
}

#[test]
fn paused_balancer_leaves_new_brokers_empty() {
    let mut cluster = grown_from_three(5, 12);
    cluster.is_balancing = false;
    assert_eq!(cluster.plan().moves, []);
}

#[test]
fn drain_is_blocked_by_the_replication_factor() {
    let mut cluster = grown_from_three(3, 6);
    cluster.statuses.insert(2, BrokerStatus::AboutToDrain);
    assert_blocked(&cluster, 2, 6, "replication factor");
    assert_eq!(copied_replicas(&cluster.plan().moves), 0);
}

#[test]
fn drain_is_blocked_until_the_rack_has_another_broker() {
    let mut cluster = with_racks(&["a", "b", "c", "a"]);
    cluster.create_topic_on(vec![vec![0, 1, 2]; 4], true);
    cluster.set_state(2, BrokerState::Draining);
    assert_blocked(&cluster, 2, 4, "fewer racks");
    let replacement = cluster.add_broker(Some("c"));
    cluster.converge();
    assert_eq!((cluster.replicas(2), cluster.replicas(replacement)), (0, 4));
}

#[test]
fn drain_is_blocked_by_bytes_that_do_not_fit() {
    let mut cluster = TestCluster::new(4);
    let topic = cluster.create_topic_on(vec![vec![0, 1, 2]; 3], false);
    cluster.set_loads(topic, [stored(10 * GIB); 3]);
    cluster.statuses.insert(2, BrokerStatus::AboutToDrain);
    // The replicas would fit, but would leave less than a tenth of the space.
    cluster.capacity_bytes.insert(3, 32 * GIB);
    assert_blocked(&cluster, 2, 1, "has space");
    cluster.capacity_bytes.insert(3, 34 * GIB);
    assert!(cluster.plan().blocked.is_empty());
}

#[test]
fn drain_may_use_the_space_of_a_kept_topic() {
    let mut cluster = TestCluster::new(2);
    for broker in [0, 1] {
        let topic = cluster.create_topic_on(vec![vec![broker]], false);
        cluster.set_loads(topic, [stored(10 * GIB)]);
    }
    cluster.statuses.insert(0, BrokerStatus::AboutToDrain);
    let mut statuses = cluster.broker_statuses();
    let available_bytes = 5 * GIB;
    statuses.insert(1, BrokerStatus::Up { available_bytes });
    assert!(!cluster.plan_with(&statuses).blocked.is_empty());

    let image = cluster.image();
    let on_target = image.topics.values().find(|topic| topic.has_replica_on(1));
    cluster.submit(MetadataCommand::SoftDeleteTopic(SoftDeletion {
        id: on_target.unwrap().id,
        principal: "alice".to_owned(),
        now_ms: 0,
    }));
    assert!(cluster.plan_with(&statuses).blocked.is_empty());
}

#[test]
fn drain_depends_on_the_replica_limits_of_the_targets_only() {
    let mut cluster = TestCluster::new(4);
    cluster.create_topic_on(vec![vec![0, 1, 2]; 3], false);
    cluster.statuses.insert(2, BrokerStatus::AboutToDrain);
    cluster.max_replicas = [(2, 1), (3, 2)].into();
    assert_blocked(&cluster, 2, 1, "millrace.max.replicas.per.broker");
    cluster.max_replicas.insert(3, 3);
    assert!(cluster.plan().blocked.is_empty());
}

#[test]
fn offline_partition_delays_a_drain_without_lacking_capacity() {
    let mut cluster = TestCluster::new(2);
    let topic = cluster.create_topic_on(vec![vec![0]], false);
    cluster.status_mut(topic, 0).mobility = Mobility::Offline;
    cluster.set_state(0, BrokerState::Draining);
    let plan = cluster.plan();
    assert_eq!(plan.moves, []);
    assert!(!plan.blocked[&0].lacks_capacity);
}

#[test]
fn drain_cancels_a_reassignment_to_the_broker() {
    let mut cluster = TestCluster::new(4);
    let topic = cluster.create_topic_on(vec![vec![0, 1, 2]], true);
    reassign(&mut cluster, topic, &[0, 1, 3]);
    cluster.set_state(3, BrokerState::Draining);
    assert_eq!(copied_replicas(&cluster.converge()), 0);
    assert_eq!(cluster.partition(topic, 0).replicas, [0, 1, 2]);
}

#[test]
fn drain_waits_for_a_reassignment_whose_cancellation_would_change_the_replication_factor() {
    let cases: [&[&[BrokerId]]; 2] = [&[&[0, 1, 3]], &[&[0, 1, 2], &[0, 1, 3]]];
    for targets in cases {
        let mut cluster = TestCluster::new(4);
        let topic = cluster.create_topic_on(vec![vec![0, 1]], true);
        for target in targets {
            reassign(&mut cluster, topic, target);
        }
        cluster.set_state(3, BrokerState::Draining);
        assert_eq!(cluster.plan().moves, []);

        cluster.statuses.insert(3, BrokerStatus::Dead);
        let moves = cluster.plan().moves;
        assert_eq!(moves.len(), 1, "a dead broker cannot complete it");
        cluster.statuses.clear();

        cluster.complete(topic, 0);
        cluster.converge();
        let replicas = cluster.partition(topic, 0).replicas;
        assert_eq!(replicas.len(), targets[0].len());
        assert_eq!(cluster.replicas(3), 0);
    }
}

#[test]
fn blocked_reassignment_is_explained_and_cancelled_once_its_blocker_is_drained() {
    let mut cluster = TestCluster::new(5);
    let topic = cluster.create_topic_on(vec![vec![0, 1, 2]], true);
    reassign(&mut cluster, topic, &[0, 2]);
    cluster.statuses.insert(2, BrokerStatus::Down);
    cluster.status_mut(topic, 0).wait = Some(ReassignmentWait {
        broker: 2,
        reason: WaitReason::Down,
    });
    cluster.set_state(0, BrokerState::Draining);
    let plan = cluster.plan();
    assert_eq!((plan.moves.len(), plan.blocked_reassignments.len()), (0, 1));
    assert!(
        plan.blocked[&0]
            .reason
            .contains("topic0-0 waits for broker 2, which is down")
    );

    cluster.set_state(2, BrokerState::Draining);
    cluster.converge();
    assert_eq!(
        [0, 1, 2, 3, 4].map(|id| cluster.replicas(id)),
        [0, 1, 0, 1, 1]
    );
}

#[test]
fn silent_replica_is_explained_with_a_hint_at_strays() {
    let mut cluster = TestCluster::new(3);
    let topic = cluster.create_topic_on(vec![vec![0, 1]], true);
    reassign(&mut cluster, topic, &[0, 2]);
    cluster.status_mut(topic, 0).wait = Some(ReassignmentWait {
        broker: 2,
        reason: WaitReason::NotResponding,
    });
    let blocked = format!("{:?}", cluster.plan().blocked_reassignments);
    assert!(blocked.contains("`millrace strays list`"), "{blocked}");
}

#[test]
fn down_broker_postpones_balancing_but_not_draining() {
    let mut cluster = grown_from_three(5, 12);
    assert!(!cluster.plan().moves.is_empty());
    cluster.statuses.insert(0, BrokerStatus::Down);
    assert_eq!(cluster.plan().moves, []);
    cluster.set_state(1, BrokerState::Draining);
    assert_eq!(goals(&cluster.converge()), [Goal::Drain; 12]);
    assert_eq!(cluster.replicas(0), 12);
}

#[test]
fn replicas_of_a_dead_broker_are_rebuilt() {
    let mut cluster = TestCluster::new(4);
    cluster.create_topic(12, 3);
    cluster.statuses.insert(3, BrokerStatus::Dead);
    assert_eq!(goals(&cluster.plan().moves), [Goal::Rebuild; 9]);
    cluster.converge();
    assert_eq!([0, 1, 2, 3].map(|id| cluster.replicas(id)), [12, 12, 12, 0]);
}

#[test]
fn cordoned_broker_receives_nothing() {
    let mut cluster = grown_from_three(6, 12);
    cluster.set_state(3, BrokerState::Cordoned);
    cluster.submit(MetadataCommand::SetLogDirsCordoned {
        broker: 4,
        is_cordoned: true,
    });
    cluster.converge();
    assert_eq!([3, 4, 5].map(|id| cluster.replicas(id)), [0, 0, 9]);
    cluster.set_state(0, BrokerState::Draining);
    cluster.converge();
    assert_eq!([3, 4, 5].map(|id| cluster.replicas(id)), [0, 0, 12]);
}

#[test]
fn replica_that_shares_a_rack_is_moved_unless_its_broker_is_cordoned() {
    let mut cluster = with_racks(&["a", "a", "b"]);
    let topic = cluster.create_topic_on(vec![vec![0, 1]], false);
    cluster.set_state(0, BrokerState::Cordoned);
    cluster.set_state(1, BrokerState::Cordoned);
    assert_eq!(cluster.plan().moves, []);
    cluster.set_state(0, BrokerState::Active);
    assert_eq!(goals(&cluster.converge()), [Goal::Racks]);
    assert_eq!(cluster.partition(topic, 0).replicas, [2, 1]);
}

/// Returns two brokers. Broker 0 leads two partitions of weight `heavy`, and broker 1 leads two of
/// weight 10.
fn skewed(replicas: usize, heavy: u64, load: fn(u64) -> PartitionLoad) -> TestCluster {
    let mut cluster = TestCluster::new(2);
    let assignment = [[0, 1], [0, 1], [1, 0], [1, 0]].map(|brokers| brokers[..replicas].to_vec());
    let topic = cluster.create_topic_on(assignment.to_vec(), false);
    cluster.set_loads(topic, [heavy, heavy, 10, 10].map(load));
    cluster
}

#[test]
fn disk_use_is_evened_out_by_a_swap() {
    let mut cluster = skewed(1, 100, |weight| stored(weight * GIB));
    assert_eq!(goals(&cluster.converge()), [Goal::Disk; 2]);
    for (broker, totals) in cluster.plan().totals {
        assert_eq!((cluster.replicas(broker), totals.bytes), (2, 110 * GIB));
    }
}

#[test]
fn write_traffic_is_evened_out_by_a_swap() {
    let mut cluster = skewed(1, 100, |weight| PartitionLoad {
        write_rate: weight * MIB,
        ..PartitionLoad::default()
    });
    assert_eq!(goals(&cluster.converge()), [Goal::WriteTraffic; 2]);
    for totals in cluster.plan().totals.values() {
        assert_eq!(totals.write_rate, 110 * MIB);
    }
}

#[test]
fn read_traffic_is_evened_out_without_copying() {
    let mut cluster = skewed(2, 100, |weight| PartitionLoad {
        read_rate: weight * MIB,
        ..stored(GIB)
    });
    let moves = cluster.converge();
    assert_eq!(goals(&moves), [Goal::LeaderTraffic; 2]);
    assert!(moves.iter().all(|planned| planned.bytes == 0));
    for totals in cluster.plan().totals.values() {
        assert_eq!((totals.leaders, totals.leader_rate), (2, 110 * MIB));
    }
}

#[test]
fn load_within_the_tolerance_causes_no_swap() {
    let cluster = skewed(1, 14, |weight| stored(weight * GIB));
    assert_eq!(cluster.plan().moves, []);
}

#[test]
fn recently_moved_partitions_are_not_swapped() {
    let mut cluster = skewed(1, 100, |weight| stored(weight * GIB));
    for status in cluster.partitions.values_mut() {
        status.mobility = Mobility::ExceptForLoad;
    }
    assert_eq!(cluster.plan().moves, []);
}

#[test]
fn broker_fills_a_limited_number_of_replicas_at_a_time() {
    let mut cluster = grown_from_three(4, 12);
    let mut queue = cluster.plan().moves;
    assert_eq!(copied_replicas(&queue), 9);
    let started = take_startable(&mut queue, &cluster.image(), &[].into(), 2);
    assert_eq!(copied_replicas(&started), 2);
    assert_eq!(queue.len(), 7, "moves that copy nothing never wait");
    for planned in &started {
        cluster.submit(planned.command());
    }
    assert_eq!(
        take_startable(&mut queue, &cluster.image(), &[].into(), 2),
        []
    );
    let copying = started.iter().find(|it| it.added().count() == 1).unwrap();
    cluster.complete(copying.topic_id, copying.partition);
    assert_eq!(
        take_startable(&mut queue, &cluster.image(), &[].into(), 2).len(),
        1
    );
}
