//! The parts of a request that all routes share: its context, and its unsupported fields.
//!
//! A field or parameter that the registry does not implement is rejected by name, because dropping
//! it could, for example, disable the encryption of a field unnoticed. Clients send null, false or
//! an empty value for the features that they do not use, and those values are accepted.

use crate::error::{ApiError, Result};
use crate::http::{Input, PathParams};
use axum::extract::{FromRequestParts, MatchedPath};
use axum::http::Method;
use axum::http::request::Parts;
use millrace_registry::model::{VersionRef, context};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The query parameters that every route accepts, because franz-go repeats a call's parameters in
/// each request that the call makes. Those that select by name are in [`RegistryPath::accepts`].
const PARAMETERS: &[&str] = &[
    // There are no aliases, so a list always includes all of them.
    "aliases",
    "defaultToGlobal",
    "deleted",
    "deletedOnly",
    "deleted_only",
    "fetchMaxId",
    "force",
    "format",
    "latestOnly",
    "limit",
    "normalize",
    "offset",
    "permanent",
    "referenceFormat",
    "reference_format",
    // A verdict always includes its reasons.
    "verbose",
];

/// The placeholders in a request's path. Extracting it also rejects unsupported query parameters.
pub struct RegistryPath {
    params: PathParams,
    /// The context of a path below `/contexts/{context}`.
    pub named_context: Option<String>,
}

impl RegistryPath {
    pub fn context(&self) -> &str {
        self.named_context.as_deref().unwrap_or(context::DEFAULT)
    }

    /// Returns the stored name of the path's subject or, without one, of its context's settings.
    pub fn subject(&self) -> String {
        context::qualify(self.context(), self.params.text("subject"))
    }

    pub fn has_subject(&self) -> bool {
        self.params.optional("subject").is_some()
    }

    pub fn version(&self) -> Result<Option<VersionRef>> {
        let version = self.params.optional("version");
        Ok(version.map(VersionRef::parse).transpose()?)
    }

    pub fn id(&self) -> Result<i32> {
        self.params.number("id")
    }

    /// Whether a query parameter is acceptable. One that selects by name must be read by the route,
    /// or agree with the path. Otherwise the request would cover more than its sender means.
    fn accepts(&self, parts: &Parts, name: &str, value: &str) -> bool {
        let route = parts
            .extensions
            .get::<MatchedPath>()
            .map_or("", MatchedPath::as_str);
        let is_read = [Method::GET, Method::HEAD].contains(&parts.method);
        let reads = |ends: &[&str]| is_read && ends.iter().any(|end| route.ends_with(end));
        let lists_subjects = || reads(&["/subjects", "/schemas", "/{id}/versions"]);
        let own = self.subject();
        let named = context::qualify(self.context(), value);
        match name {
            _ if value.is_empty() => true,
            "subject" if self.has_subject() => {
                named == own || named == context::qualify(context::of(&own), "")
            }
            "subject" => route.contains("/schemas/ids/"),
            "subjectPrefix" if self.has_subject() => own.starts_with(&named),
            "subjectPrefix" => lists_subjects(),
            "contextPrefix" => reads(&["/contexts"]),
            "owner" => lists_subjects() || reads(&["/versions", "/referencedby"]),
            _ => PARAMETERS.contains(&name) || value.eq_ignore_ascii_case("false"),
        }
    }
}

impl Input for RegistryPath {}

impl<S: Send + Sync> FromRequestParts<S> for RegistryPath {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<RegistryPath> {
        let params = PathParams::from_request_parts(parts, state).await?;
        // Clients write `test`, `.test` or `:.test:`.
        let named_context = params.optional("context").map(|text| {
            let name = text.trim_matches(':');
            format!(".{}", name.trim_prefix('.'))
        });
        if let Some(name) = &named_context {
            context::check_context(name)?;
        }
        let path = RegistryPath {
            params,
            named_context,
        };
        let query = parts.uri.query().unwrap_or_default();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            if !path.accepts(parts, &name, &value) {
                return Err(ApiError::invalid(
                    name,
                    "this parameter is not supported here",
                ));
            }
        }
        Ok(path)
    }
}

/// The fields of a body that its type does not declare.
#[derive(Default, Deserialize)]
#[serde(transparent)]
pub struct OtherFields(BTreeMap<String, Value>);

impl OtherFields {
    /// Fails with the given kind of error unless all fields are unused.
    pub fn reject(&self, error: fn(String) -> ApiError) -> Result<()> {
        match self.0.iter().find(|(_, value)| !is_unused(value)) {
            Some((name, _)) => Err(error(format!("{name:.100}: this field is not supported"))),
            None => Ok(()),
        }
    }
}

fn is_unused(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Bool(true) | Value::Number(_) => false,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.values().all(is_unused),
    }
}
