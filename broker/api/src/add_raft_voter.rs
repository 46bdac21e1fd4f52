//! AddRaftVoter: a broker gets a vote on the metadata by hand (KIP-853).
//!
//! It answers when that is committed, also who would be content with less (`AckWhenCommitted`): nobody is kept from committing it by waiting. Where the new
//! voter is reached it says itself when it starts.

use super::refusal::Refused;
use super::{Call, Reply, voters};
use millrace_cluster::VoterChange;
use millrace_wire::messages::{AddRaftVoterRequest, AddRaftVoterResponse};

pub async fn handle(call: &Call, request: AddRaftVoterRequest) -> Reply<AddRaftVoterResponse> {
    let mut response = AddRaftVoterResponse::default();
    (response.error_code, response.error_message) = voters::answer(add(call, &request).await);
    Reply::Answer(response)
}

async fn add(call: &Call, request: &AddRaftVoterRequest) -> Result<(), Refused> {
    let broker = &call.broker;
    let cluster_id = request.cluster_id.as_ref();
    let (id, directory) = (request.voter_id, request.voter_directory_id);
    let new = voters::key(broker, cluster_id, id, directory)?;
    let listeners = request.listeners.iter();
    voters::endpoint(
        broker,
        listeners.map(|one| (&one.name, &one.host, one.port)),
    )?;
    let cluster = broker.replicas.cluster();
    let deadline = call.deadline(request.timeout_ms);
    Ok(cluster
        .change_voters(VoterChange::Add(new), deadline)
        .await?)
}
