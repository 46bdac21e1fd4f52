//! Applies `--filter` to a record, after decoding the parts that the filter refers to.

use super::schemas::Schemas;
use crate::output;
use anyhow::{Context as _, Result};
use millrace_admin::filter::{DecodedRecord, Filter};
use millrace_client::consumer::ConsumerRecord;
use millrace_schema::{Displayed, cost};

/// The work has no budget, because it runs on the user's own machine and is linear in the record.
pub async fn matches(
    filter: &Filter,
    record: &ConsumerRecord,
    schemas: &mut Schemas,
) -> Result<bool> {
    let key = record.key.as_deref().filter(|_| filter.reads_key);
    let value = record.value.as_deref().filter(|_| filter.reads_value);
    let decoded = DecodedRecord {
        record,
        key: decode(record, "key", key, schemas).await?,
        value: decode(record, "value", value, schemas).await?,
    };
    Ok(filter.matches(&decoded, &cost::unlimited())?)
}

async fn decode(
    record: &ConsumerRecord,
    part: &str,
    bytes: Option<&[u8]>,
    schemas: &mut Schemas,
) -> Result<Option<Displayed>> {
    let Some(bytes) = bytes else { return Ok(None) };
    let subject = format!("{}-{part}", record.topic);
    let problem = || {
        format!(
            "the filter cannot decode the {part} at offset {} of {}-{}",
            record.offset, record.topic, record.partition
        )
    };

    let decoded = schemas.decode(&subject, bytes, part == "key").await;
    let Some(decoded) = decoded.with_context(problem)? else {
        return Ok(None);
    };
    // Without a subject, the bytes are probably an integer that only looks like a schema ID.
    if let Err(error) = &decoded.json
        && schemas.has_subject(&subject).await?
    {
        output::note(format!("warning: {}: {error}", problem()));
    }
    let wrappers = decoded.wrappers;
    Ok(decoded.json.ok().map(|json| Displayed { json, wrappers }))
}
