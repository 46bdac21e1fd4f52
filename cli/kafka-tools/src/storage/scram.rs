//! `--add-scram` (KIP-900): the SCRAM credentials with which a new cluster starts. Errors never
//! quote the input, because any part of it may belong to a password.

use super::FormatArgs;
use crate::failure::Failure;
use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use millrace_sasl::scram::bootstrap::{self, InitialUser};
use millrace_sasl::scram::{self, MAX_ITERATIONS, MIN_ITERATIONS, ScramCredential, ScramMechanism};
use std::collections::BTreeMap;
use std::path::Path;

const KEYS: [&str; 5] = ["name", "password", "iterations", "salt", "saltedpassword"];

/// Like Java's decoder, this one does not require padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// Parses all `--add-scram` options. As in Kafka, the last one for a user and mechanism wins.
pub fn initial_users(args: &FormatArgs) -> Result<Vec<InitialUser>, Failure> {
    let mut users = BTreeMap::new();
    for (number, text) in (1..).zip(&args.add_scram) {
        let user = parse_user(text).map_err(|problem| {
            Failure::on_stderr(format!("--add-scram option {number} is invalid: {problem}"))
        })?;
        users.insert((user.name.clone(), user.mechanism), user);
    }
    Ok(users.into_values().collect())
}

/// Stores the users in the metadata directory, replacing any that an interrupted format left there.
pub fn write(directory: &Path, users: &[InitialUser]) -> Result<(), Failure> {
    let file = directory.join(bootstrap::FILE);
    if users.is_empty() && !file.exists() {
        return Ok(());
    }
    std::fs::create_dir_all(directory)
        .and_then(|()| bootstrap::write(directory, users))
        .map_err(|error| Failure::on_stderr(format!("cannot write {}: {error}", file.display())))
}

fn parse_user(text: &str) -> Result<InitialUser, String> {
    let parts = text
        .trim()
        .strip_suffix(']')
        .and_then(|text| text.split_once("=["));
    let (mechanism, list) =
        parts.ok_or("expected the form SCRAM-SHA-256=[name=...,password=...]")?;
    let mechanism = ScramMechanism::from_name(mechanism)
        .ok_or("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")?;

    let values = parse_values(list)?;
    let value = |key| values.get(key).copied();
    let decode = |key| {
        let bytes = value(key).map(|text| BASE64.decode(text)).transpose();
        bytes.map_err(|_| format!("{key} is not valid base64"))
    };

    let name = value("name").ok_or("name is missing")?.to_owned();
    let iterations = value("iterations")
        .map_or(Some(MIN_ITERATIONS), |text| text.parse().ok())
        .filter(|count| (MIN_ITERATIONS..=MAX_ITERATIONS).contains(count))
        .ok_or(format!(
            "iterations must be between {MIN_ITERATIONS} and {MAX_ITERATIONS}"
        ))?;
    let salt = decode("salt")?.unwrap_or_else(scram::random_salt);

    let salted_password = match (value("password"), decode("saltedpassword")?) {
        (Some(password), _) => scram::salted_password(mechanism, password, &salt, iterations),
        (None, Some(salted)) if value("salt").is_some() => salted,
        (None, _) => return Err("expected password, or both salt and saltedpassword".to_owned()),
    };
    let name_of_mechanism = mechanism.name();
    let length = mechanism.hash_len();
    if salted_password.len() != length {
        return Err(format!(
            "saltedpassword must have {length} bytes for {name_of_mechanism}"
        ));
    }

    let credential =
        ScramCredential::from_salted_password(mechanism, &salt, &salted_password, iterations);
    Ok(InitialUser {
        name,
        mechanism,
        credential,
    })
}

/// Parses `key=value,key="value"`. As in Kafka, quotes are removed but do not protect a comma.
fn parse_values(list: &str) -> Result<BTreeMap<&str, &str>, String> {
    let mut values = BTreeMap::new();
    for part in list.trim_end_matches(',').split(',') {
        let pair = part.split_once('=').filter(|(key, _)| KEYS.contains(key));
        let (key, value) = pair.ok_or_else(|| {
            format!(
                "expected key=value pairs with the keys {}; values cannot contain commas",
                KEYS.join(", ")
            )
        })?;
        let unquoted = value.strip_circumfix('"', '"');
        match unquoted.unwrap_or(value) {
            "" => return Err(format!("{key} is empty")),
            value => values.insert(key, value),
        };
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_and_salted_password_give_the_same_credential() {
        // The example of RFC 7677.
        let salt = "salt=\"W22ZaJ0SNY7soEsUEjb6gQ==\"";
        let salted = "saltedpassword=xKSVEDI6tPlSysH6mUQZOeeOp01r6B3fcJbodRPcYV0";
        let user = |secret| parse_user(&format!("SCRAM-SHA-256=[name=user,{salt},{secret}]"));
        assert_eq!(
            user("password=pencil").expect("valid"),
            user(salted).expect("valid")
        );
    }

    #[test]
    fn invalid_credential_is_rejected_without_showing_the_password() {
        for (text, expected) in [
            ("SCRAM-SHA-256=name=a,password=grist", "expected the form"),
            ("SCRAM-SHA-1=[name=a,password=grist]", "the mechanism"),
            ("SCRAM-SHA-256=[password=grist]", "name is missing"),
            ("SCRAM-SHA-256=[name=a,password=]", "password is empty"),
            ("SCRAM-SHA-256=[name=a,password=a,grist=b]", "commas"),
            ("SCRAM-SHA-256=[name=a,password=grist,iterations=1]", "4096"),
            (
                "SCRAM-SHA-256=[name=a,saltedpassword=gristAAA]",
                "both salt",
            ),
            (
                "SCRAM-SHA-256=[name=a,salt=AA,saltedpassword=grist!]",
                "base64",
            ),
            (
                "SCRAM-SHA-512=[name=a,salt=AA,saltedpassword=gristAAA]",
                "64 bytes",
            ),
        ] {
            let problem = parse_user(text).expect_err(text);
            assert!(
                problem.contains(expected) && !problem.contains("grist"),
                "{problem}"
            );
        }
    }
}
