//! Requests from brokers to the active controller. A broker retries a request until it succeeds,
//! then waits for its own metadata image to reflect the change.

use super::{StartupStage, World};
use crate::oracle::{CheckResult, violation};
use crate::state_machine::{self, Command as SimCommand, into_metadata_result};
use millrace_common::ports::{Ack, Index};
use millrace_metadata::{GROUP, MetadataCommand, MetadataOutput, MetadataRejection, features};
use millrace_raft::{RaftError, RaftRole, Reply};
use parking_lot::Mutex;
use rand::RngExt;
use std::sync::Arc;
use uuid::Uuid;

/// The requesting broker, the request ID, the controller that handled it, and the result.
type Response = (
    usize,
    u64,
    usize,
    Result<MetadataOutput, RaftError<MetadataRejection>>,
);

#[derive(Default)]
pub struct ControllerRequests {
    last_id: u64,
    responses: Arc<Mutex<Vec<Response>>>,
}

/// A broker's pending request. A broker has at most one at a time.
pub struct PendingRequest {
    command: MetadataCommand,
    /// ID of the in-flight request.
    request: Option<u64>,
    /// After a successful response: a metadata image version that includes the change.
    version: Option<Index>,
}

impl ControllerRequests {
    fn next(
        &mut self,
        broker: usize,
        leader: usize,
    ) -> (u64, Reply<state_machine::Output, state_machine::Rejection>) {
        self.last_id += 1;
        let id = self.last_id;
        let responses = self.responses.clone();
        let reply = Reply::new(move |response| {
            let mut responses = responses.lock();
            responses.push((broker, id, leader, into_metadata_result(response)));
        });
        (id, reply)
    }
}

impl World {
    /// Continues the broker's pending request, or submits `command` if there is none. Returns true
    /// once the request has succeeded and the local image reflects it.
    pub(super) fn submit_and_await(
        &mut self,
        broker: usize,
        command: MetadataCommand,
    ) -> CheckResult<bool> {
        let timed_out = !self.is_healed && self.rng.random_bool(0.05);
        let version = self
            .image(broker)
            .map_or(Index::ZERO, |image| image.version);
        let process = self.process(broker);
        let pending = process.pending_request.get_or_insert(PendingRequest {
            command,
            request: None,
            version: None,
        });
        if let Some(required_version) = pending.version {
            let is_applied = version >= required_version;
            if is_applied {
                process.pending_request = None;
            }
            return Ok(is_applied);
        }
        if timed_out {
            // The request timed out. It may still have been applied.
            pending.request = None;
        }
        if pending.request.is_some() {
            return Ok(false);
        }
        let command = pending.command.clone();
        let Some(leader) = self.active_controller(broker) else {
            return Ok(false);
        };
        let (id, reply) = self.controller_requests.next(broker, leader);
        if let Some(pending) = &mut self.process(broker).pending_request {
            pending.request = Some(id);
        }
        self.send_command(leader, command, reply)?;
        Ok(false)
    }

    /// Sends a command to the active controller without waiting for a response. If it is lost, the
    /// caller sends it again later.
    pub(super) fn submit_once(&mut self, broker: usize, command: MetadataCommand) -> CheckResult {
        match self.active_controller(broker) {
            Some(leader) => self.send_command(leader, command, Reply::ignored()),
            None => Ok(()),
        }
    }

    fn send_command(
        &mut self,
        leader: usize,
        command: MetadataCommand,
        reply: Reply<state_machine::Output, state_machine::Rejection>,
    ) -> CheckResult {
        let ack = Ack::Committed { voters: 1 };
        let worker = &mut self.running(leader).worker;
        worker.command(GROUP, SimCommand::Metadata(command), ack, reply);
        self.drive_worker(leader)
    }

    /// Returns the active controller according to this broker's metadata replica, if it is
    /// reachable.
    fn active_controller(&self, broker: usize) -> Option<usize> {
        let status = self.status(broker, GROUP)?;
        let leader = match status.role {
            RaftRole::Leader => broker,
            _ => self.locate_peer(broker, GROUP, status.leader)?,
        };
        self.can_reach(broker, leader).then_some(leader)
    }

    pub fn process_controller_responses(&mut self) -> CheckResult {
        let responses = self.controller_requests.responses.clone();
        let responses = std::mem::take(&mut *responses.lock());
        for (broker, id, leader, response) in responses {
            let version = self.image(leader).map(|image| image.version);
            let Some(running) = self.brokers[broker].running.as_mut() else {
                continue;
            };
            let pending = running.process.pending_request.as_mut();
            let Some(pending) = pending.filter(|pending| pending.request == Some(id)) else {
                continue;
            };
            pending.request = None;
            match response {
                Ok(_) => pending.version = version,
                Err(RaftError::Rejected(rejection))
                    if !matches!(rejection, MetadataRejection::NotLeader { .. }) =>
                {
                    let command = &pending.command;
                    return violation(format!(
                        "{command:?} from broker {broker} was rejected: {rejection}"
                    ));
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    pub(super) fn register(&mut self, broker: usize) -> CheckResult {
        let has_balancer = self.plan.balancer.is_some();
        if has_balancer && !self.process(broker).has_bootstrapped_features {
            let levels = features::bootstrap_levels(&Default::default());
            if self.submit_and_await(broker, MetadataCommand::BootstrapFeatures(levels))? {
                self.process(broker).has_bootstrapped_features = true;
            }
            return Ok(());
        }
        let registered = MetadataCommand::RegisterBroker(millrace_metadata::Broker {
            id: broker as i32,
            endpoints: Vec::new(),
            rack: self.rack(broker),
            peer: None,
            metadata_replica: self.brokers[broker].metadata_replica,
            metadata_directory: Uuid::nil(),
            features: if has_balancer {
                features::supported()
            } else {
                Default::default()
            },
            ..Default::default()
        });
        if self.submit_and_await(broker, registered)? {
            self.trace_event(format!("broker {broker} is registered"));
            self.process(broker).stage = StartupStage::Active;
        }
        Ok(())
    }
}
