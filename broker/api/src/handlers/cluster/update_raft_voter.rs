//! UpdateRaftVoter: changes the address of a voter in the metadata quorum (KIP-853).
//!
//! Brokers register their own address at startup, so this API is only needed to change it on their
//! behalf. A broker's next registration overrides the change.

use super::voters;
use crate::{Broker, Reply, RequestContext, code, text};
use millrace_cluster::QuorumDescription;
use millrace_metadata::{self as metadata, MetadataCommand};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::update_raft_voter_response::CurrentLeader;
use millrace_wire::messages::{BrokerId, UpdateRaftVoterRequest, UpdateRaftVoterResponse};
use std::cmp::Ordering;

pub async fn handle(
    ctx: &RequestContext,
    request: UpdateRaftVoterRequest,
) -> Reply<UpdateRaftVoterResponse> {
    let broker = &ctx.broker;
    let mut response = UpdateRaftVoterResponse::default();
    let status = broker.replicas.cluster().quorum().describe_quorum().await;
    let result = match &status {
        Some(status) => {
            response.current_leader = leader(broker, status);
            update(ctx, status, &request).await
        }
        None => Err(ErrorCode::NotLeaderOrFollower.into()),
    };
    if let Err(api_error) = result {
        // The response has no message field, so log the reason.
        tracing::info!(
            voter = request.voter_id,
            reason = api_error.message,
            "voter update rejected"
        );
        response.error_code = code(api_error.code);
    }
    Reply::Response(response)
}

async fn update(
    ctx: &RequestContext,
    status: &QuorumDescription,
    request: &UpdateRaftVoterRequest,
) -> Result<(), ApiError> {
    let broker = &ctx.broker;
    let cluster_id = request.cluster_id.as_ref();
    let id = request.voter_id;
    let directory = request.voter_directory_id;
    let voter = voters::voter_key(broker, cluster_id, id, directory)?;

    match request.current_leader_epoch.cmp(&epoch(status)) {
        Ordering::Less => return Err(ErrorCode::FencedLeaderEpoch.into()),
        Ordering::Greater => return Err(ErrorCode::UnknownLeaderEpoch.into()),
        Ordering::Equal => {}
    }
    let levels = &request.k_raft_version_feature;
    let (min, max) = (levels.min_supported_version, levels.max_supported_version);
    if min < 0 || max < min {
        let message = format!("{min} to {max} is not a valid range of kraft.version levels");
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    let listeners = request.listeners.iter();
    let peer = voters::peer_endpoint(
        broker,
        listeners.map(|entry| (&entry.name, &entry.host, entry.port)),
    )?;

    let image = broker.metadata.image();
    let known = image.brokers.get(&voter.broker).filter(|known| {
        let is_voter = status
            .replicas
            .iter()
            .any(|entry| entry.is_voter && entry.replica == known.metadata_replica);
        is_voter && known.metadata_directory == voter.directory
    });
    let known = known.ok_or(ErrorCode::VoterNotFound)?;

    let moved = metadata::Broker {
        peer,
        ..(**known).clone()
    };
    ctx.change_metadata(MetadataCommand::RegisterBroker(moved), ctx.deadline(0))
        .await?;
    Ok(())
}

fn epoch(status: &QuorumDescription) -> i32 {
    i32::try_from(status.term.0).unwrap_or(i32::MAX)
}

fn leader(broker: &Broker, status: &QuorumDescription) -> CurrentLeader {
    let mut leader = CurrentLeader::default();
    leader.leader_id = BrokerId(status.leader);
    leader.leader_epoch = epoch(status);
    let image = broker.metadata.image();
    let known = image.brokers.get(&status.leader);
    if let Some(peer) = known.and_then(|known| known.peer.as_ref()) {
        leader.host = text(&*peer.host);
        leader.port = peer.port.into();
    }
    leader
}
