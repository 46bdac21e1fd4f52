//! The requests between transaction coordinators and partition leaders. They are JSON, to which
//! later releases may add fields.

use super::TransactionCoordinators;
use super::markers::MarkerRequest;
use super::recovery::FindProducersRequest;
use super::verify::VerifyRequest;
use crate::peers::RPC_TIMEOUT;
use millrace_metadata::BrokerId;
use millrace_rpc::{self as rpc, RawBody, json, kinds};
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

impl rpc::Request for Request {
    const KIND: u16 = kinds::TRANSACTION;

    /// The JSON of the result of the variant's handler.
    type Response = RawBody;
}

impl TransactionCoordinators {
    pub(super) fn serve_other_brokers(self: &Arc<Self>) {
        let services = self.replicas.cluster().services();
        services.register(self, Self::handle_broker_request);
    }

    async fn handle_broker_request(self: Arc<Self>, request: Request) -> Option<RawBody> {
        let response = match request {
            Request::ListStrays => json::encode(&self.local_strays().await),
            Request::FindProducers(request) => {
                json::encode(&self.handle_find_producers(&request).await)
            }
            Request::Verify(request) => json::encode(&self.handle_verify(&request).await),
            Request::WriteMarkers(request) => json::encode(&self.handle_markers(&request).await),
        };
        Some(RawBody(response))
    }

    /// Sends a request to another broker. Returns `None` if the outcome is unknown.
    pub(super) async fn call<R: DeserializeOwned>(
        &self,
        broker: BrokerId,
        request: Request,
    ) -> Option<R> {
        let cluster = self.replicas.cluster();
        let response = cluster.peers().call(broker, &request, RPC_TIMEOUT);
        serde_json::from_slice(&response.await.ok()?.0).ok()
    }
}
