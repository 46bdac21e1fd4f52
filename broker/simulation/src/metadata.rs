//! Simulated admin clients that change the metadata. Checks that acknowledged changes persist and
//! that no producer ID block is allocated twice.

use crate::oracle::{CheckResult, violation};
use crate::state_machine::{self, Command as SimCommand, into_metadata_result};
use crate::world::World;
use millrace_common::ports::{Ack, PeerId};
use millrace_metadata::{
    self as metadata, GROUP, MetadataCommand, MetadataOutput, MetadataRejection, NewTopic,
    Placement,
};
use millrace_raft::{RaftError, RaftRole, Reply};
use parking_lot::Mutex;
use rand::RngExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

const ADMIN_CLIENT_COUNT: usize = 3;

type Response = Result<MetadataOutput, RaftError<MetadataRejection>>;
type ResponseQueue = Arc<Mutex<Vec<(usize, u64, Response)>>>;

/// An admin client. It sends one command at a time and retries until it gets a definite result.
#[derive(Default)]
struct AdminClient {
    pending_command: Option<MetadataCommand>,
    /// ID of the in-flight request.
    request: Option<u64>,
    /// Whether the command was sent before, in which case it may already have been applied.
    is_retry: bool,
}

#[derive(Default)]
pub struct AdminClients {
    all: [AdminClient; ADMIN_CLIENT_COUNT],
    responses: ResponseQueue,
    requests: u64,
    /// The number of topics requested so far.
    topics: u64,
    /// Topics known to exist. `deleted` holds the topics known to be deleted.
    created: BTreeMap<Uuid, String>,
    deleted: BTreeSet<Uuid>,
    /// The first ID of each allocated producer ID block.
    producer_id_blocks: BTreeSet<i64>,
}

impl AdminClients {
    pub fn are_done(&self) -> bool {
        self.all
            .iter()
            .all(|client| client.pending_command.is_none())
    }

    fn request(
        &mut self,
        client_index: usize,
    ) -> Reply<state_machine::Output, state_machine::Rejection> {
        self.requests += 1;
        let id = self.requests;
        let responses = self.responses.clone();
        self.all[client_index].request = Some(id);
        Reply::new(move |response| {
            let mut responses = responses.lock();
            responses.push((client_index, id, into_metadata_result(response)));
        })
    }

    fn take_responses(&self) -> Vec<(usize, u64, Response)> {
        std::mem::take(&mut *self.responses.lock())
    }
}

impl World {
    /// Lets a random admin client retry its command or, if `new` is set, send a new one.
    pub fn run_admin_client(&mut self, new: bool) -> CheckResult {
        let client_index = self.rng.random_range(0..ADMIN_CLIENT_COUNT);
        if self.rng.random_bool(0.1) {
            // The in-flight request times out.
            let client = &mut self.admin_clients.all[client_index];
            client.is_retry |= client.request.take().is_some();
        }

        if new
            && self.admin_clients.all[client_index]
                .pending_command
                .is_none()
        {
            let pending_command = self.random_admin_command();
            self.admin_clients.all[client_index].pending_command = Some(pending_command);
            self.admin_clients.all[client_index].is_retry = false;
        }

        let client = &self.admin_clients.all[client_index];
        let Some(command) = client
            .pending_command
            .clone()
            .filter(|_| client.request.is_none())
        else {
            return Ok(());
        };
        let mut brokers = 0..self.brokers.len();
        let is_leader = |broker: &usize| {
            let status = self.status(*broker, GROUP);
            status.is_some_and(|status| status.role == RaftRole::Leader)
        };
        let leader = brokers.rfind(is_leader);
        let Some(broker) = leader.or_else(|| self.random_broker(true)) else {
            return Ok(());
        };

        let reply = self.admin_clients.request(client_index);
        let ack = Ack::Committed { voters: 1 };
        let worker = &mut self.running(broker).worker;
        worker.command(GROUP, SimCommand::Metadata(command), ack, reply);
        self.drive_worker(broker)
    }

    fn random_admin_command(&mut self) -> MetadataCommand {
        let brokers = self.brokers.len() as i32;
        let created: Vec<Uuid> = self.admin_clients.created.keys().copied().collect();
        match self.rng.random_range(0..10) {
            0..=1 => MetadataCommand::RegisterBroker(metadata::Broker {
                id: self.rng.random_range(0..brokers),
                endpoints: Vec::new(),
                rack: None,
                peer: None,
                metadata_replica: PeerId(self.rng.random_range(1..4)),
                metadata_directory: Uuid::nil(),
                ..Default::default()
            }),
            2..=3 if !created.is_empty() => {
                let id = created[self.rng.random_range(0..created.len())];
                // From now on, the topic may or may not exist.
                self.admin_clients.created.remove(&id);
                MetadataCommand::DeleteTopic(id)
            }
            4..=5 => MetadataCommand::AllocateProducerIds,
            _ => {
                self.admin_clients.topics += 1;
                let number = self.admin_clients.topics;
                let partitions = self.rng.random_range(1..=3);
                let id = Uuid::from_u128(number.into());
                MetadataCommand::CreateTopic(self.new_topic(
                    &format!("topic-{number}"),
                    id,
                    partitions,
                ))
            }
        }
    }

    fn new_topic(&self, name: &str, id: Uuid, partitions: u32) -> NewTopic {
        NewTopic {
            name: name.to_owned(),
            id,
            partitions,
            // The simulation never creates the replicas of these topics.
            placement: Placement::automatic(1, self.admin_clients.topics),
            configs: BTreeMap::new(),
        }
    }

    pub fn process_admin_responses(&mut self) -> CheckResult {
        for (client_index, id, response) in self.admin_clients.take_responses() {
            self.handle_admin_response(client_index, id, response)?;
        }
        Ok(())
    }

    fn handle_admin_response(
        &mut self,
        client_index: usize,
        id: u64,
        response: Response,
    ) -> CheckResult {
        let admins = &mut self.admin_clients;
        // A block must be unique even if its request has timed out.
        if let Ok(MetadataOutput::ProducerIds(first)) = &response
            && !admins.producer_id_blocks.insert(*first)
        {
            return violation(format!(
                "producer ID block starting at {first} was allocated twice"
            ));
        }

        let client = &mut admins.all[client_index];
        if client.request != Some(id) {
            return Ok(());
        }
        client.request = None;
        let Some(command) = client.pending_command.take() else {
            return violation("received a response without a pending command");
        };

        match (command, response) {
            (MetadataCommand::CreateTopic(new), Ok(MetadataOutput::Topic(topic))) => {
                if topic.id != new.id || topic.name != new.name {
                    return violation(format!("request for {new:?} returned {topic:?}"));
                }
                admins.created.insert(new.id, new.name);
            }
            (MetadataCommand::DeleteTopic(id), Ok(MetadataOutput::Topic(_))) => {
                admins.deleted.insert(id);
            }
            (MetadataCommand::DeleteTopic(id), Err(RaftError::Rejected(MetadataRejection::UnknownTopic))) => {
                if !client.is_retry {
                    return violation(format!("topic {id} is unknown although its creation was \
                         acknowledged"));
                }
                admins.deleted.insert(id);
            }
            (MetadataCommand::AllocateProducerIds, Ok(MetadataOutput::ProducerIds(_)))
            | (MetadataCommand::RegisterBroker(_), Ok(MetadataOutput::Done))
            // Some brokers were not registered yet.
            | (
                MetadataCommand::CreateTopic(_),
                Err(RaftError::Rejected(MetadataRejection::Placement(_))),
            ) => {}
            (_, Err(RaftError::Rejected(rejection))) if !matches!(rejection, MetadataRejection::NotLeader { .. }) => {
                return violation(format!("the controller rejected a command: {rejection}"));
            }
            (command, Err(_)) => {
                client.pending_command = Some(command);
                client.is_retry = true;
            }
            (command, Ok(output)) => {
                return violation(format!("{command:?} returned unexpected output {output:?}"));
            }
        }
        Ok(())
    }

    /// Checks at the end of a run that every broker's metadata reflects all acknowledged changes.
    pub fn check_metadata(&self) -> CheckResult {
        for (at, broker) in self.brokers.iter().enumerate() {
            let machine = broker.running().worker.machine(GROUP);
            let Some(metadata) = machine.and_then(|machine| machine.metadata()) else {
                continue;
            };
            let image = metadata.watch().borrow().clone();
            for (id, name) in &self.admin_clients.created {
                if image
                    .topic_by_id(id)
                    .is_none_or(|topic| topic.name != *name)
                {
                    return violation(format!("broker {at} is missing topic {name} ({id})"));
                }
            }
            for id in &self.admin_clients.deleted {
                if image.topic_by_id(id).is_some() {
                    return violation(format!("broker {at} still has deleted topic {id}"));
                }
            }
        }
        Ok(())
    }
}
