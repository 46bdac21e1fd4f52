//! The offsets of a deleted topic do not affect a new topic with the same name.

use super::harness::Harness;
use crate::classic::MemberIdentity;
use crate::effects::Effects;
use crate::state_machine::{CommitParams, CommitPartition};
use uuid::Uuid;

const DELETED: Uuid = Uuid::from_u128(1);
const RECREATED: Uuid = Uuid::from_u128(2);
const PRODUCER_ID: i64 = 7;

fn commit(topic_id: Uuid, retention_ms: i64) -> CommitParams<'static> {
    CommitParams {
        connection: None,
        owner: "".into(),
        identity: MemberIdentity {
            member_id: "",
            instance_id: None,
            generation: -1,
        },
        version: 4,
        retention_ms,
        partitions: vec![CommitPartition {
            topic: "t".into(),
            topic_id,
            partition: 0,
            offset: 5,
            leader_epoch: -1,
            metadata: None,
        }],
    }
}

#[test]
fn reload_keeps_both_the_topic_id_and_the_retention_time() {
    for topic_id in [DELETED, Uuid::nil()] {
        for retention_ms in [-1, 0, 50, i64::MAX] {
            let mut harness = Harness::new();
            let mut effects = Effects::default();
            let groups = &mut harness.state_machine;
            groups
                .commit(
                    harness.now,
                    &mut effects,
                    "g",
                    commit(topic_id, retention_ms),
                )
                .unwrap();
            let before = groups.offsets().get("g", "t", 0).unwrap().clone();
            harness.log = effects.records;
            harness.run("reload");
            assert_eq!(
                harness.state_machine.offsets().get("g", "t", 0),
                Some(&before)
            );
        }
    }
}

#[test]
fn pending_offset_of_a_deleted_topic_leaves_the_new_topics_offset_alone() {
    let mut harness = Harness::new();
    let mut effects = Effects::default();
    let groups = &mut harness.state_machine;
    let now = harness.now;
    groups
        .commit_in_transaction(now, &mut effects, "g", commit(DELETED, -1), PRODUCER_ID)
        .unwrap();
    groups
        .commit(now, &mut effects, "g", commit(RECREATED, -1))
        .unwrap();
    groups.delete_topic_offsets(&mut effects, &[("t".into(), DELETED)]);
    groups.end_transaction(PRODUCER_ID, 0..u64::MAX, true);
    assert_eq!(
        groups.offsets().get("g", "t", 0).unwrap().topic_id,
        RECREATED
    );
}
