//! The choice of a source, for the partition `t-0` with replicas on the brokers 1, 2 and 3.

#![allow(clippy::unwrap_used)]

use crate::Membership;
use crate::plan::{Decision, Findings, Mode, Obstacle, PartitionRef};
use crate::survey::{BrokerSurvey, CopyState, PartitionState, StoredCopy};
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use millrace_metadata::{
    BrokerId, BucketSource, ElectionRequest, ElectionSource, Partition, Topic,
};
use millrace_remote::NewestObject;
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

const TOPIC_ID: Uuid = Uuid::from_u128(1);
const GROUP: RaftGroupId = RaftGroupId(1);

/// The replicas have the peer IDs 11, 12 and 13. A copy with a lower one is a stray.
const PEERS: [PeerId; 3] = [PeerId(11), PeerId(12), PeerId(13)];

fn target() -> PartitionRef {
    let partition = Partition {
        group: GROUP,
        replicas: vec![1, 2, 3],
        peers: PEERS.to_vec(),
        last_peer: PeerId(13),
        adding: Vec::new(),
        removing: Vec::new(),
        is_original: false,
        created: vec![1, 2, 3],
        unclean_elections: Vec::new(),
    };
    let topic = Topic {
        id: TOPIC_ID,
        name: "t".to_owned(),
        partitions: [partition].into_iter().collect(),
        configs: BTreeMap::new(),
        is_pinned: false,
        remote: None,
        deletion: None,
    };
    PartitionRef {
        topic: Arc::new(topic),
        index: 0,
    }
}

/// Returns a copy whose records are all from `term`.
fn copy(peer: u64, term: u64, end_offset: i64) -> CopyState {
    CopyState::Readable(Box::new(StoredCopy {
        label: Some((TOPIC_ID, PeerId(peer))),
        term: Term(term),
        last_term: Term(term),
        last_index: Index(end_offset.cast_unsigned()),
        end_offset,
        has_gap: false,
        is_damaged: false,
        memberships: vec![Membership {
            voters: PEERS.into(),
            ..Membership::default()
        }],
        state: Some(PartitionState {
            epoch_starts: [(i32::try_from(term).unwrap(), 0)].into(),
            open_transactions: Vec::new(),
        }),
    }))
}

/// Returns the findings of a cluster in which the brokers 1 to 4 are up.
fn findings(copies: impl IntoIterator<Item = (BrokerId, CopyState)>) -> Findings {
    let mut surveys = BTreeMap::from_iter((1..=4).map(|id| (id, Some(BrokerSurvey::default()))));
    for (broker, copy) in copies {
        let survey = surveys.get_mut(&broker).unwrap().as_mut().unwrap();
        survey.copies.insert(GROUP.0, copy);
    }
    Findings {
        mode: Mode::Running,
        lost: BTreeSet::new(),
        brokers: vec![1, 2, 3, 4],
        surveys,
        bucket: BTreeMap::new(),
        announced_terms: BTreeMap::new(),
        rewind_term: Term::ZERO,
        now_ms: 1_800_000_000_000,
    }
}

fn add_object(findings: &mut Findings, term: u64, end_offset: i64) {
    let object = NewestObject {
        source: BucketSource::default(),
        term: Term(term),
        highest_term: Term(term),
        end_offset,
    };
    findings.bucket.insert(GROUP, Ok(Some(object)));
}

#[track_caller]
fn election(findings: &Findings) -> ElectionRequest {
    match findings.decide(&target()) {
        Decision::Continue(election) => election,
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn obstacle(findings: &Findings) -> Obstacle {
    match findings.decide(&target()) {
        Decision::Blocked(obstacle) => obstacle,
        other => panic!("{other:?}"),
    }
}

#[test]
fn majority_is_left_alone_unless_its_copies_are_from_different_times() {
    let mut findings = findings([(1, copy(11, 2, 50)), (2, copy(12, 2, 70))]);
    assert_matches!(findings.decide(&target()), Decision::HasMajority(Some(2)));

    findings.mode = Mode::OldCopies;
    let election = election(&findings);
    assert_eq!((election.broker, election.end_offset), (2, 70));
    assert_eq!(election.superseded, [PeerId(11)]);
}

#[test]
fn stray_wins_only_if_it_is_more_complete() {
    let with_stray = |end_offset| findings([(1, copy(11, 2, 50)), (4, copy(4, 2, end_offset))]);

    let tie = election(&with_stray(50));
    assert_eq!(tie.source, ElectionSource::Replica { peer: PeerId(11) });

    let ahead = election(&with_stray(51));
    assert_matches!(ahead.source, ElectionSource::Stray { .. });
    assert_eq!(ahead.broker, 4);
}

#[test]
fn replica_with_other_records_than_the_chosen_stray_is_kept() {
    let election = election(&findings([(1, copy(11, 2, 50)), (4, copy(4, 3, 60))]));

    assert_eq!(election.kept, [1]);
    assert!(election.superseded.is_empty());
}

#[test]
fn replicas_are_kept_if_the_chosen_one_is_damaged() {
    let mut damaged = copy(11, 2, 50);
    if let CopyState::Readable(copy) = &mut damaged {
        copy.is_damaged = true;
    }
    let mut findings = findings([(1, damaged), (3, copy(13, 2, 40))]);
    findings.mode = Mode::OldCopies;

    let election = election(&findings);
    assert_eq!((election.broker, election.kept), (1, vec![3]));
}

#[test]
fn bucket_wins_if_it_is_ahead_and_not_from_before_an_earlier_recovery() {
    let mut findings = findings([(1, copy(11, 5, 50))]);
    for (term, end_offset, expected_end) in [(5, 80, 80), (5, 40, 50), (4, 80, 50)] {
        add_object(&mut findings, term, end_offset);
        assert_eq!(election(&findings).end_offset, expected_end);
    }
}

#[test]
fn broker_that_is_down_blocks_a_recovery_until_it_is_declared_lost() {
    let mut findings = findings([(1, copy(11, 2, 50))]);
    findings.surveys.remove(&3);
    assert_eq!(obstacle(&findings), Obstacle::BrokerDown(3));

    findings.lost.insert(3);
    let election = election(&findings);
    assert_eq!(election.broker, 1);
    assert_eq!(election.kept, [3], "it may return after all");
}

#[test]
fn old_copy_that_has_only_elected_a_leader_loses_to_a_longer_one() {
    let mut elected = copy(11, 2, 50);
    if let CopyState::Readable(copy) = &mut elected {
        copy.last_term = Term(3);
    }
    let mut findings = findings([(1, elected), (3, copy(13, 2, 70))]);
    findings.mode = Mode::OldCopies;

    let election = election(&findings);
    assert_eq!((election.broker, election.kept), (3, vec![]));
}

#[test]
fn partition_continues_empty_only_if_no_copy_can_exist() {
    let empty = election(&findings([]));
    assert_eq!(empty.source, ElectionSource::Nothing);
    assert!(empty.term > 1_000_000, "the term is from the clock");

    let mut down = findings([]);
    down.mode = Mode::ElectLeaders;
    down.surveys.remove(&3);
    assert_eq!(obstacle(&down), Obstacle::BrokerDown(3));

    let mut silent = findings([]);
    silent.surveys.insert(3, None);
    assert_eq!(obstacle(&silent), Obstacle::NoReport(3));

    let corrupt = findings([(2, CopyState::Unreadable)]);
    assert_eq!(obstacle(&corrupt), Obstacle::Unreadable(2));

    let mut no_bucket = findings([]);
    no_bucket.bucket.insert(GROUP, Err("denied".to_owned()));
    assert_matches!(obstacle(&no_bucket), Obstacle::BucketUnreadable(_));
}

#[test]
fn membership_change_needs_a_majority_before_and_after() {
    let mut state = copy(11, 2, 50);
    if let CopyState::Readable(copy) = &mut state {
        copy.memberships.push(Membership {
            voters: [11, 13, 14].map(PeerId).into(),
            ..Membership::default()
        });
    }

    assert_eq!(
        election(&findings([(1, state), (2, copy(12, 2, 40))])).broker,
        1
    );
}
