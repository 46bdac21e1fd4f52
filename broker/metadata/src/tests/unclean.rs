//! The metadata of unclean leader elections.

use super::*;
use crate::{ElectionRequest, ElectionSource, UncleanElection};

const TOPIC: Uuid = Uuid::from_u128(1);

/// Returns a cluster with one partition, created on brokers 0, 1 and 2.
fn cluster() -> TestController {
    let mut controller = TestController::upgraded(3);
    let topic = NewTopic {
        name: "t".to_owned(),
        id: TOPIC,
        partitions: 1,
        placement: Placement::Manual(vec![vec![0, 1, 2]]),
        configs: BTreeMap::new(),
    };
    controller
        .submit(MetadataCommand::CreateTopic(topic))
        .unwrap();
    for broker in 0..3 {
        let topics = [(TOPIC, [(0, PeerId(broker as u64 + 1))].into())].into();
        controller
            .submit(MetadataCommand::MarkCreated { broker, topics })
            .unwrap();
    }
    controller
}

fn partition(image: &MetadataImage) -> Partition {
    image.topic("t").unwrap().partitions[0].clone()
}

/// Returns the command with which the replica on `survivor` continues at offset 100.
fn elect(controller: &TestController, survivor: BrokerId) -> MetadataCommand {
    let peer = partition(&controller.image()).peer_of(survivor).unwrap();
    let election = ElectionRequest {
        broker: survivor,
        source: ElectionSource::Replica { peer },
        term: Term(500),
        end_offset: 100,
        ..ElectionRequest::default()
    };
    command(controller, election)
}

fn command(controller: &TestController, election: ElectionRequest) -> MetadataCommand {
    MetadataCommand::ElectUncleanLeader {
        surveyed: Box::new(partition(&controller.image())),
        election: Box::new(election),
    }
}

#[test]
fn unclean_election_renumbers_every_replica_once() {
    let mut controller = cluster();
    let command = elect(&controller, 1);
    let rival = elect(&controller, 2);
    controller.submit(command.clone()).unwrap();
    let version = controller.image().version;
    let entries = controller.log.len();
    controller.submit(command).unwrap();
    assert_eq!(controller.log.len(), entries, "a retry changes nothing");
    assert_eq!(
        controller.submit(rival).unwrap_err(),
        MetadataRejection::PartitionChanged
    );
    let reassign = MetadataCommand::Reassign {
        id: TOPIC,
        partition: 0,
        replicas: Some(vec![2, 1, 0]),
    };
    controller.submit(reassign).unwrap();
    let row = controller.machine.snapshot().unwrap();
    let after = partition(
        &MetadataStateMachine::from_snapshot_row(&row)
            .unwrap()
            .image(),
    );
    assert_eq!(after.peers, [6, 4, 5]);
    assert_eq!(after.created, [1]);
    assert_eq!(
        after.unclean_elections,
        [UncleanElection {
            peer: PeerId(4),
            term: Term(500),
            previous_peer: Some(PeerId(2)),
            version,
            end_offset: Some(100),
            ..UncleanElection::default()
        }]
    );
}

#[test]
fn delayed_command_about_a_replica_does_not_apply_to_its_replacement() {
    let mut controller = cluster();
    let replica = |peer| [(TOPIC, [(0, PeerId(peer))].into())].into();
    let replace = |topics| MetadataCommand::ReplaceReplicas { broker: 2, topics };
    let mark = |topics| MetadataCommand::MarkCreated { broker: 2, topics };
    let mut submit = |command| {
        controller.submit(command).unwrap();
        let image = controller.image();
        let partition = &image.topic_by_id(&TOPIC).unwrap().partitions[0];
        (partition.peer_of(2), partition.created.contains(&2))
    };

    assert_eq!(submit(replace(replica(3))), (Some(PeerId(4)), false));
    assert_eq!(submit(mark(replica(3))), (Some(PeerId(4)), false));
    assert_eq!(submit(mark(replica(4))), (Some(PeerId(4)), true));
    assert_eq!(submit(replace(replica(3))), (Some(PeerId(4)), true));
}

#[test]
fn unclean_election_is_rejected_if_a_replica_changed_since_the_survey() {
    let mut controller = cluster();
    let command = elect(&controller, 1);
    let topics = [(TOPIC, [(0, PeerId(3))].into())].into();
    controller
        .propose(MetadataCommand::ReplaceReplicas { broker: 2, topics })
        .unwrap();
    assert_eq!(
        controller.submit(command).unwrap_err(),
        MetadataRejection::PartitionChanged
    );
}

#[test]
fn forgotten_elections_still_lower_offsets_and_keep_replicas() {
    let mut controller = cluster();
    for round in 0..20 {
        let election = ElectionRequest {
            term: Term(500 + round),
            end_offset: 100 + round.cast_signed(),
            kept: Vec::from_iter((round == 0).then_some(2)),
            ..ElectionRequest::default()
        };
        controller.submit(command(&controller, election)).unwrap();
    }

    let elections = partition(&controller.image()).unclean_elections;
    assert_eq!(elections.len(), 8);
    assert_eq!(elections[0].end_offset, Some(100));
    assert_eq!(elections[0].kept, [2]);
}
