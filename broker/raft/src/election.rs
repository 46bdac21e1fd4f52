//! Election timing: when a replica may campaign, how fast its election timer runs, and detection of
//! leadership changes.
//!
//! A replica does not campaign by itself. It requests a [`LeaderChange`], which the worker starts
//! when its election queue has room.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::election_queue::Priority;
use super::liveness::PeerLiveness;
use super::node::Node;
use super::ready::WritePipeline;
use millrace_common::ports::{GroupLog, PeerId, Term, Transport};

/// While a replica is waiting for votes, only one tick in this many counts. The election is still
/// retried eventually if the votes were lost.
const VOTE_WAIT_TICK_DIVISOR: u32 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LeaderChange {
    Campaign,
    TransferTo(PeerId),
}

/// The role, term and leader of a replica, as last observed.
#[derive(Clone, Copy, PartialEq, Eq)]
struct LeadershipState {
    state: StateRole,
    term: Term,
    leader: PeerId,
}

/// Paces one replica's election timer, and draws a new timeout at each change of role or term.
#[derive(Default)]
pub(super) struct ElectionTimer {
    seed: u64,
    leadership: Option<LeadershipState>,
    leadership_changes: u64,
    /// Number of ticks spent waiting for votes.
    vote_wait_ticks: u32,
    /// The change that waits to be started. A new term or leader cancels it.
    pub(super) requested: Option<LeaderChange>,
    pub(super) priority: Priority,
}

impl ElectionTimer {
    pub(super) fn new(seed: u64) -> Self {
        ElectionTimer {
            seed,
            ..Self::default()
        }
    }

    /// Advances the election timer of a replica that is not the leader, and requests an election
    /// when it expires. `elapsed` is the number of ticks since the previous call.
    pub(super) fn tick(
        &mut self,
        node: &mut Node<impl GroupLog>,
        elapsed: usize,
        writes: &WritePipeline,
        liveness: &mut PeerLiveness,
        transport: &mut impl Transport,
    ) {
        if !self.admit_tick(node, writes) {
            return;
        }
        let lease_ticks = node.raft.election_timeout();
        let ticks = if node.raft.election_elapsed == 0 {
            // The timer was reset at an unknown time since the previous call.
            1
        } else if node.leader() == PeerId::NONE {
            elapsed
        } else {
            // The leader gets time to answer a probe before its lease ends.
            elapsed.min(lease_ticks.div_ceil(2))
        };
        let is_excused = liveness.tick_follower(node, ticks, transport);
        let raft = &mut node.raft;
        raft.election_elapsed += ticks;
        if is_excused {
            // Within the lease, raft also ignores other replicas' requests for votes.
            raft.election_elapsed = raft.election_elapsed.min(lease_ticks - 1);
        } else if raft.pass_election_timeout() && raft.promotable() {
            self.requested = Some(LeaderChange::Campaign);
        }
    }

    /// Returns whether this tick counts.
    fn admit_tick(&mut self, node: &Node<impl GroupLog>, writes: &WritePipeline) -> bool {
        if !may_campaign(node, writes) {
            return false;
        }
        if !awaits_votes(node, writes) {
            return true;
        }
        self.vote_wait_ticks += 1;
        self.vote_wait_ticks.is_multiple_of(VOTE_WAIT_TICK_DIVISOR)
    }

    /// Returns whether the term or the leader has changed since the last call. A change between
    /// follower and candidate does not count, but also wakes the group and draws a new timeout.
    pub(super) fn observe(&mut self, node: &mut Node<impl GroupLog>) -> bool {
        let raft = &node.raft;
        let leadership = LeadershipState {
            state: raft.state,
            term: Term(raft.term),
            leader: PeerId(raft.leader_id),
        };
        if self.leadership == Some(leadership) {
            return false;
        }
        let before = self.leadership.replace(leadership);
        self.leadership_changes += 1;
        node.quiescence.wake();
        let group = node.group();
        let raft = &mut node.raft;
        // Raft draws its election timeout from the thread's random generator. Override it with a
        // seeded value so that simulations are repeatable.
        let span = raft.election_timeout() as u64;
        let draw =
            mix(self.seed ^ mix(group.0 ^ mix(raft.id ^ mix(self.leadership_changes)))) % span;
        raft.set_randomized_election_timeout(raft.election_timeout() + draw as usize);

        let key = |seen: LeadershipState| (seen.state == StateRole::Leader, seen.term, seen.leader);
        if before.map(key) == Some(key(leadership)) {
            return false;
        }
        self.requested = None;
        if self.priority == Priority::Requested && leadership.leader != raft::INVALID_ID {
            self.priority = Priority::Normal;
        }
        true
    }
}

/// Returns whether a pre-vote request makes this replica forget its leader or end its campaign.
///
/// A request from the leader shows that it has stepped down. Of two replicas that campaign at once,
/// the one with the higher peer ID withdraws if the other can win. Both would otherwise vote for
/// themselves, and two survivors of three would have no leader until the next timeout.
pub(super) fn yields_to(node: &Node<impl GroupLog>, message: &Message) -> bool {
    let raft = &node.raft;
    if message.get_msg_type() != MessageType::MsgRequestPreVote || message.term <= raft.term {
        return false;
    }
    match raft.state {
        StateRole::Follower => message.from == raft.leader_id,
        StateRole::PreCandidate => {
            message.from < raft.id && raft.raft_log.is_up_to_date(message.index, message.log_term)
        }
        StateRole::Candidate | StateRole::Leader => false,
    }
}

/// Returns whether it is safe to campaign. The `raft` crate panics in two cases: when a
/// snapshot is staged but not restored (its scan for membership changes starts before the first
/// log index), and when a sole voter wins immediately while it has entries that are not
/// durable.
pub(super) fn may_campaign(node: &Node<impl GroupLog>, writes: &WritePipeline) -> bool {
    let log = &node.raft.raft_log;
    let is_durable = writes.is_empty() && log.persisted == log.last_index();
    !writes.awaits_snapshot(node) && (is_durable || !node.is_sole_voter())
}

/// Returns whether this replica's vote, or the other voters' votes, may still be waiting for a
/// sync. An election takes two consecutive syncs. Starting a new one would discard those votes,
/// and with slow disks no leader would ever be elected.
pub(super) fn awaits_votes(node: &Node<impl GroupLog>, writes: &WritePipeline) -> bool {
    let raft = &node.raft;
    let has_no_rejection = || raft.prs().tally_votes().1 == 0;
    match raft.state {
        StateRole::Leader => false,
        _ if writes.durable_term() < raft.term => true,
        state => state == StateRole::Candidate && has_no_rejection(),
    }
}

/// The splitmix64 finalizer, which spreads small input differences over all bits.
fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}
