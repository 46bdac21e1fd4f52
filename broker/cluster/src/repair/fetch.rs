//! Fetches records from another replica for a repair, and serves such requests.

use super::RepairManager;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::BrokerId;
use millrace_replica::{PartitionHandle, PeerRecords, RepairPeers};
use millrace_rpc::{Body, Request, kinds};
use millrace_storage::purge::PurgeMark;
use millrace_transfer::{decode_with_data, encode_with_data, pack, unpack};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long one request keeps the other replica from purging tombstones.
const PURGE_HOLD_MS: i64 = 60_000;

/// Asks another replica for the first records of a range, which may be empty.
#[derive(Serialize, Deserialize)]
pub(crate) struct RepairRecordsRequest {
    group: RaftGroupId,
    from: PeerId,
    to: PeerId,
    offsets: Range<i64>,
    holds_purges: bool,
}

impl Request for RepairRecordsRequest {
    const KIND: u16 = kinds::REPAIR_RECORDS;
    type Response = RepairRecordsResponse;
}

pub(crate) struct RepairRecordsResponse {
    records: PeerRecords,
    /// Whether the replica is running, and knows of no damage to itself.
    is_intact: bool,
}

/// The JSON part of a response. The entries of `Found` follow it.
#[derive(Serialize, Deserialize)]
struct ResponseHeader {
    outcome: Outcome,
    is_intact: bool,
}

#[derive(Serialize, Deserialize)]
enum Outcome {
    Found {
        offsets: Range<i64>,
        purged_to: i64,
        purge_generation: u32,
    },
    Missing {
        until: i64,
    },
    Unavailable,
}

impl RepairRecordsResponse {
    const UNAVAILABLE: RepairRecordsResponse = RepairRecordsResponse {
        records: PeerRecords::Unavailable,
        is_intact: false,
    };
}

impl Body for RepairRecordsResponse {
    fn encode(&self) -> Bytes {
        let mut entries = Bytes::new();
        let outcome = match &self.records {
            PeerRecords::Found { batch, purges } => {
                entries = pack(batch);
                Outcome::Found {
                    offsets: batch.base_offset.0..batch.next_offset.0,
                    purged_to: purges.purged_to.0,
                    purge_generation: purges.generation,
                }
            }
            PeerRecords::Missing { until } => Outcome::Missing { until: until.0 },
            PeerRecords::Unavailable => Outcome::Unavailable,
        };

        let is_intact = self.is_intact;
        encode_with_data(&ResponseHeader { outcome, is_intact }, &entries)
    }

    fn decode(_from: BrokerId, body: Bytes) -> Option<RepairRecordsResponse> {
        let (ResponseHeader { outcome, is_intact }, entries) = decode_with_data(body).ok()?;
        let records = match outcome {
            Outcome::Found {
                offsets,
                purged_to,
                purge_generation,
            } => PeerRecords::Found {
                batch: unpack(Offset(offsets.start), Offset(offsets.end), entries).ok()?,
                purges: PurgeMark {
                    purged_to: Offset(purged_to),
                    generation: purge_generation,
                },
            },
            Outcome::Missing { until } => PeerRecords::Missing {
                until: Offset(until),
            },
            Outcome::Unavailable => PeerRecords::Unavailable,
        };
        Some(RepairRecordsResponse { records, is_intact })
    }
}

impl RepairManager {
    /// Answers the request of a replica on the broker `from`.
    pub(crate) async fn serve_records(
        &self,
        from: BrokerId,
        request: RepairRecordsRequest,
    ) -> RepairRecordsResponse {
        // The permit keeps a hung disk from taking one more thread with each request.
        let permit = self.export_slots.clone().try_acquire_owned();
        let (Some(replica), Ok(permit)) = (self.source_for(from, &request), permit) else {
            return RepairRecordsResponse::UNAVAILABLE;
        };

        let export = move || {
            let _permit = permit;
            // A failed hold only risks that the repair has to start over.
            if request.holds_purges {
                let _ = replica.hold_purges(request.from, Offset(0), PURGE_HOLD_MS);
            }
            let Range { start, end } = request.offsets;
            RepairRecordsResponse {
                records: replica.export_for_repair(Offset(start)..Offset(end)),
                is_intact: !replica.is_damaged() && !replica.is_offline(),
            }
        };
        let exported = self.context.tasks.spawn_blocking(export).await;
        exported.unwrap_or(RepairRecordsResponse::UNAVAILABLE)
    }

    /// Returns the local replica that a request names, if both replicas belong to the same group.
    /// After an unclean election, the same offsets may hold other records in an old replica.
    fn source_for(
        &self,
        from: BrokerId,
        request: &RepairRecordsRequest,
    ) -> Option<PartitionHandle> {
        let engine = self.context.engine()?;
        let replica = engine.partition(request.group)?;
        let is_same_group =
            replica.peer() == request.to && replica.broker_of(request.from) == Some(from);
        let is_trusted = !engine.has_violated_invariant(request.group);
        (is_same_group && is_trusted).then_some(replica)
    }

    /// Returns whether the replica on `broker` is running, and knows of no damage to itself.
    pub(super) async fn is_peer_intact(&self, replica: &PartitionHandle, broker: BrokerId) -> bool {
        let response = self.request(replica, broker, Offset(0)..Offset(0), false);
        response.await.is_intact
    }

    async fn request(
        &self,
        replica: &PartitionHandle,
        broker: BrokerId,
        offsets: Range<Offset>,
        holds_purges: bool,
    ) -> RepairRecordsResponse {
        let members = replica.members();
        let Some(&(to, _)) = members.iter().find(|(_, host)| *host == broker) else {
            return RepairRecordsResponse::UNAVAILABLE;
        };
        let request = RepairRecordsRequest {
            group: replica.group(),
            from: replica.peer(),
            to,
            offsets: offsets.start.0..offsets.end.0,
            holds_purges,
        };

        let response = self.context.peers.call(broker, &request, FETCH_TIMEOUT);
        let Some(response) = self.context.stop.run_until_cancelled(response).await else {
            // The repair must end here. A forced discard would take this for a broker that is down.
            self.is_stopping.store(true, Ordering::Relaxed);
            return RepairRecordsResponse::UNAVAILABLE;
        };
        response.unwrap_or(RepairRecordsResponse::UNAVAILABLE)
    }
}

/// Reaches the peers of `replica` from the blocking thread that repairs it.
pub(super) struct NetworkPeers<'a> {
    pub manager: &'a RepairManager,
    pub replica: &'a PartitionHandle,
}

impl RepairPeers for NetworkPeers<'_> {
    fn brokers(&self) -> Vec<BrokerId> {
        let members = self.replica.members();
        let others = members
            .iter()
            .filter(|(peer, _)| *peer != self.replica.peer());
        others.map(|(_, broker)| *broker).collect()
    }

    fn fetch(&self, broker: BrokerId, offsets: Range<Offset>, holds_purges: bool) -> PeerRecords {
        let start = offsets.start;
        let response = self
            .manager
            .request(self.replica, broker, offsets, holds_purges);
        match tokio::runtime::Handle::current().block_on(response).records {
            // A batch that does not continue at `start` would leave a gap, or never end.
            PeerRecords::Found { batch, .. }
                if !(batch.base_offset..batch.next_offset).contains(&start) =>
            {
                PeerRecords::Unavailable
            }
            records => records,
        }
    }
}
