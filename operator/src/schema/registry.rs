//! The requests to a schema registry about the subject of one KafkaSchema.

use super::{Error, Interruption};
use crate::api::KafkaSchema;
use crate::api::schema::CompatibilityLevel;
use crate::clients::KafkaClients;
use crate::dependent::Outcome;
use crate::http::{self, Endpoint, JsonRequest, escape};
use crate::untrusted::{MAX_MESSAGE_BYTES, cut};
use axum::http::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub struct SubjectClient<'a> {
    pub clients: &'a KafkaClients,
    pub endpoint: Endpoint,
    pub schema: &'a KafkaSchema,
}

/// A version of a subject, and the ID of its schema.
#[derive(Deserialize)]
pub struct RegisteredVersion {
    pub id: i32,
    pub version: i32,
    /// The stored text, which normalization can make many times longer than the submitted one.
    pub schema: String,
}

#[derive(Deserialize)]
struct RegisterResponse {
    id: i32,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigResponse {
    compatibility_level: CompatibilityLevel,
}

impl SubjectClient<'_> {
    /// Returns whether the subject has any version. A soft-deleted one still decodes records.
    pub async fn exists(&self) -> Result<bool, http::Error> {
        let path = self.subject_path("/versions?deleted=true&limit=1");
        let versions: Option<Value> = optional(self.call(Method::GET, path, None).await)?;
        Ok(versions.is_some())
    }

    pub async fn latest_version(&self) -> Result<Option<i32>, http::Error> {
        let path = self.subject_path("/versions");
        let versions: Vec<i32> = self.call(Method::GET, path, None).await?;
        Ok(versions.into_iter().max())
    }

    /// Returns the version that has the spec's schema.
    pub async fn look_up(&self) -> Result<Option<RegisteredVersion>, http::Error> {
        optional(self.post_schema("").await)
    }

    /// Adds the spec's schema as a version, and returns the schema's ID.
    pub async fn register(&self) -> Result<i32, http::Error> {
        let response: RegisterResponse = self.post_schema("/versions").await?;
        Ok(response.id)
    }

    /// Returns the level of the subjects that have none of their own.
    pub async fn default_level(&self) -> Result<CompatibilityLevel, http::Error> {
        self.get_level("/config".to_owned()).await
    }

    pub async fn own_level(&self) -> Result<Option<CompatibilityLevel>, http::Error> {
        optional(self.get_level(self.config_path()).await)
    }

    /// Sets the subject's level. `None` removes the subject's own settings.
    pub async fn set_level(&self, level: Option<CompatibilityLevel>) -> Result<(), http::Error> {
        let method = level.map_or(Method::DELETE, |_| Method::PUT);
        let body = level.map(|level| json!({ "compatibility": level }));
        self.call::<Value>(method, self.config_path(), body).await?;
        Ok(())
    }

    async fn get_level(&self, path: String) -> Result<CompatibilityLevel, http::Error> {
        let config: ConfigResponse = self.call(Method::GET, path, None).await?;
        Ok(config.compatibility_level)
    }

    async fn post_schema<T: DeserializeOwned>(&self, suffix: &str) -> Result<T, http::Error> {
        let spec = &self.schema.spec;
        let body = json!({
            "schemaType": spec.schema_type,
            "schema": spec.schema,
            "references": spec.references,
        });
        self.call(Method::POST, self.subject_path(suffix), Some(body))
            .await
    }

    fn subject_path(&self, suffix: &str) -> String {
        format!("/subjects/{}{suffix}", escape(self.schema.subject()))
    }

    fn config_path(&self) -> String {
        format!("/config/{}", escape(self.schema.subject()))
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: String,
        body: Option<Value>,
    ) -> Result<T, http::Error> {
        let request = JsonRequest { method, path, body };
        let response = self.clients.registry_call(&self.endpoint, request).await?;
        serde_json::from_value(response)
            .map_err(|error| http::Error::Malformed(cut(&error.to_string(), MAX_MESSAGE_BYTES)))
    }
}

/// Turns 404 into `None`. During an outage, the registry responds with 503 instead.
fn optional<T>(result: Result<T, http::Error>) -> Result<Option<T>, http::Error> {
    match result {
        Err(http::Error::Status { status: 404, .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// The registry's rejections go to the status, and all other errors are retried.
impl From<http::Error> for Interruption {
    fn from(error: http::Error) -> Interruption {
        let (reason, body) = match error {
            http::Error::Status { status: 409, body } => ("Incompatible", body),
            http::Error::Status {
                status: 400 | 403 | 413 | 422,
                body,
            } => ("RejectedByRegistry", body),
            error => return Error::Registry(error).into(),
        };

        // A long body has been cut, and is no longer valid JSON.
        let parsed: Value = serde_json::from_str(&body).unwrap_or_default();
        Outcome::rejected(reason, parsed["message"].as_str().unwrap_or(&body)).into()
    }
}
