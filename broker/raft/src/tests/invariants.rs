//! A violated invariant takes one replica offline, before its effect is acknowledged.

use raft::eraftpb::{HardState, Message, MessageType};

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
