//! AlterUserScramCredentials: sets and deletes SCRAM credentials (KIP-554). The changes of one user
//! are applied together or not at all.

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::{MetadataCommand, ScramChanged, ScramCredentials, ScramRecord};
use millrace_sasl::scram::{MAX_ITERATIONS, MIN_ITERATIONS, ScramCredential, ScramMechanism};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use millrace_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use millrace_wire::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use std::collections::BTreeMap;

/// The size limit for a salt or a salted password.
const MAX_FIELD_BYTES: usize = 1024;

pub async fn handle(
    ctx: &RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> Reply<AlterUserScramCredentialsResponse> {
    let (changed, validated) = validate(&request, &ctx.broker.metadata.image().scram);
    let applied = if changed.upserted.is_empty() && changed.deleted.is_empty() {
        Ok(())
    } else {
        ctx.change_metadata(MetadataCommand::ChangeScram(changed), ctx.deadline(0))
            .await
            .map(drop)
    };
    let results = validated.into_iter().map(|(user, validated)| {
        let result = AlterUserScramCredentialsResult::default().with_user(text(user));
        match validated.and(applied.clone()) {
            Ok(()) => result.with_error_message(None),
            Err(error) => result
                .with_error_code(code(error.code))
                .with_error_message(Some(text(error.message))),
        }
    });
    Reply::Response(AlterUserScramCredentialsResponse::default().with_results(results.collect()))
}

/// Returns the changes of the users whose entries are all valid, and a result for each user.
fn validate<'a>(
    request: &'a AlterUserScramCredentialsRequest,
    current: &ScramCredentials,
) -> (ScramChanged, BTreeMap<&'a str, Result<(), ApiError>>) {
    let deletions = request
        .deletions
        .iter()
        .map(|it| (it.name.as_str(), deletion(it, current), true));
    let upsertions = request
        .upsertions
        .iter()
        .map(|it| (it.name.as_str(), upsertion(it), false));
    let mut by_user = BTreeMap::new();
    for (user, record, is_deletion) in deletions.chain(upsertions) {
        let changes = by_user.entry(user).or_insert(Ok(ScramChanged::default()));
        if let Ok(valid) = changes
            && let Err(error) = record.and_then(|record| add(valid, record, is_deletion))
        {
            *changes = Err(error);
        }
    }
    let mut all = millrace_security::scram::new_change();
    let results = by_user.into_iter().map(|(user, changes)| {
        let result = changes.map(|changes| {
            all.upserted.extend(changes.upserted);
            all.deleted.extend(changes.deleted);
        });
        (user, result)
    });
    let results = results.collect();
    (all, results)
}

fn add(changes: &mut ScramChanged, record: ScramRecord, is_deletion: bool) -> Result<(), ApiError> {
    let (list, other) = if is_deletion {
        (&mut changes.deleted, &changes.upserted)
    } else {
        (&mut changes.upserted, &changes.deleted)
    };
    if !other.is_empty()
        || list
            .iter()
            .any(|earlier| earlier.mechanism == record.mechanism)
    {
        let reason = "A request may either set or delete a user's credentials, and each only once.";
        return Err(ApiError::new(ErrorCode::DuplicateResource, reason));
    }
    list.push(record);
    Ok(())
}

fn deletion(
    entry: &ScramCredentialDeletion,
    current: &ScramCredentials,
) -> Result<ScramRecord, ApiError> {
    let mechanism = mechanism(&entry.name, entry.mechanism)?;
    let record = ScramRecord {
        user: entry.name.to_string(),
        mechanism: mechanism.code().into(),
        ..ScramRecord::default()
    };
    match current.get(&record.user, record.mechanism) {
        Some(_) => Ok(record),
        None => Err(ApiError::new(
            ErrorCode::ResourceNotFound,
            format!("This user has no {} credential.", mechanism.name()),
        )),
    }
}

fn upsertion(entry: &ScramCredentialUpsertion) -> Result<ScramRecord, ApiError> {
    let mechanism = mechanism(&entry.name, entry.mechanism)?;
    let iterations = u32::try_from(entry.iterations).unwrap_or(0);
    if !(MIN_ITERATIONS..=MAX_ITERATIONS).contains(&iterations) {
        return Err(unacceptable(format!(
            "The iteration count must be between {MIN_ITERATIONS} and {MAX_ITERATIONS}."
        )));
    }
    if [&entry.salt, &entry.salted_password]
        .iter()
        .any(|it| !(1..=MAX_FIELD_BYTES).contains(&it.len()))
    {
        return Err(unacceptable(format!(
            "The salt and the salted password must have 1 to {MAX_FIELD_BYTES} bytes."
        )));
    }
    let credential = ScramCredential::from_salted_password(
        mechanism,
        &entry.salt,
        &entry.salted_password,
        iterations,
    );
    Ok(millrace_security::scram::to_record(
        &entry.name,
        mechanism,
        credential,
    ))
}

fn mechanism(user: &str, code: i8) -> Result<ScramMechanism, ApiError> {
    if user.is_empty() {
        return Err(unacceptable("The user name is empty.".to_owned()));
    }
    ScramMechanism::from_code(code).ok_or_else(|| {
        let reason =
            format!("Mechanism {code} is not valid; use 1 (SCRAM-SHA-256) or 2 (SCRAM-SHA-512).");
        ApiError::new(ErrorCode::UnsupportedSaslMechanism, reason)
    })
}

fn unacceptable(reason: String) -> ApiError {
    ApiError::new(ErrorCode::UnacceptableCredential, reason)
}
