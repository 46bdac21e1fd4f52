#![allow(clippy::unwrap_used)]
use super::*;
use crate::change::*;
use crate::features::MILLRACE_VERSION;
use crate::*;
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use proptest::prelude::*;
use std::assert_matches;
use std::collections::BTreeMap;
use uuid::Uuid;

#[path = "tests/broker_states.rs"]
mod broker_states;
#[path = "tests/feature_levels.rs"]
mod feature_levels;
#[path = "tests/journal.rs"]
mod journal;
#[path = "tests/moves.rs"]
mod moves;
#[path = "tests/remote.rs"]
mod remote;
#[path = "tests/rewinds.rs"]
mod rewinds;
#[path = "tests/tokens.rs"]
mod tokens;
#[path = "tests/unclean.rs"]
mod unclean;

#[path = "limits_tests.rs"]
mod limits_tests;

/// A single-replica controller. `submit` commits immediately, and `propose` leaves the change
/// uncommitted.
struct TestController {
    machine: MetadataStateMachine,
    log: Vec<Entry>,
    applied: usize,
}

impl TestController {
    fn without_brokers() -> TestController {
        let mut machine = MetadataStateMachine::new();
        machine.become_leader(Term(1), []);
        TestController {
            machine,
            log: Vec::new(),
            applied: 0,
        }
    }

    fn new() -> TestController {
        let mut controller = TestController::without_brokers();
        controller
            .submit(MetadataCommand::RegisterBroker(broker(0)))
            .unwrap();
        controller
    }

    /// Returns a cluster at the latest feature levels, with brokers `0..brokers`.
    fn upgraded(brokers: BrokerId) -> TestController {
        let mut controller = TestController::without_brokers();
        let levels = features::bootstrap_levels(&BTreeMap::new());
        controller
            .submit(MetadataCommand::BootstrapFeatures(levels))
            .unwrap();
        for id in 0..brokers {
            controller
                .submit(MetadataCommand::RegisterBroker(upgraded_broker(id)))
                .unwrap();
        }
        controller
    }

    /// Creates a topic, and marks all of its replicas as created.
    fn create_placed(&mut self, name: &str, partitions: u32, placement: Placement) -> Uuid {
        let created = topic(
            self.submit(create_with(name, partitions, placement))
                .unwrap(),
        );
        for (index, partition) in (0..).zip(&created.partitions) {
            for (peer, broker) in partition.members() {
                let topics = [(created.id, [(index, peer)].into())].into();
                self.submit(MetadataCommand::MarkCreated { broker, topics })
                    .unwrap();
            }
        }
        created.id
    }

    /// Returns the image that a snapshot of the committed state restores.
    fn restored(&mut self) -> MetadataImage {
        decode(&self.machine.snapshot().unwrap()).unwrap()
    }

    fn propose(&mut self, command: MetadataCommand) -> Result<MetadataOutput, MetadataRejection> {
        match self.machine.prepare(Term(1), command)? {
            PreparedCommand::Entry { data, output, .. } => {
                let mut entry = Entry::default();
                entry.index = self.log.len() as u64 + 1;
                entry.data = data;
                self.machine.proposed(Term(1), Index(entry.index));
                self.log.push(entry);
                Ok(output)
            }
            PreparedCommand::After { output, .. } | PreparedCommand::Done(output) => Ok(output),
        }
    }

    fn commit(&mut self) {
        for entry in &self.log[self.applied..] {
            self.machine.apply(entry).unwrap();
        }
        self.applied = self.log.len();
    }

    fn submit(&mut self, command: MetadataCommand) -> Result<MetadataOutput, MetadataRejection> {
        let output = self.propose(command)?;
        self.commit();
        Ok(output)
    }

    fn image(&self) -> Arc<MetadataImage> {
        self.machine.watch().borrow().clone()
    }
}

fn broker(id: BrokerId) -> Broker {
    Broker {
        id,
        endpoints: vec![Endpoint {
            listener: "PLAINTEXT".to_owned(),
            protocol: "PLAINTEXT".to_owned(),
            host: "localhost".to_owned(),
            port: 9092,
        }],
        rack: Some("a".to_owned()),
        peer: None,
        metadata_replica: PeerId(1),
        metadata_directory: Uuid::nil(),
        features: features::supported(),
        ..Default::default()
    }
}

fn upgraded_broker(id: BrokerId) -> Broker {
    Broker {
        metadata_replica: PeerId(id as u64 + 1),
        ..broker(id)
    }
}

fn by(principal: &str, command: MetadataCommand) -> MetadataCommand {
    command.requested_by(Requester {
        principal: principal.to_owned(),
        is_administrator: principal == "admin",
        ..Requester::default()
    })
}

/// Returns the command that creates a delegation token, which expires at time 100.
fn create_token(id: &str) -> MetadataCommand {
    MetadataCommand::ChangeTokens(TokenCommand::Create(DelegationToken {
        id: id.to_owned(),
        expiry_ms: 100,
        max_expiry_ms: 1_000,
        ..DelegationToken::default()
    }))
}

fn create(name: &str, partitions: u32) -> MetadataCommand {
    create_with(name, partitions, Placement::automatic(1, 0))
}

fn create_with(name: &str, partitions: u32, placement: Placement) -> MetadataCommand {
    MetadataCommand::CreateTopic(NewTopic {
        name: name.to_owned(),
        id: Uuid::from_u128(
            name.bytes()
                .fold(7, |sum, byte| sum * 31 + u128::from(byte)),
        ),
        partitions,
        placement,
        configs: BTreeMap::from([("retention.ms".to_owned(), "5".to_owned())]),
    })
}

fn topic(output: MetadataOutput) -> Arc<Topic> {
    match output {
        MetadataOutput::Topic(topic) => topic,
        other => panic!("not a topic: {other:?}"),
    }
}

#[test]
fn a_topic_is_created_once_even_while_the_first_is_not_committed() {
    let mut controller = TestController::new();
    let created = topic(controller.propose(create("a", 3)).unwrap());
    assert!(controller.image().topic("a").is_none());
    let MetadataCommand::CreateTopic(mut other) = create("a", 3) else {
        unreachable!("`create` returns a CreateTopic command");
    };
    other.id = Uuid::from_u128(7);
    assert_eq!(
        controller
            .propose(MetadataCommand::CreateTopic(other))
            .unwrap_err(),
        MetadataRejection::TopicExists("a".to_owned())
    );
    // A retry of the same command, as after a response lost with the previous controller.
    let again = topic(controller.propose(create("a", 3)).unwrap());
    assert_eq!(again, created);
    controller.commit();
    assert_eq!(controller.image().topic("a"), Some(&created));
    assert_eq!(controller.image().topic_by_id(&created.id), Some(&created));
}

#[test]
fn group_ids_are_never_reused() {
    let mut controller = TestController::new();
    let first = topic(controller.submit(create("a", 3)).unwrap());
    controller
        .submit(MetadataCommand::DeleteTopic(first.id))
        .unwrap();
    assert!(controller.image().topics.is_empty());
    let second = topic(controller.submit(create("a", 2)).unwrap());
    let total = 4;
    let placement = Placement::automatic(1, 0);
    let id = second.id;
    controller
        .submit(MetadataCommand::AddPartitions {
            id,
            total,
            placement,
        })
        .unwrap();
    let image = controller.image();
    let groups = |topic: &Topic| -> Vec<u64> {
        topic
            .partitions
            .iter()
            .map(|partition| partition.group.0)
            .collect()
    };
    assert_eq!(groups(&first), [1, 2, 3]);
    assert_eq!(groups(image.topic("a").unwrap()), [4, 5, 6, 7]);
}

#[test]
fn names_that_differ_in_dot_and_underscore_collide() {
    let mut controller = TestController::new();
    controller.submit(create("a.b_c", 1)).unwrap();
    assert_matches!(
        controller.submit(create("a_b.c", 1)),
        Err(MetadataRejection::TopicCollides { .. })
    );
    controller.submit(create("a-b.c", 1)).unwrap();
}

#[test]
fn partition_count_must_increase() {
    let mut controller = TestController::new();
    let id = topic(controller.submit(create("a", 3)).unwrap()).id;
    for total in [0, 2, 3] {
        let placement = Placement::automatic(1, 0);
        let rejected = controller.submit(MetadataCommand::AddPartitions {
            id,
            total,
            placement,
        });
        assert_matches!(rejected, Err(MetadataRejection::InvalidPartitions(_)));
    }
}

#[test]
fn configs_are_set_and_removed() {
    let mut controller = TestController::new();
    let id = topic(controller.submit(create("a", 1)).unwrap()).id;
    for resource in [
        ConfigResource::Topic(id),
        ConfigResource::Broker(0),
        ConfigResource::AllBrokers,
        ConfigResource::Group("g".to_owned()),
        ConfigResource::ClientMetrics("m".to_owned()),
    ] {
        let mut change = |value: Option<&str>| {
            let changes = BTreeMap::from([("k".to_owned(), value.map(str::to_owned))]);
            let command = MetadataCommand::ChangeConfigs {
                resource: resource.clone(),
                changes,
            };
            controller.submit(command).unwrap();
            let image = controller.image();
            image
                .configs(&resource)
                .and_then(|configs| configs.get("k").cloned())
        };
        assert_eq!(change(Some("1")), Some("1".to_owned()));
        assert_eq!(change(Some("2")), Some("2".to_owned()));
        assert_eq!(change(None), None);
    }
}

#[test]
fn created_replicas_are_recorded() {
    let mut controller = TestController::new();
    let id = topic(controller.submit(create("a", 3)).unwrap()).id;
    let mark = |partitions: &[u32]| {
        let replicas = BTreeMap::from_iter(partitions.iter().map(|index| (*index, PeerId(1))));
        let topics = [(id, replicas.clone()), (Uuid::from_u128(5), replicas)].into();
        MetadataCommand::MarkCreated { broker: 0, topics }
    };
    controller.submit(mark(&[0, 2, 77])).unwrap();
    controller.submit(mark(&[2])).unwrap();
    let row = controller.machine.snapshot().unwrap();
    let again = MetadataStateMachine::from_snapshot_row(&row).unwrap();
    for image in [controller.image(), again.watch().borrow().clone()] {
        let partitions = &image.topic("a").unwrap().partitions;
        let created: Vec<_> = partitions.iter().map(|one| one.created.clone()).collect();
        assert_eq!(created, [vec![0], vec![], vec![0]]);
    }
}

#[test]
fn partition_without_created_replicas_cannot_be_reassigned() {
    let mut controller = TestController::new();
    controller
        .submit(MetadataCommand::RegisterBroker(broker(1)))
        .unwrap();
    let created = topic(controller.submit(create("a", 1)).unwrap());
    let on = created.partitions[0].replicas[0];
    let reassign = || MetadataCommand::Reassign {
        id: created.id,
        partition: 0,
        replicas: Some(vec![1 - on]),
    };
    assert_eq!(
        controller.submit(reassign()).unwrap_err(),
        MetadataRejection::NotCreated(vec![on])
    );
    controller
        .submit(MetadataCommand::MarkCreated {
            broker: on,
            topics: BTreeMap::from([(created.id, [(0, PeerId(1))].into())]),
        })
        .unwrap();
    controller.submit(reassign()).unwrap();
    assert!(controller.image().topic("a").unwrap().partitions[0].is_reassigning());
}

#[test]
fn feature_levels_are_initialized_once_and_persist() {
    let mut controller = TestController::new();
    let bootstrap =
        MetadataCommand::BootstrapFeatures(features::bootstrap_levels(&BTreeMap::new()));
    controller.submit(bootstrap.clone()).unwrap();
    assert_eq!(controller.image().level("group.version"), 1);
    let entries = controller.log.len();
    controller.submit(bootstrap).unwrap();
    assert_eq!(
        controller.log.len(),
        entries,
        "the levels are already recorded"
    );
    let update = |level, direction| MetadataCommand::UpdateFeatures {
        controller: 0,
        updates: vec![features::FeatureUpdate {
            feature: "group.version".to_owned(),
            level,
            direction: Some(direction),
        }],
    };
    let rejected = controller.submit(update(0, features::Direction::Up));
    assert_matches!(rejected, Err(MetadataRejection::Feature(_)));
    let before = controller.image().version;
    controller
        .submit(update(0, features::Direction::Down))
        .unwrap();
    assert!(controller.image().version > before);
    let row = controller.machine.snapshot().unwrap();
    let again = MetadataStateMachine::from_snapshot_row(&row).unwrap();
    for image in [controller.image(), again.watch().borrow().clone()] {
        assert_eq!(image.level("group.version"), 0, "0 is a level, too");
    }
}

#[test]
fn broker_can_only_be_unregistered_once() {
    let mut controller = TestController::new();
    controller
        .submit(MetadataCommand::RegisterBroker(broker(5)))
        .unwrap();
    controller
        .submit(MetadataCommand::UnregisterBroker(5))
        .unwrap();
    assert!(!controller.image().brokers.contains_key(&5));
    assert_eq!(
        controller
            .submit(MetadataCommand::UnregisterBroker(5))
            .unwrap_err(),
        MetadataRejection::UnknownBroker(5)
    );
}

#[test]
fn no_op_command_writes_no_entry() {
    let mut controller = TestController::new();
    let entries = controller.log.len();
    controller
        .submit(MetadataCommand::RegisterBroker(broker(0)))
        .unwrap();
    assert_eq!(controller.log.len(), entries);
    controller
        .submit(MetadataCommand::RegisterBroker(broker(1)))
        .unwrap();
    assert_eq!(controller.log.len(), entries + 1);
}

#[test]
fn blocks_of_producer_ids_do_not_overlap_and_survive_a_new_leader() {
    let mut controller = TestController::new();
    let first = controller
        .submit(MetadataCommand::AllocateProducerIds)
        .unwrap();
    let second = controller
        .propose(MetadataCommand::AllocateProducerIds)
        .unwrap();
    // A new term begins before the second allocation is committed.
    let unapplied = controller.log[controller.applied..].to_vec();
    controller.machine.become_follower(Term(1), PeerId::NONE);
    controller.machine.become_leader(Term(2), unapplied);
    let Ok(PreparedCommand::Entry { output: third, .. }) = controller
        .machine
        .prepare(Term(2), MetadataCommand::AllocateProducerIds)
    else {
        panic!("an allocation must produce an entry");
    };
    let ids = [first, second, third].map(|output| match output {
        MetadataOutput::ProducerIds(first) => first,
        other => panic!("not a block: {other:?}"),
    });
    assert_eq!(ids, [0, 1_000, 2_000]);
}

#[test]
fn deposed_leader_rejects_commands() {
    let mut controller = TestController::new();
    controller.machine.become_follower(Term(2), PeerId(3));
    assert_eq!(
        controller.propose(create("a", 1)).unwrap_err(),
        MetadataRejection::NotLeader { term: Term(1) }
    );
}

#[test]
fn undecodable_entry_is_a_fault() {
    let mut controller = TestController::new();
    let mut entry = Entry::default();
    entry.index = 9;
    entry.data = vec![0xff; 7].into();
    assert!(controller.machine.apply(&entry).is_err());
    // A change in field 77, as a later release might write.
    entry.data = vec![0xea, 0x04, 0x00].into();
    assert!(controller.machine.apply(&entry).is_err());
}

#[test]
fn a_partition_is_found_by_its_group() {
    let mut controller = TestController::new();
    controller.submit(create("a", 3)).unwrap();
    controller.submit(create("b", 2)).unwrap();
    let id = controller.image().topic("a").unwrap().id;
    let total = 5;
    let placement = Placement::automatic(1, 0);
    let add = MetadataCommand::AddPartitions {
        id,
        total,
        placement,
    };
    controller.submit(add).unwrap();
    let found = |controller: &TestController| {
        let image = controller.image();
        let topics = image.topics.values();
        for partition in topics.flat_map(|topic| &topic.partitions) {
            assert_eq!(image.partition_of(partition.group), Some(partition));
        }
        (0..10)
            .map(RaftGroupId)
            .filter(|group| image.partition_of(*group).is_some())
            .count()
    };
    assert_eq!(found(&controller), 7);
    let id = controller.image().topic("b").unwrap().id;
    controller.submit(MetadataCommand::DeleteTopic(id)).unwrap();
    assert_eq!(found(&controller), 5);
    let row = controller.machine.snapshot().unwrap();
    controller.machine = MetadataStateMachine::from_snapshot_row(&row).unwrap();
    assert_eq!(found(&controller), 5);
}

#[test]
fn voting_exclusion_persists_until_revoked() {
    let mut controller = TestController::new();
    let exclude = |broker, is_kept| MetadataCommand::ExcludeFromVoting {
        broker,
        is_excluded: is_kept,
    };
    let is_excluded =
        |controller: &TestController| controller.image().excluded_from_voting.contains(&0);
    assert!(
        controller.submit(exclude(7, true)).is_err(),
        "broker 7 is not registered"
    );
    controller.submit(exclude(0, true)).unwrap();
    assert!(is_excluded(&controller));
    // The broker registers again with different details.
    let moved = Broker {
        rack: None,
        ..broker(0)
    };
    controller
        .submit(MetadataCommand::RegisterBroker(moved))
        .unwrap();
    assert!(is_excluded(&controller));
    let row = controller.machine.snapshot().unwrap();
    let again = MetadataStateMachine::from_snapshot_row(&row).unwrap();
    assert!(again.image().excluded_from_voting.contains(&0));
    controller.submit(exclude(0, false)).unwrap();
    assert!(!is_excluded(&controller));
    controller.submit(exclude(0, true)).unwrap();
    controller
        .submit(MetadataCommand::UnregisterBroker(0))
        .unwrap();
    assert!(!is_excluded(&controller));
}

proptest! {
    #[test]
    fn snapshot_round_trips(
        topics in prop::collection::btree_map("[a-z]{1,8}", 1_u32..5, 0..8),
        settings in prop::collection::btree_map("[a-z.]{1,8}", "[a-z0-9]{0,8}", 0..5),
        blocks in 0..4,
        quota in 1.0_f64..1e9,
    ) {
        let mut controller = TestController::new();
        for (name, partitions) in topics {
            // Names may collide.
            let _ = controller.submit(create(&name, partitions));
        }
        for _ in 0..blocks {
            controller.submit(MetadataCommand::AllocateProducerIds).unwrap();
        }
        let changes = settings.into_iter().map(|(name, value)| (name, Some(value))).collect();
        let resource = ConfigResource::Broker(0);
        controller.submit(MetadataCommand::ChangeConfigs { resource, changes }).unwrap();
        let entity = QuotaEntity { user: Some(QuotaName::Default), ..Default::default() };
        let changes = BTreeMap::from([("k".to_owned(), Some(quota))]);
        controller.submit(MetadataCommand::ChangeQuotas(vec![QuotaAlteration { entity, changes }])).unwrap();
        let row = controller.machine.snapshot().unwrap();
        let again = MetadataStateMachine::from_snapshot_row(&row).unwrap();
        let image = again.watch().borrow().clone();
        prop_assert_eq!(image.to_snapshot(), controller.image().to_snapshot());
        prop_assert_eq!(image.version, controller.image().version);
    }

    #[test]
    fn corrupt_snapshots_do_not_panic(row in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = MetadataStateMachine::from_snapshot_row(&row);
    }
}
