//! The balancer's moves, and the pins that keep it away from manually assigned topics.

use super::*;

/// Returns four brokers and an unpinned topic with one partition on brokers 0 and 1.
fn cluster_with(name: &str) -> (TestController, Uuid) {
    let mut controller = TestController::upgraded(4);
    let id = controller.create_placed(name, 1, Placement::automatic(2, 0));
    assert_eq!(partition(&controller, id).replicas, [0, 1]);
    (controller, id)
}

fn partition(controller: &TestController, id: Uuid) -> Partition {
    controller.image().topic_by_id(&id).unwrap().partitions[0].clone()
}

fn is_pinned(controller: &TestController, id: Uuid) -> bool {
    controller.image().topic_by_id(&id).unwrap().is_pinned
}

fn reassign(id: Uuid, replicas: Option<&[BrokerId]>) -> MetadataCommand {
    MetadataCommand::Reassign {
        id,
        partition: 0,
        replicas: replicas.map(<[_]>::to_vec),
    }
}

fn move_unpinned(id: Uuid, from: &[BrokerId], to: &[BrokerId]) -> MetadataCommand {
    MetadataCommand::MovePartition {
        id,
        partition: 0,
        is_pinned: false,
        from: from.to_vec(),
        to: to.to_vec(),
    }
}

#[track_caller]
fn assert_outdated(controller: &mut TestController, command: MetadataCommand) {
    let rejection = controller.propose(command).unwrap_err();
    assert_eq!(rejection, MetadataRejection::PartitionChanged);
}

#[test]
fn manual_placement_pins_the_topic() {
    let (mut controller, id) = cluster_with("a");
    let manual = || Placement::Manual(vec![vec![2, 3]]);
    for (total, placement, pins) in [(2, Placement::automatic(2, 0), false), (3, manual(), true)] {
        let add = MetadataCommand::AddPartitions {
            id,
            total,
            placement,
        };
        controller.submit(add).unwrap();
        assert_eq!(is_pinned(&controller, id), pins);
    }
    let created = controller.create_placed("b", 1, manual());
    assert!(is_pinned(&controller, created));
}

#[test]
fn reassignment_pins_the_topic_unless_it_only_changes_the_replication_factor() {
    let cases: [(&str, &[BrokerId], bool); 9] = [
        ("a", &[0, 2], true),
        ("a", &[1, 0], true),
        ("a", &[0, 2, 3], true),
        ("a", &[2], true),
        ("a", &[0, 1], false),
        ("a", &[0, 1, 2], false),
        ("a", &[1], false),
        ("__consumer_offsets", &[0, 1, 2], false),
        // Otherwise the coordinator would restore the replica.
        ("__consumer_offsets", &[1], true),
    ];
    for (name, target, pins) in cases {
        let (mut controller, id) = cluster_with(name);
        controller.submit(reassign(id, Some(target))).unwrap();
        assert_eq!(is_pinned(&controller, id), pins, "{name} to {target:?}");
    }
}

#[test]
fn pin_is_set_and_removed() {
    let (mut controller, id) = cluster_with("a");
    let entries = controller.log.len();
    for pin in [false, true, true, false] {
        let command = MetadataCommand::SetTopicPin { id, is_pinned: pin };
        controller.submit(command).unwrap();
        assert_eq!(is_pinned(&controller, id), pin);
    }
    assert_eq!(controller.log.len(), entries + 2, "no-ops write no entry");
}

#[test]
fn move_is_a_reassignment_that_does_not_pin_even_if_cancelled() {
    let (mut controller, id) = cluster_with("a");
    controller
        .submit(move_unpinned(id, &[0, 1], &[0, 2]))
        .unwrap();
    let moving = partition(&controller, id);
    assert_eq!((&*moving.adding, &*moving.removing), (&[2][..], &[1][..]));
    assert!(controller.image().topics.reassigning().eq([&moving]));

    controller.submit(reassign(id, None)).unwrap();
    let end = MetadataCommand::end_reassignment(id, 0, &partition(&controller, id));
    controller.submit(end).unwrap();
    assert_eq!(partition(&controller, id).replicas, [0, 1]);
    assert_eq!(controller.image().topics.reassigning().count(), 0);
    assert!(!is_pinned(&controller, id));
}

#[test]
fn move_is_rejected_if_the_replicas_changed_even_uncommitted() {
    let (mut controller, id) = cluster_with("a");
    controller
        .propose(move_unpinned(id, &[0, 1], &[1, 0]))
        .unwrap();
    assert_outdated(&mut controller, move_unpinned(id, &[0, 1], &[0, 2]));
}

#[test]
fn move_is_rejected_if_the_topic_was_pinned_since_it_was_planned() {
    let (mut controller, id) = cluster_with("a");
    let is_pinned = true;
    controller
        .submit(MetadataCommand::SetTopicPin { id, is_pinned })
        .unwrap();
    assert_outdated(&mut controller, move_unpinned(id, &[0, 1], &[0, 2]));
    let drain = MetadataCommand::MovePartition {
        id,
        partition: 0,
        is_pinned,
        from: vec![0, 1],
        to: vec![0, 2],
    };
    controller.submit(drain).unwrap();
}

#[test]
fn move_can_only_cancel_a_reassignment_in_progress() {
    let (mut controller, id) = cluster_with("a");
    controller
        .submit(move_unpinned(id, &[0, 1], &[0, 2]))
        .unwrap();
    assert_outdated(&mut controller, move_unpinned(id, &[0, 2, 1], &[0, 3]));
    controller
        .submit(move_unpinned(id, &[0, 2, 1], &[0, 1]))
        .unwrap();
    let cancelled = partition(&controller, id);
    assert!(cancelled.is_cancelled());
    assert_eq!(cancelled.removing, [2]);
}

#[test]
fn cancellation_restores_the_replicas_from_before_the_first_target() {
    let histories: [&[Option<&[BrokerId]>]; 3] = [
        &[Some(&[0])],
        &[Some(&[0, 2]), Some(&[0, 3])],
        &[Some(&[0, 2]), None],
    ];
    for targets in histories {
        let (mut controller, id) = cluster_with("a");
        for target in targets.iter().chain([&None]) {
            controller.submit(reassign(id, *target)).unwrap();
        }
        let ended = partition(&controller, id).with_reassignment_completed();
        assert_eq!(ended.replicas, [0, 1], "{targets:?}");
    }
}

#[test]
fn delayed_completion_is_ignored_after_the_target_changed_and_changed_back() {
    for target in [&[2, 3][..], &[0]] {
        let (mut controller, id) = cluster_with("a");
        controller.submit(reassign(id, Some(target))).unwrap();
        let delayed = MetadataCommand::end_reassignment(id, 0, &partition(&controller, id));
        controller.submit(reassign(id, None)).unwrap();
        controller.submit(reassign(id, Some(target))).unwrap();
        controller.submit(delayed).unwrap();
        assert!(partition(&controller, id).is_reassigning(), "{target:?}");
    }
}
