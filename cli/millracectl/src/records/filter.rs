//! Applies `--filter` to a record, after decoding the parts that the filter refers to.

use super::schemas::Schemas;
use anyhow::{Context as _, Result};
use millrace_admin::filter::{DecodedRecord, Filter};
use millrace_client::consumer::ConsumerRecord;
use millrace_schema::{Displayed, cost};

/// The error for a record that may or may not match, with the place of that record.
#[derive(Debug)]
pub struct Undecodable(String);

impl std::fmt::Display for Undecodable {
    fn fmt(&self, formatter: &mut std::fmt::Formatter) -> std::fmt::Result {
        write!(
            formatter,
            "the filter cannot decode the record at {}: its schema is unknown or does not fit; \
             check --schema-registry-url, or exclude that offset in the filter",
            self.0
        )
    }
}

impl std::error::Error for Undecodable {}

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

    let is_match = filter.matches(&decoded, &cost::unlimited())?;
    is_match.ok_or_else(|| {
        let place = format!(
            "offset {} of {}-{}",
            record.offset, record.topic, record.partition
        );
        anyhow::Error::new(Undecodable(place))
    })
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

    // A topic of dead letters has keys with a schema, but no subject of its own.
    let needs_subject = false;
    let decoded = schemas.decode(&subject, bytes, needs_subject).await;
    let Some(decoded) = decoded.with_context(problem)? else {
        return Ok(None);
    };
    let wrappers = decoded.wrappers;
    Ok(decoded.json.ok().map(|json| Displayed { json, wrappers }))
}
