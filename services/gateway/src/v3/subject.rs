//! Derives the subject of a produced key or value from its subject name strategy.
//!
//! | Strategy | Subject of a value with the schema `shop.Order` in the topic `orders` |
//! |---|---|
//! | `TOPIC_NAME` | `orders-value` |
//! | `RECORD_NAME` | `shop.Order` |
//! | `TOPIC_RECORD_NAME` | `orders-shop.Order` |
//!
//! The subject decides which compatibility check the schema must pass, so a schema that is given by
//! its id must be a version of that subject.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::records::{Destination, SchemaChoice};
use crate::registry::{RecordSchemas, Registry};
use millrace_limits::WorkBudget;
use millrace_schema::Schema;
use millrace_schema::cost::MAX_OPERATION_UNITS;
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
pub enum SubjectNameStrategy {
    #[default]
    #[serde(rename = "TOPIC_NAME")]
    Topic,
    #[serde(rename = "RECORD_NAME")]
    Record,
    #[serde(rename = "TOPIC_RECORD_NAME")]
    TopicRecord,
}

impl SubjectNameStrategy {
    /// Returns the subject for the schema that `choice` names. `field` is `key` or `value`.
    pub async fn subject(
        self,
        destination: &Destination,
        field: &str,
        choice: &SchemaChoice<'_>,
        budget: &WorkBudget,
    ) -> Result<String> {
        let topic = &destination.topic;
        let name = || record_name(&destination.caller, choice, budget);
        Ok(match self {
            Self::Topic => format!("{topic}-{field}"),
            Self::Record => name().await?,
            Self::TopicRecord => format!("{topic}-{}", name().await?),
        })
    }
}

async fn record_name(
    caller: &Caller,
    choice: &SchemaChoice<'_>,
    budget: &WorkBudget,
) -> Result<String> {
    let invalid = |problem| ApiError::invalid("subject_name_strategy", problem);
    let name = match (choice.id, choice.text) {
        (Some(id), _) => {
            // This waits for a schema that was just registered on another replica.
            Registry::of(caller)?.format_of(id).await?;
            let schemas = RecordSchemas::new(caller, budget);
            let missing = move || ApiError::SchemaNotFound(format!("schema {id} does not exist"));
            let schema = caller.work(move || schemas.get(id)).await;
            schema.ok_or_else(missing)??.record_name()
        }
        (None, Some(text)) => {
            let format = choice.format.unwrap_or_default();
            let text = text.to_owned();
            let parse = move || {
                let budget = WorkBudget::new(MAX_OPERATION_UNITS);
                Schema::parse_within(format, &text, &[], &budget).map(|schema| schema.record_name())
            };
            let invalid = |error| ApiError::InvalidSchema(format!("schema: {error}"));
            caller.work(parse).await.map_err(invalid)?
        }
        (None, None) => {
            return Err(invalid(
                "the record's name needs a schema or a schema_id; or give the subject instead",
            ));
        }
    };
    name.ok_or_else(|| invalid("the schema has no name, message or title; give the subject"))
}
