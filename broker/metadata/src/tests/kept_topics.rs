//! Tests of undeleting a topic, and of removing deleted topics early when a limit is reached.

use super::*;
use crate::deleted::eviction::MAX_KEPT_TOPICS;
use crate::deleted::{RemovalCause, SoftDeletion, TopicSize};

fn soft_deletion(id: Uuid, principal: &str) -> SoftDeletion {
    SoftDeletion {
        id,
        principal: principal.to_owned(),
        now_ms: 1_000,
    }
}

fn undelete(id: Uuid, name: &str, replaced: Option<Uuid>) -> MetadataCommand {
    MetadataCommand::UndeleteTopic {
        id,
        name: name.to_owned(),
        replaced: replaced.map(|id| soft_deletion(id, "admin")),
    }
}

impl TestController {
    /// Creates a topic with a new ID, whatever its name.
    fn create_topic(&mut self, name: &str, partitions: u32) -> Uuid {
        let MetadataCommand::CreateTopic(mut new) = create(name, partitions) else {
            unreachable!("`create` returns a CreateTopic command");
        };
        new.id = Uuid::from_u128(self.log.len() as u128);
        topic(self.submit(MetadataCommand::CreateTopic(new)).unwrap()).id
    }

    /// Returns the version of the deletion.
    fn soft_delete(&mut self, id: Uuid, principal: &str) -> u64 {
        let version = self.image().version.0;
        let command = MetadataCommand::SoftDeleteTopic(soft_deletion(id, principal));
        self.submit(command).unwrap();
        version
    }

    /// Creates and deletes a topic, and reports its size if that is given.
    fn keep(&mut self, name: &str, principal: &str, bytes: Option<u64>) -> Uuid {
        let id = self.create_topic(name, 1);
        let version = self.soft_delete(id, principal);

        let has_records = true;
        let sizes = bytes.map(|bytes| (id, (version, TopicSize { bytes, has_records })));
        let sizes = sizes.into_iter().collect();
        self.submit(MetadataCommand::MeasureKeptTopics { broker: 0, sizes })
            .unwrap();
        id
    }

    fn kept_names(&self) -> Vec<String> {
        let image = self.image();
        let mut names = Vec::from_iter(image.topics.kept().map(|(topic, _)| topic.name.clone()));
        names.sort();
        names
    }
}

#[test]
fn kept_topic_is_hidden_but_keeps_its_replicas() {
    let mut controller = TestController::new();
    let old = controller.create_topic("a.b", 2);
    let group = controller.image().topic("a.b").unwrap().partitions[0].group;
    controller.soft_delete(old, "alice");
    let new = controller.create_topic("a_b", 1);

    for image in [&*controller.image(), &controller.restored()] {
        assert!(image.topic("a.b").is_none() && image.topic_by_id(&old).is_none());
        assert_eq!(
            Vec::from_iter(image.topics.values().map(|topic| topic.id)),
            [new]
        );
        assert!(image.partition_of(group).is_some());
        assert_eq!(
            (image.usage.replicas(0), image.usage.live_replicas(0)),
            (3, 1)
        );
    }
}

#[test]
fn undeletion_needs_a_free_name_or_the_topic_to_replace() {
    let mut controller = TestController::new();
    let old = controller.keep("orders", "alice", None);
    let new = controller.create_topic("orders", 1);

    for replaced in [None, Some(Uuid::max())] {
        let rejection = controller
            .submit(undelete(old, "orders", replaced))
            .unwrap_err();
        assert_matches!(rejection, MetadataRejection::TopicExists(_));
    }

    // The second command is a retry.
    for _ in 0..2 {
        controller
            .submit(undelete(old, "orders", Some(new)))
            .unwrap();
        assert_eq!(controller.image().topic("orders").unwrap().id, old);
    }

    controller.submit(undelete(new, "newer", None)).unwrap();
    let image = controller.restored();
    assert_eq!(Vec::from_iter(image.topics.keys()), ["newer", "orders"]);
    assert_eq!(image.usage, controller.image().usage);
    assert_eq!(image.usage.live_bytes(), image.usage.bytes());
}

#[test]
fn delayed_removal_or_purge_spares_an_undeleted_topic() {
    let mut controller = TestController::new();
    let id = controller.create_topic("orders", 1);
    let removal = MetadataCommand::RemoveKeptTopics {
        topics: [(id, controller.soft_delete(id, "alice"))].into(),
        cause: RemovalCause::Expired,
    };
    controller.submit(undelete(id, "orders", None)).unwrap();

    controller.submit(removal.clone()).unwrap();
    let purge = MetadataCommand::PurgeTopic { id, is_kept: true };
    assert_matches!(
        controller.submit(purge),
        Err(MetadataRejection::UnknownTopic)
    );

    controller.soft_delete(id, "alice");
    controller.submit(removal).unwrap();
    assert_eq!(controller.kept_names(), ["orders"]);
}

#[test]
fn smallest_topic_of_the_principal_with_the_most_gives_way() {
    let mut controller = limited(usize::MAX, 5);
    controller.keep("alice-tiny", "alice", Some(1));
    controller.keep("ci-large", "ci", Some(1_000));
    controller.keep("ci-medium", "ci", Some(100));
    controller.keep("ci-unmeasured", "ci", None);
    controller.keep("ci-small", "ci", Some(10));

    let mut victims = Vec::new();
    for number in 0..5 {
        let mut before = controller.kept_names();
        controller.create_topic(&format!("live-{number}"), 1);
        before.retain(|name| !controller.kept_names().contains(name));
        victims.extend(before);
    }
    assert_eq!(
        victims,
        [
            "ci-small",
            "ci-medium",
            "ci-unmeasured",
            "alice-tiny",
            "ci-large"
        ]
    );
}

#[test]
fn rejected_change_evicts_nothing() {
    let mut controller = limited(usize::MAX, 2);
    controller.keep("kept", "alice", Some(1));

    assert_exceeds(
        controller.submit(create("wide", 3)),
        "millrace.max.replicas.per.broker",
    );
    assert_eq!(controller.kept_names(), ["kept"]);
}

#[test]
fn pipeline_meets_no_limit_and_leaves_a_large_topic_alone() {
    for image_bytes in [20_000, usize::MAX] {
        let mut controller = limited(image_bytes, usize::MAX);
        let large = controller.keep("large", "ci", Some(1 << 30));
        for _ in 0..MAX_KEPT_TOPICS + 10 {
            controller.keep("test", "ci", Some(1));
        }

        let image = controller.image();
        assert!(image.stored_topic(&large).is_some());
        assert!(image.usage.bytes() <= image_bytes && image.topics.kept_count() <= MAX_KEPT_TOPICS);
    }
}

#[test]
fn bulk_deletion_pushes_out_no_topic_before_its_sizes_are_known() {
    let mut controller = limited(usize::MAX, usize::MAX);
    let earlier = [1 << 20, 1 << 30].map(|bytes| controller.keep("orders", "ci", Some(bytes)));
    for _ in 0..MAX_KEPT_TOPICS + 10 {
        controller.keep("test", "ci", None);
    }

    let image = controller.image();
    assert!(earlier.iter().all(|id| image.stored_topic(id).is_some()));
}

#[test]
fn unmeasured_topics_give_way_at_the_replica_limit_before_large_ones() {
    let mut controller = limited(usize::MAX, 6);
    let mistake = controller.create_topic("mistake", 1);
    controller.keep("large", "ci", Some(1 << 30));
    controller.keep("larger", "ci", Some(1 << 31));
    for number in 0..20 {
        controller.keep("test", "ci", None);
        if number == 10 {
            controller.soft_delete(mistake, "ci");
        }
    }

    let expected = ["large", "larger", "mistake", "test", "test", "test"];
    assert_eq!(controller.kept_names(), expected);
}

#[test]
fn kept_topic_counts_toward_no_allowance() {
    let mut controller = TestController::new();
    let id = topic(controller.submit(by("alice", create("orders", 1))).unwrap()).id;
    controller.soft_delete(id, "alice");

    assert_eq!(controller.image().owners.totals().count(), 0);
}

#[test]
fn kept_topic_does_not_keep_a_broker_registered() {
    let mut controller = TestController::new();
    controller.keep("orders", "alice", None);

    controller
        .submit(MetadataCommand::UnregisterBroker(0))
        .unwrap();
    assert!(controller.kept_names().is_empty());
}

#[test]
fn only_a_user_removes_a_kept_topic_after_a_rewind() {
    let mut controller = limited(usize::MAX, 1);
    let id = controller.create_topic("orders", 1);
    let version = controller.soft_delete(id, "alice");
    controller
        .machine
        .amend(|image| image.rewind_kept_topics(true));
    controller.machine.become_leader(Term(1), []);

    let removal = MetadataCommand::RemoveKeptTopics {
        topics: [(id, version)].into(),
        cause: RemovalCause::Expired,
    };
    controller.submit(removal).unwrap();
    controller.create_topic("other", 1);
    assert_eq!(controller.kept_names(), ["orders"]);

    controller
        .submit(MetadataCommand::PurgeTopic { id, is_kept: true })
        .unwrap();
    assert!(controller.kept_names().is_empty());
}
