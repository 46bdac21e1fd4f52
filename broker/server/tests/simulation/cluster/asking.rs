//! What brokers ask of the metadata: again and again, until it is answered and their own image shows it.

use super::{Stage, World};
use crate::machine::{self, Command as Asked, of_metadata};
use crate::oracle::{Checked, violated};
use millrace_metadata::{Command, GROUP, Output, Refusal};
use millrace_common::ports::Ack;
use millrace_raft::{Failure, Reply, Role};
use rand::Rng;
use std::sync::{Arc, Mutex};
use uuid::Uuid;

/// Whose question, which, who led, and what was said.
type Answer = (usize, u64, usize, Result<Output, Failure<Refusal>>);

#[derive(Default)]
pub struct Questions {
    last: u64,
    answers: Arc<Mutex<Vec<Answer>>>,
}

/// A broker asks one thing at a time.
pub struct Question {
    command: Command,
    /// The request that is under way.
    request: Option<u64>,
    /// Of an image that shows it, once it is answered.
    version: Option<u64>,
}

impl Questions {
    fn next(
        &mut self,
        broker: usize,
        leader: usize,
    ) -> (u64, Reply<machine::Output, machine::Refusal>) {
        self.last += 1;
        let (id, answers) = (self.last, self.answers.clone());
        let reply = Reply::new(move |answer| {
            let mut answers = answers.lock().expect("nobody panics with this lock");
            answers.push((broker, id, leader, of_metadata(answer)));
        });
        (id, reply)
    }
}

impl World {
    /// Asks for what it asks for already, or for this. True when that is done, and seen here.
    pub(super) fn ask(&mut self, broker: usize, command: Command) -> Checked<bool> {
        let gives_up = !self.is_healed && self.rng.random_bool(0.05);
        let version = self.image(broker).map_or(0, |image| image.version);
        let process = self.process(broker);
        let question = process.question.get_or_insert(Question {
            command,
            request: None,
            version: None,
        });
        if let Some(shows) = question.version {
            let is_seen = version >= shows;
            if is_seen {
                process.question = None;
            }
            return Ok(is_seen);
        }
        if gives_up {
            // The answer took too long. What was asked for may be done all the same.
            question.request = None;
        }
        if question.request.is_some() {
            return Ok(false);
        }
        let command = question.command.clone();
        let Some(leader) = self.leader_of_metadata(broker) else {
            return Ok(false);
        };
        let (id, reply) = self.questions.next(broker, leader);
        if let Some(question) = &mut self.process(broker).question {
            question.request = Some(id);
        }
        self.command(leader, command, reply)?;
        Ok(false)
    }

    /// Tells who leads the metadata, once. It is told again if that gets lost.
    pub(super) fn tell(&mut self, broker: usize, command: Command) -> Checked {
        match self.leader_of_metadata(broker) {
            Some(leader) => self.command(leader, command, Reply::ignored()),
            None => Ok(()),
        }
    }

    fn command(
        &mut self,
        leader: usize,
        command: Command,
        reply: Reply<machine::Output, machine::Refusal>,
    ) -> Checked {
        let ack = Ack::Committed { voters: 1 };
        let worker = &mut self.running(leader).worker;
        worker.command(GROUP, Asked::Metadata(command), ack, reply);
        self.pump(leader)
    }

    /// Who leads, as this broker's replica knows, if it can be reached.
    fn leader_of_metadata(&self, broker: usize) -> Option<usize> {
        let status = self.status(broker, GROUP)?;
        let leader = match status.role {
            Role::Leader => broker,
            _ => self.place(broker, GROUP, status.leader)?,
        };
        self.reaches(broker, leader).then_some(leader)
    }

    pub fn brokers_answers(&mut self) -> Checked {
        let answers = self.questions.answers.clone();
        let answers = std::mem::take(&mut *answers.lock().expect("nobody panics with this lock"));
        for (broker, id, leader, answer) in answers {
            let version = self.image(leader).map(|image| image.version);
            let Some(running) = self.brokers[broker].running.as_mut() else {
                continue;
            };
            let question = running.process.question.as_mut();
            let Some(question) = question.filter(|question| question.request == Some(id)) else {
                continue;
            };
            question.request = None;
            match answer {
                Ok(_) => question.version = version,
                Err(Failure::Refused(refusal)) if !matches!(refusal, Refusal::NotLeader { .. }) => {
                    let command = &question.command;
                    return violated(format!(
                        "broker {broker} asked for {command:?}, and was refused: {refusal}"
                    ));
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    pub(super) fn register(&mut self, broker: usize) -> Checked {
        let registered = Command::RegisterBroker(millrace_metadata::Broker {
            id: broker as i32,
            endpoints: Vec::new(),
            rack: None,
            peer: None,
            metadata_replica: self.brokers[broker].metadata_replica,
            metadata_directory: Uuid::nil(),
        });
        if self.ask(broker, registered)? {
            self.note(format!("broker {broker} is registered"));
            self.process(broker).stage = Stage::Follows;
        }
        Ok(())
    }
}
