//! Client quotas in the metadata: limits per user, client ID or IP address.
//!
//! Callers validate the keys and values. This module stores them as plain names and numbers.

use super::machine::MetadataFault;
use super::usage::quota_bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// One component of a quota entity: a specific name or the default.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum QuotaName {
    /// Applies to every user, client ID or address that has no quota of its own.
    Default,
    Named(String),
}

/// The entity that quotas apply to. At least one component must be set.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QuotaEntity {
    pub user: Option<QuotaName>,
    pub client_id: Option<QuotaName>,
    pub ip: Option<QuotaName>,
}

/// Quota values by key.
pub type QuotaValues = BTreeMap<String, f64>;

/// All quotas. A holder can detect changes by comparing pointers.
pub type Quotas = Arc<BTreeMap<QuotaEntity, QuotaValues>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QuotaAlteration {
    pub entity: QuotaEntity,
    /// `None` removes the quota.
    pub changes: BTreeMap<String, Option<f64>>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct QuotasChanged {
    #[prost(message, repeated, tag = "1")]
    pub entities: Vec<EntityQuotas>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct EntityQuotas {
    #[prost(message, optional, tag = "1")]
    pub user: Option<NameRecord>,
    #[prost(message, optional, tag = "2")]
    pub client_id: Option<NameRecord>,
    #[prost(message, optional, tag = "3")]
    pub ip: Option<NameRecord>,
    #[prost(btree_map = "string, double", tag = "4")]
    pub set: BTreeMap<String, f64>,
    #[prost(string, repeated, tag = "5")]
    pub removed: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct NameRecord {
    /// `None` means the default entity.
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
}

impl EntityQuotas {
    fn apply_to(&self, values: &mut QuotaValues) {
        for key in &self.removed {
            values.remove(key);
        }
        values.extend(self.set.clone());
    }
}

impl QuotaName {
    fn from_record(record: &NameRecord) -> QuotaName {
        match &record.name {
            Some(name) => QuotaName::Named(name.clone()),
            None => QuotaName::Default,
        }
    }

    fn record(&self) -> NameRecord {
        NameRecord {
            name: self.name().map(str::to_owned),
        }
    }

    /// Returns the name, or `None` for the default.
    pub fn name(&self) -> Option<&str> {
        match self {
            QuotaName::Default => None,
            QuotaName::Named(name) => Some(name),
        }
    }
}

impl QuotaEntity {
    pub fn from_record(record: &EntityQuotas) -> Result<QuotaEntity, MetadataFault> {
        let entity = QuotaEntity {
            user: record.user.as_ref().map(QuotaName::from_record),
            client_id: record.client_id.as_ref().map(QuotaName::from_record),
            ip: record.ip.as_ref().map(QuotaName::from_record),
        };
        if entity == QuotaEntity::default() {
            Err(MetadataFault(
                "the metadata has quotas for an entity type that this release does not support"
                    .to_owned(),
            ))
        } else {
            Ok(entity)
        }
    }

    pub(crate) fn record(&self) -> EntityQuotas {
        EntityQuotas {
            user: self.user.as_ref().map(QuotaName::record),
            client_id: self.client_id.as_ref().map(QuotaName::record),
            ip: self.ip.as_ref().map(QuotaName::record),
            ..Default::default()
        }
    }
}

/// Returns the change that results from `alterations`, or `None` if they change nothing.
pub(super) fn decide(quotas: &Quotas, alterations: Vec<QuotaAlteration>) -> Option<QuotasChanged> {
    let none = QuotaValues::new();
    let mut changed = QuotasChanged::default();
    for alteration in alterations {
        let current = quotas.get(&alteration.entity).unwrap_or(&none);
        let mut record = alteration.entity.record();
        for (key, value) in alteration.changes {
            match value {
                Some(value) if current.get(&key) != Some(&value) => {
                    record.set.insert(key, value);
                }
                None if current.contains_key(&key) => record.removed.push(key),
                _ => {}
            }
        }
        if !record.set.is_empty() || !record.removed.is_empty() {
            changed.entities.push(record);
        }
    }
    (!changed.entities.is_empty()).then_some(changed)
}

pub(super) fn apply(quotas: &mut Quotas, changed: &[EntityQuotas]) -> Result<(), MetadataFault> {
    if changed.is_empty() {
        return Ok(());
    }
    let quotas = Arc::make_mut(quotas);
    for record in changed {
        let entity = QuotaEntity::from_record(record)?;
        let values = quotas.entry(entity.clone()).or_default();
        record.apply_to(values);
        if values.is_empty() {
            quotas.remove(&entity);
        }
    }
    Ok(())
}

/// Returns the estimated size of the entities in `changed`, without and with the change.
pub(super) fn bytes_before_and_after(quotas: &Quotas, changed: &[EntityQuotas]) -> (usize, usize) {
    let mut before = 0;
    let mut affected: BTreeMap<QuotaEntity, QuotaValues> = BTreeMap::new();
    for record in changed {
        let Ok(entity) = QuotaEntity::from_record(record) else {
            continue;
        };
        let values = affected.entry(entity).or_insert_with_key(|entity| {
            let current = quotas.get(entity).cloned().unwrap_or_default();
            before += quota_bytes(entity, &current);
            current
        });
        record.apply_to(values);
    }
    let after = affected
        .iter()
        .map(|(entity, values)| quota_bytes(entity, values));
    (before, after.sum())
}

/// Encodes all quotas for a snapshot.
pub(super) fn records(quotas: &Quotas) -> Vec<EntityQuotas> {
    let record = |(entity, values): (&QuotaEntity, &QuotaValues)| EntityQuotas {
        set: values.clone(),
        ..entity.record()
    };
    quotas.iter().map(record).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn of_user(user: QuotaName) -> QuotaEntity {
        QuotaEntity {
            user: Some(user),
            ..Default::default()
        }
    }

    fn change(entity: &QuotaEntity, key: &str, value: Option<f64>) -> Vec<QuotaAlteration> {
        vec![QuotaAlteration {
            entity: entity.clone(),
            changes: BTreeMap::from([(key.to_owned(), value)]),
        }]
    }

    #[test]
    fn entity_without_quotas_is_removed() {
        let mut quotas = Quotas::default();
        let entity = of_user(QuotaName::Default);
        for (value, exists) in [(Some(5.0), true), (Some(6.0), true), (None, false)] {
            let changed = decide(&quotas, change(&entity, "k", value)).unwrap();
            apply(&mut quotas, &changed.entities).unwrap();
            assert_eq!(quotas.contains_key(&entity), exists);
            assert_eq!(decide(&quotas, change(&entity, "k", value)), None);
        }
    }

    #[test]
    fn change_does_not_affect_existing_holders() {
        let mut quotas = Quotas::default();
        let held = quotas.clone();
        let changed = decide(
            &quotas,
            change(&of_user(QuotaName::Default), "k", Some(1.0)),
        );
        apply(&mut quotas, &changed.unwrap().entities).unwrap();
        assert!(held.is_empty() && !Arc::ptr_eq(&held, &quotas));
    }

    #[test]
    fn empty_entity_is_a_fault() {
        let empty_entity = EntityQuotas::default();
        assert!(apply(&mut Quotas::default(), &[empty_entity]).is_err());
    }

    fn name() -> impl Strategy<Value = Option<QuotaName>> {
        prop_oneof![
            Just(None),
            Just(Some(QuotaName::Default)),
            "[a-z]{0,3}".prop_map(|name| Some(QuotaName::Named(name))),
        ]
    }

    proptest! {
        #[test]
        fn quota_records_round_trip(
            entities in prop::collection::btree_map(
                (name(), name(), name()),
                prop::collection::btree_map("[a-z]{1,3}", 0.1_f64..1e12, 1..3),
                0..8,
            ),
        ) {
            let mut quotas = BTreeMap::new();
            for ((user, client_id, ip), values) in entities {
                let entity = QuotaEntity { user, client_id, ip };
                if entity != QuotaEntity::default() {
                    quotas.insert(entity, values);
                }
            }
            let quotas = Quotas::new(quotas);
            let mut again = Quotas::default();
            apply(&mut again, &records(&quotas)).unwrap();
            prop_assert_eq!(again, quotas);
        }
    }
}
