//! Quotas for users, clients and IP addresses. `kafka-configs` presents them as configs, but they
//! use separate APIs.

use super::entity::{Entity, EntityType};
use crate::Output;
use crate::failure::{CommandError, Failure};
use millrace_client::Client;
use millrace_client::admin::{QuotaChange, QuotaEntity, QuotaMatch};
use millrace_client::properties::Properties;
use std::collections::BTreeMap;

const CLIENT_QUOTAS: [&str; 4] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
];
const IP_QUOTAS: [&str; 1] = ["connection_creation_rate"];

fn quota_names(kind: EntityType) -> &'static [&'static str] {
    match kind {
        EntityType::Ips => &IP_QUOTAS,
        _ => &CLIENT_QUOTAS,
    }
}

/// Returns the entity type's name in the quota APIs.
fn protocol_entity_type(kind: EntityType) -> &'static str {
    match kind {
        EntityType::Users => "user",
        EntityType::Clients => "client-id",
        _ => "ip",
    }
}

pub async fn alter(
    client: &Client,
    entities: &[Entity],
    set: &Properties,
    deleted: Vec<String>,
) -> Result<(), CommandError> {
    let kind = entities[0].kind;
    let names: Vec<&str> = set
        .iter()
        .map(|(name, _)| name)
        .chain(deleted.iter().map(String::as_str))
        .collect();
    validate_quota_names(kind, &names)?;

    let mut changes = Vec::new();
    for (name, value) in set.iter() {
        let rate = value
            .trim()
            .parse::<f64>()
            .ok()
            .filter(|rate| rate.is_finite())
            .ok_or_else(|| {
                Failure::on_stderr(format!(
                    "invalid value '{value}' for quota {name}: expected a finite number"
                ))
            })?;
        changes.push(QuotaChange::Set(name.to_owned(), rate));
    }

    let entity: QuotaEntity = entities
        .iter()
        .map(|entity| {
            let name = entity.name.clone().filter(|name| !name.is_empty());
            (protocol_entity_type(entity.kind).to_owned(), name)
        })
        .collect();

    if !deleted.is_empty() {
        let existing = client
            .describe_quotas(&exact_filter(&entity), true)
            .await?
            .into_iter()
            .find(|(found, _)| *found == entity)
            .map(|(_, quotas)| quotas)
            .unwrap_or_default();
        let missing: Vec<&String> = deleted
            .iter()
            .filter(|name| !existing.contains_key(*name))
            .collect();
        if !missing.is_empty() {
            let missing: Vec<&str> = missing.into_iter().map(String::as_str).collect();
            return Err(Failure::on_stderr(format!(
                "cannot delete quotas that are not set: {}",
                missing.join(",")
            ))
            .into());
        }
    }

    changes.extend(deleted.into_iter().map(QuotaChange::Remove));
    Ok(client.alter_quotas(&entity, &changes, false).await?)
}

fn validate_quota_names(kind: EntityType, names: &[&str]) -> Result<(), Failure> {
    let unknown: Vec<&str> = names
        .iter()
        .filter(|name| !quota_names(kind).contains(name))
        .copied()
        .collect();
    if unknown.is_empty() {
        Ok(())
    } else {
        Err(Failure::on_stderr(format!(
            "unknown quotas for {}: {}",
            kind.plural(),
            unknown.join(", ")
        )))
    }
}

fn exact_filter(entity: &QuotaEntity) -> BTreeMap<String, QuotaMatch> {
    let filter = |name: &Option<String>| match name {
        Some(name) => QuotaMatch::Name(name.clone()),
        None => QuotaMatch::Default,
    };
    entity
        .iter()
        .map(|(kind, name)| (kind.clone(), filter(name)))
        .collect()
}

pub async fn describe(
    client: &Client,
    entities: &[Entity],
    out: &mut Output,
) -> Result<(), CommandError> {
    let filter = entities.iter().map(|entity| {
        let filter = match entity.name.as_deref() {
            None => QuotaMatch::Any,
            Some("") => QuotaMatch::Default,
            Some(name) => QuotaMatch::Name(name.to_owned()),
        };
        (protocol_entity_type(entity.kind).to_owned(), filter)
    });
    for (entity, quotas) in client.describe_quotas(&filter.collect(), true).await? {
        writeln!(out, "{}", format_quotas(&entity, &quotas))?;
    }
    Ok(())
}

fn format_quotas(entity: &QuotaEntity, quotas: &BTreeMap<String, f64>) -> String {
    let labels = [
        ("user", "user-principal"),
        ("client-id", "client-id"),
        ("ip", "ip"),
    ];
    let parts: Vec<String> = labels
        .into_iter()
        .filter_map(|(kind, label)| match entity.get(kind)? {
            Some(name) => Some(format!("{label} '{name}'")),
            None => Some(format!("the default {label}")),
        })
        .collect();
    let quotas: Vec<String> = quotas
        .iter()
        .map(|(name, rate)| format!("{name}={rate:?}"))
        .collect();
    format!(
        "Quota configs for {} are {}",
        parts.join(", "),
        quotas.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_output_matches_kafka() {
        let name = |name: &str| Some(name.to_owned());
        let entity: QuotaEntity = [
            ("user".to_owned(), name("alice")),
            ("client-id".to_owned(), None),
        ]
        .into();
        let quotas = [("consumer_byte_rate".to_owned(), 5.0)].into();
        assert_eq!(
            format_quotas(&entity, &quotas),
            "Quota configs for user-principal 'alice', the default client-id are \
             consumer_byte_rate=5.0"
        );
        let entity: QuotaEntity = [("ip".to_owned(), name("1.2.3.4"))].into();
        let quotas = [("connection_creation_rate".to_owned(), 10.0)].into();
        assert_eq!(
            format_quotas(&entity, &quotas),
            "Quota configs for ip '1.2.3.4' are connection_creation_rate=10.0"
        );
    }

    #[test]
    fn unknown_quota_name_is_rejected() {
        let validate = |kind, name| validate_quota_names(kind, &[name]).map_err(|f| f.stderr);
        assert_eq!(
            validate(EntityType::Clients, "foo"),
            Err("unknown quotas for clients: foo".to_owned())
        );
        assert!(validate(EntityType::Ips, "producer_byte_rate").is_err());
        assert_eq!(
            validate(EntityType::Ips, "connection_creation_rate"),
            Ok(())
        );
    }
}
