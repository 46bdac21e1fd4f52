//! Who changes the metadata, and what must come of it: what was acknowledged stays, and no block of producer ids is handed out twice.

use crate::machine::{self, Command as Asked, of_metadata};
use crate::oracle::{Checked, violated};
use crate::world::World;
use millrace_metadata::{self as metadata, Command, GROUP, NewTopic, Output, Placement, Refusal};
use millrace_common::ports::Ack;
use millrace_raft::{Failure, Reply, Role};
use rand::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use uuid::Uuid;

const ADMINISTRATORS: usize = 3;

/// The topic whose partitions clients write to, in a whole cluster. It is the first, so their groups are known.
const MAIN: Uuid = Uuid::from_u128(u128::MAX);

type Answer = Result<Output, Failure<Refusal>>;
type Answers = Arc<Mutex<Vec<(usize, u64, Answer)>>>;

/// Asks for one thing at a time, until it knows that it is done.
#[derive(Default)]
struct Administrator {
    asks: Option<Command>,
    /// The request that is under way.
    request: Option<u64>,
    /// Whether it was asked for before: then it may have been done.
    is_repeated: bool,
}

#[derive(Default)]
pub struct Administrators {
    all: [Administrator; ADMINISTRATORS],
    answers: Answers,
    requests: u64,
    /// How many topics were asked for.
    topics: u64,
    /// Those that are there, and those that are not any more.
    made: BTreeMap<Uuid, String>,
    deleted: BTreeSet<Uuid>,
    /// Blocks of producer ids, by their firsts.
    blocks: BTreeSet<i64>,
}

impl Administrators {
    pub fn are_done(&self) -> bool {
        self.all.iter().all(|one| one.asks.is_none())
    }

    fn request(&mut self, who: usize) -> Reply<machine::Output, machine::Refusal> {
        self.requests += 1;
        let (id, answers) = (self.requests, self.answers.clone());
        self.all[who].request = Some(id);
        Reply::new(move |answer| {
            let mut answers = answers.lock().expect("nobody panics with this lock");
            answers.push((who, id, of_metadata(answer)));
        })
    }

    fn take_answers(&self) -> Vec<(usize, u64, Answer)> {
        std::mem::take(&mut *self.answers.lock().expect("nobody panics with this lock"))
    }
}

impl World {
    /// One of them asks, again or for something new.
    pub fn administrate(&mut self, new: bool) -> Checked {
        let who = self.rng.random_range(0..ADMINISTRATORS);
        if self.rng.random_bool(0.1) {
            // It has waited for long enough.
            let one = &mut self.administrators.all[who];
            one.is_repeated |= one.request.take().is_some();
        }
        let lacks_main = self.plan.is_whole && !self.administrators.made.contains_key(&MAIN);
        if (new || lacks_main) && self.administrators.all[who].asks.is_none() {
            let asks = self.some_change();
            self.administrators.all[who].asks = Some(asks);
            self.administrators.all[who].is_repeated = false;
        }
        let one = &self.administrators.all[who];
        let Some(command) = one.asks.clone().filter(|_| one.request.is_none()) else {
            return Ok(());
        };
        let mut brokers = 0..self.brokers.len();
        let leads = |broker: &usize| {
            let status = self.status(*broker, GROUP);
            status.is_some_and(|status| status.role == Role::Leader)
        };
        let leader = brokers.rfind(leads);
        let Some(broker) = leader.or_else(|| self.some_broker(true)) else {
            return Ok(());
        };
        let reply = self.administrators.request(who);
        let ack = Ack::Committed { voters: 1 };
        let worker = &mut self.running(broker).worker;
        worker.command(GROUP, Asked::Metadata(command), ack, reply);
        self.pump(broker)
    }

    fn some_change(&mut self) -> Command {
        if self.plan.is_whole && !self.administrators.made.contains_key(&MAIN) {
            return Command::CreateTopic(self.topic("main", MAIN, self.plan.groups as u32));
        }
        let brokers = self.brokers.len() as i32;
        let mut made: Vec<Uuid> = self.administrators.made.keys().copied().collect();
        made.retain(|id| *id != MAIN);
        match self.rng.random_range(0..10) {
            0..=1 if self.plan.is_whole => Command::Reassign {
                id: MAIN,
                partition: self.rng.random_range(0..self.plan.groups as u32),
                replicas: Some(self.some_replicas()),
            },
            0..=1 => Command::RegisterBroker(metadata::Broker {
                id: self.rng.random_range(0..brokers),
                endpoints: Vec::new(),
                rack: None,
                peer: None,
                metadata_replica: self.rng.random_range(1..4),
                metadata_directory: Uuid::nil(),
            }),
            2..=3 if !made.is_empty() => {
                let id = made[self.rng.random_range(0..made.len())];
                // From now on it may be gone.
                self.administrators.made.remove(&id);
                Command::DeleteTopic(id)
            }
            4..=5 => Command::AllocateProducerIds,
            _ => {
                self.administrators.topics += 1;
                let number = self.administrators.topics;
                let partitions = self.rng.random_range(1..=3);
                let id = Uuid::from_u128(number.into());
                Command::CreateTopic(self.topic(&format!("topic-{number}"), id, partitions))
            }
        }
    }

    fn topic(&self, name: &str, id: Uuid, partitions: u32) -> NewTopic {
        NewTopic {
            name: name.to_owned(),
            id,
            partitions,
            placement: Placement::automatic(
                // Elsewhere nobody makes them.
                if self.plan.is_whole {
                    self.plan.replicas as u16
                } else {
                    1
                },
                self.administrators.topics,
            ),
            configs: BTreeMap::new(),
        }
    }

    pub fn administrators_answers(&mut self) -> Checked {
        for (who, id, answer) in self.administrators.take_answers() {
            self.administrator_is_told(who, id, answer)?;
        }
        Ok(())
    }

    fn administrator_is_told(&mut self, who: usize, id: u64, answer: Answer) -> Checked {
        let known = &mut self.administrators;
        // Also of a request that was given up: nobody else gets these.
        if let Ok(Output::ProducerIds(first)) = &answer
            && !known.blocks.insert(*first)
        {
            return violated(format!(
                "the producer ids from {first} on are handed out twice"
            ));
        }
        let one = &mut known.all[who];
        if one.request != Some(id) {
            return Ok(());
        }
        one.request = None;
        let Some(command) = one.asks.take() else {
            return violated("nobody asked for what was answered");
        };
        match (command, answer) {
            (Command::CreateTopic(new), Ok(Output::Topic(topic))) => {
                if topic.id != new.id || topic.name != new.name {
                    return violated(format!("{new:?} was answered with {topic:?}"));
                }
                known.made.insert(new.id, new.name);
            }
            (Command::DeleteTopic(id), Ok(Output::Topic(_))) => {
                known.deleted.insert(id);
            }
            (Command::DeleteTopic(id), Err(Failure::Refused(Refusal::UnknownTopic))) => {
                if !one.is_repeated {
                    return violated(format!("topic {id} was acknowledged, and is unknown"));
                }
                known.deleted.insert(id);
            }
            (Command::AllocateProducerIds, Ok(Output::ProducerIds(_)))
            | (Command::RegisterBroker(_) | Command::Reassign { .. }, Ok(Output::Done))
            | (Command::Reassign { .. }, Err(Failure::Refused(Refusal::NotMade(_))))
            // Not all brokers were registered yet.
            | (
                Command::CreateTopic(_) | Command::Reassign { .. },
                Err(Failure::Refused(Refusal::Placement(_))),
            ) => {}
            (_, Err(Failure::Refused(refusal))) if !matches!(refusal, Refusal::NotLeader { .. }) => {
                return violated(format!("the metadata refused: {refusal}"));
            }
            (command, Err(_)) => {
                one.asks = Some(command);
                one.is_repeated = true;
            }
            (command, Ok(output)) => {
                return violated(format!("{command:?} was answered with {output:?}"));
            }
        }
        Ok(())
    }

    /// In the end all brokers agree on what was acknowledged.
    pub fn check_metadata(&self) -> Checked {
        for (at, broker) in self.brokers.iter().enumerate() {
            let machine = broker.running().worker.machine(GROUP);
            let Some(metadata) = machine.and_then(|machine| machine.metadata()) else {
                continue;
            };
            let image = metadata.watch().borrow().clone();
            for (id, name) in &self.administrators.made {
                if image
                    .topic_by_id(id)
                    .is_none_or(|topic| topic.name != *name)
                {
                    return violated(format!("broker {at} does not know topic {name} ({id})"));
                }
            }
            for id in &self.administrators.deleted {
                if image.topic_by_id(id).is_some() {
                    return violated(format!("broker {at} still has topic {id}"));
                }
            }
        }
        Ok(())
    }
}
