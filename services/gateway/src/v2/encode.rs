//! Encodes the records of a v2 produce request, in as many jobs as it takes, under one budget.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::records::{Destination, Encoder, encoding_budget};
use crate::registry::RecordSchemas;
use crate::work::JOB_UNITS;
use bytes::Bytes;
use millrace_client::producer::ProducerRecord;
use millrace_limits::{Reservation, WorkBudget};

/// A record whose key and value are still JSON text.
pub struct JsonRecord {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub partition: Option<i32>,
}

/// The state that passes from one job to the next.
struct BatchEncoder {
    caller: Caller,
    keys: Encoder,
    values: Encoder,
    budget: WorkBudget,
    /// The first `encoded_records` are encoded, and the others still have their JSON.
    records: Vec<ProducerRecord>,
    encoded_records: usize,
    encoded_bytes: usize,
}

/// Returns the records, and a reservation for the amount by which they exceed the body.
pub async fn encode_all(
    destination: &Destination,
    inputs: Vec<JsonRecord>,
    keys: Encoder,
    values: Encoder,
    body_bytes: usize,
) -> Result<(Vec<ProducerRecord>, Option<Reservation>)> {
    let caller = &destination.caller;
    let records = inputs.into_iter().map(
        |JsonRecord {
             key,
             value,
             partition,
         }| {
            Ok(ProducerRecord {
                key,
                value,
                ..destination.record(partition)?
            })
        },
    );

    let has_schema = keys.schema_id().or(values.schema_id()).is_some();
    let mut batch = BatchEncoder {
        caller: caller.clone(),
        keys,
        values,
        budget: encoding_budget(None, body_bytes),
        records: records.collect::<Result<_>>()?,
        encoded_records: 0,
        encoded_bytes: 0,
    };

    let mut memory = None;
    while batch.encoded_records < batch.records.len() {
        let job = move || batch.encode_some();
        batch = if has_schema {
            caller.work(job).await?
        } else {
            caller.linear_work(body_bytes, job).await?
        };
        drop(memory);
        memory = Some(caller.hold_converted(batch.encoded_bytes.saturating_sub(body_bytes))?);
    }
    Ok((batch.records, memory))
}

impl BatchEncoder {
    fn encode_some(mut self) -> Result<BatchEncoder> {
        let schemas = RecordSchemas::new(&self.caller, &self.budget);
        let pause_below = self.budget.remaining().saturating_sub(JOB_UNITS);
        while self.budget.remaining() >= pause_below
            && let Some(record) = self.records.get_mut(self.encoded_records)
        {
            let index = self.encoded_records;
            for (encoder, field, data) in [
                (&self.keys, "key", &mut record.key),
                (&self.values, "value", &mut record.value),
            ] {
                let variant = match encoder {
                    Encoder::Schema { .. } => ApiError::RecordViolatesSchema,
                    _ => ApiError::InvalidField,
                };
                let error = |problem| variant(format!("records[{index}].{field}: {problem}"));
                *data = encoder
                    .encode(data.as_deref(), &schemas, &self.budget)
                    .map_err(error)?;
                self.encoded_bytes += data.as_ref().map_or(0, Bytes::len);
            }
            // Default values can make a record far larger than its JSON.
            if self.encoded_bytes > 2 * self.caller.gateway.config.max_request_bytes {
                return Err(ApiError::TooLarge(
                    "records: they are too large once encoded".into(),
                ));
            }
            self.encoded_records += 1;
        }
        Ok(self)
    }
}
