//! CreateDelegationToken: issues a token for the caller (KIP-48) or for another user (KIP-373).

use super::delegation_tokens::{self, FIRST_VERSION_WITH_REQUESTER, USER_TYPE};
use crate::{Reply, RequestContext, code, text};
use millrace_config::name_limits;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::{DelegationToken, TokenCommand};
use millrace_process::clock;
use millrace_wire::messages::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use millrace_wire::{ErrorCode, uuid};

/// The limit on the renewers of one token, all of which its audit line lists.
const MAX_RENEWERS: usize = 100;

pub async fn handle(
    ctx: &RequestContext,
    request: CreateDelegationTokenRequest,
) -> Reply<CreateDelegationTokenResponse> {
    let requester = ctx.caller.access.principal().name();
    let (owner_type, owner) = match request.owner_principal_name.as_deref() {
        None | Some("") => (USER_TYPE, requester),
        Some(name) => (request.owner_principal_type.as_deref().unwrap_or(""), name),
    };

    let result = create(ctx, &request, owner_type, owner).await;
    let mut response = result.unwrap_or_else(|error| {
        CreateDelegationTokenResponse::default()
            .with_error_code(code(error))
            .with_issue_timestamp_ms(-1)
            .with_expiry_timestamp_ms(-1)
            .with_max_timestamp_ms(-1)
    });

    // An error response names the principals too.
    response.principal_type = text(owner_type);
    response.principal_name = text(owner);
    if ctx.version >= FIRST_VERSION_WITH_REQUESTER {
        response.token_requester_principal_type = text(USER_TYPE);
        response.token_requester_principal_name = text(requester);
    }
    Reply::Response(response)
}

async fn create(
    ctx: &RequestContext,
    request: &CreateDelegationTokenRequest,
    owner_type: &str,
    owner: &str,
) -> Result<CreateDelegationTokenResponse, ErrorCode> {
    delegation_tokens::check_login(ctx).await?;
    let principal = format!("{owner_type}:{owner}");
    if principal != ctx.caller.access.principal().as_str() {
        ctx.authorize(Operation::CreateTokens, ResourceType::User, &principal)?;
    }

    let token = new_token(ctx, request, user_name(owner_type, owner)?)?;
    let secret = delegation_tokens::key(ctx)?.secret(&token.id);
    delegation_tokens::submit(ctx, TokenCommand::Create(token.clone())).await?;

    Ok(CreateDelegationTokenResponse::default()
        .with_issue_timestamp_ms(token.issued_ms)
        .with_expiry_timestamp_ms(token.expiry_ms)
        .with_max_timestamp_ms(token.max_expiry_ms)
        .with_token_id(text(token.id))
        .with_hmac(secret.into()))
}

fn new_token(
    ctx: &RequestContext,
    request: &CreateDelegationTokenRequest,
    owner: String,
) -> Result<DelegationToken, ErrorCode> {
    if request.renewers.len() > MAX_RENEWERS {
        return Err(ErrorCode::InvalidRequest);
    }
    let renewers = request
        .renewers
        .iter()
        .map(|renewer| user_name(&renewer.principal_type, &renewer.principal_name))
        .collect::<Result<_, _>>()?;

    let config = &ctx.broker.static_config;
    let max_lifetime_ms = delegation_tokens::limit_period(
        request.max_lifetime_ms,
        config.delegation_token_max_lifetime_ms,
    );
    let lifetime_ms = max_lifetime_ms.min(config.delegation_token_expiry_time_ms);
    let now_ms = clock::now_ms();

    Ok(DelegationToken {
        id: uuid::to_text(uuid::random()),
        owner,
        requester: ctx.caller.access.principal().name().to_owned(),
        renewers,
        issued_ms: now_ms,
        expiry_ms: now_ms.saturating_add(lifetime_ms),
        max_expiry_ms: now_ms.saturating_add(max_lifetime_ms),
    })
}

/// Validates an owner or a renewer. A login always yields a user, so an owner of another type would
/// turn a right on `Group:admin` into a token for `User:admin`.
fn user_name(principal_type: &str, name: &str) -> Result<String, ErrorCode> {
    if principal_type != USER_TYPE {
        return Err(ErrorCode::InvalidPrincipalType);
    }
    name_limits::USER
        .check(name)
        .map_err(|_| ErrorCode::InvalidRequest)?;
    Ok(name.to_owned())
}
