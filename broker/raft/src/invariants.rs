//! Checks raft's safety properties (Ongaro and Ousterhout, figure 3), as far as one replica can see
//! them. The log checks its own entries when they are staged.

use raft::eraftpb::{Entry, HardState, Message, MessageType};

use super::node::Node;
use millrace_common::invariant;
use millrace_common::invariant::Violation;
use millrace_common::ports::{GroupLog, Index};

/// Checks the hard state that is to replace `old`, before any message that depends on it is sent.
pub(super) fn check_hard_state(old: &HardState, new: &HardState) -> Result<(), Violation> {
    invariant!(
        new.term >= old.term,
        "the term went back from {} to {}",
        old.term,
        new.term
    );
    invariant!(
        new.term > old.term || old.vote == raft::INVALID_ID || new.vote == old.vote,
        "the vote of term {} changed from peer {} to peer {}",
        new.term,
        old.vote,
        new.vote
    );
    invariant!(
        new.commit >= old.commit,
        "the commit index went back from {} to {}",
        old.commit,
        new.commit
    );
    Ok(())
}

/// Checks that `entry` is the next one to apply after index `applied`, and is committed and
/// durable.
pub(super) fn check_applicable(
    node: &Node<impl GroupLog>,
    applied: Index,
    entry: &Entry,
) -> Result<(), Violation> {
    let index = Index(entry.index);

    invariant!(
        index == applied.next(),
        "entry {index} is to be applied after entry {applied}"
    );
    invariant!(
        index <= node.committed() && index <= node.persisted(),
        "entry {index} is to be applied, but the log is committed up to {} and durable up to {}",
        node.committed(),
        node.persisted()
    );
    Ok(())
}

/// Checks that the leader's log agrees with this replica's committed entries (Leader Completeness).
/// It may not if other replicas run from old copies of their disks. Raft does not compare entries
/// below the commit index, and would acknowledge the leader's entries without storing them.
pub(super) fn check_committed_entries(
    node: &Node<impl GroupLog>,
    message: &Message,
) -> Result<(), Violation> {
    let committed = node.committed().0;
    if message.term < node.term() {
        return Ok(());
    }

    // By Log Matching, it is enough to compare the last entry that both logs have.
    let (index, term) = match message.get_msg_type() {
        MessageType::MsgAppend if message.index < committed => {
            let overlap = message
                .entries
                .iter()
                .rfind(|entry| entry.index <= committed);
            overlap.map_or((message.index, message.log_term), |entry| {
                (entry.index, entry.term)
            })
        }
        MessageType::MsgSnapshot => {
            let snapshot = message.get_snapshot().get_metadata();
            (snapshot.index, snapshot.term)
        }
        _ => return Ok(()),
    };
    if index == 0 || index > committed {
        return Ok(());
    }

    // A sealed entry's term is unknown, but it cannot exceed that of a later entry.
    let known_term = |index| node.raft.raft_log.term(index).ok().filter(|term| *term > 0);
    let is_compatible = match known_term(index) {
        Some(own_term) => own_term == term,
        None => known_term(committed).is_none_or(|later_term| term <= later_term),
    };
    invariant!(
        is_compatible,
        "peer {} leads with entry {index} of term {term}, but this replica has committed another \
         entry there; other brokers may be running from old copies of their disks",
        message.from
    );
    Ok(())
}

/// Checks that a leader gets no entries from another leader of its own term.
pub(super) fn check_single_leader(
    node: &Node<impl GroupLog>,
    message: &Message,
) -> Result<(), Violation> {
    let is_rival = node.is_leader()
        && message.get_msg_type() == MessageType::MsgAppend
        && message.term == node.term()
        // A replica from before an unclean election or a recovery is no longer a member.
        && node.raft.prs().get(message.from).is_some();

    invariant!(
        !is_rival,
        "peers {} and {} both lead term {}",
        node.peer(),
        message.from,
        message.term
    );
    Ok(())
}
