//! Sends a group's requests to the leaders of their partitions, in batches encoded as JSON.

use super::Outcomes;
use crate::GroupCoordinators;
use crate::peers::{RPC_TIMEOUT, leader_of};
use futures_util::future::join_all;
use millrace_group::Name;
use millrace_group::share::{PartitionId, StateOutcome, StateRequest};
use millrace_limits::Holder;
use millrace_metadata::BrokerId;
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::timeout;

/// These two limits bound the commands that one broker adds to a leader's raft queues.
pub(super) const MAX_BATCHES_PER_BROKER: usize = 16;
const MAX_REQUESTS_PER_BATCH: usize = 64;

#[derive(Serialize, Deserialize)]
pub(super) struct RequestBatch {
    pub group: Name,
    /// The principal whose allowance of a partition's groups new state counts against.
    pub tenant: Option<Name>,
    pub requests: Vec<StateRequest>,
}

impl Request for RequestBatch {
    const KIND: u16 = kinds::SHARE_STATE;
    type Response = Outcomes;
}

impl GroupCoordinators {
    pub(crate) fn serve_share_requests(self: &Arc<Self>) {
        let services = self.replicas.cluster().services();
        services.register(self, |this, batch: RequestBatch| async move {
            Some(this.execute_batch(&batch).await)
        });
    }

    /// Sends each request once, to all brokers in parallel.
    pub(super) async fn ask_leaders(
        &self,
        holder: &Holder,
        group: &str,
        requests: Vec<StateRequest>,
    ) -> Outcomes {
        let hosted = self.replicas.hosted();
        let mut by_leader: BTreeMap<BrokerId, Vec<StateRequest>> = BTreeMap::new();
        let mut unknown = Vec::new();
        for request in requests {
            if !self.partition_exists(request.partition) {
                unknown.push(request);
            } else if let Some(topic) = hosted.stored_topic(&request.partition.topic)
                && let Some((leader, _)) = leader_of(&self.replicas, topic, request.partition.index)
            {
                by_leader.entry(leader).or_default().push(request);
            }
        }

        let calls = by_leader
            .into_iter()
            .map(|(leader, requests)| self.ask_leader(holder, group, leader, requests));
        let mut outcomes = join_all(calls).await.concat();

        // A partition may also be too new for this broker's metadata, so catch up first.
        if !unknown.is_empty() && timeout(RPC_TIMEOUT, self.catch_up(holder)).await == Ok(true) {
            for request in unknown {
                if !self.partition_exists(request.partition) {
                    outcomes.push((request, StateOutcome::PartitionDeleted));
                }
            }
        }
        outcomes
    }

    async fn ask_leader(
        &self,
        holder: &Holder,
        group: &str,
        leader: BrokerId,
        requests: Vec<StateRequest>,
    ) -> Outcomes {
        let mut outcomes = Vec::new();
        for chunk in requests.chunks(MAX_REQUESTS_PER_BATCH) {
            let batch = RequestBatch {
                group: group.into(),
                tenant: (!holder.is_administrator()).then(|| holder.name().clone()),
                requests: chunk.to_vec(),
            };
            let Some(response) = self.send_batch(holder, leader, &batch).await else {
                break;
            };
            outcomes.extend(response);
        }
        outcomes
    }

    /// Returns `None` if the broker does not answer.
    async fn send_batch(
        &self,
        holder: &Holder,
        leader: BrokerId,
        batch: &RequestBatch,
    ) -> Option<Outcomes> {
        let pool = self.share.requests.to(leader);
        let _reservation = timeout(RPC_TIMEOUT, pool.reserve(holder, 1)).await.ok()?;

        let cluster = self.replicas.cluster();
        if leader == cluster.me() {
            return Some(self.execute_batch(batch).await);
        }
        let response = cluster.peers().call(leader, batch, RPC_TIMEOUT);
        response.await.ok()
    }

    /// Returns true once this broker has all committed metadata.
    async fn catch_up(&self, holder: &Holder) -> bool {
        let pool = self.share.requests.to(self.replicas.cluster().me());
        let _reservation = pool.reserve(holder, 1).await;
        self.metadata.linearizable_read_barrier().await.is_ok()
    }

    fn partition_exists(&self, partition: PartitionId) -> bool {
        let image = self.metadata.image();
        let count = image
            .stored_topic(&partition.topic)
            .map_or(0, |topic| topic.partitions.len());
        usize::try_from(partition.index).is_ok_and(|index| index < count)
    }
}
