//! The steps that the four APIs for delegation tokens share, and the removal of expired tokens.
//!
//! The handlers make their checks in Kafka's order, which decides the error that a client gets.

use crate::{Broker, RequestContext};
use millrace_metadata::acls::ResourceType;
use millrace_metadata::{DelegationToken, MetadataCommand, MetadataHandle, TokenCommand};
use millrace_process::clock;
use millrace_raft::RaftRole;
use millrace_sasl::scram::token::TokenKey;
use millrace_security::scram;
use millrace_wire::ErrorCode;
use std::sync::Arc;
use std::time::Duration;

/// The only type of principal that can own or renew a token.
pub(super) const USER_TYPE: &str = "User";

/// The first version of the Create and Describe responses that names a token's requester.
pub(super) const FIRST_VERSION_WITH_REQUESTER: i16 = 3;

/// Checks that the caller has logged in in a way that allows it to manage tokens.
pub(super) async fn check_login(ctx: &RequestContext) -> Result<(), ErrorCode> {
    let access = &ctx.caller.access;
    let principal = access.principal();

    // A token that could create its own successor would never expire.
    let uses_token = match &ctx.caller.sasl {
        Some(session) => session.lock().await.uses_delegation_token(),
        None => false,
    };

    // A token is valid on every listener. It must not take a name from a listener that is not
    // trusted with it to a listener on which that name is a super user.
    let could_become_super_user = access.is_restricted()
        && ctx
            .broker
            .listeners
            .iter()
            .flat_map(|listener| &listener.settings.super_users)
            .any(|user| user == principal.as_str());

    if principal.is_anonymous() || uses_token || could_become_super_user {
        return Err(ErrorCode::DelegationTokenRequestNotAllowed);
    }
    Ok(())
}

pub(crate) fn key(ctx: &RequestContext) -> Result<TokenKey, ErrorCode> {
    scram::token_key(&ctx.broker.static_config).ok_or(ErrorCode::DelegationTokenAuthDisabled)
}

/// Limits a requested period to the configured one, which is also the default.
pub(super) fn limit_period(requested_ms: i64, configured_ms: i64) -> i64 {
    if requested_ms > 0 {
        requested_ms.min(configured_ms)
    } else {
        configured_ms
    }
}

/// Finds the token that has this secret. Secrets are not stored, so this computes one HMAC for
/// each token, during the caller's turn in the request pool.
pub(crate) async fn find(
    ctx: &RequestContext,
    secret: &[u8],
) -> Result<DelegationToken, ErrorCode> {
    let key = key(ctx)?;
    let is_current = ctx.metadata_barrier().await;
    let tokens = ctx.broker.metadata.image().tokens.clone();
    let found = tokens.iter().find(|token| key.verify(&token.id, secret));
    match found {
        Some(token) => Ok(token.clone()),
        None if is_current => Err(ErrorCode::DelegationTokenNotFound),
        // A caller that revokes a token must not be told that it is gone, unless that is known.
        None => Err(ErrorCode::RequestTimedOut),
    }
}

/// Checks that the caller may renew or expire the token. No ACL gives this right.
pub(super) fn check_renewer(
    ctx: &RequestContext,
    token: &DelegationToken,
) -> Result<(), ErrorCode> {
    if token.is_renewable_by(ctx.caller.access.principal().name()) {
        return Ok(());
    }
    let error = ErrorCode::DelegationTokenOwnerMismatch;
    let change = format!("change the expiry of a token of User:{}", token.owner);
    ctx.audit_rejection(ResourceType::DelegationToken, &token.id, &change, error);
    Err(error)
}

/// Makes a token expire after a period from now, and returns its new expiry.
pub(super) async fn set_expiry(
    ctx: &RequestContext,
    token: DelegationToken,
    period_ms: i64,
) -> Result<i64, ErrorCode> {
    let now_ms = clock::now_ms();
    let expiry_ms = token.expiry_after(now_ms, period_ms);
    let command = TokenCommand::SetExpiry {
        id: token.id,
        expiry_ms,
        now_ms,
    };
    submit(ctx, command).await?;
    Ok(expiry_ms)
}

pub(crate) async fn submit(ctx: &RequestContext, command: TokenCommand) -> Result<(), ErrorCode> {
    // Every user may create and renew tokens, so only the quota limits these metadata writes.
    if !matches!(command, TokenCommand::Revoke(_)) {
        ctx.charge_mutations_strict(1.0)
            .map_err(|error| error.code)?;
    }

    let command = MetadataCommand::ChangeTokens(command);
    let result = ctx.change_metadata(command, ctx.deadline(0)).await;
    result.map(drop).map_err(|error| error.code)
}

/// Returns the expiry that Kafka reports with this error of a Renew or Expire request.
pub(super) fn expiry_on_error(error: ErrorCode) -> i64 {
    match error {
        ErrorCode::DelegationTokenRequestNotAllowed => -1,
        _ => 0,
    }
}

/// Periodically removes expired tokens while this node is the active controller. This only frees
/// their memory, because a login checks the expiry itself.
pub async fn remove_expired_tokens(broker: Arc<Broker>) {
    let config = &broker.static_config;
    let interval = Duration::from_millis(config.delegation_token_expiry_check_interval_ms);
    let removals = async {
        loop {
            tokio::time::sleep(interval).await;
            let status = broker.metadata.status().await;
            if status.is_some_and(|status| status.role == RaftRole::Leader) && clock::is_trusted() {
                remove_expired(&broker.metadata, clock::now_ms()).await;
            }
        }
    };
    broker.stopping.run_until_cancelled(removals).await;
}

async fn remove_expired(metadata: &MetadataHandle, now_ms: i64) {
    while metadata.image().tokens.has_expired(now_ms) {
        let command = MetadataCommand::ChangeTokens(TokenCommand::RemoveExpired { now_ms });
        if let Err(error) = metadata.submit(command).await {
            tracing::info!(%error, "expired delegation tokens remain until the next check");
            return;
        }
    }
}
