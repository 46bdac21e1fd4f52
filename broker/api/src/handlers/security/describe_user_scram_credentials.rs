//! DescribeUserScramCredentials: lists the mechanisms and iteration counts of users (KIP-554). Salts
//! and keys are never returned.

use crate::request::duplicates::duplicates;
use crate::{Reply, RequestContext, code, text};
use millrace_metadata::ScramCredentials;
use millrace_sasl::scram::ScramMechanism;
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use millrace_wire::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use std::collections::BTreeSet;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> Reply<DescribeUserScramCredentialsResponse> {
    let credentials = ctx.broker.metadata.image().scram.clone();
    let requested: Vec<&str> = request
        .users
        .iter()
        .flatten()
        .map(|user| user.name.as_str())
        .collect();
    let duplicated = duplicates(requested.iter().copied());
    let users: BTreeSet<&str> = if requested.is_empty() {
        credentials
            .iter()
            .map(|record| record.user.as_str())
            .collect()
    } else {
        requested.into_iter().collect()
    };
    let mut response = DescribeUserScramCredentialsResponse::default();
    for user in users {
        let result = describe(&credentials, user, duplicated.contains(user));
        if let Err(error) = ctx.count_entry(&result).await {
            return error.into();
        }
        response.results.push(result);
    }
    Reply::Response(response)
}

fn describe(
    credentials: &ScramCredentials,
    user: &str,
    is_duplicate: bool,
) -> DescribeUserScramCredentialsResult {
    let infos = [ScramMechanism::Sha256, ScramMechanism::Sha512]
        .into_iter()
        .filter_map(|mechanism| {
            let record = credentials.get(user, mechanism.code().into())?;
            Some(
                CredentialInfo::default()
                    .with_mechanism(mechanism.code())
                    .with_iterations(record.iterations as i32),
            )
        });
    let infos: Vec<CredentialInfo> = infos.collect();
    let result = DescribeUserScramCredentialsResult::default().with_user(text(user));
    let (error, reason) = match (is_duplicate, infos.is_empty()) {
        (true, _) => (
            ErrorCode::DuplicateResource,
            "The request lists this user more than once; list it only once.",
        ),
        (_, true) => (
            ErrorCode::ResourceNotFound,
            "This user has no SCRAM credentials.",
        ),
        _ => return result.with_credential_infos(infos),
    };
    result
        .with_error_code(code(error))
        .with_error_message(Some(text(reason)))
}
