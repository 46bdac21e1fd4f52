//! AddRaftVoter: manually adds a broker to the voters of the metadata quorum (KIP-853).
//!
//! The response is always sent after the change commits, even if `AckWhenCommitted` is false,
//! because waiting here cannot block the commit. The listeners in the request are only validated:
//! the new voter announces its own address when it starts.

use super::voters;
use crate::{Reply, RequestContext};
use millrace_cluster::VoterChange;
use millrace_serving::ApiError;
use millrace_wire::messages::{AddRaftVoterRequest, AddRaftVoterResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: AddRaftVoterRequest,
) -> Reply<AddRaftVoterResponse> {
    let mut response = AddRaftVoterResponse::default();
    let change = format!("add metadata voter {}", request.voter_id);
    let started = ctx.start_cluster_change(&change);
    let result = add(ctx, &request).await;
    started.finish(result.as_ref().err().map(|error| error.code));
    (response.error_code, response.error_message) = voters::error_fields(result);
    Reply::Response(response)
}

async fn add(ctx: &RequestContext, request: &AddRaftVoterRequest) -> Result<(), ApiError> {
    let broker = &ctx.broker;
    let cluster_id = request.cluster_id.as_ref();
    let id = request.voter_id;
    let directory = request.voter_directory_id;
    let voter = voters::voter_key(broker, cluster_id, id, directory)?;
    let listeners = request.listeners.iter();
    voters::peer_endpoint(
        broker,
        listeners.map(|listener| (&listener.name, &listener.host, listener.port)),
    )?;
    let cluster = broker.replicas.cluster();
    let deadline = ctx.deadline(request.timeout_ms);
    Ok(cluster
        .quorum()
        .change_voters(VoterChange::Add(voter), deadline)
        .await?)
}
