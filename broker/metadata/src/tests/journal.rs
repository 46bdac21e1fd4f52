//! Finding the topics that changed since an earlier image.

use super::*;
use std::collections::BTreeSet;

fn set_pin(id: Uuid, is_pinned: bool) -> MetadataCommand {
    MetadataCommand::SetTopicPin { id, is_pinned }
}

#[test]
fn created_changed_and_deleted_topics_are_reported() {
    let mut controller = TestController::upgraded(1);
    let [changed, deleted, _unchanged] =
        ["a", "b", "c"].map(|name| topic(controller.submit(create(name, 2)).unwrap()).id);
    let before = controller.image();
    controller
        .submit(MetadataCommand::AllocateProducerIds)
        .unwrap();
    let since_before = |image: Arc<MetadataImage>| image.topics.changed_since(before.version);
    assert_eq!(since_before(controller.image()), Some(BTreeSet::new()));

    controller.submit(set_pin(changed, true)).unwrap();
    controller
        .submit(MetadataCommand::DeleteTopic(deleted))
        .unwrap();
    let created = topic(controller.submit(create("d", 1)).unwrap()).id;
    let expected = BTreeSet::from([changed, deleted, created]);
    assert_eq!(since_before(controller.image()), Some(expected));
    assert_eq!(since_before(before.clone()), Some(BTreeSet::new()));
}

#[test]
fn changes_before_a_snapshot_are_unknown() {
    let mut controller = TestController::upgraded(1);
    controller.submit(create("a", 1)).unwrap();
    let image = controller.restored();
    assert_eq!(image.topics.changed_since(image.version - 1), None);
    let since_snapshot = image.topics.changed_since(image.version);
    assert_eq!(since_snapshot, Some(BTreeSet::new()));
}

#[test]
fn forgotten_change_is_never_reported_as_no_change() {
    let mut controller = TestController::upgraded(1);
    let busy = topic(controller.submit(create("a", 1)).unwrap()).id;
    let version = controller.image().version;
    let quiet = topic(controller.submit(create("b", 1)).unwrap()).id;
    for change in 0..10_000 {
        controller.submit(set_pin(busy, change % 2 == 0)).unwrap();
        // The check takes time in proportion to the journal, so it runs only around its limit.
        if change < 4_090 {
            continue;
        }
        let image = controller.image();
        let Some(changed) = image.topics.changed_since(version) else {
            let latest = image.topics.changed_since(image.version - 1);
            assert_eq!(latest, Some(BTreeSet::from([busy])));
            return;
        };
        assert_eq!(changed, BTreeSet::from([busy, quiet]));
    }
    panic!("the journal grows without a bound");
}
