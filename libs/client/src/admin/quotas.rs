//! Describing and altering the quotas of users, client IDs and IP addresses (KIP-546).
//!
//! A quota is a named limit, such as `producer_byte_rate`, on a [`QuotaEntity`]. Any broker
//! describes quotas, and changes go to the controller.

use crate::Error;
use crate::client::Client;
use crate::wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use crate::wire::messages::describe_client_quotas_request::ComponentData;
use crate::wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest, StrBytes};
use std::collections::BTreeMap;

/// The entity to which quotas apply. Maps each entity type (`user`, `client-id`, `ip`) to a name,
/// or to `None` for that type's default.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// A filter for one entity type. It matches one name, the type's default, or any entity of the
/// type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuotaMatch {
    Name(String),
    Default,
    Any,
}

/// Sets or removes one quota of an entity, by a name such as `producer_byte_rate`.
#[derive(Clone, Debug, PartialEq)]
pub enum QuotaChange {
    Set(String, f64),
    Remove(String),
}

impl Client {
    /// Returns the quotas of matching entities. With `is_strict`, entities that have additional
    /// entity types are excluded.
    pub async fn describe_quotas(
        &self,
        filter: &BTreeMap<String, QuotaMatch>,
        is_strict: bool,
    ) -> Result<Vec<(QuotaEntity, BTreeMap<String, f64>)>, Error> {
        let components = filter.iter().map(|(kind, filter)| {
            let mut component = ComponentData::default();
            component.entity_type = StrBytes::from_string(kind.clone());
            let (match_type, name) = match filter {
                QuotaMatch::Name(name) => (0, Some(StrBytes::from_string(name.clone()))),
                QuotaMatch::Default => (1, None),
                QuotaMatch::Any => (2, None),
            };
            component.match_type = match_type;
            component._match = name;
            component
        });
        let mut request = DescribeClientQuotasRequest::default();
        request.components = components.collect();
        request.strict = is_strict;

        self.retry("describeClientQuotas", || async {
            let response = self.query(&request).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            let entries = response
                .entries
                .unwrap_or_default()
                .into_iter()
                .map(|entry| {
                    let entity = entry.entity.into_iter().map(|part| {
                        let name = part.entity_name.map(|name| name.to_string());
                        (part.entity_type.to_string(), name)
                    });
                    let values = entry
                        .values
                        .into_iter()
                        .map(|value| (value.key.to_string(), value.value));
                    (entity.collect(), values.collect())
                });
            Ok(entries.collect())
        })
        .await
    }

    pub async fn alter_quotas(
        &self,
        entity: &QuotaEntity,
        changes: &[QuotaChange],
        validate_only: bool,
    ) -> Result<(), Error> {
        let mut entry = EntryData::default();
        entry.entity = entity
            .iter()
            .map(|(kind, name)| {
                let mut part = EntityData::default();
                part.entity_type = StrBytes::from_string(kind.clone());
                part.entity_name = name.clone().map(StrBytes::from_string);
                part
            })
            .collect();
        entry.ops = changes
            .iter()
            .map(|change| {
                let (key, value, remove) = match change {
                    QuotaChange::Set(key, value) => (key, *value, false),
                    QuotaChange::Remove(key) => (key, 0.0, true),
                };
                let mut op = OpData::default();
                op.key = StrBytes::from_string(key.clone());
                op.value = value;
                op.remove = remove;
                op
            })
            .collect();

        let mut request = AlterClientQuotasRequest::default();
        request.entries = vec![entry];
        request.validate_only = validate_only;

        self.retry("alterClientQuotas", || async {
            let response = self.controller().await?.send(&request).await?;
            for entry in &response.entries {
                Error::check(entry.error_code, entry.error_message.as_deref())?;
            }
            Ok(())
        })
        .await
    }
}
