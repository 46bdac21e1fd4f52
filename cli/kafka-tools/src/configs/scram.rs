//! The SCRAM credentials of users. `kafka-configs` presents them as configs, but they use separate
//! APIs. Errors never quote the input, because any part of it may belong to a password.

use super::entity::{Entity, EntityType};
use crate::Output;
use crate::failure::{CommandError, Failure, describe_error, mark_failed};
use millrace_client::admin::ScramChange;
use millrace_client::properties::Properties;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use millrace_sasl::scram::{MIN_ITERATIONS, ScramMechanism};
use millrace_tls::Password;

/// Returns the user and the changes to its credentials, or `None` if no config names a mechanism.
pub fn changes<'a>(
    entities: &'a [Entity],
    set: &Properties,
    deleted: &[String],
) -> Result<Option<(&'a str, Vec<ScramChange>)>, Failure> {
    let mut names = set
        .iter()
        .map(|(name, _)| name)
        .chain(deleted.iter().map(String::as_str));
    if !names.any(|name| name.starts_with("SCRAM-")) {
        return Ok(None);
    }

    let user = match entities {
        [
            Entity {
                kind: EntityType::Users,
                name: Some(name),
            },
        ] if !name.is_empty() => name,
        _ => {
            return Err(Failure::on_stderr(
                "SCRAM credentials belong to one named user: use --entity-type users with \
                 --entity-name",
            ));
        }
    };

    let mechanism = |name: &str| {
        ScramMechanism::from_name(name).ok_or_else(|| {
            Failure::on_stderr(
                "expected only SCRAM-SHA-256 and SCRAM-SHA-512; change quotas with a separate \
                 command",
            )
        })
    };
    let mut changes = Vec::new();
    for (name, value) in set.iter() {
        changes.push(parse_credential(mechanism(name)?, value).ok_or_else(|| {
            Failure::on_stderr(format!(
                "invalid value for {name}: expected [password=...] or [iterations=...,password=...]"
            ))
        })?);
    }

    for name in deleted {
        if set.get(name).is_some() {
            return Err(Failure::on_stderr(format!(
                "cannot both add and delete {name}"
            )));
        }
        changes.push(ScramChange::Delete(mechanism(name)?));
    }
    Ok(Some((user, changes)))
}

/// Parses `iterations=8192,password=x`. The password is the whole rest, so it may contain commas.
fn parse_credential(mechanism: ScramMechanism, text: &str) -> Option<ScramChange> {
    let (iterations, rest) = match text.strip_prefix("iterations=") {
        None => (MIN_ITERATIONS, text),
        Some(rest) => match rest.split_once(',')? {
            ("-1", rest) => (MIN_ITERATIONS, rest),
            (number, rest) => (number.parse().ok()?, rest),
        },
    };
    Some(ScramChange::Set {
        mechanism,
        iterations,
        password: Password(rest.strip_prefix("password=")?.to_owned()),
    })
}

/// Prints the credentials if `entities` selects one user or all users.
pub async fn describe(
    client: &Client,
    entities: &[Entity],
    out: &mut Output,
) -> Result<(), CommandError> {
    let users = match entities {
        [
            Entity {
                kind: EntityType::Users,
                name,
            },
        ] if name.as_deref() != Some("") => name.as_slice(),
        _ => return Ok(()),
    };

    let results = match client.describe_scram_credentials(users).await {
        // A broker without this API has no credentials, and its quotas are already printed.
        Err(Error::Unsupported { .. }) => return Ok(()),
        results => results?,
    };

    for (user, result) in results {
        let subject = format!("SCRAM credential configs for user-principal '{user}'");
        match result {
            Ok(credentials) => {
                let credentials: Vec<String> = credentials
                    .iter()
                    .map(|(mechanism, count)| format!("{}=iterations={count}", mechanism.name()))
                    .collect();
                writeln!(out, "{subject} are {}", credentials.join(", "))?;
            }
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
            Err(error) => {
                mark_failed();
                let error = describe_error(&error);
                writeln!(
                    out,
                    "Error retrieving {subject}: ExecutionException: {error}"
                )?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::parse_line;
    use crate::configs::requested_changes;

    fn parse(line: &str) -> Result<Option<Vec<ScramChange>>, Failure> {
        let args = parse_line(&format!("--alter {line}"))?;
        let (set, deleted) = requested_changes(&args)?;
        let entities = Entity::from_args(&args)?;
        Ok(changes(&entities, &set, &deleted)?.map(|(_, changes)| changes))
    }

    #[test]
    fn iterations_are_optional_and_the_password_is_the_rest() {
        let set = |mechanism, iterations, password: &str| ScramChange::Set {
            mechanism,
            iterations,
            password: Password(password.to_owned()),
        };
        assert_eq!(
            parse(
                "--user a --add-config \
                 SCRAM-SHA-256=[iterations=8192,password=a,b=c],SCRAM-SHA-512=[password=d]"
            ),
            Ok(Some(vec![
                set(ScramMechanism::Sha256, 8192, "a,b=c"),
                set(ScramMechanism::Sha512, 4096, "d")
            ]))
        );
        assert_eq!(
            parse("--user a --add-config producer_byte_rate=1"),
            Ok(None)
        );
    }

    #[test]
    fn invalid_credential_is_rejected_without_showing_the_password() {
        for line in [
            "--user a --add-config SCRAM-SHA-256=[grist]",
            "--user a --add-config SCRAM-SHA-256=[iterations=x,password=grist]",
            "--user a --add-config SCRAM-SHA-1=[password=grist]",
            "--user a --add-config SCRAM-SHA-256=[password=a],grist]",
            "--user a --add-config SCRAM-SHA-256=[password=a],grist=b]",
            "--user a --add-config SCRAM-SHA-256=[password=a grist]",
            "--user a --add-config SCRAM-SHA-256=[password=grist] --delete-config SCRAM-SHA-256",
            "--user-defaults --add-config SCRAM-SHA-256=[password=grist]",
            "--user a --client c --add-config SCRAM-SHA-256=[password=grist]",
        ] {
            let message = parse(line).expect_err(line).stderr;
            assert!(!message.contains("grist"), "{message}");
        }
    }
}
