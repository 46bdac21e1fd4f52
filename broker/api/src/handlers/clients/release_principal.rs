//! ReleasePrincipal (a Millrace extension): counts or releases what a principal holds on this broker.
//!
//! The client sends the request to every broker. Each response lists the partitions of the
//! coordinators' topics that the broker skipped, so that the client notices a coordinator that was
//! moving or had no leader. See docs/design/coordinator-allowances.md.

use crate::handlers::security::delegation_tokens;
use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_coordinator::{OFFSETS_TOPIC, PrincipalReport, ReleaseMode, TRANSACTION_STATE_TOPIC};
use millrace_group::placement::partition_of;
use millrace_metadata::{ConfigResource, MetadataCommand, TokenCommand};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::release_principal_response::PrincipalResource;
use millrace_wire::messages::{ReleasePrincipalRequest, ReleasePrincipalResponse};

/// Group configs and tokens are deleted in batches that share a sync of the metadata log. One at a
/// time, a tenant's full allowance would take longer than the client waits.
const MAX_CONCURRENT_DELETIONS: usize = 128;

/// The resources that the principal holds, or that have been released so far.
#[derive(Default)]
struct BrokerReport {
    connections: usize,
    coordinators: PrincipalReport,
    group_configs: usize,
    kept_group_configs: usize,
    revoked_tokens: usize,
}

pub async fn handle(
    ctx: &RequestContext,
    request: ReleasePrincipalRequest,
) -> Reply<ReleasePrincipalResponse> {
    let mut report = BrokerReport::default();
    let result = process(ctx, &request, &mut report).await;
    let mut response = response(ctx, &report);
    if let Err(error) = result {
        response.error_code = code(error.code);
        response.error_message = Some(text(error.message));
    }
    Reply::Response(response)
}

async fn process(
    ctx: &RequestContext,
    request: &ReleasePrincipalRequest,
    report: &mut BrokerReport,
) -> Result<(), ApiError> {
    let principal = request.principal.as_str();
    if !principal.starts_with("User:") {
        let message = "The principal must have the form User:name.";
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }

    if request.describe_only {
        report.connections = ctx.broker.connections.open.count_of(principal);
        return visit_state(ctx, request, ReleaseMode::Describe, report).await;
    }
    if principal == ctx.caller.access.principal().as_str() {
        let message = "A principal cannot release itself; log in as another administrator.";
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }

    let delete_offsets = request.delete_offsets;
    let audited = ctx.start_cluster_change(&format!(
        "release {principal} with delete_offsets={delete_offsets} delete_group_configs={}",
        request.delete_group_configs
    ));

    // Close the connections first, so that their requests do not add state after the release.
    let disconnected = ctx.broker.disconnect(principal).await;
    report.connections = disconnected.connections;
    let revoked = revoke_tokens(ctx, principal, report).await;
    let mut result = visit_state(
        ctx,
        request,
        ReleaseMode::Release { delete_offsets },
        report,
    )
    .await
    .and(revoked);
    if result.is_ok() && disconnected.has_running_requests {
        let message = "Requests of this principal are still running; repeat the release.";
        result = Err(ApiError::new(ErrorCode::RequestTimedOut, message));
    }

    audited.finish(result.as_ref().err().map(|error| error.code));
    result
}

/// Revokes the delegation tokens that the principal owns or has created. It could otherwise log in
/// again without its password.
async fn revoke_tokens(
    ctx: &RequestContext,
    principal: &str,
    report: &mut BrokerReport,
) -> Result<(), ApiError> {
    let is_principal = |user: &str| principal.strip_prefix("User:") == Some(user);
    let tokens = ctx.broker.metadata.image().tokens.clone();
    let ids: Vec<String> = tokens
        .iter()
        .filter(|token| is_principal(&token.owner) || is_principal(&token.requester))
        .map(|token| token.id.clone())
        .collect();

    for batch in ids.chunks(MAX_CONCURRENT_DELETIONS) {
        let commits = batch
            .iter()
            .map(|id| delegation_tokens::submit(ctx, TokenCommand::Revoke(id.clone())));
        for result in join_all(commits).await {
            match result {
                Ok(()) => report.revoked_tokens += 1,
                // Every broker gets the request, so another one may have been faster.
                Err(ErrorCode::DelegationTokenNotFound) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}

/// Counts or releases the stored state. One kind that fails does not keep the others from being
/// released.
async fn visit_state(
    ctx: &RequestContext,
    request: &ReleasePrincipalRequest,
    mode: ReleaseMode,
    report: &mut BrokerReport,
) -> Result<(), ApiError> {
    let broker = &ctx.broker;
    let owner = request.principal.as_str();
    let transactions = broker
        .transactions
        .release(owner, mode, &mut report.coordinators)
        .await;
    let groups = broker
        .groups
        .release(owner, mode, &mut report.coordinators)
        .await;
    if request.describe_only || request.delete_group_configs {
        visit_group_configs(ctx, owner, mode, report).await?;
    }
    transactions.and(groups).map_err(|code| match code {
        ErrorCode::ConcurrentTransactions => {
            let message = "Some transactions have not ended yet; deny the principal, and check \
                 that their partitions are writable.";
            ApiError::new(code, message)
        }
        code => code.into(),
    })
}

/// Counts or deletes the configs of the groups that this broker coordinates. Only the coordinator
/// knows whether another principal uses a group.
async fn visit_group_configs(
    ctx: &RequestContext,
    owner: &str,
    mode: ReleaseMode,
    report: &mut BrokerReport,
) -> Result<(), ApiError> {
    let image = ctx.broker.metadata.image();
    let mut deletions = Vec::new();
    for group in Vec::from_iter(image.owners.configured_groups(owner)) {
        let mut is_shared = false;
        if let Some(topic) = image.topic(OFFSETS_TOPIC) {
            let partition = partition_of(group, topic.partitions.len());
            if !report.coordinators.group_partitions.contains(&partition) {
                continue;
            }
            let coordinator = ctx.broker.groups.coordinator_for(group).await?;
            is_shared = coordinator.inspect(|groups| groups.is_shared(group, owner));
        }
        if mode == ReleaseMode::Describe {
            report.group_configs += 1;
        } else if is_shared {
            report.kept_group_configs += 1;
        } else {
            deletions.push(group);
        }
    }

    for batch in deletions.chunks(MAX_CONCURRENT_DELETIONS) {
        let mut commits = Vec::new();
        for &group in batch {
            let resource = ConfigResource::Group(group.to_owned());
            let changes = image
                .configs(&resource)
                .into_iter()
                .flatten()
                .map(|(name, _)| (name.clone(), None))
                .collect();
            let command = MetadataCommand::ChangeConfigs { resource, changes };
            commits.push(ctx.change_metadata(command, ctx.deadline(0)));
        }
        let results = join_all(commits).await;
        report.group_configs += results.iter().flatten().count();
        results
            .into_iter()
            .try_for_each(|result| result.map(drop))?;
    }
    Ok(())
}

fn response(ctx: &RequestContext, report: &BrokerReport) -> ReleasePrincipalResponse {
    let image = ctx.broker.metadata.image();
    let state = &report.coordinators;
    let skipped = |topic: &str, done: &[i32]| {
        let count = image.topic(topic).map_or(0, |topic| topic.partitions.len());
        (0..)
            .take(count)
            .filter(|index| !done.contains(index))
            .collect()
    };
    let counts = [
        ("connections", report.connections),
        ("transactional-ids", state.transactional_ids),
        ("open-transactions", state.open_transactions),
        ("group-members", state.members),
        ("committed-offsets", state.offsets),
        ("group-configs", report.group_configs),
        ("delegation-tokens", report.revoked_tokens),
        ("kept-offsets", state.kept_offsets),
        ("kept-group-configs", report.kept_group_configs),
    ];
    let resources = counts
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .map(|(name, count)| {
            PrincipalResource::default()
                .with_name(text(name))
                .with_count(i64::try_from(count).unwrap_or(i64::MAX))
        });
    ReleasePrincipalResponse::default()
        .with_resources(resources.collect())
        .with_skipped_group_partitions(skipped(OFFSETS_TOPIC, &state.group_partitions))
        .with_skipped_transaction_partitions(skipped(
            TRANSACTION_STATE_TOPIC,
            &state.transaction_partitions,
        ))
}
