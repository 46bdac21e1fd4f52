//! Fetches and registers schemas through Confluent's Schema Registry API. Nothing is cached here.

use crate::rest::{Method, RestClient, RestError, RestErrorKind};
use millrace_schema::{Dependency, Format, MAX_DEPENDENCIES, MAX_DEPENDENCY_BYTES};
use serde::Deserialize;
use serde_json::json;
use std::collections::HashSet;

/// Asks for references whose subjects name their context.
const QUALIFIED_REFERENCES: (&str, &str) = ("referenceFormat", "qualified");

/// A schema with all its direct and indirect references.
pub struct RegisteredSchema {
    pub id: i32,
    pub format: Format,
    pub text: String,
    pub dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaResponse {
    id: Option<i32>,
    schema: String,
    schema_type: Option<Format>,
    references: Option<Vec<Reference>>,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

#[derive(Deserialize)]
struct IdResponse {
    id: i32,
}

/// A client of a schema registry.
pub struct RegistryClient(pub RestClient);

impl RegistryClient {
    /// The subject selects the context if it has the id in one. Otherwise it has no effect.
    pub async fn by_id(&mut self, id: i32, subject: &str) -> Result<RegisteredSchema, RestError> {
        let query = [("subject", subject), QUALIFIED_REFERENCES];
        let response = self
            .0
            .get(&["schemas", "ids", &id.to_string()], &query)
            .await?;
        self.with_dependencies(id, response).await
    }

    pub async fn latest(&mut self, subject: &str) -> Result<RegisteredSchema, RestError> {
        let path = ["subjects", subject, "versions", "latest"];
        let response: SchemaResponse = self.0.get(&path, &[QUALIFIED_REFERENCES]).await?;
        let id = response
            .id
            .ok_or_else(|| RestErrorKind::Retriable.with("schema registry: no id"))?;
        self.with_dependencies(id, response).await
    }

    /// Returns the id of a schema in a subject, where it is added if `registers` is set.
    pub async fn find_id(
        &mut self,
        subject: &str,
        format: Format,
        text: &str,
        registers: bool,
    ) -> Result<i32, RestError> {
        let path = if registers {
            &["subjects", subject, "versions"][..]
        } else {
            &["subjects", subject]
        };
        let body = json!({"schemaType": format, "schema": text});
        let response: IdResponse = self.0.call(Method::POST, path, &[], Some(&body)).await?;
        Ok(response.id)
    }

    /// Fetches the references depth first, so that each follows those it refers to.
    async fn with_dependencies(
        &mut self,
        id: i32,
        mut root: SchemaResponse,
    ) -> Result<RegisteredSchema, RestError> {
        let mut dependencies = Vec::new();
        let mut seen = HashSet::new();
        let mut bytes = 0;
        let mut unfinished: Vec<(String, SchemaResponse)> = Vec::new();
        loop {
            let current = unfinished
                .last_mut()
                .map_or(&mut root, |(_, schema)| schema);
            match current.references.as_mut().and_then(Vec::pop) {
                Some(reference) if seen.insert(reference.name.clone()) => {
                    let version = reference.version.to_string();
                    let path = ["subjects", &reference.subject, "versions", &version];
                    // A reference stays valid after its version has been soft-deleted.
                    let query = [("deleted", "true"), QUALIFIED_REFERENCES];
                    let response: SchemaResponse = self.0.get(&path, &query).await?;
                    bytes += response.schema.len();
                    if seen.len() > MAX_DEPENDENCIES || bytes > MAX_DEPENDENCY_BYTES {
                        let message = format!("schema {id} has too many references");
                        return Err(RestErrorKind::BadSchema.with(message));
                    }
                    unfinished.push((reference.name, response));
                }
                Some(_) => {}
                None => match unfinished.pop() {
                    Some((name, SchemaResponse { schema: text, .. })) => {
                        dependencies.push(Dependency { name, text });
                    }
                    None => break,
                },
            }
        }

        Ok(RegisteredSchema {
            id,
            format: root.schema_type.unwrap_or_default(),
            text: root.schema,
            dependencies,
        })
    }
}
