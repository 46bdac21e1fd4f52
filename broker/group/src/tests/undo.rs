//! Saved offsets: those that a reset or a deletion replaces, and those of deleted topics.

use super::harness::settings;
use crate::catalog::{TopicCatalog, TopicInfo};
use crate::classic::MemberIdentity;
use crate::effects::Effects;
use crate::offsets::ConnectionId;
use crate::state_machine::{CommitParams, CommitPartition, GroupStateMachine};
use crate::{Name, Now};
use millrace_wire::group_records::GroupRecord;
use std::sync::Arc;
use uuid::Uuid;

const GROUP: &str = "g";
const OLD: Uuid = Uuid::from_u128(1);
const NEW: Uuid = Uuid::from_u128(2);
const PRODUCER_ID: i64 = 7;

/// A coordinator with one group, whose topic "t" has the ID `OLD` at version 1.
struct Coordinator {
    groups: GroupStateMachine,
    effects: Effects,
    now: Now,
}

fn catalog(version: u64, live: &[(&str, Uuid)], kept: &[(Uuid, u64)]) -> Arc<TopicCatalog> {
    let topics = live.iter().map(|(name, id)| TopicInfo {
        id: *id,
        name: Name::from(*name),
        racks: Vec::new(),
    });
    Arc::new(TopicCatalog::from_iter(topics).with_kept(version, kept))
}

fn params(connection: u64, topic_id: Uuid, partition: i32, offset: i64) -> CommitParams<'static> {
    CommitParams {
        identity: MemberIdentity {
            member_id: "",
            instance_id: None,
            generation: -1,
        },
        owner: "alice".into(),
        connection: ConnectionId::new(connection),
        version: 9,
        retention_ms: -1,
        partitions: vec![CommitPartition {
            topic: "t".into(),
            topic_id,
            partition,
            offset,
            leader_epoch: -1,
            metadata: None,
        }],
    }
}

impl Coordinator {
    fn new() -> Coordinator {
        Coordinator {
            groups: GroupStateMachine::new(settings(), catalog(1, &[("t", OLD)], &[])),
            effects: Effects::default(),
            now: Now {
                monotonic_ms: 0,
                wall_ms: 1_000_000,
            },
        }
    }

    fn commit(&mut self, connection: u64, topic_id: Uuid, partition: i32, offset: i64) {
        self.now.wall_ms += 1;
        let params = params(connection, topic_id, partition, offset);
        self.groups
            .commit(self.now, &mut self.effects, GROUP, params)
            .unwrap();
    }

    fn follow(&mut self, catalog: &Arc<TopicCatalog>) {
        self.groups.set_catalog(catalog);
        self.groups.follow_topics(self.now, &mut self.effects);
    }

    /// Replaces the state machine with one that has replayed the log, and has this catalog.
    fn fail_over(&mut self, catalog: &Arc<TopicCatalog>) {
        self.groups = GroupStateMachine::new(settings(), catalog.clone());
        for record in &self.effects.records {
            let (key, value) = record.encode().unwrap();
            self.groups
                .replay(&GroupRecord::decode(key, value).unwrap().unwrap());
        }
        self.follow(catalog);
    }

    fn offset(&self, topic: &str) -> Option<(Uuid, i64)> {
        let committed = self.groups.offsets().get(GROUP, topic, 0)?;
        Some((committed.topic_id, committed.offset))
    }

    /// Returns the offsets of each save in the order of their partitions, newest save first.
    fn saves(&self) -> Vec<Vec<i64>> {
        let saves = self.groups.saves().undoable(GROUP);
        saves
            .map(|(_, save)| save.offsets.values().map(|saved| saved.offset).collect())
            .collect()
    }
}

#[test]
fn application_that_commits_as_a_non_member_causes_one_save() {
    let mut coordinator = Coordinator::new();
    for (connection, offset) in [(1, 10), (1, 20), (2, 20), (2, 30), (2, 40)] {
        coordinator.commit(connection, OLD, 0, offset);
    }
    assert_eq!(coordinator.saves(), [[20]]);
}

#[test]
fn reset_in_several_requests_is_one_save_and_three_are_kept() {
    let mut coordinator = Coordinator::new();
    for connection in 1..=5 {
        for partition in 0..2 {
            coordinator.commit(connection, OLD, partition, connection.cast_signed());
        }
    }
    coordinator.commit(5, OLD, 2, 5);

    let expected = [vec![4, 4, -1], vec![3, 3], vec![2, 2]];
    assert_eq!(coordinator.saves(), expected);
    let usage = coordinator.groups.saves().usage().total();

    coordinator.fail_over(&catalog(1, &[("t", OLD)], &[]));
    assert_eq!(coordinator.saves(), expected);
    assert_eq!(coordinator.groups.saves().usage().total(), usage);
}

#[test]
fn save_outlasts_its_group_until_it_expires_or_is_shed() {
    for expires in [false, true] {
        let mut coordinator = Coordinator::new();
        coordinator.commit(1, OLD, 0, 10);
        let Coordinator {
            groups,
            effects,
            now,
        } = &mut coordinator;
        groups
            .delete_on_request(*now, effects, GROUP, &"bob".into())
            .unwrap();
        groups.expire(*now, effects);
        assert_eq!(groups.saves().undoable(GROUP).count(), 1);

        if expires {
            now.wall_ms += groups.settings().offsets_retention_ms;
            groups.expire(*now, effects);
        } else {
            assert_eq!(groups.shed_saves(effects, "alice", 1), 0);
            assert!(groups.shed_saves(effects, "bob", 1) > 0);
        }
        coordinator.fail_over(&catalog(1, &[("t", OLD)], &[]));
        assert_eq!(coordinator.groups.saves().usage().total(), 0);
    }
}

#[test]
fn offsets_follow_their_topics_past_a_namesake() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(1, OLD, 0, 10);
    coordinator.follow(&catalog(3, &[("t", NEW)], &[(OLD, 1)]));
    assert_eq!(coordinator.offset("t"), None);
    coordinator.commit(1, NEW, 0, 7);

    // The topics change places, and then the namesake comes back under another name.
    coordinator.fail_over(&catalog(4, &[("t", OLD)], &[(NEW, 3)]));
    assert_eq!(coordinator.offset("t"), Some((OLD, 10)));

    let last = catalog(5, &[("t", OLD), ("u", NEW)], &[]);
    coordinator.follow(&last);
    coordinator.fail_over(&last);
    assert_eq!(coordinator.offset("t"), Some((OLD, 10)));
    assert_eq!(coordinator.offset("u"), Some((NEW, 7)));
    assert_eq!(coordinator.groups.saves().usage().total(), 0);
}

#[test]
fn coordinator_that_has_missed_the_deletion_follows_the_new_name() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(1, OLD, 0, 10);

    coordinator.fail_over(&catalog(3, &[("u", OLD)], &[]));
    assert_eq!(
        (coordinator.offset("t"), coordinator.offset("u")),
        (None, Some((OLD, 10)))
    );
}

#[test]
fn offsets_of_a_deleted_topic_end_only_on_evidence() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(1, OLD, 0, 10);
    coordinator.follow(&catalog(6, &[], &[(OLD, 5)]));

    // The first catalog is from before the topic was created.
    for (version, saves) in [(0, 1), (7, 0)] {
        coordinator.fail_over(&catalog(version, &[], &[]));
        assert_eq!(
            coordinator.groups.saves().deleted_topics(GROUP).count(),
            saves
        );
    }
}

#[test]
fn empty_group_stays_as_long_as_its_deleted_topic() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(1, OLD, 0, 10);

    for (catalog, exists) in [
        (catalog(2, &[], &[(OLD, 1)]), true),
        (catalog(3, &[], &[]), false),
    ] {
        coordinator.follow(&catalog);
        let Coordinator {
            groups,
            effects,
            now,
        } = &mut coordinator;
        groups.expire(*now, effects);
        assert_eq!(groups.contains(GROUP), exists);
    }
}

#[test]
fn transaction_that_ends_after_the_deletion_decides_the_offset() {
    for (is_commit, expected) in [(true, 20), (false, 10)] {
        let mut coordinator = Coordinator::new();
        coordinator.commit(1, OLD, 0, 10);
        let Coordinator { groups, now, .. } = &mut coordinator;
        // The transaction's offset reaches a coordinator whose clock is behind.
        now.wall_ms -= 1_500;
        let params = params(0, OLD, 0, 20);
        groups
            .commit_in_transaction(*now, &mut Effects::default(), GROUP, params, PRODUCER_ID)
            .unwrap();

        let deleted = catalog(2, &[], &[(OLD, 1)]);
        coordinator.follow(&deleted);
        coordinator
            .groups
            .end_transaction(PRODUCER_ID, 0..u64::MAX, is_commit);
        coordinator.follow(&deleted);

        coordinator.follow(&catalog(3, &[("u", OLD)], &[]));
        assert_eq!(
            (coordinator.offset("t"), coordinator.offset("u")),
            (None, Some((OLD, expected)))
        );
    }
}
