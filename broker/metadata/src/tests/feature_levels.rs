//! Finalizing `millrace.version`, and rejecting the brokers that do not support it.

use super::*;
use crate::features::{Direction, FeatureUpdate, LevelRange, TEST_LEVEL, TEST_LEVEL_TOPIC};

const NAME: &str = MILLRACE_VERSION.name;
const PREVIOUS_LEVEL: i16 = TEST_LEVEL - 1;

fn register_upgraded(id: BrokerId) -> MetadataCommand {
    MetadataCommand::RegisterBroker(broker(id))
}

/// Registers a broker whose release lacks the test level.
fn register_older(id: BrokerId) -> MetadataCommand {
    let mut broker = broker(id);
    let (min, max) = (MILLRACE_VERSION.min.into(), PREVIOUS_LEVEL.into());
    broker
        .features
        .insert(NAME.to_owned(), LevelRange { min, max });
    MetadataCommand::RegisterBroker(broker)
}

fn set_level(level: i16, direction: Direction) -> MetadataCommand {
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
    let formatted = [(NAME.to_owned(), TEST_LEVEL)];
    assert_eq!(level_after(new(), &formatted), TEST_LEVEL);
    assert_eq!(
        level_after(TestController::upgraded(1), &formatted),
        PREVIOUS_LEVEL
    );
}

#[test]
fn record_is_written_only_after_its_level_is_finalized() {
    let mut controller = TestController::upgraded(1);
    let command = create_with(TEST_LEVEL_TOPIC, 1, Placement::automatic(1, 0));
    let entries = controller.log.len();
    let expected = MetadataRejection::FeatureNotFinalized {
        required: TEST_LEVEL,
        finalized: PREVIOUS_LEVEL,
    };
    assert_eq!(controller.submit(command.clone()).unwrap_err(), expected);
    assert_eq!(controller.log.len(), entries);
    controller
        .submit(set_level(TEST_LEVEL, Direction::Up))
        .unwrap();
    controller.submit(command).unwrap();
    assert!(controller.restored().topic(TEST_LEVEL_TOPIC).is_some());
}

#[test]
fn level_is_finalized_only_if_every_registered_broker_supports_it() {
    let mut controller = TestController::upgraded(0);
    controller.submit(register_older(0)).unwrap();
    controller.submit(register_upgraded(1)).unwrap();
    assert_rejected(
        &mut controller,
        set_level(TEST_LEVEL, Direction::Up),
        "Broker 0 only supports 1",
    );
    controller.submit(register_upgraded(0)).unwrap();
    // Broker 1 is rolled back, and then removed.
    controller.propose(register_older(1)).unwrap();
    assert_rejected(
        &mut controller,
        set_level(TEST_LEVEL, Direction::Up),
        "Broker 1 only supports 1",
    );
    controller
        .submit(MetadataCommand::UnregisterBroker(1))
        .unwrap();
    let row = controller.machine.snapshot().unwrap();
    let restored = MetadataStateMachine::from_snapshot_row(&row).unwrap();
    preview(
        &restored.image(),
        set_level(TEST_LEVEL, Direction::Up),
        crate::MetadataLimits::UNLIMITED,
    )
    .unwrap();
    controller
        .submit(set_level(TEST_LEVEL, Direction::Up))
        .unwrap();
    assert_eq!(controller.image().level(NAME), TEST_LEVEL);
    assert_rejected(
        &mut controller,
        set_level(PREVIOUS_LEVEL, Direction::Down),
        "cannot be lowered",
    );
}

#[test]
fn older_broker_is_rejected_even_while_the_level_is_uncommitted() {
    let mut controller = TestController::upgraded(0);
    controller.submit(register_upgraded(0)).unwrap();
    controller
        .propose(set_level(TEST_LEVEL, Direction::Up))
        .unwrap();
    assert_rejected(
        &mut controller,
        register_older(7),
        &format!("requires {NAME} level {TEST_LEVEL}, but the release of broker 7 only supports 1"),
    );
}

#[test]
fn replica_stops_at_a_level_that_its_release_does_not_support() {
    for (name, level) in [(NAME, TEST_LEVEL + 1), ("later.version", 1)] {
        let levels = BTreeMap::from([(name.to_owned(), level.into())]);
        let kind = Some(ChangeKind::FeaturesChanged(FeaturesChanged { levels }));
        let mut entry = Entry::default();
        entry.data = MetadataChange {
            kind,
            ..MetadataChange::default()
        }
        .encode_to_vec()
        .into();
        let MetadataFault(reason) = MetadataStateMachine::new().apply(&entry).unwrap_err();
        assert!(
            reason.contains(&format!("requires {name} level {level}")),
            "{reason}"
        );
    }
}
