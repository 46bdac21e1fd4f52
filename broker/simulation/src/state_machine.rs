//! Wraps the partition and metadata state machines in one type, and records applied entries and
//! leadership changes for the oracle.

use bytes::Bytes;
use millrace_common::entry::StateBase;
use millrace_common::ids::Offset;
use millrace_common::invariant::Violation;
use millrace_common::ports::{
    Index, MergeResult, PeerId, PreparedCommand, RaftGroupId, StateMachine, Term,
};
use millrace_metadata as metadata;
use millrace_partition::{self as partition, Partition};
use millrace_raft::RaftError;
use raft::eraftpb::{Entry, Snapshot};
use std::cell::RefCell;
use std::rc::Rc;

/// A raft event observed by one replica's state machine.
pub enum Observation {
    Applied {
        group: RaftGroupId,
        peer: PeerId,
        entry: Entry,
    },
    BecameLeader {
        group: RaftGroupId,
        peer: PeerId,
        term: Term,
        unapplied: Vec<Entry>,
    },
}

pub type Observations = Rc<RefCell<Vec<Observation>>>;

pub enum Command {
    Partition(partition::Command),
    Metadata(metadata::MetadataCommand),
}

pub enum Output {
    Partition(partition::Output),
    Metadata(metadata::MetadataOutput),
}

#[derive(Debug)]
pub enum Rejection {
    Partition(partition::PartitionRejection),
    Metadata(metadata::MetadataRejection),
}

// There are few instances and they are long-lived, so the size difference does not matter.
#[allow(clippy::large_enum_variant)]
pub enum State {
    Partition(Partition),
    Metadata(metadata::MetadataStateMachine),
}

const WRONG_GROUP_KIND: &str = "partition and metadata groups never receive each other's commands";

pub fn into_partition_result(
    result: Result<Output, RaftError<Rejection>>,
) -> Result<partition::Output, RaftError<partition::PartitionRejection>> {
    match result {
        Ok(Output::Partition(output)) => Ok(output),
        Err(failure) => Err(map_rejection(failure, |rejection| match rejection {
            Rejection::Partition(rejection) => rejection,
            Rejection::Metadata(_) => panic!("{WRONG_GROUP_KIND}"),
        })),
        Ok(Output::Metadata(_)) => panic!("{WRONG_GROUP_KIND}"),
    }
}

pub fn into_metadata_result(
    result: Result<Output, RaftError<Rejection>>,
) -> Result<metadata::MetadataOutput, RaftError<metadata::MetadataRejection>> {
    match result {
        Ok(Output::Metadata(output)) => Ok(output),
        Err(failure) => Err(map_rejection(failure, |rejection| match rejection {
            Rejection::Metadata(rejection) => rejection,
            Rejection::Partition(_) => panic!("{WRONG_GROUP_KIND}"),
        })),
        Ok(Output::Partition(_)) => panic!("{WRONG_GROUP_KIND}"),
    }
}

fn map_rejection<A, B>(failure: RaftError<A>, map: impl FnOnce(A) -> B) -> RaftError<B> {
    match failure {
        RaftError::Rejected(rejection) => RaftError::Rejected(map(rejection)),
        RaftError::NotLeader { leader } => RaftError::NotLeader { leader },
        RaftError::Overloaded => RaftError::Overloaded,
        RaftError::Transferring { to } => RaftError::Transferring { to },
        RaftError::UnknownGroup => RaftError::UnknownGroup,
        RaftError::Faulty(reason) => RaftError::Faulty(reason),
        RaftError::Stopped => RaftError::Stopped,
    }
}

fn prepared<A, B>(prepared: PreparedCommand<A>, map: impl FnOnce(A) -> B) -> PreparedCommand<B> {
    match prepared {
        PreparedCommand::Entry {
            context,
            data,
            output,
        } => PreparedCommand::Entry {
            context,
            data,
            output: map(output),
        },
        PreparedCommand::After { index, output } => PreparedCommand::After {
            index,
            output: map(output),
        },
        PreparedCommand::Done(output) => PreparedCommand::Done(map(output)),
    }
}

pub struct ObservedStateMachine {
    pub state: State,
    pub group: RaftGroupId,
    pub peer: PeerId,
    pub observations: Observations,
}

impl ObservedStateMachine {
    /// A partition uses a base from its first producer on, because the simulation has only a few.
    pub fn checkpoint(&mut self, base_end: Option<Offset>) -> Option<(Bytes, StateBase)> {
        match &mut self.state {
            State::Partition(partition) => Some(partition.checkpoint(base_end, 1)),
            State::Metadata(metadata) => Some((metadata.snapshot().ok()?, StateBase::None)),
        }
    }

    pub fn partition(&self) -> Option<&Partition> {
        match &self.state {
            State::Partition(partition) => Some(partition),
            State::Metadata(_) => None,
        }
    }

    pub fn metadata(&self) -> Option<&metadata::MetadataStateMachine> {
        match &self.state {
            State::Partition(_) => None,
            State::Metadata(metadata) => Some(metadata),
        }
    }
}

impl StateMachine for ObservedStateMachine {
    type Command = Command;
    type Output = Output;
    type Rejection = Rejection;
    type Fault = String;

    fn prepare(
        &mut self,
        term: Term,
        command: Command,
    ) -> Result<PreparedCommand<Output>, Rejection> {
        match (&mut self.state, command) {
            (State::Partition(partition), Command::Partition(command)) => {
                let result = partition.prepare(term, command);
                result
                    .map(|result| prepared(result, Output::Partition))
                    .map_err(Rejection::Partition)
            }
            (State::Metadata(metadata), Command::Metadata(command)) => {
                let result = metadata.prepare(term, command);
                result
                    .map(|result| prepared(result, Output::Metadata))
                    .map_err(Rejection::Metadata)
            }
            _ => panic!("{WRONG_GROUP_KIND}"),
        }
    }

    fn check_invariants(&self) -> Result<(), Violation> {
        match &self.state {
            State::Partition(partition) => partition.check_invariants(),
            State::Metadata(metadata) => metadata.check_invariants(),
        }
    }

    fn rejection_depends_on(&self) -> Index {
        match &self.state {
            State::Partition(partition) => partition.rejection_depends_on(),
            State::Metadata(metadata) => metadata.rejection_depends_on(),
        }
    }

    fn can_merge(&self) -> bool {
        match &self.state {
            State::Partition(partition) => partition.can_merge(),
            State::Metadata(metadata) => metadata.can_merge(),
        }
    }

    fn merge(&mut self, term: Term, command: Command) -> MergeResult<Command, Output, Rejection> {
        match (&mut self.state, command) {
            (State::Partition(partition), Command::Partition(command)) => {
                match partition.merge(term, command) {
                    MergeResult::Merged {
                        context,
                        data,
                        output,
                    } => MergeResult::Merged {
                        context,
                        data,
                        output: Output::Partition(output),
                    },
                    MergeResult::Separate(command) => {
                        MergeResult::Separate(Command::Partition(command))
                    }
                    MergeResult::Rejected(rejection) => {
                        MergeResult::Rejected(Rejection::Partition(rejection))
                    }
                }
            }
            (_, command) => MergeResult::Separate(command),
        }
    }

    fn proposed(&mut self, term: Term, index: Index) {
        match &mut self.state {
            State::Partition(partition) => partition.proposed(term, index),
            State::Metadata(metadata) => metadata.proposed(term, index),
        }
    }

    fn become_leader(&mut self, term: Term, unapplied: impl IntoIterator<Item = Entry>) {
        let unapplied: Vec<Entry> = unapplied.into_iter().collect();
        self.observations
            .borrow_mut()
            .push(Observation::BecameLeader {
                group: self.group,
                peer: self.peer,
                term,
                unapplied: unapplied.clone(),
            });
        match &mut self.state {
            State::Partition(partition) => partition.become_leader(term, unapplied),
            State::Metadata(metadata) => metadata.become_leader(term, unapplied),
        }
    }

    fn min_leader_term(&self) -> Term {
        self.partition()
            .map_or(Term::ZERO, Partition::min_leader_term)
    }

    fn become_follower(&mut self, term: Term, leader: PeerId) {
        match &mut self.state {
            State::Partition(partition) => partition.become_follower(term, leader),
            State::Metadata(metadata) => metadata.become_follower(term, leader),
        }
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), String> {
        match &mut self.state {
            State::Partition(partition) => partition.apply(entry).map_err(|f| f.to_string())?,
            State::Metadata(metadata) => metadata.apply(entry).map_err(|f| f.to_string())?,
        }
        self.observations.borrow_mut().push(Observation::Applied {
            group: self.group,
            peer: self.peer,
            entry: entry.clone(),
        });
        Ok(())
    }

    fn awaits_commits(&self) -> bool {
        // Half of the partitions behave as if a consumer read from their followers.
        matches!(self.state, State::Metadata(_)) || self.group.0.is_multiple_of(2)
    }

    fn persisted(&mut self, index: Index) {
        match &mut self.state {
            State::Partition(partition) => partition.persisted(index),
            State::Metadata(metadata) => metadata.persisted(index),
        }
    }

    fn snapshot(&mut self) -> Result<Bytes, String> {
        match &mut self.state {
            State::Partition(partition) => partition.snapshot().map_err(|f| f.to_string()),
            State::Metadata(metadata) => metadata.snapshot().map_err(|f| f.to_string()),
        }
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), String> {
        match &mut self.state {
            State::Partition(partition) => partition.restore(snapshot).map_err(|f| f.to_string()),
            State::Metadata(metadata) => metadata.restore(snapshot).map_err(|f| f.to_string()),
        }
    }
}
