//! RenewDelegationToken: extends a valid token by at most `delegation.token.expiry.time.ms`.

use super::delegation_tokens;
use crate::{Reply, RequestContext, code};
use millrace_process::clock;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: RenewDelegationTokenRequest,
) -> Reply<RenewDelegationTokenResponse> {
    let result = renew(ctx, &request).await;
    let response = RenewDelegationTokenResponse::default()
        .with_error_code(result.err().map_or(0, code))
        .with_expiry_timestamp_ms(result.unwrap_or_else(delegation_tokens::expiry_on_error));
    Reply::Response(response)
}

/// Returns the token's new expiry.
async fn renew(
    ctx: &RequestContext,
    request: &RenewDelegationTokenRequest,
) -> Result<i64, ErrorCode> {
    delegation_tokens::check_login(ctx).await?;
    let token = delegation_tokens::find(ctx, &request.hmac).await?;
    if token.is_expired(clock::now_ms()) {
        return Err(ErrorCode::DelegationTokenExpired);
    }
    delegation_tokens::check_renewer(ctx, &token)?;

    let max_period_ms = ctx.broker.static_config.delegation_token_expiry_time_ms;
    let period_ms = delegation_tokens::limit_period(request.renew_period_ms, max_period_ms);
    delegation_tokens::set_expiry(ctx, token, period_ms).await
}
