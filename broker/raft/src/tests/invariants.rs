//! A violated invariant takes one replica offline, before its effect is acknowledged.

use raft::eraftpb::{Entry, HardState, Message, MessageType};

use super::network::{Cluster, GROUP};
use crate::invariants::check_hard_state;
use crate::{RaftError, RaftRole};
use millrace_common::ports::PeerId;

fn offline_reason(cluster: &Cluster, peer: PeerId) -> Option<String> {
    match cluster.status(peer).role {
        RaftRole::Offline(reason) => Some(reason.to_string()),
        _ => None,
    }
}

#[test]
fn entry_that_breaks_the_state_machine_is_not_acknowledged() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let ledger = cluster.worker(PeerId(1)).machine_mut(GROUP).unwrap();
    ledger.violates_at = Some("a".to_owned());

    let response = cluster.append(PeerId(1), "a", 2);
    cluster.settle();

    let reason = "invariant violated: the ledger is wrong";
    assert_eq!(response.get(), Some(Err(RaftError::Faulty(reason.into()))));
    assert_eq!(offline_reason(&cluster, PeerId(1)).as_deref(), Some(reason));
    assert_eq!(offline_reason(&cluster, PeerId(2)), None);
}

#[test]
fn leader_goes_offline_if_a_member_leads_the_same_term() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let term = cluster.status(PeerId(1)).term.0;
    let append_from = |from| Message {
        msg_type: MessageType::MsgAppend,
        from,
        to: 1,
        term,
        ..Message::default()
    };

    cluster.deliver(append_from(9));
    assert_eq!(offline_reason(&cluster, PeerId(1)), None);

    cluster.deliver(append_from(2));
    let reason = format!("invariant violated: peers 1 and 2 both lead term {term}");
    assert_eq!(offline_reason(&cluster, PeerId(1)), Some(reason));
}

#[test]
fn hard_state_only_advances_and_a_vote_stands_for_its_term() {
    let state = |term, vote, commit| HardState {
        term,
        vote,
        commit,
        ..HardState::default()
    };

    for (old, new, is_valid) in [
        (state(2, 0, 5), state(2, 1, 5), true),
        (state(2, 1, 5), state(3, 2, 6), true),
        (state(2, 1, 5), state(2, 2, 5), false),
        (state(2, 1, 5), state(1, 1, 5), false),
        (state(2, 1, 5), state(3, 1, 4), false),
    ] {
        let result = check_hard_state(&old, &new);
        assert_eq!(result.is_ok(), is_valid, "{old:?} to {new:?}");
    }
}

#[test]
fn follower_goes_offline_if_a_leader_lacks_its_committed_entry() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 2);
    cluster.settle();
    let follower = cluster.status(PeerId(2));
    let (term, committed) = (follower.term.0, follower.commit.0);

    // A later leader overwrites the last committed entry with one of `entry_term`.
    let append = |entry_term| Message {
        msg_type: MessageType::MsgAppend,
        from: 3,
        to: 2,
        term: term + 1,
        index: committed - 1,
        log_term: term,
        entries: vec![Entry {
            index: committed,
            term: entry_term,
            ..Entry::default()
        }]
        .into(),
        ..Message::default()
    };

    cluster.deliver(append(term));
    assert_eq!(offline_reason(&cluster, PeerId(2)), None);

    cluster.deliver(append(term + 1));
    let reason = offline_reason(&cluster, PeerId(2)).unwrap();
    assert!(reason.contains("has committed another entry"), "{reason}");
}

#[test]
fn leader_ignores_an_acknowledgment_beyond_its_own_log() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.settle();
    let before = cluster.status(PeerId(1));

    cluster.deliver(Message {
        msg_type: MessageType::MsgAppendResponse,
        from: 2,
        to: 1,
        term: before.term.0,
        index: before.last_index.0 + 10,
        ..Message::default()
    });

    let progress = cluster.status(PeerId(1)).progress;
    assert!(
        progress
            .iter()
            .all(|peer| peer.matched <= before.last_index)
    );
}
