//! RemoveRaftVoter: manually removes a broker from the voters of the metadata quorum (KIP-853). The
//! broker keeps replicating the metadata as a learner.

use super::voters;
use crate::{Reply, RequestContext};
use millrace_cluster::VoterChange;
use millrace_serving::ApiError;
use millrace_wire::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: RemoveRaftVoterRequest,
) -> Reply<RemoveRaftVoterResponse> {
    let mut response = RemoveRaftVoterResponse::default();
    let change = format!("remove metadata voter {}", request.voter_id);
    let started = ctx.start_cluster_change(&change);
    let result = remove(ctx, &request).await;
    started.finish(result.as_ref().err().map(|error| error.code));
    (response.error_code, response.error_message) = voters::error_fields(result);
    Reply::Response(response)
}

async fn remove(ctx: &RequestContext, request: &RemoveRaftVoterRequest) -> Result<(), ApiError> {
    let broker = &ctx.broker;
    let cluster_id = request.cluster_id.as_ref();
    let id = request.voter_id;
    let directory = request.voter_directory_id;
    let voter = voters::voter_key(broker, cluster_id, id, directory)?;
    Ok(broker
        .replicas
        .cluster()
        .quorum()
        .change_voters(VoterChange::Remove(voter), ctx.deadline(0))
        .await?)
}
