//! The partition leaders' side: verifies and appends batches, and appends markers.

use super::{Continuation, Message, Request, RequestId, Workload};
use crate::clients::Response;
use crate::oracle::CheckResult;
use crate::plan::InjectedBug;
use bytes::Bytes;
use millrace_common::ports::RaftGroupId;
use millrace_partition::{AppendOrigin, PartitionRejection, ProducerRejection, TransactionGuard};
use millrace_raft::RaftError;
use millrace_transaction::{Marker, ProducerEpoch, Protocol};

#[derive(Clone)]
pub struct Produce {
    pub request_id: RequestId,
    pub producer: ProducerEpoch,
    pub group: RaftGroupId,
    pub batch: Bytes,
}

#[derive(Clone, Copy)]
pub struct MarkerWrite {
    pub marker: Marker,
    pub group: RaftGroupId,
    pub coordinator_epoch: i32,
    pub leader_epoch: i32,
}

impl Workload<'_> {
    pub fn produce(&mut self, produce: Produce) -> CheckResult {
        let Some(broker) = self.world.pick_broker(produce.group) else {
            return Ok(());
        };
        let Some(view) = self.world.running(broker).view(produce.group) else {
            return Ok(());
        };
        let ProducerEpoch { id, epoch } = produce.producer;
        if self.skips_verification(&produce) || view.verifications().is_verified(id, epoch) {
            return self.append_batch(broker, produce);
        }
        let key = self.new_id();
        self.verifications
            .insert(key, (broker, view.verifications().begin(id, epoch)));
        self.send(Message::ToCoordinator(
            produce.request_id,
            Request::Verify(key, produce),
        ));
        Ok(())
    }

    pub fn on_verified(&mut self, key: u64, produce: Produce, position: i64) -> CheckResult {
        let Some((broker, verification)) = self.verifications.remove(&key) else {
            return Ok(());
        };
        if verification.confirm(position) && self.world.brokers[broker].is_up() {
            self.append_batch(broker, produce)
        } else {
            Ok(())
        }
    }

    fn skips_verification(&self, produce: &Produce) -> bool {
        self.clients[produce.request_id.0].protocol == Protocol::V1
            && self
                .world
                .plan
                .has_bug(InjectedBug::SkipTransactionVerification)
    }

    fn append_batch(&mut self, broker: usize, produce: Produce) -> CheckResult {
        let is_v2 = self.clients[produce.request_id.0].protocol == Protocol::V2;
        let guard = if self.skips_verification(&produce) {
            TransactionGuard::None
        } else {
            TransactionGuard::Verified { is_v2 }
        };
        let replica = (broker, produce.group);
        let batch = produce.batch.clone();
        self.append(
            replica,
            batch,
            (AppendOrigin::Client, guard),
            Continuation::Produce(produce),
        )
    }

    pub fn on_batch_appended(&mut self, produce: &Produce, response: &Response) {
        match response {
            Ok(_) => self.send(Message::ToClient(
                produce.request_id,
                Some(produce.producer),
            )),
            Err(RaftError::Rejected(PartitionRejection::Producer(_))) => {
                self.send(Message::ToClient(produce.request_id, None));
            }
            Err(_) => {}
        }
    }

    pub fn write_marker(&mut self, write: MarkerWrite) -> CheckResult {
        let Some(broker) = self.world.pick_broker(write.group) else {
            return Ok(());
        };
        let MarkerWrite {
            marker,
            leader_epoch,
            ..
        } = write;
        let origin = AppendOrigin::TransactionMarkers {
            transaction_version: marker.protocol as u8,
        };
        let guard = if self.world.plan.has_bug(InjectedBug::UnguardedMarker) {
            TransactionGuard::None
        } else {
            TransactionGuard::Marker {
                leader_epoch,
                prepared_at: marker.prepared_at.unwrap(),
            }
        };
        let batch = marker.batch(write.coordinator_epoch, self.world.now_ms());
        self.append(
            (broker, write.group),
            batch,
            (origin, guard),
            Continuation::Marker(write),
        )
    }

    pub fn on_marker_appended(&mut self, write: &MarkerWrite, response: &Response) {
        if let Ok(_)
        | Err(RaftError::Rejected(
            PartitionRejection::StaleMarker { .. }
            | PartitionRejection::Producer(ProducerRejection::InvalidProducerEpoch { .. }),
        )) = response
        {
            self.send(Message::MarkerWritten(*write));
        }
    }
}
