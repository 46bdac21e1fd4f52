//! The route that generates an example of a topic's keys or values from their latest schema.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Name, PathParams, Query};
use crate::records::encoding_budget;
use crate::registry::{RecordSchemas, Registry, require_default_context};
use axum::Json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExampleQuery {
    /// Generates a key instead of a value.
    key: Option<bool>,
    /// The full name of a Protobuf message. The default is the first message of the schema.
    message_type: Option<Name>,
}

#[derive(Serialize, JsonSchema)]
pub struct PayloadExample {
    /// JSON text.
    data: String,
    /// A rule of the schema, such as a pattern, that the example does not satisfy.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

pub async fn example(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ExampleQuery>,
) -> Result<Json<PayloadExample>> {
    let part = if query.key == Some(true) {
        "key"
    } else {
        "value"
    };
    let subject = format!("{}-{part}", path.text("topic"));
    require_default_context(&subject)?;
    let (id, _) = Registry::of(&caller)?
        .find_version(&caller, &subject, None)
        .await?;

    let budget = encoding_budget(None, 0);
    let schemas = RecordSchemas::new(&caller, &budget);
    let job = move || -> Result<PayloadExample> {
        let deleted = || ApiError::SchemaNotFound(format!("schema {id} is no longer available"));
        let schema = schemas.get(id).ok_or_else(deleted)??;
        let message_type = query.message_type.as_ref().map(|name| &*name.0);
        let example = schema
            .example(message_type, &budget)
            .map_err(|error| ApiError::invalid(subject, error))?;
        Ok(PayloadExample {
            data: example.json,
            problem: example.problem.map(|problem| problem.0),
        })
    };
    caller.work(job).await.map(Json)
}
