//! The directories in the bucket, and the evidence that their objects may be deleted.

use super::feature_levels::assert_rejected;
use super::*;
use crate::RewindMode;
use crate::remote::{PartitionsRestored, RemoteChange, RemoteTopic, TopicRestore};

fn create_tiered(name: &str) -> MetadataCommand {
    let MetadataCommand::CreateTopic(mut new) = create(name, 1) else {
        unreachable!("`create` returns this command");
    };
    for flag in ["remote.storage.enable", "remote.log.delete.on.disable"] {
        new.configs.insert(flag.to_owned(), "true".to_owned());
    }
    MetadataCommand::CreateTopic(new)
}

impl TestController {
    fn with_bucket() -> TestController {
        let mut controller = TestController::upgraded(1);
        controller.change_remote(RemoteChange::ClusterDirectory("cluster".to_owned()));
        controller
    }

    fn change_remote(&mut self, change: RemoteChange) {
        self.submit(MetadataCommand::ChangeRemote(change)).unwrap();
    }

    /// Creates a tiered topic, and gives it a directory as its first upload does.
    fn create_uploaded(&mut self, name: &str) -> Uuid {
        let id = topic(self.submit(create_tiered(name)).unwrap()).id;
        self.change_remote(RemoteChange::TopicDirectory(id.as_bytes().to_vec()));
        id
    }
}

#[test]
fn first_cluster_directory_stays() {
    let mut controller = TestController::with_bucket();
    controller.change_remote(RemoteChange::ClusterDirectory("other".to_owned()));
    assert_eq!(controller.restored().remote.directory, "cluster");
}

#[test]
fn deleted_topic_is_remembered_until_its_directory_is_purged() {
    let mut controller = TestController::with_bucket();
    let never_uploaded = topic(controller.submit(create_tiered("empty")).unwrap()).id;
    let id = controller.create_uploaded("t");
    let directory = controller.image().remote.topic_directory(id);
    let restored = controller.restored();
    assert_eq!(
        restored
            .topic("t")
            .unwrap()
            .remote
            .as_ref()
            .unwrap()
            .directory,
        directory
    );

    for id in [never_uploaded, id] {
        controller.submit(MetadataCommand::DeleteTopic(id)).unwrap();
    }
    let remote = controller.restored().remote;
    let deleted = Vec::from_iter(remote.deleted_topics.iter().map(|it| &it.directory));
    assert_eq!(deleted, [&directory]);
    controller.change_remote(RemoteChange::Purged(directory));
    assert!(controller.restored().remote.deleted_topics.is_empty());
}

#[test]
fn directory_that_a_topic_uses_again_is_not_deleted() {
    let mut controller = TestController::with_bucket();
    let id = controller.create_uploaded("t");
    controller.submit(MetadataCommand::DeleteTopic(id)).unwrap();
    assert_eq!(controller.create_uploaded("t"), id);
    assert!(controller.restored().remote.deleted_topics.is_empty());
}

#[test]
fn rewind_withdraws_the_consent_to_delete_and_starts_over_without_records() {
    let mut controller = TestController::with_bucket();
    controller.create_uploaded("t");
    let deletion = MetadataCommand::DeleteTopic(controller.create_uploaded("deleted"));
    controller.submit(deletion).unwrap();
    for (mode, keeps_directories) in [
        (RewindMode::KeepRecords, true),
        (RewindMode::RecreateEmpty, false),
    ] {
        let mut image = controller.restored();
        image.rewind(mode, PeerId(77), Index::ZERO, 1_800_000_000_000);
        assert!(image.remote.deleted_topics.is_empty());
        let topic = image.topic("t").unwrap();
        assert!(!topic.configs.contains_key("remote.log.delete.on.disable"));
        assert_eq!(topic.remote.is_some(), keeps_directories);
        assert_eq!(!image.remote.directory.is_empty(), keeps_directories);
    }
}

#[test]
fn tenant_cannot_pile_up_deleted_topics() {
    let mut controller = TestController::with_bucket();
    for number in 0..1_000 {
        let id = controller.create_uploaded(&format!("t{number}"));
        let deletion = by("alice", MetadataCommand::DeleteTopic(id));
        controller.submit(deletion).unwrap();
    }
    let command = by("alice", create_tiered("t"));
    assert_rejected(&mut controller, command, "still in the bucket");
    controller.submit(by("alice", create("plain", 1))).unwrap();
    controller.submit(by("bob", create_tiered("t"))).unwrap();
}

#[test]
fn leader_of_a_deleted_topic_cannot_end_the_repeated_restore() {
    let mut controller = TestController::new();
    let MetadataCommand::CreateTopic(new) = create("orders", 1) else {
        unreachable!("`create` returns a CreateTopic command");
    };
    let remote = RemoteTopic {
        restore: Some(TopicRestore {
            pending: [(0, "object".to_owned())].into(),
            ..TopicRestore::default()
        }),
        ..RemoteTopic::default()
    };
    let restore = || MetadataCommand::RestoreTopic(new.clone(), remote.clone().into());

    let deleted = topic(controller.submit(restore()).unwrap());
    controller
        .submit(MetadataCommand::DeleteTopic(new.id))
        .unwrap();
    let repeated = topic(controller.submit(restore()).unwrap());

    for (finished, is_restoring) in [(deleted, true), (repeated, false)] {
        let change = RemoteChange::PartitionsRestored(PartitionsRestored {
            id: new.id.as_bytes().to_vec(),
            partitions: vec![0],
            groups: vec![finished.partitions[0].group.0],
        });
        controller
            .submit(MetadataCommand::ChangeRemote(change))
            .unwrap();
        let image = controller.image();
        assert_eq!(image.topic("orders").unwrap().is_restoring(0), is_restoring);
    }
}
