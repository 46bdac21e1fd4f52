//! Validates quota entities and values by the same rules as Kafka.

use super::kind::{QuotaKind, ValueType};
use millrace_metadata::{QuotaEntity, QuotaName};
use std::net::IpAddr;

pub const USER: &str = "user";
pub const CLIENT_ID: &str = "client-id";
pub const IP: &str = "ip";

/// The tolerance for treating a value as an integer, as in Kafka.
const INTEGER_TOLERANCE: f64 = 1e-6;

/// Parses an entity from its types and names. A name of `None` is the default entity.
pub fn parse_entity<'a>(
    parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<QuotaEntity, String> {
    let mut entity = QuotaEntity::default();
    for (kind, name) in parts {
        let slot = match kind {
            USER => &mut entity.user,
            CLIENT_ID => &mut entity.client_id,
            IP => &mut entity.ip,
            other => {
                return Err(format!(
                    "Quota entity type '{other}' is not supported; use user, client-id or ip."
                ));
            }
        };
        *slot = Some(match name {
            Some("") => {
                return Err(format!(
                    "The {kind} name is empty; give a name, or null for the default."
                ));
            }
            Some(name) => QuotaName::Named(name.to_owned()),
            None => QuotaName::Default,
        });
    }

    match &entity.ip {
        None if entity == QuotaEntity::default() => {
            return Err("The quota entity is empty; name a user, client-id or ip.".to_owned());
        }
        None => {}
        Some(_) if entity.user.is_some() || entity.client_id.is_some() => {
            return Err("A quota entity cannot combine ip with user or client-id.".to_owned());
        }
        Some(name) => {
            if let Some(name) = name.name()
                && name.parse::<IpAddr>().is_err()
            {
                return Err(format!("'{name}' is not an IPv4 or IPv6 address."));
            }
        }
    }
    Ok(entity)
}

/// Checks that `key` is a valid quota for `entity`, and that `value` is valid for `key`.
pub fn validate_value(entity: &QuotaEntity, key: &str, validate_value: f64) -> Result<(), String> {
    let is_ip = entity.ip.is_some();
    let kind = QuotaKind::ALL
        .into_iter()
        .find(|kind| kind.key() == key && kind.is_per_ip() == is_ip)
        .ok_or_else(|| format!("'{key}' is not a quota key for this entity type."))?;
    // Kafka accepts NaN, which makes later comparisons meaningless.
    if validate_value.is_nan() || validate_value <= 0.0 {
        return Err(format!("The value of {key} must be a positive number."));
    }
    let (max, name) = match kind.value_type() {
        ValueType::Double => return Ok(()),
        ValueType::Int => (f64::from(i32::MAX), "a 32-bit integer"),
        ValueType::Long => (i64::MAX as f64, "a 64-bit integer"),
    };
    if validate_value > max {
        return Err(format!("The value of {key} does not fit in {name}."));
    }
    if validate_value < 1.0 || (validate_value % 1.0).abs() > INTEGER_TOLERANCE {
        return Err(format!("{key} cannot be a fractional value."));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn entity_of(parts: &[(&str, Option<&str>)]) -> Result<QuotaEntity, String> {
        parse_entity(parts.iter().copied())
    }

    fn assert_rejected(parts: &[(&str, Option<&str>)], expected: Expect) {
        expected.assert_eq(&entity_of(parts).expect_err("the entity should be rejected"));
    }

    #[test]
    fn entity_is_user_and_client_id_or_ip() {
        assert_rejected(
            &[],
            expect!["The quota entity is empty; name a user, client-id or ip."],
        );
        assert_rejected(
            &[("user", Some(""))],
            expect!["The user name is empty; give a name, or null for the default."],
        );
        assert_rejected(
            &[("group", Some("g"))],
            expect!["Quota entity type 'group' is not supported; use user, client-id or ip."],
        );
        assert_rejected(
            &[("ip", None), ("user", None)],
            expect!["A quota entity cannot combine ip with user or client-id."],
        );
        assert_rejected(
            &[("ip", Some("1.2.3"))],
            expect!["'1.2.3' is not an IPv4 or IPv6 address."],
        );
        for valid in [
            &[("user", None), ("client-id", Some("c"))][..],
            &[("ip", Some("::1"))],
            &[("ip", None)],
        ] {
            assert!(entity_of(valid).is_ok(), "{valid:?}");
        }
    }

    #[test]
    fn last_name_wins_for_repeated_type() {
        let duplicated =
            entity_of(&[("user", Some("a")), ("user", None)]).expect("the entity is valid");
        assert_eq!(duplicated.user, Some(QuotaName::Default));
    }

    fn check(kind: &str, key: &str, number: f64, expected: Expect) {
        let entity = entity_of(&[(kind, None)]).expect("the entity is valid");
        expected.assert_eq(
            &validate_value(&entity, key, number)
                .err()
                .unwrap_or_default(),
        );
    }

    #[test]
    fn value_must_fit_key_and_key_must_fit_entity() {
        check("user", "producer_byte_rate", 1024.0, expect![""]);
        check(
            "user",
            "producer_byte_rate",
            1.5,
            expect!["producer_byte_rate cannot be a fractional value."],
        );
        check(
            "user",
            "consumer_byte_rate",
            0.0,
            expect!["The value of consumer_byte_rate must be a positive number."],
        );
        check(
            "user",
            "consumer_byte_rate",
            1e19,
            expect!["The value of consumer_byte_rate does not fit in a 64-bit integer."],
        );
        check("client-id", "request_percentage", 0.5, expect![""]);
        check(
            "client-id",
            "controller_mutation_rate",
            f64::NAN,
            expect!["The value of controller_mutation_rate must be a positive number."],
        );
        check("ip", "connection_creation_rate", 5.0, expect![""]);
        check(
            "ip",
            "connection_creation_rate",
            1e10,
            expect!["The value of connection_creation_rate does not fit in a 32-bit integer."],
        );
        check(
            "ip",
            "producer_byte_rate",
            5.0,
            expect!["'producer_byte_rate' is not a quota key for this entity type."],
        );
        check(
            "user",
            "connection_creation_rate",
            5.0,
            expect!["'connection_creation_rate' is not a quota key for this entity type."],
        );
    }
}
