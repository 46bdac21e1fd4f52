//! Client requests to partitions, and checks on their responses.

use crate::clients::{Clients, MAX_OUTSTANDING, OutstandingBatch, Request, Response};
use crate::oracle::{CheckResult, violation};
use crate::state_machine::Command as SimCommand;
use crate::world::World;
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::mirror::MirrorRejection;
use millrace_partition::{
    Append, AppendOrigin, Command, Output, PartitionRejection, Role as ViewRole, SetLogStart,
    TopicConfig,
};
use millrace_raft::RaftError;
use rand::RngExt;

impl World {
    /// Picks a broker that believes it leads the group or, occasionally or if there is none, any
    /// running broker.
    pub fn pick_broker(&mut self, group: RaftGroupId) -> Option<usize> {
        let leaders: Vec<usize> = (0..self.brokers.len())
            .filter(|broker| {
                let running = self.brokers[*broker].running.as_ref();
                running
                    .and_then(|running| running.positions(group))
                    .is_some_and(|positions| positions.role == ViewRole::Leader)
            })
            .collect();
        if leaders.is_empty() || self.rng.random_bool(0.1) {
            return self.random_broker(true);
        }
        Some(leaders[self.rng.random_range(0..leaders.len())])
    }

    pub fn produce(&mut self) -> CheckResult {
        if self.rng.random_bool(0.3) {
            let group = self.random_partition_group();
            return self.produce_plain(group);
        }
        let producer = self.rng.random_range(0..self.clients.producers.len());
        if self.rng.random_bool(0.05) {
            // The client's requests time out, so it will retry them.
            let producer = &mut self.clients.producers[producer];
            for outstanding in &mut producer.outstanding {
                outstanding.request = None;
            }
            if let Some(pending_marker) = producer.pending_marker() {
                pending_marker.request = None;
            }
        }
        if self.rng.random_bool(0.2) {
            let is_commit = self.rng.random_bool(0.6);
            self.clients.producers[producer].end_transaction(is_commit);
        }
        self.produce_more(producer, true)
    }

    /// Picks how many voters must store a record before it is acknowledged.
    fn random_ack_count(&mut self) -> usize {
        self.rng.random_range(1..=self.plan.replicas / 2 + 1)
    }

    /// Returns whether the broker has space for new records. `PartitionHandle` makes the same check
    /// before it submits a write.
    pub fn accepts_records(&mut self, broker: usize) -> bool {
        self.running(broker).log_dir.space.has_free_space()
    }

    /// Resends the producer's outstanding batches that are not in flight, in order. If all are in
    /// flight and `new` is set, sends a new batch.
    pub fn produce_more(&mut self, producer: usize, new: bool) -> CheckResult {
        if self.clients.producers[producer].pending_marker().is_some() {
            return self.write_marker(producer);
        }
        let group = self.clients.producers[producer].group;
        let Some(broker) = self.pick_broker(group) else {
            return Ok(());
        };
        // These producers move to a mirror after its promotion. The plain ones try at any time.
        if !self.accepts_records(broker) || self.oracle.model(group).is_mirror() {
            return Ok(());
        }
        self.drain_other_brokers_responses(broker, producer)?;

        let now_ms = self.now_ms();
        let broker_ms = self.clock_ms(broker);
        let records = self.rng.random_range(1..=3);
        let bytes = self.rng.random_range(0..400);
        let state = &self.clients.producers[producer];
        let is_idle = state
            .outstanding
            .iter()
            .all(|batch| batch.request.is_some());
        if new && is_idle && state.outstanding.len() < MAX_OUTSTANDING {
            let batch_identity = state.batch_identity();
            let sequence = batch_identity.sequence;
            let (bytes, crc) = self
                .clients
                .batch(records, bytes, Some(batch_identity), now_ms);
            let producer = &mut self.clients.producers[producer];
            if let Some(transactions) = &mut producer.transactions {
                transactions.is_open = true;
            }
            producer.next_sequence += records as i32;
            producer.outstanding.push_back(OutstandingBatch {
                sequence,
                bytes,
                crc,
                request: None,
            });
        }

        let voters = self.random_ack_count();
        for at in 0..self.clients.producers[producer].outstanding.len() {
            let outstanding = &self.clients.producers[producer].outstanding[at];
            if outstanding.request.is_some() {
                continue;
            }
            let sequence = outstanding.sequence;
            let batches = outstanding.bytes.clone();
            let epoch = self.clients.producers[producer].epoch;
            let request = Request::Idempotent {
                producer,
                epoch,
                sequence,
                broker,
            };
            let partition = self.running(broker).view(group);
            let (request, reply) = self.clients.request_for_partition(partition, request);
            self.clients.producers[producer].outstanding[at].request = Some(request);
            let command = append(batches, broker_ms, AppendOrigin::Client);
            let worker = &mut self.running(broker).worker;
            worker.command(
                group,
                SimCommand::Partition(command),
                Ack::Committed { voters },
                reply,
            );
        }
        self.drive_worker(broker)
    }

    pub fn produce_plain(&mut self, group: RaftGroupId) -> CheckResult {
        let Some(broker) = self.pick_broker(group) else {
            return Ok(());
        };
        if !self.accepts_records(broker) {
            return Ok(());
        }
        let now_ms = self.now_ms();
        let broker_ms = self.clock_ms(broker);
        let records = self.rng.random_range(1..=4);
        let bytes = self.rng.random_range(0..300);
        let (batches, crc) = self.clients.batch(records, bytes, None, now_ms);
        let voters = self.random_ack_count();
        let peer = self.brokers[broker].local_replicas.get(&group).copied();
        let (ack, leader) = match self.rng.random_range(0..4) {
            0 => (Ack::Proposed, None),
            1 => (Ack::Persisted, peer),
            _ => (Ack::Committed { voters }, None),
        };
        let reply = match ack {
            Ack::Proposed => millrace_raft::Reply::ignored(),
            _ => {
                self.clients
                    .request(Request::Plain { group, crc, leader })
                    .1
            }
        };
        let worker = &mut self.running(broker).worker;
        let command = append(batches, broker_ms, AppendOrigin::Client);
        worker.command(group, SimCommand::Partition(command), ack, reply);
        self.drive_worker(broker)
    }

    /// Writes a transaction marker on behalf of the coordinator. Markers are written even if the
    /// disk is full.
    fn write_marker(&mut self, producer: usize) -> CheckResult {
        let state = &mut self.clients.producers[producer];
        let id = state.id;
        let group = state.group;
        let transaction_version = state.transactions.as_ref().map_or(0, |t| t.version);
        let waiting = state
            .pending_marker()
            .filter(|pending_marker| pending_marker.request.is_none());
        let Some(pending_marker) = waiting.copied() else {
            return Ok(());
        };
        let Some(broker) = self.pick_broker(group) else {
            return Ok(());
        };
        let now_ms = self.now_ms();
        let (request, reply) = self.clients.request(Request::Marker { producer });
        if let Some(pending_marker) = self.clients.producers[producer].pending_marker() {
            pending_marker.request = Some(request);
        }
        let origin = AppendOrigin::TransactionMarkers {
            transaction_version,
        };
        let command = append(Clients::marker(id, pending_marker, now_ms), now_ms, origin);
        let ack = Ack::Committed { voters: 1 };
        let worker = &mut self.running(broker).worker;
        worker.command(group, SimCommand::Partition(command), ack, reply);
        self.drive_worker(broker)
    }

    fn handle_marker_response(
        &mut self,
        id: u64,
        producer: usize,
        response: Response,
    ) -> CheckResult {
        let producer = &mut self.clients.producers[producer];
        let pending_marker = producer
            .pending_marker()
            .copied()
            .filter(|pending_marker| pending_marker.request == Some(id));

        match response {
            Ok(Output::Appended(appended)) => {
                let base = appended.base_offset.0;
                let committed = self.oracle.model(producer.group).batches.get(&base);
                let is_match = committed.is_some_and(|batch| {
                    batch.header.attributes.is_control() && batch.header.producer_id == producer.id
                });
                if !is_match {
                    return violation(format!(
                        "group {}: marker of producer {} was acknowledged at offset {base}, but \
                         the committed batch there is {committed:?}",
                        producer.group, producer.id
                    ));
                }
                if let Some(pending_marker) = pending_marker {
                    producer.on_marker_written(pending_marker);
                }
                Ok(())
            }
            Ok(output) => violation(format!(
                "marker write returned unexpected output {output:?}"
            )),
            Err(failure) => {
                if pending_marker.is_some()
                    && let Some(pending_marker) = producer.pending_marker()
                {
                    pending_marker.request = None;
                }
                check_acceptable(&failure)
            }
        }
    }

    pub fn delete_records(&mut self) -> CheckResult {
        let group = self.random_partition_group();
        let Some(broker) = self.pick_broker(group) else {
            return Ok(());
        };
        let model = self.oracle.model(group);
        let (from, to) = (model.log_start, model.next_offset);
        let offset = if self.rng.random_bool(0.1) {
            None
        } else {
            Some(self.rng.random_range(from..=from + (to - from) / 2))
        };
        let (_, reply) = self.clients.request(Request::LogStart { group, offset });
        let command = Command::DeleteRecords(SetLogStart {
            offset: offset.map(Offset),
        });
        let worker = &mut self.running(broker).worker;
        let command = SimCommand::Partition(command);
        worker.command(group, command, Ack::Committed { voters: 1 }, reply);
        self.drive_worker(broker)
    }

    pub fn process_responses(&mut self) -> CheckResult {
        self.process_admin_responses()?;
        let mut responses = std::mem::take(&mut self.clients.delayed_responses);
        responses.extend(self.clients.take_responses());
        for (id, response) in responses {
            let may_be_delayed = match self.clients.requests.get(&id) {
                // When a broker exits, its connections close, so its responses cannot be delayed.
                Some(Request::Idempotent { broker, .. }) => self.brokers[*broker].is_up(),
                _ => false,
            };
            // Delay the error, so that the producer sends more batches in the meantime.
            if response.is_err() && may_be_delayed && !self.is_healed && self.rng.random_bool(0.5) {
                self.clients.delayed_responses.push((id, response));
                continue;
            }
            self.deliver_response(id, response)?;
        }
        Ok(())
    }

    fn deliver_response(&mut self, id: u64, response: Response) -> CheckResult {
        let Some(request) = self.clients.requests.remove(&id) else {
            return violation("a request received two responses");
        };
        self.handle_response(id, request, response)
    }

    /// Delivers the producer's delayed responses from other brokers. A producer only switches
    /// brokers after it has received those.
    fn drain_other_brokers_responses(&mut self, broker: usize, producer: usize) -> CheckResult {
        let requests = &self.clients.requests;
        let is_from_other_broker = |id: &u64| {
            matches!(requests.get(id), Some(Request::Idempotent { producer: of, broker: at, .. })
                if *of == producer && *at != broker)
        };
        let responses = std::mem::take(&mut self.clients.delayed_responses);
        let (due, others) = responses
            .into_iter()
            .partition(|(id, _)| is_from_other_broker(id));
        self.clients.delayed_responses = others;
        let due: Vec<(u64, Response)> = due;
        due.into_iter()
            .try_for_each(|(id, response)| self.deliver_response(id, response))
    }

    pub fn handle_response(
        &mut self,
        id: u64,
        request: Request,
        response: Response,
    ) -> CheckResult {
        // The mirror rejects producers, and so may a deposed leader after the promotion. The
        // clients retry that as they do any rejection that has appended nothing.
        let response = match response {
            Err(RaftError::Rejected(PartitionRejection::Mirror(MirrorRejection::ReadOnly)))
                if self.mirror_source.is_some() =>
            {
                Err(RaftError::Overloaded)
            }
            response => response,
        };

        match (request, response) {
            (
                Request::Idempotent {
                    producer,
                    epoch,
                    sequence,
                    ..
                },
                response,
            ) => self.handle_idempotent_response(id, producer, (epoch, sequence), response),
            (Request::Marker { producer }, response) => {
                self.handle_marker_response(id, producer, response)
            }
            (Request::Plain { group, crc, leader }, Ok(Output::Appended(appended))) => {
                let base = appended.base_offset.0;
                match leader {
                    Some(peer) => {
                        self.oracle.record_leader_ack(group, peer, base, crc);
                        Ok(())
                    }
                    None => self.oracle.check_acknowledged(group, base, crc),
                }
            }
            (Request::LogStart { group, offset }, Ok(Output::LogStart(start))) => {
                let committed = self.oracle.model(group).log_start;
                if start.0 <= committed && offset.is_none_or(|offset| offset <= start.0) {
                    Ok(())
                } else {
                    violation(format!(
                        "group {group}: requested log start offset {offset:?} and got {start}, but \
                     {committed} is committed"
                    ))
                }
            }
            (
                Request::LogStart { .. },
                Err(RaftError::Rejected(PartitionRejection::OffsetOutOfRange { .. })),
            ) => Ok(()),
            (_, Err(failure)) => check_acceptable(&failure),
            (_, Ok(output)) => {
                violation(format!("response does not match the request: {output:?}"))
            }
        }
    }

    pub fn handle_idempotent_response(
        &mut self,
        id: u64,
        producer: usize,
        (epoch, sequence): (i16, i32),
        response: Response,
    ) -> CheckResult {
        let producer = &mut self.clients.producers[producer];
        let at = producer
            .outstanding
            .iter()
            .position(|batch| producer.epoch == epoch && batch.sequence == sequence);

        match response {
            Ok(Output::Appended(appended)) => {
                let base = appended.base_offset.0;
                let group = producer.group;
                let committed = self.oracle.model(group).batches.get(&base);
                let is_match = committed.is_some_and(|batch| {
                    let header = &batch.header;
                    (
                        header.producer_id,
                        header.producer_epoch,
                        header.base_sequence,
                    ) == (producer.id, epoch, sequence)
                });
                if !is_match {
                    return violation(format!(
                        "group {group}: sequence {sequence} of producer {} was acknowledged at \
                         offset {base}, but the committed batch there is {committed:?}",
                        producer.id
                    ));
                }
                match at.and_then(|at| producer.outstanding.remove(at)) {
                    Some(batch) => self.oracle.check_acknowledged(group, base, batch.crc),
                    None => Ok(()),
                }
            }
            Ok(output) => violation(format!("append returned unexpected output {output:?}")),
            Err(failure) => {
                if let Some(batch) = at.and_then(|at| producer.outstanding.get_mut(at))
                    && batch.request == Some(id)
                {
                    batch.request = None;
                }
                match failure {
                    // An earlier batch was lost. The producer will resend the batches in order.
                    RaftError::Rejected(PartitionRejection::Producer(
                        millrace_partition::producer::ProducerRejection::OutOfOrderSequence {
                            ..
                        },
                    )) => Ok(()),
                    failure => check_acceptable(&failure),
                }
            }
        }
    }
}

fn append(batches: bytes::Bytes, now_ms: i64, origin: AppendOrigin) -> Command {
    let append = Append::new(batches, now_ms, origin, &TopicConfig::default());
    Command::Append(append.expect("simulated clients send valid batches"))
}

/// Checks that a well-behaved client may receive this error.
pub fn check_acceptable(failure: &RaftError<PartitionRejection>) -> CheckResult {
    match failure {
        RaftError::Rejected(
            PartitionRejection::NotLeader { .. } | PartitionRejection::AwaitingEarlierBatch { .. },
        )
        | RaftError::NotLeader { .. }
        | RaftError::Overloaded
        | RaftError::Transferring { .. }
        | RaftError::UnknownGroup
        | RaftError::Faulty(_)
        | RaftError::Stopped => Ok(()),
        RaftError::Rejected(rejection) => {
            violation(format!("a valid client request was rejected: {rejection}"))
        }
    }
}
