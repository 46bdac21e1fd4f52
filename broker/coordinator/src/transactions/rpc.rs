//! The requests between transaction coordinators and partition leaders. They are JSON, to which
//! later releases may add fields.

use super::TransactionCoordinators;
use super::markers::MarkerRequest;
use super::recovery::FindProducersRequest;
use super::verify::VerifyRequest;
use crate::peers::{RPC_TIMEOUT, encode};
use bytes::Bytes;
use millrace_metadata::BrokerId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Verify(VerifyRequest),
    WriteMarkers(MarkerRequest),
    ListStrays,
    FindProducers(FindProducersRequest),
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
                        Request::FindProducers(request) => {
                            encode(&this.handle_find_producers(&request).await)
                        }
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
}
