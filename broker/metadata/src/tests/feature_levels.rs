//! Finalizing `millrace.version`, and rejecting the brokers that do not support it.

use super::*;
use crate::features::{Direction, FeatureUpdate};

const NAME: &str = MILLRACE_VERSION.name;

pub(super) fn register_upgraded(id: BrokerId) -> MetadataCommand {
    MetadataCommand::RegisterBroker(Broker {
        features: features::supported(),
        ..broker(id)
    })
}

pub(super) fn set_level(level: i16, direction: Direction) -> MetadataCommand {
    MetadataCommand::UpdateFeatures {
        controller: 0,
        updates: vec![FeatureUpdate {
            feature: NAME.to_owned(),
            level,
            direction: Some(direction),
        }],
    }
}

#[track_caller]
pub(super) fn assert_rejected(
    controller: &mut TestController,
    command: MetadataCommand,
    reason: &str,
) {
    let rejection = controller.propose(command).unwrap_err().to_string();
    assert!(rejection.contains(reason), "{rejection}");
}

#[test]
fn only_a_new_cluster_starts_at_the_bootstrap_levels() {
    let level_after = |mut controller: TestController, formatted: &[(String, i16)]| {
        let levels = features::bootstrap_levels(&formatted.iter().cloned().collect());
        controller
            .submit(MetadataCommand::BootstrapFeatures(levels))
            .unwrap();
        // A later broker's levels have no effect.
        let levels = features::bootstrap_levels(&BTreeMap::new());
        controller
            .submit(MetadataCommand::BootstrapFeatures(levels))
            .unwrap();
        controller.image().level(NAME)
    };
    let new = TestController::without_brokers;
    assert_eq!(level_after(new(), &[]), MILLRACE_VERSION.max);
    assert_eq!(level_after(new(), &[(NAME.to_owned(), 0)]), 0);
    assert_eq!(level_after(TestController::new(), &[]), 0);
}

#[test]
fn level_is_finalized_only_if_every_registered_broker_supports_it() {
    let mut controller = TestController::new();
    controller.submit(register_upgraded(1)).unwrap();
    assert_rejected(
        &mut controller,
        set_level(1, Direction::Up),
        "Broker 0 only supports 0",
    );
    let features = features::supported();
    controller
        .submit(MetadataCommand::RegisterFeatures {
            broker: 0,
            features,
        })
        .unwrap();
    // Broker 1 is rolled back, and then removed.
    controller
        .propose(MetadataCommand::RegisterBroker(broker(1)))
        .unwrap();
    assert_rejected(
        &mut controller,
        set_level(1, Direction::Up),
        "Broker 1 only supports 0",
    );
    controller
        .submit(MetadataCommand::UnregisterBroker(1))
        .unwrap();
    let row = controller.machine.snapshot().unwrap();
    let restored = MetadataStateMachine::from_snapshot_row(&row).unwrap();
    preview(
        &restored.image(),
        set_level(1, Direction::Up),
        crate::MetadataLimits::UNLIMITED,
    )
    .unwrap();
    controller.submit(set_level(1, Direction::Up)).unwrap();
    assert_eq!(controller.image().level(NAME), 1);
    assert_rejected(
        &mut controller,
        set_level(0, Direction::Down),
        "cannot be lowered",
    );
}

#[test]
fn older_broker_is_rejected_even_while_the_level_is_uncommitted() {
    let mut controller = TestController::new();
    controller.submit(register_upgraded(0)).unwrap();
    controller.propose(set_level(1, Direction::Up)).unwrap();
    assert_rejected(
        &mut controller,
        MetadataCommand::RegisterBroker(broker(7)),
        "requires millrace.version level 1, but the release of broker 7 only supports 0",
    );
}

#[test]
fn replica_stops_at_a_level_that_its_release_does_not_support() {
    for (name, level) in [(NAME, MILLRACE_VERSION.max + 1), ("later.version", 1)] {
        let levels = BTreeMap::from([(name.to_owned(), level.into())]);
        let kind = Some(ChangeKind::FeaturesChanged(FeaturesChanged { levels }));
        let mut entry = Entry::default();
        entry.data = MetadataChange { kind }.encode_to_vec().into();
        let MetadataFault(reason) = MetadataStateMachine::new().apply(&entry).unwrap_err();
        assert!(
            reason.contains(&format!("requires {name} level {level}")),
            "{reason}"
        );
    }
}
