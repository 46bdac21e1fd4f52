//! Each tenant's allowance of the limits, and the owners from which it is computed.

use super::*;
use crate::acls::{Acl, Operation, PatternType, Permission, ResourceType};

fn group_config(group: &str, value: Option<&str>) -> MetadataCommand {
    config(ConfigResource::Group(group.to_owned()), "k", value)
}

#[test]
fn tenant_leaves_room_for_other_tenants_and_all_tenants_for_administrators() {
    let growths: [fn(&str) -> MetadataCommand; 5] = [
        create_token,
        |name| create(name, 1),
        |name| quota(name, Some(1.0)),
        |name| group_config(name, Some("v")),
        |name| config(ConfigResource::ClientMetrics(name.into()), "k", Some("v")),
    ];
    for grow in growths {
        let mut controller = TestController::upgraded(1);
        controller.machine.limits.image_bytes = Some(80_000);
        for tenant in 0..20 {
            // Uncommitted changes count too.
            for number in 0..80 {
                let command = grow(&format!("{tenant}-{number}"));
                let _ = controller.propose(by(&tenant.to_string(), command));
            }
        }
        controller.commit();
        let image = controller.image();
        assert!((33_000..=35_000).contains(&image.owners.total("0").bytes));
        assert!(image.owners.total("1").bytes > 16_000);
        assert!(image.usage.bytes() <= 70_000);
        assert_eq!(controller.restored().owners, image.owners);
        assert_exceeds(controller.submit(by("0", grow("more"))), "its allowance");
        controller.submit(by("admin", create("t", 30))).unwrap();
    }
}

#[test]
fn tenant_cannot_fill_one_broker_and_can_always_delete() {
    let mut controller = TestController::upgraded(3);
    controller.machine.limits.replicas_per_broker = Some(16);
    let on_broker_1 = |name, count| {
        create_with(
            name,
            count,
            Placement::Manual(vec![vec![1]; count as usize]),
        )
    };
    let id = topic(controller.submit(by("a", on_broker_1("t", 7))).unwrap()).id;
    assert_exceeds(
        controller.submit(by("a", on_broker_1("u", 1))),
        "8 replicas on broker 1",
    );
    controller.submit(by("admin", on_broker_1("v", 9))).unwrap();
    controller
        .submit(by("a", MetadataCommand::DeleteTopic(id)))
        .unwrap();
    assert_eq!(controller.image().owners, Owners::default());
}

#[test]
fn object_is_charged_to_the_last_tenant_that_made_it_larger() {
    let mut controller = TestController::upgraded(1);
    for (principal, value, owner) in [
        ("admin", Some("1"), None),
        ("a", Some("22"), Some("a")),
        ("b", Some("1"), Some("a")),
        ("admin", Some("22"), Some("a")),
        ("b", Some("333"), Some("b")),
        ("a", None, None),
    ] {
        controller
            .submit(by(principal, group_config("g", value)))
            .unwrap();
        let image = controller.image();
        let totals = image.owners.totals();
        let totals = Vec::from_iter(totals.map(|(name, held)| (&**name, held.bytes)));
        assert_eq!(totals, owner.zip(Some(image.usage.bytes())).as_slice());
        let group = image.owners.configured_groups("a").next();
        assert_eq!(group, (owner == Some("a")).then_some("g"));
    }
}

#[test]
fn charge_follows_a_moved_replica() {
    let mut controller = TestController::upgraded(2);
    let id = controller.create_placed("t", 1, Placement::Manual(vec![vec![0]]));
    controller.submit(by("a", add_partitions(id, 3))).unwrap();
    let before = controller.image().owners.total("a").replicas(1);
    for (replicas, added) in [(Some(vec![1]), 1), (None, 0)] {
        let command = MetadataCommand::Reassign {
            id,
            partition: 0,
            replicas,
        };
        controller.submit(by("admin", command)).unwrap();
        if added == 0 {
            let image = controller.image();
            let partition = &image.topic("t").unwrap().partitions[0];
            let end = MetadataCommand::end_reassignment(id, 0, partition);
            controller.submit(end).unwrap();
        }
        let owners = controller.image().owners.clone();
        assert_eq!(owners.total("a").replicas(1), before + added);
        assert_eq!(controller.restored().owners, owners);
    }
}

#[test]
fn full_image_accepts_an_acl_that_denies() {
    let acl = |permission| {
        MetadataCommand::CreateAcls(vec![Acl {
            resource_type: ResourceType::Group,
            pattern_type: PatternType::Literal,
            name: "*".to_owned(),
            principal: "User:a".to_owned(),
            host: "*".to_owned(),
            operation: Operation::All,
            permission,
        }])
    };
    let mut controller = limited(1, 1);
    assert_exceeds(controller.submit(acl(Permission::Allow)), "max.bytes");
    controller.submit(acl(Permission::Deny)).unwrap();
}

#[test]
fn images_share_their_configs_until_one_is_written() {
    let mut controller = TestController::upgraded(1);
    for (command, is_shared) in [
        (group_config("g", Some("1")), false),
        (create("t", 1), true),
        (group_config("g", Some("2")), false),
        (group_config("g", None), false),
    ] {
        let before = controller.image();
        controller.submit(command).unwrap();
        assert_eq!(controller.image().shares_configs_with(&before), is_shared);
    }
}
