//! RemoveRaftVoter: a broker's vote on the metadata is taken from it by hand (KIP-853). It goes on following the metadata.

use super::refusal::Refused;
use super::{Call, Reply, voters};
use millrace_cluster::VoterChange;
use millrace_wire::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

pub async fn handle(
    call: &Call,
    request: RemoveRaftVoterRequest,
) -> Reply<RemoveRaftVoterResponse> {
    let mut response = RemoveRaftVoterResponse::default();
    (response.error_code, response.error_message) = voters::answer(remove(call, &request).await);
    Reply::Answer(response)
}

async fn remove(call: &Call, request: &RemoveRaftVoterRequest) -> Result<(), Refused> {
    let broker = &call.broker;
    let cluster_id = request.cluster_id.as_ref();
    let (id, directory) = (request.voter_id, request.voter_directory_id);
    let old = voters::key(broker, cluster_id, id, directory)?;
    let cluster = broker.replicas.cluster();
    Ok(cluster
        .change_voters(VoterChange::Remove(old), call.deadline(0))
        .await?)
}
