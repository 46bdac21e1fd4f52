//! AlterClientQuotas: sets and removes client quotas (KIP-546).

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::{MetadataCommand, QuotaAlteration};
use millrace_quota::rules;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_client_quotas_request::{self as request, OpData};
use millrace_wire::messages::alter_client_quotas_response::{EntityData, EntryData};
use millrace_wire::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse, StrBytes};
use std::collections::BTreeMap;

/// A quota entity as sent by the client: entity type to name. If a type is repeated, the last name
/// wins, as in Kafka.
type EntityNames = BTreeMap<StrBytes, Option<StrBytes>>;

pub async fn handle(
    ctx: &RequestContext,
    request: AlterClientQuotasRequest,
) -> Reply<AlterClientQuotasResponse> {
    let (alterations, mut results) = validate(request.entries);
    if !alterations.is_empty() {
        let change = MetadataCommand::ChangeQuotas(alterations);
        let broker = &ctx.broker;
        let changed = if request.validate_only {
            ctx.preview_metadata(&broker.metadata.image(), change)
        } else {
            ctx.change_metadata(change, ctx.deadline(0)).await
        };
        match changed {
            // Apply the new quotas now instead of waiting for the metadata watcher.
            Ok(_) => broker
                .quotas
                .limiter
                .update(&broker.metadata.image().quotas),
            Err(api_error) => {
                for (_, result) in results.iter_mut().filter(|(_, result)| result.is_ok()) {
                    *result = Err(api_error.clone());
                }
            }
        }
    }
    let mut response = AlterClientQuotasResponse::default();
    response.entries = results.into_iter().map(entry).collect();
    Reply::Response(response)
}

type Results = Vec<(EntityNames, Result<(), ApiError>)>;

/// Validates the entries and returns the changes to apply, plus a result per entity. An entity's
/// changes are applied atomically.
fn validate(entries: Vec<request::EntryData>) -> (Vec<QuotaAlteration>, Results) {
    let mut alterations = Vec::new();
    let mut positions: BTreeMap<EntityNames, usize> = BTreeMap::new();
    let mut results: Results = Vec::new();
    for entry in entries {
        let names: EntityNames = entry
            .entity
            .into_iter()
            .map(|part| (part.entity_type, part.entity_name))
            .collect();
        // As in Kafka, a repeated entity is reported as an error, although its first entry is still
        // applied.
        if let Some(position) = positions.get(&names) {
            results[*position].1 = Err(duplicate_error(&names));
            continue;
        }
        positions.insert(names.clone(), results.len());
        let result = match alteration(&names, entry.ops) {
            Ok(alteration) => {
                alterations.push(alteration);
                Ok(())
            }
            Err(api_error) => Err(api_error),
        };
        results.push((names, result));
    }
    (alterations, results)
}

fn alteration(names: &EntityNames, ops: Vec<OpData>) -> Result<QuotaAlteration, ApiError> {
    let mut changes = BTreeMap::new();
    for op in ops {
        let value = (!op.remove).then_some(op.value);
        if changes.insert(op.key.to_string(), value).is_some() {
            // As in Kafka, a repeated key is reported as a duplicate entity.
            return Err(duplicate_error(names));
        }
    }
    let parts = names.iter().map(|(kind, name)| (&**kind, name.as_deref()));
    let invalid = |reason| ApiError::new(ErrorCode::InvalidRequest, reason);
    let entity = rules::parse_entity(parts).map_err(invalid)?;
    for (key, value) in &changes {
        // Removals are not validated.
        if let Some(value) = value {
            rules::validate_value(&entity, key, *value).map_err(invalid)?;
        }
    }
    Ok(QuotaAlteration { entity, changes })
}

fn duplicate_error(names: &EntityNames) -> ApiError {
    let parts: Vec<String> = names
        .iter()
        .map(|(kind, name)| format!("{}={}", &**kind, name.as_deref().unwrap_or("null")))
        .collect();
    let entity = format!("{{{}}}", parts.join(", "));
    ApiError::new(
        ErrorCode::InvalidRequest,
        format!(
            "Entity {entity}, or one of its quota keys, appears more than once in the request."
        ),
    )
}

fn entry((names, result): (EntityNames, Result<(), ApiError>)) -> EntryData {
    let mut entry = EntryData::default();
    entry.error_message = None;
    if let Err(api_error) = result {
        entry.error_code = code(api_error.code);
        entry.error_message = Some(text(api_error.message));
    }
    let parts = names.into_iter().map(|(kind, name)| {
        let mut part = EntityData::default();
        part.entity_type = kind;
        part.entity_name = name;
        part
    });
    entry.entity = parts.collect();
    entry
}
