//! Tests of several replicas on a network that is reliable unless a test partitions it.

use raft::eraftpb::{ConfChangeType, Entry, Message, MessageType};
use std::assert_matches;

use super::network::{Cluster, GROUP, append, sync_all};
use crate::{Delivery, MembershipChangeError, RaftError, RaftRole};
use millrace_common::ports::{Ack, Index, PeerId, Term};

use ConfChangeType::{AddLearnerNode as Learner, AddNode as Voter, RemoveNode as Remove};

#[test]
fn election_timeout_elects_one_leader() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.tick(25);
    let leaders = cluster.leaders();
    assert_eq!(leaders.len(), 1);
    for peer in [1, 2, 3] {
        assert_eq!(cluster.status(PeerId(peer)).leader, leaders[0]);
    }
}

#[test]
fn an_acknowledged_command_is_applied_everywhere() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(2));
    let response = cluster.append(PeerId(2), "a", 3);
    assert_eq!(response.get(), None);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
    for peer in [1, 2, 3] {
        assert_eq!(cluster.ledger(PeerId(peer)).commands(), ["a"]);
    }
}

#[test]
fn follower_rejects_commands_and_names_the_leader() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(2));
    let response = cluster.append(PeerId(1), "a", 1);
    assert_eq!(
        response.get(),
        Some(Err(RaftError::NotLeader { leader: PeerId(2) }))
    );
    cluster.settle();
    assert!(
        cluster.ledger(PeerId(2)).applied.is_empty(),
        "nothing was forwarded"
    );
}

#[test]
fn ack_waits_for_required_voters_after_commit() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.partitioned.insert(PeerId(3));
    let two = cluster.append(PeerId(1), "a", 2);
    let three = cluster.append(PeerId(1), "b", 3);
    cluster.settle();
    assert_eq!(two.get(), Some(Ok("a".to_owned())));
    assert_eq!(three.get(), None);
    assert_eq!(cluster.ledger(PeerId(1)).commands(), ["a", "b"]);
    cluster.partitioned.clear();
    cluster.tick(5);
    assert_eq!(three.get(), Some(Ok("b".to_owned())));
}

#[test]
fn a_follower_that_has_not_synced_does_not_count() {
    let mut cluster = Cluster::new(&[1, 2], &[]);
    cluster.elect(PeerId(1));
    let response = cluster.append(PeerId(1), "a", 1);
    let node = cluster.node(PeerId(1));
    super::network::sync_all(&mut node.worker, &node.disk);
    let messages = std::mem::take(&mut *cluster.wire.sent.borrow_mut());
    for (_, message) in messages {
        cluster.deliver(message);
    }
    while cluster.worker(PeerId(2)).run_ready() {}
    assert_eq!(cluster.node(PeerId(2)).disk.pending(), 1);
    assert!(
        cluster.wire.sent.borrow().is_empty(),
        "no response before the sync"
    );
    assert_eq!(response.get(), None);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
}

#[test]
fn follower_with_hung_disk_holds_one_heartbeat_response() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 1);
    for _ in 0..50 {
        cluster.worker(PeerId(1)).tick();
        for peer in [1, 3] {
            let node = cluster.node(PeerId(peer));
            super::network::sync_all(&mut node.worker, &node.disk);
        }
        let messages = std::mem::take(&mut *cluster.wire.sent.borrow_mut());
        assert!(messages.iter().all(|(_, message)| message.from != 2));
        for (_, message) in messages {
            cluster.deliver(message);
        }
        while cluster.worker(PeerId(2)).run_ready() {}
    }
    assert_eq!(cluster.leaders(), [1]);
    cluster.wire.sent.borrow_mut().clear();
    let node = cluster.node(PeerId(2));
    super::network::sync_all(&mut node.worker, &node.disk);
    let responses = std::mem::take(&mut *cluster.wire.sent.borrow_mut());
    let heartbeat_responses = responses
        .iter()
        .map(|(_, message)| message.get_msg_type())
        .filter(|kind| *kind == MessageType::MsgHeartbeatResponse);
    assert_eq!(heartbeat_responses.count(), 1);
}

/// Ticks all replicas, but only syncs the leader's disk.
fn tick_with_slow_followers(cluster: &mut Cluster) {
    for peer in [1, 2, 3] {
        cluster.worker(PeerId(peer)).tick();
    }
    for _ in 0..3 {
        let node = cluster.node(PeerId(1));
        sync_all(&mut node.worker, &node.disk);
        for peer in [2, 3] {
            while cluster.worker(PeerId(peer)).run_ready() {}
        }
        let messages = std::mem::take(&mut *cluster.wire.sent.borrow_mut());
        for (_, message) in messages {
            cluster.deliver(message);
        }
    }
}

#[test]
fn leader_survives_slow_follower_disks_but_not_hung_ones() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let slow = cluster.append(PeerId(1), "a", 1);
    for _ in 0..60 {
        tick_with_slow_followers(&mut cluster);
    }
    assert_eq!(cluster.leaders(), [1]);
    assert_eq!(slow.get(), None, "only the leader has persisted the entry");
    let confirmation = cluster.confirm_leadership(PeerId(1));
    tick_with_slow_followers(&mut cluster);
    assert_eq!(
        confirmation.get(),
        Some(Ok(())),
        "confirming leadership needs no sync"
    );
    cluster.settle();
    assert_eq!(slow.get(), Some(Ok("a".to_owned())));

    let hanging = cluster.append(PeerId(1), "b", 1);
    let mut ticks = 0;
    while cluster.leaders() == [1] {
        tick_with_slow_followers(&mut cluster);
        ticks += 1;
        assert!(ticks < 130, "the leader did not step down");
    }
    assert!(ticks > 100, "{ticks}");
    assert_eq!(
        hanging.get(),
        Some(Err(RaftError::NotLeader {
            leader: PeerId::NONE
        }))
    );
}

#[test]
fn a_leader_sends_before_its_own_sync_and_may_be_last_to_persist() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let response = cluster.append(PeerId(1), "a", 2);
    while cluster.worker(PeerId(1)).run_ready() {}
    assert_eq!(cluster.node(PeerId(1)).disk.pending(), 1);
    for _ in 0..4 {
        let messages = std::mem::take(&mut *cluster.wire.sent.borrow_mut());
        for (_, message) in messages {
            cluster.deliver(message);
        }
        for peer in [2, 3] {
            let node = cluster.node(PeerId(peer));
            super::network::sync_all(&mut node.worker, &node.disk);
        }
        while cluster.worker(PeerId(1)).run_ready() {}
    }
    assert_eq!(
        cluster.status(PeerId(1)).commit,
        3,
        "committed by the followers"
    );
    assert_eq!(response.get(), None, "but not applied by the leader");
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
}

#[test]
fn sole_voter_sends_nothing_until_its_term_is_durable() {
    let mut cluster = Cluster::new(&[1], &[2]);
    cluster.settle();
    cluster.change(PeerId(1), &[(Learner, PeerId(2))]);
    cluster.tick(10);
    assert_eq!(cluster.status(PeerId(2)).membership.learners, [2]);
    cluster.append(PeerId(1), "first", 1);
    cluster.settle();
    cluster.crash(PeerId(1));
    while cluster.worker(PeerId(1)).run_ready() {}
    assert_eq!(cluster.status(PeerId(1)).role, RaftRole::Leader);
    assert_eq!(cluster.status(PeerId(1)).membership.learners, [2]);
    assert!(cluster.wire.sent.borrow().is_empty());
    cluster.settle();
    let response = cluster.append(PeerId(1), "a", 1);
    cluster.tick(3);
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
    assert_eq!(cluster.ledger(PeerId(2)).commands(), ["first", "a"]);
}

#[test]
fn commands_are_rejected_during_leadership_transfer() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.worker(PeerId(1)).transfer_leader(GROUP, PeerId(3));
    let rejected = cluster.append(PeerId(1), "a", 1);
    assert_eq!(
        rejected.get(),
        Some(Err(RaftError::Transferring { to: PeerId(3) }))
    );
    cluster.settle();
    assert_eq!(cluster.leaders(), [3]);
    assert_eq!(
        cluster.ledger(PeerId(3)).leader_term,
        Some(cluster.status(PeerId(3)).term)
    );
    assert_eq!(cluster.ledger(PeerId(1)).leader_term, None);
    let response = cluster.append(PeerId(3), "b", 3);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("b".to_owned())));
}

#[test]
fn leader_is_reelected_at_once_in_the_term_that_its_state_machine_requires() {
    for voters in [&[1][..], &[1, 2, 3]] {
        let mut cluster = Cluster::new(voters, &[]);
        cluster.elect(PeerId(1));

        for term in [1000, 1001] {
            let command = format!("term {term}");
            let response = cluster.append(PeerId(1), &command, 1);
            cluster.settle();
            assert_eq!(response.get(), Some(Ok(command)));
            assert_eq!(cluster.ledger(PeerId(1)).leader_term, Some(Term(term)));
        }
    }
}

#[test]
fn partitioned_leader_steps_down_and_fails_its_waiters() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.partitioned.insert(PeerId(1));
    let waiting = cluster.append(PeerId(1), "lost", 2);
    cluster.tick(60);
    assert_eq!(
        waiting.get(),
        Some(Err(RaftError::NotLeader {
            leader: PeerId::NONE
        }))
    );
    let leaders = cluster.leaders();
    assert_eq!(leaders.len(), 1);
    assert_ne!(leaders[0], 1);
    let response = cluster.append(leaders[0], "kept", 2);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("kept".to_owned())));
    cluster.partitioned.clear();
    cluster.tick(10);
    assert_eq!(cluster.ledger(PeerId(1)).commands(), ["kept"]);
    assert_eq!(
        cluster.leaders(),
        leaders,
        "the rejoining replica must not depose the leader"
    );
}

#[test]
fn new_leader_receives_its_unapplied_entries() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 1);
    // Replicas 2 and 3 persist the entry, but never learn that it is committed.
    while cluster.worker(PeerId(1)).run_ready() {}
    let messages = std::mem::take(&mut *cluster.wire.sent.borrow_mut());
    for (_, message) in messages {
        cluster.deliver(message);
    }
    for peer in [2, 3] {
        let node = cluster.node(PeerId(peer));
        super::network::sync_all(&mut node.worker, &node.disk);
    }
    cluster.wire.sent.borrow_mut().clear();
    cluster.partitioned.insert(PeerId(1));
    cluster.tick(60);
    let leader = cluster.leaders()[0];
    let ledger = cluster.ledger(leader);
    assert_eq!(ledger.unapplied, [(Index(3), 1), (Index(4), 0)]);
    assert_eq!(ledger.commands(), ["a"], "committed with the empty entry");
}

#[test]
fn a_follower_restarts_from_its_log() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 3);
    cluster.settle();
    cluster.crash(PeerId(3));
    cluster.append(PeerId(1), "b", 3);
    cluster.tick(5);
    assert_eq!(cluster.ledger(PeerId(3)).commands(), ["a", "b"]);
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn a_replica_is_added_as_a_learner_promoted_and_replaces_another() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[4]);
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 3);
    cluster.settle();

    let added = cluster.change(PeerId(1), &[(Learner, PeerId(4))]);
    cluster.tick(10);
    let membership = added.get().expect("the change completed").expect("added");
    assert_eq!(membership.learners, [4]);
    assert_eq!(cluster.ledger(PeerId(4)).commands(), ["a"]);
    assert_eq!(
        cluster.ledger(PeerId(4)).restored,
        1,
        "the learner needs a snapshot to learn the voters"
    );

    let replaced = cluster.change(PeerId(1), &[(Voter, PeerId(4)), (Remove, PeerId(2))]);
    let meanwhile = cluster.change(PeerId(1), &[(Remove, PeerId(3))]);
    assert_eq!(
        meanwhile.get(),
        Some(Err(RaftError::Rejected(MembershipChangeError::Pending)))
    );
    cluster.tick(10);
    let membership = replaced
        .get()
        .expect("the change completed")
        .expect("replaced");
    let mut voters = membership.voters.clone();
    voters.sort_unstable();
    assert_eq!(voters, [1, 3, 4]);
    assert!(
        membership.voters_outgoing.is_empty(),
        "the joint configuration was left"
    );

    cluster.worker(PeerId(2)).remove(GROUP);
    let response = cluster.append(PeerId(1), "b", 3);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("b".to_owned())));
    assert_eq!(cluster.ledger(PeerId(4)).commands(), ["a", "b"]);
}

#[test]
fn a_leader_that_is_removed_hands_over_and_does_not_panic() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let removed = cluster.change(PeerId(1), &[(Remove, PeerId(1))]);
    // Another entry is in flight after the change. Plain raft would panic when it is persisted.
    let behind = cluster.append(PeerId(1), "behind", 1);
    cluster.settle();
    assert_matches!(removed.get(), Some(Ok(_)));
    assert_matches!(behind.get(), Some(Ok(_) | Err(RaftError::NotLeader { .. })));
    cluster.tick(30);
    let leaders = cluster.leaders();
    assert_eq!(leaders.len(), 1);
    assert_ne!(leaders[0], 1);
    let response = cluster.append(leaders[0], "a", 2);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
}

#[test]
fn successor_of_a_removed_leader_does_not_wait_for_an_election_timeout() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.change(PeerId(1), &[(Remove, PeerId(1))]);
    cluster.settle();
    assert_eq!(cluster.leaders(), [3]);
}

#[test]
fn invalid_membership_changes_are_rejected_before_proposal() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let last = cluster.status(PeerId(1)).last_index;
    let invalid = [
        vec![],
        vec![(Voter, PeerId(0))],
        vec![
            (Remove, PeerId(1)),
            (Remove, PeerId(2)),
            (Remove, PeerId(3)),
        ],
    ];
    for changes in invalid {
        let response = cluster.change(PeerId(1), &changes);
        assert_matches!(
            response.get(),
            Some(Err(RaftError::Rejected(MembershipChangeError::Invalid(_)))),
            "{changes:?}"
        );
    }
    let follower = cluster.change(PeerId(2), &[(Voter, PeerId(4))]);
    assert_eq!(
        follower.get(),
        Some(Err(RaftError::NotLeader { leader: PeerId(1) }))
    );
    assert_eq!(cluster.status(PeerId(1)).last_index, last);
}

#[test]
fn a_restart_does_not_apply_membership_changes_twice() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[4]);
    cluster.elect(PeerId(1));
    for change in [
        vec![(Learner, PeerId(4))],
        vec![(Voter, PeerId(4)), (Remove, PeerId(2))],
        vec![(Voter, PeerId(2)), (Remove, PeerId(3))],
    ] {
        let response = cluster.change(PeerId(1), &change);
        cluster.tick(10);
        assert_matches!(response.get(), Some(Ok(_)), "{change:?}");
    }
    cluster.append(PeerId(1), "a", 3);
    cluster.settle();
    for peer in [1, 4] {
        cluster.crash(PeerId(peer));
        cluster.settle();
        let mut voters = cluster.status(PeerId(peer)).membership.voters;
        voters.sort_unstable();
        assert_eq!(voters, [1, 2, 4], "replica {peer}");
        assert!(
            cluster
                .status(PeerId(peer))
                .membership
                .voters_outgoing
                .is_empty()
        );
    }
}

#[test]
fn a_follower_behind_the_start_of_the_log_gets_a_snapshot() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.partitioned.insert(PeerId(3));
    for text in ["a", "b", "c", "d"] {
        cluster.append(PeerId(1), text, 2);
        cluster.settle();
    }
    let applied = cluster.status(PeerId(1)).applied - 1;
    let state = cluster.ledger(PeerId(1)).applied[..3].to_vec();
    let state = super::ledger::Ledger {
        applied: state,
        ..Default::default()
    }
    .state();
    cluster
        .node(PeerId(1))
        .disk
        .truncate(GROUP, applied, &state);
    assert_eq!(cluster.node(PeerId(1)).disk.live(GROUP).base, applied);

    cluster.partitioned.clear();
    cluster.tick(10);
    assert_eq!(cluster.ledger(PeerId(3)).commands(), ["a", "b", "c", "d"]);
    assert_eq!(cluster.ledger(PeerId(3)).restored, 1);
    let response = cluster.append(PeerId(1), "e", 3);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("e".to_owned())));

    cluster.crash(PeerId(3));
    cluster.tick(3);
    assert_eq!(
        cluster.ledger(PeerId(3)).commands(),
        ["a", "b", "c", "d", "e"]
    );
}

fn message(kind: MessageType, from: PeerId, to: PeerId, term: Term) -> Message {
    let mut message = Message::default();
    message.set_msg_type(kind);
    message.from = from.0;
    message.to = to.0;
    message.term = term.0;
    message
}

#[test]
fn append_whose_previous_entry_was_sealed_meanwhile_is_dropped() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let status = cluster.status(PeerId(2));

    // The leader no longer knows the term of the previous entry, which the follower lacks.
    let mut append = message(MessageType::MsgAppend, PeerId(1), PeerId(2), status.term);
    append.index = status.last_index.0 + 3;
    append.log_term = 0;
    let entry = Entry {
        index: append.index + 1,
        term: status.term.0,
        ..Entry::default()
    };
    append.set_entries(vec![entry].into());

    let delivery = cluster.worker(PeerId(2)).message(GROUP, append);
    assert_eq!(delivery, Delivery::Dropped);
    assert_eq!(cluster.status(PeerId(2)).last_index, status.last_index);
}

#[test]
fn local_and_malformed_messages_from_peers_are_dropped() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let term = cluster.status(PeerId(1)).term;
    let last = cluster.status(PeerId(1)).last_index;
    let mut entry = Entry {
        data: "smuggled".into(),
        ..Entry::default()
    };
    for term in [Term::ZERO, term] {
        let mut proposal = message(MessageType::MsgPropose, PeerId(2), PeerId(1), term);
        proposal.set_entries(vec![entry.clone()].into());
        assert_eq!(
            cluster.worker(PeerId(1)).message(GROUP, proposal),
            Delivery::Dropped
        );
    }
    let dropped = [
        message(MessageType::MsgReadIndex, PeerId(2), PeerId(1), term),
        message(MessageType::MsgTransferLeader, PeerId(2), PeerId(1), term),
        message(MessageType::MsgHup, PeerId(2), PeerId(1), term),
        message(MessageType::MsgAppend, PeerId(2), PeerId(1), Term::ZERO),
        message(MessageType::MsgRequestVote, PeerId(2), PeerId(99), term + 1),
        message(
            MessageType::MsgRequestVote,
            PeerId::NONE,
            PeerId(1),
            term + 1,
        ),
        message(MessageType::MsgSnapshot, PeerId(2), PeerId(1), term + 1),
    ];
    for message in dropped {
        let kind = message.get_msg_type();
        assert_eq!(
            cluster.worker(PeerId(1)).message(GROUP, message),
            Delivery::Dropped,
            "{kind:?}"
        );
    }
    let mut gap = message(MessageType::MsgAppend, PeerId(1), PeerId(2), term);
    gap.index = last.0;
    gap.log_term = term.0;
    entry.index = last.0 + 2;
    gap.set_entries(vec![entry].into());
    assert_eq!(
        cluster.worker(PeerId(2)).message(GROUP, gap),
        Delivery::Dropped
    );
    cluster.settle();
    assert_eq!(cluster.leaders(), [1]);
    assert_eq!(cluster.status(PeerId(1)).last_index, last);
    assert_eq!(cluster.status(PeerId(1)).term, term);
}

#[test]
fn overloaded_follower_drops_appends_and_catches_up_later() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.settings.max_unsynced_bytes = 100;
    cluster.crash(PeerId(2));
    cluster.elect(PeerId(1));
    let text = "x".repeat(100);
    let sent = |cluster: &mut Cluster| {
        cluster.append(PeerId(1), &text, 2);
        let node = cluster.node(PeerId(1));
        sync_all(&mut node.worker, &node.disk);
        let messages = std::mem::take(&mut *cluster.wire.sent.borrow_mut());
        let mut messages = messages.into_iter().map(|(_, message)| message);
        messages
            .find(|message| message.to == 2)
            .expect("a message for replica 2")
    };
    let first = sent(&mut cluster);
    let second = sent(&mut cluster);
    let slow = cluster.worker(PeerId(2));
    assert_eq!(slow.message(GROUP, first), Delivery::Accepted);
    while slow.run_ready() {}
    assert_eq!(slow.message(GROUP, second), Delivery::Dropped);
    cluster.tick(10);
    assert_eq!(cluster.ledger(PeerId(2)).commands(), [&*text, &*text]);
}

#[test]
fn message_for_unknown_group_is_returned() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    let heartbeat = message(MessageType::MsgHeartbeat, PeerId(1), PeerId(2), Term(5));
    cluster.worker(PeerId(2)).remove(GROUP);
    assert_eq!(
        cluster.worker(PeerId(2)).message(GROUP, heartbeat.clone()),
        Delivery::UnknownGroup(heartbeat)
    );
}

#[test]
fn empty_replica_drops_appends_from_index_one() {
    let mut cluster = Cluster::new(&[1], &[2]);
    cluster.settle();
    let mut entries = message(MessageType::MsgAppend, PeerId(1), PeerId(2), Term(2));
    let entry = Entry {
        index: 1,
        term: 2,
        ..Entry::default()
    };
    entries.set_entries(vec![entry].into());
    assert_eq!(
        cluster.worker(PeerId(2)).message(GROUP, entries),
        Delivery::Dropped
    );
}

#[test]
fn partitioned_leader_acks_persisted_entries_then_steps_down() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.partitioned.insert(PeerId(1));
    let response = append(cluster.worker(PeerId(1)), GROUP, "a", Ack::Persisted);
    cluster.settle();
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
    cluster.tick(60);
    assert_eq!(cluster.status(PeerId(1)).role, RaftRole::Candidate);
}

#[test]
fn pre_vote_rejection_from_older_term_advances_commit() {
    let mut cluster = Cluster::new(&[1, 2], &[]);
    cluster.partitioned.insert(PeerId(2));
    let mut append = message(MessageType::MsgAppend, PeerId(2), PeerId(1), Term(4));
    (append.index, append.log_term, append.commit) = (1, 1, 2);
    let entries: Vec<Entry> = (2..=5)
        .map(|index| {
            let mut entry = Entry::default();
            (entry.index, entry.term) = (index, 4);
            entry
        })
        .collect();
    append.set_entries(entries.into());
    cluster.worker(PeerId(1)).message(GROUP, append);
    cluster.settle();
    // The replica campaigns in term 5, gets no vote, and starts a pre-vote for term 6.
    cluster.tick(20);
    let grant = message(
        MessageType::MsgRequestPreVoteResponse,
        PeerId(2),
        PeerId(1),
        Term(5),
    );
    cluster.worker(PeerId(1)).message(GROUP, grant);
    cluster.tick(80);
    let status = cluster.status(PeerId(1));
    assert_eq!((status.term, status.commit), (Term(5), Index(2)));

    let mut rejection = message(
        MessageType::MsgRequestPreVoteResponse,
        PeerId(2),
        PeerId(1),
        Term(4),
    );
    rejection.reject = true;
    (rejection.commit, rejection.commit_term) = (4, 4);
    cluster.worker(PeerId(1)).message(GROUP, rejection);
    assert_eq!(cluster.status(PeerId(1)).commit, 4);
}

#[test]
fn a_snapshot_from_before_a_replica_joined_is_not_sent_to_it() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[4]);
    cluster.elect(PeerId(1));
    cluster.partitioned.insert(PeerId(3));
    for text in ["a", "b"] {
        cluster.append(PeerId(1), text, 2);
        cluster.settle();
    }
    let applied = cluster.status(PeerId(1)).applied;
    let state = cluster.ledger(PeerId(1)).state();
    cluster
        .node(PeerId(1))
        .disk
        .truncate(GROUP, applied - 1, &Default::default());
    // Replica 3 is sent a snapshot, which stays cached in the leader's log.
    cluster.partitioned.clear();
    cluster.tick(5);
    assert_eq!(cluster.ledger(PeerId(3)).restored, 1);
    assert_eq!(cluster.ledger(PeerId(3)).state(), state);
    cluster.change(PeerId(1), &[(Learner, PeerId(4))]);
    cluster.tick(10);
    assert_eq!(cluster.ledger(PeerId(4)).commands(), ["a", "b"]);
}
