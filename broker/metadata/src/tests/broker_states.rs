//! Cordoning, draining and unregistering brokers, and dedicated controllers.

use super::feature_levels::assert_rejected;
use super::*;
use crate::BrokerState::{self, Active, Cordoned, Draining};

fn set_states(brokers: &[BrokerId], state: BrokerState) -> MetadataCommand {
    let brokers = brokers.iter().copied().collect();
    MetadataCommand::SetBrokerStates { brokers, state }
}

fn register(id: BrokerId) -> MetadataCommand {
    MetadataCommand::RegisterBroker(upgraded_broker(id))
}

fn register_controller(id: BrokerId) -> MetadataCommand {
    MetadataCommand::RegisterBroker(Broker {
        is_dedicated_controller: true,
        ..upgraded_broker(id)
    })
}

fn cordon_log_dirs(broker: BrokerId) -> MetadataCommand {
    MetadataCommand::SetLogDirsCordoned {
        broker,
        is_cordoned: true,
    }
}

fn on(replicas: &[BrokerId]) -> Placement {
    Placement::Manual(vec![replicas.to_vec()])
}

fn reassign(id: Uuid, replicas: &[BrokerId]) -> MetadataCommand {
    MetadataCommand::Reassign {
        id,
        partition: 0,
        replicas: Some(replicas.to_vec()),
    }
}

#[test]
fn state_survives_registration_until_it_is_reset() {
    let mut controller = TestController::upgraded(2);
    let id = controller.create_placed("a", 1, on(&[1]));
    controller.submit(set_states(&[1], Draining)).unwrap();
    controller.submit(MetadataCommand::DeleteTopic(id)).unwrap();
    let restarted = Broker {
        rack: None,
        ..upgraded_broker(1)
    };
    controller
        .submit(MetadataCommand::RegisterBroker(restarted))
        .unwrap();
    let entries = controller.log.len();
    controller.submit(set_states(&[1], Draining)).unwrap();
    assert_eq!(controller.log.len(), entries, "a retry changes nothing");
    let image = controller.image();
    assert_eq!([0, 1].map(|id| image.broker_state(id)), [Active, Draining]);
    assert_eq!(image.replicas_at_state_change(1), Some(1));

    controller.submit(set_states(&[1], Active)).unwrap();
    assert!(controller.image().accepts_replicas(1));
    assert_eq!(controller.image().replicas_at_state_change(1), None);
}

#[test]
fn unknown_broker_fails_the_whole_state_change() {
    let mut controller = TestController::upgraded(1);
    let rejection = controller.submit(set_states(&[0, 7], Cordoned));
    assert_eq!(rejection.unwrap_err(), MetadataRejection::UnknownBroker(7));
    assert_eq!(controller.image().broker_state(0), Active);
}

#[test]
fn only_active_brokers_get_new_replicas() {
    for (command, reason) in [
        (set_states(&[2], Cordoned), "broker 2 is cordoned"),
        (cordon_log_dirs(2), "broker 2 is cordoned"),
        (set_states(&[2], Draining), "broker 2 is being drained"),
        (register_controller(2), "broker 2 is a dedicated controller"),
    ] {
        let mut controller = TestController::upgraded(3);
        controller.submit(command).unwrap();
        let id = controller.create_placed("a", 6, Placement::automatic(2, 0));
        assert_eq!(controller.image().usage.replicas(2), 0);
        let too_wide = create_with("b", 1, Placement::automatic(3, 0));
        assert_rejected(&mut controller, too_wide, "replication factor 3 exceeds");
        let add_partition = MetadataCommand::AddPartitions {
            id,
            total: 7,
            placement: on(&[0, 2]),
        };
        let move_partition = MetadataCommand::MovePartition {
            id,
            partition: 0,
            is_pinned: false,
            from: vec![0, 1],
            to: vec![0, 2],
        };
        for command in [
            create_with("b", 1, on(&[2])),
            add_partition,
            reassign(id, &[0, 2]),
            move_partition,
        ] {
            assert_rejected(&mut controller, command, reason);
        }
    }
}

#[test]
fn cordoned_broker_may_keep_its_replica_in_a_reassignment() {
    let mut controller = TestController::upgraded(3);
    let id = controller.create_placed("a", 1, on(&[0, 1]));
    controller.submit(set_states(&[1], Cordoned)).unwrap();
    controller.submit(reassign(id, &[1, 2])).unwrap();
}

#[test]
fn broker_with_replicas_is_neither_unregistered_nor_made_a_dedicated_controller() {
    let mut controller = TestController::upgraded(2);
    let id = controller.create_placed("a", 1, on(&[0]));
    // The old replica counts until the reassignment ends, and the new one from its start.
    controller.submit(reassign(id, &[1])).unwrap();
    for broker in [0, 1] {
        let replicas = 1;
        let unregistered = controller.submit(MetadataCommand::UnregisterBroker(broker));
        let expected = MetadataRejection::HoldsReplicas { broker, replicas };
        assert_eq!(unregistered.unwrap_err(), expected);
        let converted = controller.submit(register_controller(broker));
        let expected = MetadataRejection::NeedsBrokerRole { broker, replicas };
        assert_eq!(converted.unwrap_err(), expected);
    }
    let end = MetadataCommand::EndReassignment {
        last_peer: PeerId(2),
        id,
        partition: 0,
        peers: vec![PeerId(2)],
    };
    controller.submit(end).unwrap();
    controller
        .submit(MetadataCommand::UnregisterBroker(0))
        .unwrap();
}

#[test]
fn unregistering_fences_only_a_drained_broker() {
    for (state, is_decommissioned) in [(Active, false), (Cordoned, false), (Draining, true)] {
        let mut controller = TestController::upgraded(2);
        let resource = ConfigResource::Broker(1);
        let configure = MetadataCommand::ChangeConfigs {
            resource: resource.clone(),
            changes: [("k".to_owned(), Some("v".to_owned()))].into(),
        };
        let unregister = MetadataCommand::UnregisterBroker(1);
        for command in [configure, set_states(&[1], state), unregister] {
            controller.submit(command).unwrap();
        }
        let replica = upgraded_broker(1).metadata_replica;
        for image in [&controller.restored(), &*controller.image()] {
            assert_eq!(image.fenced_replicas.contains(&replica), is_decommissioned);
            assert_eq!(image.configs(&resource).is_none(), is_decommissioned);
        }
        let with_old_disk = controller.submit(register(1));
        assert_eq!(with_old_disk.is_err(), is_decommissioned);
        let reformatted = crate::Broker {
            metadata_replica: replica + 100,
            ..upgraded_broker(1)
        };
        controller
            .submit(MetadataCommand::RegisterBroker(reformatted))
            .unwrap();
        assert_eq!(controller.image().broker_state(1), Active);
    }
}

#[test]
fn snapshot_keeps_states_roles_pins_and_reassignments() {
    let mut controller = TestController::upgraded(4);
    let pinned = controller.create_placed("a", 1, on(&[0, 1]));
    controller.create_placed("b", 1, Placement::automatic(1, 0));
    for command in [
        reassign(pinned, &[0, 2]),
        set_states(&[1], Draining),
        set_states(&[2], Cordoned),
        cordon_log_dirs(3),
        register_controller(4),
    ] {
        controller.submit(command).unwrap();
    }
    let restored = controller.restored();
    let image = controller.image();
    let states = [0, 1, 2].map(|id| restored.broker_state(id));
    assert_eq!(states, [Active, Draining, Cordoned]);
    assert_eq!(restored.replicas_at_state_change(1), Some(2));
    assert!(restored.brokers[&3].is_cordoned && restored.brokers[&4].is_dedicated_controller);
    let pins = ["a", "b"].map(|name| restored.topic(name).unwrap().is_pinned);
    assert_eq!(pins, [true, false]);
    assert_eq!(restored.topics.reassigning().count(), 1);
    assert_eq!(restored.usage, image.usage);
    assert_eq!(restored.to_snapshot(), image.to_snapshot());
}
