//! The requests that an import sends to a registry, and the versions that they return.
//!
//! A *context* is written as the prefix of its subjects, such as `:.test:`. The default context is
//! the empty string.

use super::{IMPORT_MODE, ImportError, Result, WRITABLE_MODE};
use millrace_admin::rest::{Method, RestClient};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt;

pub const COPIED_FIELDS: [&str; 4] = ["version", "schema", "schemaType", "references"];
pub const WITH_DELETED: Query<'static> = &[("deleted", "true")];
pub const WITH_INHERITED: Query<'static> = &[("defaultToGlobal", "true")];

const NOT_FOUND_STATUS: u16 = 404;
const INVALID_SCHEMA_CODE: u32 = 42201;

type Query<'a> = &'a [(&'a str, &'a str)];
pub type Fields = Map<String, Value>;
pub type Versions = BTreeMap<VersionKey, Schema>;
/// The highest ID ever assigned in each context, or `None` if the registry does not report it.
pub type MaxIds = BTreeMap<String, Option<i32>>;

/// Identifies one version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct VersionKey {
    pub subject: String,
    pub version: i32,
}

impl VersionKey {
    pub fn context(&self) -> &str {
        context_of(&self.subject)
    }

    /// Returns the option that leaves this version out, quoted for a shell.
    pub fn skip_option(&self) -> String {
        let name = format!("{}:{}", self.subject, self.version);
        let is_plain = |letter: char| letter.is_alphanumeric() || "._-:/".contains(letter);
        if name.chars().all(is_plain) {
            return format!("--skip {name}");
        }
        format!("--skip '{}'", name.replace('\'', r"'\''"))
    }
}

impl fmt::Display for VersionKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "version {} of {}", self.version, self.subject)
    }
}

/// The content of a version, including the fields that Millrace does not know.
#[derive(Deserialize)]
pub struct Schema {
    pub id: i32,
    #[serde(flatten)]
    pub fields: Fields,
}

impl Schema {
    /// Returns the body of the request that imports this version.
    pub fn body(&self) -> Value {
        let mut body = self.fields.clone();
        body.retain(|name, _| COPIED_FIELDS.contains(&name.as_str()));
        body.insert("id".to_owned(), self.id.into());
        body.into()
    }
}

pub fn context_of(subject: &str) -> &str {
    let qualified = subject.strip_prefix(":.");
    match qualified.and_then(|rest| rest.split_once(':')) {
        Some((_, name)) => &subject[..subject.len() - name.len()],
        None => "",
    }
}

pub fn context_name(context: &str) -> &str {
    if context.is_empty() {
        return "the default context";
    }
    context
}

/// Returns the path of the `config` or the `mode` of a subject or a context.
pub fn settings_path<'a>(kind: &'a str, owner: &'a str) -> Vec<&'a str> {
    if owner.is_empty() {
        return vec![kind];
    }
    vec![kind, owner]
}

pub fn display_path(path: &[&str]) -> String {
    format!("/{}", path.join("/"))
}

/// Converts the response for a resource or a route that does not exist to `None`.
pub fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(ImportError::Request { cause, .. }) if cause.status == Some(NOT_FOUND_STATUS) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

impl ImportError {
    pub(super) fn is_invalid_schema(&self) -> bool {
        matches!(self, Self::Request { cause, .. } if cause.code == Some(INVALID_SCHEMA_CODE))
    }
}

/// One of the two registries. All requests go to its first URL, so that reads see earlier writes.
pub struct Registry {
    side: &'static str,
    client: RestClient,
}

impl Registry {
    pub fn new(side: &'static str, client: RestClient) -> Registry {
        Registry { side, client }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        query: Query<'_>,
        body: Option<&Value>,
    ) -> Result<T> {
        let request = format!("{method} {} on the {}", display_path(path), self.side);
        match self.client.send(method, path, query, body).await {
            Ok(response) => serde_json::from_slice(&response).map_err(|error| {
                ImportError::Refused(format!("unexpected response to {request}: {error}"))
            }),
            Err(mut cause) => {
                if let Some(code) = cause.code {
                    cause.message += &format!(" (error code {code})");
                }
                Err(ImportError::Request { request, cause })
            }
        }
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &[&str], query: Query<'_>) -> Result<T> {
        self.call(Method::GET, path, query, None).await
    }

    pub async fn change(
        &self,
        method: Method,
        path: &[&str],
        query: Query<'_>,
        body: Option<&Value>,
    ) -> Result<Value> {
        self.call(method, path, query, body).await
    }

    pub async fn register(&self, subject: &str, body: &Value) -> Result<Value> {
        let path = ["subjects", subject, "versions"];
        self.change(Method::POST, &path, &[], Some(body)).await
    }

    /// Returns whether a subject has the schema in `body`, possibly with a different text.
    pub async fn contains(&self, subject: &str, body: &Value) -> Result<bool> {
        let path = ["subjects", subject];
        let found = self.call::<Value>(Method::POST, &path, WITH_DELETED, Some(body));
        match optional(found.await) {
            Err(error) if error.is_invalid_schema() => Ok(false),
            found => Ok(found?.is_some()),
        }
    }

    /// Lists all versions, and whether each is soft-deleted.
    pub async fn list_versions(&self) -> Result<BTreeMap<VersionKey, bool>> {
        let mut is_deleted = BTreeMap::new();
        for subject in self.get::<Vec<String>>(&["subjects"], WITH_DELETED).await? {
            let path = ["subjects", &subject, "versions"];
            let active: Vec<i32> = optional(self.get(&path, &[]).await)?.unwrap_or_default();
            for version in self.get::<Vec<i32>>(&path, WITH_DELETED).await? {
                let subject = subject.clone();
                is_deleted.insert(VersionKey { subject, version }, !active.contains(&version));
            }
        }
        Ok(is_deleted)
    }

    pub async fn read_versions(&self, keys: impl Iterator<Item = &VersionKey>) -> Result<Versions> {
        let mut versions = Versions::new();
        for key in keys {
            let version = key.version.to_string();
            let path = ["subjects", &key.subject, "versions", &version];
            versions.insert(key.clone(), self.get(&path, WITH_DELETED).await?);
        }
        Ok(versions)
    }

    /// Returns the schema with this ID, and the context's highest ID in its field `maxId`.
    pub async fn by_id(&self, context: &str, id: i32) -> Result<Option<Value>> {
        let mut query = vec![("fetchMaxId", "true")];
        if !context.is_empty() {
            query.push(("subject", context));
        }
        optional(self.get(&["schemas", "ids", &id.to_string()], &query).await)
    }

    /// The API reports a context's highest ID only together with a schema of that context.
    pub async fn max_ids(&self, known_ids: &BTreeMap<&str, i32>) -> Result<MaxIds> {
        let mut max_ids = MaxIds::new();
        for (&context, &id) in known_ids {
            let schema = self.by_id(context, id).await?.unwrap_or_default();
            max_ids.insert(context.to_owned(), i32::deserialize(&schema["maxId"]).ok());
        }
        Ok(max_ids)
    }

    pub async fn mode(&self, context: &str) -> Result<String> {
        let path = settings_path("mode", context);
        let response: Value = self.get(&path, WITH_INHERITED).await?;
        Ok(response["mode"].as_str().unwrap_or("unknown").to_owned())
    }

    pub async fn enter_import_mode(&self, context: &str, force: bool) -> Result<Value> {
        let path = settings_path("mode", context);
        let query = [("force", if force { "true" } else { "false" })];
        let body = json!({"mode": IMPORT_MODE});
        self.change(Method::PUT, &path, &query, Some(&body)).await
    }

    pub async fn leave_import_mode(&self, context: &str) -> Result<Value> {
        let path = settings_path("mode", context);
        if !context.is_empty() {
            return self.change(Method::DELETE, &path, &[], None).await;
        }
        let body = json!({"mode": WRITABLE_MODE});
        self.change(Method::PUT, &path, &[], Some(&body)).await
    }
}
