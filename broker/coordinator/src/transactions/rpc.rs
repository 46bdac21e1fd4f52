//! The requests between transaction coordinators and partition leaders. They are JSON, to which
//! later releases may add fields.

use super::TransactionCoordinators;
use super::markers::MarkerRequest;
use super::verify::VerifyRequest;
use bytes::Bytes;
use millrace_cluster::reconcile::HostedTopic;
use millrace_metadata::BrokerId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// A request to a broker that has silently stopped is repeated after this time.
pub(super) const RPC_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Verify(VerifyRequest),
    WriteMarkers(MarkerRequest),
    ListStrays,
}

fn encode(message: &impl Serialize) -> Bytes {
    // Cannot fail: all map keys are strings.
    serde_json::to_vec(message).unwrap_or_default().into()
}

impl TransactionCoordinators {
    pub(super) fn serve_other_brokers(self: &Arc<Self>) {
        // A weak reference avoids a cycle, because `replicas` holds the cluster.
        let this = Arc::downgrade(self);
        self.replicas
            .cluster()
            .set_transaction_handler(Box::new(move |body| {
                let this = this.upgrade();
                Box::pin(async move {
                    let (Some(this), Ok(request)) = (this, serde_json::from_slice(&body)) else {
                        return Bytes::new();
                    };
                    match request {
                        Request::ListStrays => encode(&this.local_strays().await),
                        Request::Verify(request) => encode(&this.handle_verify(&request).await),
                        Request::WriteMarkers(request) => {
                            encode(&this.handle_markers(&request).await)
                        }
                    }
                })
            }));
    }

    /// Sends a request to another broker. Returns `None` if the outcome is unknown.
    pub(super) async fn call<R: DeserializeOwned>(
        &self,
        broker: BrokerId,
        request: Request,
    ) -> Option<R> {
        let cluster = self.replicas.cluster();
        let response = cluster.transaction_request(broker, encode(&request), RPC_TIMEOUT);
        serde_json::from_slice(&response.await.ok()?).ok()
    }

    /// Returns a partition's leader and leader epoch, as far as this broker knows.
    pub(super) fn leader_of(&self, topic: &HostedTopic, partition: i32) -> Option<(BrokerId, i32)> {
        let cluster = self.replicas.cluster();
        let local = topic.partition(partition).map(|handle| handle.positions());
        if let Some(positions) = local.filter(|positions| positions.is_serving_leader()) {
            return Some((cluster.me(), positions.leader_epoch()));
        }
        let group = topic
            .topic
            .partitions
            .get(usize::try_from(partition).ok()?)?
            .group;
        let leader = cluster.leaders().get(group)?;
        Some((leader.broker, leader.epoch()))
    }
}
