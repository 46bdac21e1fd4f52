//! ExpireDelegationToken: sets a token's expiry, or revokes the token if the period is negative.

use super::delegation_tokens;
use crate::{Reply, RequestContext, code};
use millrace_metadata::TokenCommand;
use millrace_process::clock;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: ExpireDelegationTokenRequest,
) -> Reply<ExpireDelegationTokenResponse> {
    let result = expire(ctx, &request).await;
    let response = ExpireDelegationTokenResponse::default()
        .with_error_code(result.err().map_or(0, code))
        .with_expiry_timestamp_ms(result.unwrap_or_else(delegation_tokens::expiry_on_error));
    Reply::Response(response)
}

/// Returns the token's new expiry.
async fn expire(
    ctx: &RequestContext,
    request: &ExpireDelegationTokenRequest,
) -> Result<i64, ErrorCode> {
    delegation_tokens::check_login(ctx).await?;
    let token = delegation_tokens::find(ctx, &request.hmac).await?;
    delegation_tokens::check_renewer(ctx, &token)?;

    if request.expiry_time_period_ms >= 0 {
        return delegation_tokens::set_expiry(ctx, token, request.expiry_time_period_ms).await;
    }
    delegation_tokens::submit(ctx, TokenCommand::Revoke(token.id)).await?;
    Ok(clock::now_ms())
}
