//! The limits on the size of commands and on the growth of the image.

use super::*;

#[path = "tests/allowances.rs"]
mod allowances;
#[path = "tests/kept_topics.rs"]
mod kept_topics;

fn limited(image_bytes: usize, replicas_per_broker: usize) -> TestController {
    let mut controller = TestController::new();
    controller.machine.limits = MetadataLimits {
        image_bytes: Some(image_bytes),
        replicas_per_broker: Some(replicas_per_broker),
        ..MetadataLimits::UNLIMITED
    };
    controller
}

#[track_caller]
fn assert_exceeds(result: Result<MetadataOutput, MetadataRejection>, limit: &str) {
    match result {
        Err(MetadataRejection::LimitExceeded(reason)) => {
            assert!(reason.contains(limit), "{reason}")
        }
        other => panic!(
            "expected {limit} to be exceeded, but got {:?}",
            other.map(drop)
        ),
    }
}

fn quota(name: &str, value: Option<f64>) -> MetadataCommand {
    MetadataCommand::ChangeQuotas(vec![QuotaAlteration {
        entity: QuotaEntity {
            client_id: Some(QuotaName::Named(name.to_owned())),
            ..Default::default()
        },
        changes: BTreeMap::from([("producer_byte_rate".to_owned(), value)]),
    }])
}

fn config(resource: ConfigResource, name: &str, value: Option<&str>) -> MetadataCommand {
    let changes = BTreeMap::from([(name.to_owned(), value.map(str::to_owned))]);
    MetadataCommand::ChangeConfigs { resource, changes }
}

fn add_partitions(id: Uuid, total: u32) -> MetadataCommand {
    let placement = Placement::automatic(1, 0);
    MetadataCommand::AddPartitions {
        id,
        total,
        placement,
    }
}

#[test]
fn full_image_rejects_growth_and_accepts_other_changes() {
    let mut controller = limited(usize::MAX, usize::MAX);
    let group = || ConfigResource::Group("g".to_owned());
    controller.submit(create("t", 2)).unwrap();
    let id = controller.image().topic("t").unwrap().id;
    let topic = || ConfigResource::Topic(id);
    controller.submit(add_partitions(id, 3)).unwrap();
    controller.submit(quota("a", Some(1.0))).unwrap();
    controller.submit(config(group(), "k", Some("v"))).unwrap();
    controller.submit(config(topic(), "k", Some("v"))).unwrap();
    let restored = decode(&controller.machine.snapshot().unwrap()).unwrap();
    assert_eq!(restored.usage, controller.image().usage);

    // The image is now over the limit, as it may be after the setting was lowered.
    controller.machine.limits.image_bytes = Some(1);
    for growth in [
        create("u", 1),
        add_partitions(id, 4),
        quota("b", Some(1.0)),
        config(group(), "k", Some("longer")),
        config(topic(), "other", Some("v")),
    ] {
        assert_exceeds(controller.submit(growth), "millrace.metadata.max.bytes");
    }
    for allowed in [
        MetadataCommand::RegisterBroker(broker(1)),
        MetadataCommand::AllocateProducerIds,
        quota("a", Some(2.0)),
        quota("a", None),
        config(group(), "k", None),
        config(topic(), "k", None),
        MetadataCommand::DeleteTopic(id),
    ] {
        controller.submit(allowed).unwrap();
    }
    assert_eq!(controller.image().usage, Default::default());
}

#[test]
fn compiled_patterns_count_toward_the_limit() {
    let subscription = || ConfigResource::ClientMetrics("s".to_owned());
    let mut controller = limited(1 << 20, 1);
    let pattern = config(subscription(), "match", Some(r"client_id=\w{9}"));
    assert_exceeds(controller.submit(pattern), "millrace.metadata.max.bytes");
}

#[test]
fn replicas_per_broker_are_limited_including_uncommitted_ones() {
    const LIMIT: &str = "millrace.max.replicas.per.broker";
    let mut controller = limited(usize::MAX, 3);
    controller.propose(create("t", 2)).unwrap();
    assert_exceeds(controller.propose(create("u", 2)), LIMIT);
    controller.commit();
    let id = controller.image().topic("t").unwrap().id;
    assert_exceeds(controller.submit(add_partitions(id, 4)), LIMIT);
    controller.submit(MetadataCommand::DeleteTopic(id)).unwrap();
    controller.submit(create("u", 3)).unwrap();
}

#[test]
fn command_is_measured_as_it_is_forwarded_and_as_it_is_logged() {
    // JSON takes six bytes for a control character.
    let escaped = quota(&"\u{1}".repeat(1 << 20), Some(1.0));
    let image = MetadataImage::default();
    assert_exceeds(
        preview(&image, escaped, MetadataLimits::UNLIMITED),
        "split it",
    );
    let small_command = create("t", 400_000);
    assert_exceeds(TestController::new().submit(small_command), "split it");
}

#[test]
fn any_number_of_replicas_is_reported_in_commands_within_the_limit() {
    let topics: crate::ReplicasByTopic = (0..110_000)
        .map(|n| (Uuid::from_u128(n), [(u32::MAX, PeerId(u64::MAX))].into()))
        .collect();
    let command = MetadataCommand::MarkCreated {
        broker: 0,
        topics: topics.clone(),
    };
    assert!(limits::check_command(&command).is_err());
    let mut reported = BTreeMap::new();
    for part in limits::split(command) {
        limits::check_command(&part).unwrap();
        if let MetadataCommand::MarkCreated { topics, .. } = part {
            reported.extend(topics);
        }
    }
    assert!(reported == topics);
}

/// Returns a controller with the default limits. It has a broker for each entry of `brokers_mib`,
/// with that much memory, and a dedicated controller.
fn with_memory(brokers_mib: &[u64], controller_mib: u64) -> TestController {
    let mut controller = TestController::upgraded(0);
    controller.machine.limits = MetadataLimits {
        image_bytes: None,
        replicas_per_broker: None,
        ..MetadataLimits::UNLIMITED
    };
    for (id, mib) in (0..).zip(brokers_mib.iter().chain([&controller_mib])) {
        let node = Broker {
            memory_bytes: mib << 20,
            is_dedicated_controller: id as usize == brokers_mib.len(),
            ..upgraded_broker(id)
        };
        controller
            .submit(MetadataCommand::RegisterBroker(node))
            .unwrap();
    }
    controller
}

/// Returns the limits on the metadata in MiB, and on the replicas of `broker`.
fn capacities(controller: &TestController, broker: BrokerId) -> (usize, usize) {
    let pools = controller.machine.limits.pools(&controller.image(), broker);
    let [bytes, replicas] = pools.map(|(_, ledger)| ledger.capacity());
    (bytes >> 20, replicas)
}

#[test]
fn default_replica_limit_follows_the_memory_of_each_broker() {
    let mut controller = with_memory(&[64, 128], 64);
    let on = |name, broker, count| {
        create_with(
            name,
            count,
            Placement::Manual(vec![vec![broker]; count as usize]),
        )
    };
    assert_exceeds(controller.submit(on("a", 0, 3_277)), "broker is 3276");
    controller.submit(on("a", 0, 3_276)).unwrap();
    controller.submit(on("b", 1, 6_553)).unwrap();
    assert_exceeds(controller.submit(on("c", 1, 1)), "broker is 6553");
}

#[test]
fn small_dedicated_controller_limits_the_metadata_but_not_the_replicas() {
    assert_eq!(capacities(&with_memory(&[2048], 2048), 0), (128, 104_857));
    let controller = with_memory(&[2048], 64);
    assert_eq!(capacities(&controller, 0), (32, 104_857));
}
