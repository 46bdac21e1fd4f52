//! A toy state machine: the list of commands, each with its index.

use bytes::Bytes;
use raft::eraftpb::{Entry, Snapshot};

use millrace_common::invariant;
use millrace_common::invariant::Violation;
use millrace_common::ports::{Index, MergeResult, PeerId, PreparedCommand, StateMachine, Term};

#[derive(Clone, Debug)]
pub(super) enum Command {
    Append(String),
    /// Completes once the entry at this index is acknowledged.
    After(Index),
    Done,
    Reject,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("rejected")]
pub(super) struct Rejected;

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) has_no_reader: bool,
    pub(super) applied: Vec<(Index, String)>,
    pub(super) proposed: Vec<(Term, Index)>,
    /// The current term, if this replica is the leader.
    pub(super) leader_term: Option<Term>,
    pub(super) leader: PeerId,
    /// The index and data length of each entry passed to `become_leader`.
    pub(super) unapplied: Vec<(Index, usize)>,
    pub(super) persisted: Index,
    pub(super) fails_at: Option<String>,
    /// The command whose application violates an invariant.
    pub(super) violates_at: Option<String>,
    pub(super) restored: usize,
    /// Whether queued commands are merged into one entry, separated by commas.
    pub(super) merges: bool,
}

impl Ledger {
    pub(super) fn from_state(state: &[u8]) -> Self {
        Ledger {
            applied: decode(state),
            ..Ledger::default()
        }
    }

    pub(super) fn state(&self) -> Bytes {
        let lines: Vec<String> = self
            .applied
            .iter()
            .map(|(index, command)| format!("{index} {command}\n"))
            .collect();
        lines.concat().into()
    }

    pub(super) fn commands(&self) -> Vec<&str> {
        self.applied
            .iter()
            .map(|(_, command)| command.as_str())
            .collect()
    }
}

fn decode(state: &[u8]) -> Vec<(Index, String)> {
    std::str::from_utf8(state)
        .unwrap()
        .lines()
        .map(|line| {
            let (index, command) = line.split_once(' ').unwrap();
            (Index(index.parse().unwrap()), command.to_owned())
        })
        .collect()
}

impl StateMachine for Ledger {
    type Command = Command;
    type Output = String;
    type Rejection = Rejected;
    type Fault = String;

    fn prepare(
        &mut self,
        term: Term,
        command: Command,
    ) -> Result<PreparedCommand<String>, Rejected> {
        assert_eq!(
            self.leader_term,
            Some(term),
            "prepare called on a replica that is not the leader"
        );
        match command {
            Command::Append(text) => Ok(PreparedCommand::Entry {
                context: Bytes::from_static(b"ledger"),
                data: text.clone().into(),
                output: text,
            }),
            Command::After(index) => Ok(PreparedCommand::After {
                index,
                output: format!("after {index}"),
            }),
            Command::Done => Ok(PreparedCommand::Done("done".to_owned())),
            Command::Reject => Err(Rejected),
        }
    }

    fn bypasses_backpressure(command: &Command) -> bool {
        matches!(command, Command::Append(text) if text.starts_with("decision"))
    }

    fn can_merge(&self) -> bool {
        self.merges
    }

    fn merge(&mut self, term: Term, command: Command) -> MergeResult<Command, String, Rejected> {
        assert_eq!(
            self.leader_term,
            Some(term),
            "merge called on a replica that is not the leader"
        );
        match command {
            Command::Append(text) => MergeResult::Merged {
                context: Bytes::from_static(b"ledger"),
                data: format!(",{text}").into(),
                output: text,
            },
            Command::Reject => MergeResult::Rejected(Rejected),
            command => MergeResult::Separate(command),
        }
    }

    fn proposed(&mut self, term: Term, index: Index) {
        assert_eq!(self.leader_term, Some(term));
        self.proposed.push((term, index));
    }

    fn become_leader(&mut self, term: Term, unapplied: impl IntoIterator<Item = Entry>) {
        self.leader_term = Some(term);
        self.unapplied = unapplied
            .into_iter()
            .map(|entry| (Index(entry.index), entry.data.len()))
            .collect();
    }

    fn awaits_commits(&self) -> bool {
        !self.has_no_reader
    }

    /// The command `term N` requires the term N until the next command.
    fn min_leader_term(&self) -> Term {
        let last = self.applied.last();
        let term = last.and_then(|(_, command)| command.strip_prefix("term "));
        term.map_or(Term::ZERO, |term| Term(term.parse().unwrap()))
    }

    fn become_follower(&mut self, _term: Term, leader: PeerId) {
        self.leader_term = None;
        self.leader = leader;
    }

    fn check_invariants(&self) -> Result<(), Violation> {
        let last = self.applied.last().map(|(_, command)| command);
        invariant!(
            last.is_none() || last != self.violates_at.as_ref(),
            "the ledger is wrong"
        );
        Ok(())
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), String> {
        if entry.context.is_empty() {
            return Ok(());
        }
        let command = std::str::from_utf8(&entry.data).unwrap().to_owned();
        if self.fails_at.as_ref() == Some(&command) {
            return Err(format!("cannot apply {command}"));
        }
        assert!(
            self.applied
                .last()
                .is_none_or(|(last, _)| *last < entry.index)
        );
        self.applied.push((Index(entry.index), command));
        Ok(())
    }

    fn persisted(&mut self, index: Index) {
        self.persisted = index;
    }

    fn snapshot(&mut self) -> Result<Bytes, String> {
        Ok(self.state())
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), String> {
        self.applied = decode(&snapshot.data);
        self.restored += 1;
        Ok(())
    }
}
