//! UpdateRaftVoter: a voter on the metadata is reached elsewhere (KIP-853).
//!
//! Brokers say so themselves when they start; this is for who says it for them. What they say at their next start counts again.

use super::refusal::Refused;
use super::{Broker, Call, Reply, code, text, voters};
use millrace_cluster::Standing;
use millrace_metadata::{self as metadata, Command};
use millrace_wire::ErrorCode;
use millrace_wire::messages::update_raft_voter_response::CurrentLeader;
use millrace_wire::messages::{BrokerId, UpdateRaftVoterRequest, UpdateRaftVoterResponse};
use std::cmp::Ordering;

pub async fn handle(
    call: &Call,
    request: UpdateRaftVoterRequest,
) -> Reply<UpdateRaftVoterResponse> {
    let broker = &call.broker;
    let mut response = UpdateRaftVoterResponse::default();
    let standing = broker.replicas.cluster().metadata_standing().await;
    let done = match &standing {
        Some(standing) => {
            response.current_leader = leader(broker, standing);
            update(call, standing, &request).await
        }
        None => Err(ErrorCode::NotLeaderOrFollower.into()),
    };
    if let Err(refused) = done {
        // The answer has no place for words.
        tracing::info!(
            voter = request.voter_id,
            reason = refused.message,
            "a voter is not updated"
        );
        response.error_code = code(refused.code);
    }
    Reply::Answer(response)
}

async fn update(
    call: &Call,
    standing: &Standing,
    request: &UpdateRaftVoterRequest,
) -> Result<(), Refused> {
    let broker = &call.broker;
    let cluster_id = request.cluster_id.as_ref();
    let (id, directory) = (request.voter_id, request.voter_directory_id);
    let voter = voters::key(broker, cluster_id, id, directory)?;
    match request.current_leader_epoch.cmp(&epoch(standing)) {
        Ordering::Less => return Err(ErrorCode::FencedLeaderEpoch.into()),
        Ordering::Greater => return Err(ErrorCode::UnknownLeaderEpoch.into()),
        Ordering::Equal => {}
    }
    let levels = &request.k_raft_version_feature;
    let (min, max) = (levels.min_supported_version, levels.max_supported_version);
    if min < 0 || max < min {
        let why = format!("levels {min} to {max} of kraft.version are no range");
        return Err(Refused::new(ErrorCode::InvalidRequest, why));
    }
    let listeners = request.listeners.iter();
    let peer = voters::endpoint(
        broker,
        listeners.map(|one| (&one.name, &one.host, one.port)),
    )?;
    let image = broker.metadata.image();
    let known = image.brokers.get(&voter.broker).filter(|known| {
        let mut replicas = standing.replicas.iter();
        let votes = replicas.any(|one| one.is_voter && one.replica == known.metadata_replica);
        votes && known.metadata_directory == voter.directory
    });
    let known = known.ok_or(ErrorCode::VoterNotFound)?;
    let moved = metadata::Broker {
        peer,
        ..(**known).clone()
    };
    broker
        .change(Command::RegisterBroker(moved), call.deadline(0))
        .await?;
    Ok(())
}

fn epoch(standing: &Standing) -> i32 {
    i32::try_from(standing.term).unwrap_or(i32::MAX)
}

fn leader(broker: &Broker, standing: &Standing) -> CurrentLeader {
    let mut leader = CurrentLeader::default();
    leader.leader_id = BrokerId(standing.leader);
    leader.leader_epoch = epoch(standing);
    let image = broker.metadata.image();
    let known = image.brokers.get(&standing.leader);
    if let Some(peer) = known.and_then(|known| known.peer.as_ref()) {
        leader.host = text(&*peer.host);
        leader.port = peer.port.into();
    }
    leader
}
