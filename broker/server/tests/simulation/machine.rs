//! The state machines, of partitions and of the metadata, and beside each a tap: everything that raft tells it is also told to the oracle.

use bytes::Bytes;
use millrace_metadata as metadata;
use millrace_partition::{self as partition, Partition};
use millrace_raft::Failure;
use millrace_common::ports::{GroupId, Joined, PeerId, Prepared, StateMachine};
use raft::eraftpb::{Entry, Snapshot};
use std::cell::RefCell;
use std::rc::Rc;

/// What one replica was told, in order.
pub enum Seen {
    Applied {
        group: GroupId,
        peer: PeerId,
        entry: Entry,
    },
    Leads {
        group: GroupId,
        peer: PeerId,
        term: u64,
        unapplied: Vec<Entry>,
    },
}

pub type Tap = Rc<RefCell<Vec<Seen>>>;

pub enum Command {
    Partition(partition::Command),
    Metadata(metadata::Command),
}

pub enum Output {
    Partition(partition::Output),
    Metadata(metadata::Output),
}

#[derive(Debug)]
pub enum Refusal {
    Partition(partition::Refusal),
    Metadata(metadata::Refusal),
}

// Few, and long-lived.
#[allow(clippy::large_enum_variant)]
pub enum State {
    Partition(Partition),
    Metadata(metadata::Machine),
}

const MIXED_UP: &str = "nobody asks one kind of group what is the other's";

pub fn of_partition(
    answer: Result<Output, Failure<Refusal>>,
) -> Result<partition::Output, Failure<partition::Refusal>> {
    match answer {
        Ok(Output::Partition(output)) => Ok(output),
        Err(failure) => Err(refused(failure, |refusal| match refusal {
            Refusal::Partition(refusal) => refusal,
            Refusal::Metadata(_) => panic!("{MIXED_UP}"),
        })),
        Ok(Output::Metadata(_)) => panic!("{MIXED_UP}"),
    }
}

pub fn of_metadata(
    answer: Result<Output, Failure<Refusal>>,
) -> Result<metadata::Output, Failure<metadata::Refusal>> {
    match answer {
        Ok(Output::Metadata(output)) => Ok(output),
        Err(failure) => Err(refused(failure, |refusal| match refusal {
            Refusal::Metadata(refusal) => refusal,
            Refusal::Partition(_) => panic!("{MIXED_UP}"),
        })),
        Ok(Output::Partition(_)) => panic!("{MIXED_UP}"),
    }
}

fn refused<A, B>(failure: Failure<A>, map: impl FnOnce(A) -> B) -> Failure<B> {
    match failure {
        Failure::Refused(refusal) => Failure::Refused(map(refusal)),
        Failure::NotLeader { leader } => Failure::NotLeader { leader },
        Failure::Overloaded => Failure::Overloaded,
        Failure::Transferring { to } => Failure::Transferring { to },
        Failure::UnknownGroup => Failure::UnknownGroup,
        Failure::Faulty(why) => Failure::Faulty(why),
        Failure::Stopped => Failure::Stopped,
    }
}

fn prepared<A, B>(prepared: Prepared<A>, map: impl FnOnce(A) -> B) -> Prepared<B> {
    match prepared {
        Prepared::Entry {
            context,
            data,
            output,
        } => Prepared::Entry {
            context,
            data,
            output: map(output),
        },
        Prepared::After { index, output } => Prepared::After {
            index,
            output: map(output),
        },
        Prepared::Done(output) => Prepared::Done(map(output)),
    }
}

pub struct Machine {
    pub state: State,
    pub group: GroupId,
    pub peer: PeerId,
    pub tap: Tap,
}

impl Machine {
    pub fn partition(&self) -> Option<&Partition> {
        match &self.state {
            State::Partition(partition) => Some(partition),
            State::Metadata(_) => None,
        }
    }

    pub fn metadata(&self) -> Option<&metadata::Machine> {
        match &self.state {
            State::Partition(_) => None,
            State::Metadata(metadata) => Some(metadata),
        }
    }
}

impl StateMachine for Machine {
    type Command = Command;
    type Output = Output;
    type Refusal = Refusal;
    type Fault = String;

    fn prepare(&mut self, term: u64, command: Command) -> Result<Prepared<Output>, Refusal> {
        match (&mut self.state, command) {
            (State::Partition(partition), Command::Partition(command)) => {
                let done = partition.prepare(term, command);
                done.map(|done| prepared(done, Output::Partition))
                    .map_err(Refusal::Partition)
            }
            (State::Metadata(metadata), Command::Metadata(command)) => {
                let done = metadata.prepare(term, command);
                done.map(|done| prepared(done, Output::Metadata))
                    .map_err(Refusal::Metadata)
            }
            _ => panic!("{MIXED_UP}"),
        }
    }

    fn refusal_rests_on(&self) -> u64 {
        match &self.state {
            State::Partition(partition) => partition.refusal_rests_on(),
            State::Metadata(metadata) => metadata.refusal_rests_on(),
        }
    }

    fn may_grow(&self) -> bool {
        match &self.state {
            State::Partition(partition) => partition.may_grow(),
            State::Metadata(metadata) => metadata.may_grow(),
        }
    }

    fn join(&mut self, term: u64, command: Command) -> Joined<Command, Output, Refusal> {
        match (&mut self.state, command) {
            (State::Partition(partition), Command::Partition(command)) => {
                match partition.join(term, command) {
                    Joined::Part {
                        context,
                        data,
                        output,
                    } => Joined::Part {
                        context,
                        data,
                        output: Output::Partition(output),
                    },
                    Joined::Apart(command) => Joined::Apart(Command::Partition(command)),
                    Joined::Refused(refusal) => Joined::Refused(Refusal::Partition(refusal)),
                }
            }
            (_, command) => Joined::Apart(command),
        }
    }

    fn proposed(&mut self, term: u64, index: u64) {
        match &mut self.state {
            State::Partition(partition) => partition.proposed(term, index),
            State::Metadata(metadata) => metadata.proposed(term, index),
        }
    }

    fn lead(&mut self, term: u64, unapplied: &[Entry]) {
        self.tap.borrow_mut().push(Seen::Leads {
            group: self.group,
            peer: self.peer,
            term,
            unapplied: unapplied.to_vec(),
        });
        match &mut self.state {
            State::Partition(partition) => partition.lead(term, unapplied),
            State::Metadata(metadata) => metadata.lead(term, unapplied),
        }
    }

    fn follow(&mut self, term: u64, leader: PeerId) {
        match &mut self.state {
            State::Partition(partition) => partition.follow(term, leader),
            State::Metadata(metadata) => metadata.follow(term, leader),
        }
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), String> {
        match &mut self.state {
            State::Partition(partition) => partition.apply(entry).map_err(|f| f.to_string())?,
            State::Metadata(metadata) => metadata.apply(entry).map_err(|f| f.to_string())?,
        }
        self.tap.borrow_mut().push(Seen::Applied {
            group: self.group,
            peer: self.peer,
            entry: entry.clone(),
        });
        Ok(())
    }

    fn persisted(&mut self, index: u64) {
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
