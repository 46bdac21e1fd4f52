//! DescribeDelegationToken: lists tokens with their secrets. The right to describe a token is
//! therefore also the right to log in as its owner.

use super::delegation_tokens::{self, FIRST_VERSION_WITH_REQUESTER, USER_TYPE};
use crate::{Reply, RequestContext, code, text};
use millrace_metadata::DelegationToken;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_sasl::scram::token::TokenKey;
use millrace_security::Principal;
use millrace_wire::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use millrace_wire::messages::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
use std::collections::BTreeSet;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeDelegationTokenRequest,
) -> Reply<DescribeDelegationTokenResponse> {
    let mut response = DescribeDelegationTokenResponse::default();
    let login = delegation_tokens::check_login(ctx).await;
    let key = match login.and_then(|()| delegation_tokens::key(ctx)) {
        Ok(key) => key,
        Err(error) => return Reply::Response(response.with_error_code(code(error))),
    };

    // Despite its name, the list of owners also selects tokens by their requester and renewers.
    let users: BTreeSet<&str> = request
        .owners
        .iter()
        .flatten()
        .filter(|owner| owner.principal_type.as_str() == USER_TYPE)
        .map(|owner| owner.principal_name.as_str())
        .collect();

    let tokens = ctx.broker.metadata.image().tokens.clone();
    let selected: Vec<&DelegationToken> = tokens
        .iter()
        .filter(|token| request.owners.is_none() || token.users().any(|user| users.contains(user)))
        .filter(|token| may_describe(ctx, token))
        .collect();

    for token in selected {
        let described = describe(token, &key, ctx.version);
        if let Err(error) = ctx.count_entry(&described).await {
            return error.into();
        }
        response.tokens.push(described);
    }
    Reply::Response(response)
}

fn may_describe(ctx: &RequestContext, token: &DelegationToken) -> bool {
    let caller = ctx.caller.access.principal().name();
    let owner = Principal::user(&token.owner);
    token.users().any(|user| user == caller)
        || ctx.may(
            Operation::Describe,
            ResourceType::DelegationToken,
            &token.id,
        )
        || ctx.may(
            Operation::DescribeTokens,
            ResourceType::User,
            owner.as_str(),
        )
}

fn describe(token: &DelegationToken, key: &TokenKey, version: i16) -> DescribedDelegationToken {
    let renewers = token.renewers.iter().map(|renewer| {
        DescribedDelegationTokenRenewer::default()
            .with_principal_type(text(USER_TYPE))
            .with_principal_name(text(renewer))
    });
    let mut described = DescribedDelegationToken::default()
        .with_principal_type(text(USER_TYPE))
        .with_principal_name(text(&token.owner))
        .with_issue_timestamp(token.issued_ms)
        .with_expiry_timestamp(token.expiry_ms)
        .with_max_timestamp(token.max_expiry_ms)
        .with_token_id(text(&token.id))
        .with_hmac(key.secret(&token.id).into())
        .with_renewers(renewers.collect());

    if version >= FIRST_VERSION_WITH_REQUESTER {
        described.token_requester_principal_type = text(USER_TYPE);
        described.token_requester_principal_name = text(&token.requester);
    }
    described
}
