//! A client of the Iceberg REST catalog protocol, for the tables of one namespace.
//!
//! The `iceberg` crate's transactions reload a table after a conflict, and append to whatever they
//! find. A replaced task would then commit its records again, so this client sends exactly the
//! commit that it is given. After the first request, every error is retriable: permissions and
//! namespaces can be repaired without restarting a task.

use super::auth::Authenticator;
use crate::error::{Error, Result, describe};
use crate::settings::Config;
use crate::task::MAX_REASON_CHARS;
use bytes::Bytes;
use iceberg::{TableRequirement, TableUpdate};
use millrace_admin::http::read_response;
use object_store::client::HttpRequest;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{CONTENT_TYPE, HeaderValue};
use reqwest::{Client, Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Value as Json, json};
use std::collections::HashMap;
use std::time::Duration;

/// A response holds all metadata of a table. AWS Glue limits that to 20 MB.
const MAX_RESPONSE_BYTES: usize = 32 << 20;
const LOAD_RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(2)];
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');
const DELEGATION: &str = "iceberg.catalog.header.X-Iceberg-Access-Delegation";

pub type Properties = HashMap<String, String>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct CatalogConfig {
    defaults: Properties,
    overrides: Properties,
}

/// The catalog's response to loading a table.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LoadTableResult {
    pub metadata: Box<RawValue>,
    pub config: Option<Properties>,
    pub storage_credentials: Option<Vec<StorageCredential>>,
}

/// Credentials that the catalog has issued for the locations that start with `prefix`.
#[derive(Clone, Deserialize)]
pub struct StorageCredential {
    pub prefix: String,
    pub config: Properties,
}

/// The definite result of a commit. After an error, the commit may or may not have been applied.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum CommitOutcome {
    Applied,
    /// A requirement has failed, or the table is gone.
    Conflict,
}

struct Response {
    status: StatusCode,
    body: Vec<u8>,
}

pub struct Catalog {
    http: Client,
    authenticator: Authenticator,
    wants_credentials: bool,
    /// The URL that all paths follow, including the catalog's prefix.
    base_url: String,
    namespace: Vec<String>,
    /// The client settings that the catalog provides.
    pub properties: Properties,
}

impl Catalog {
    /// Fetches the catalog's configuration. Fails for good if the catalog refuses the credentials.
    pub async fn connect(
        config: &Config,
        http: Client,
        authenticator: Authenticator,
    ) -> Result<Catalog> {
        let url = config.text("iceberg.catalog.uri").trim_end_matches('/');
        let levels = config.text("iceberg.namespace").split('.');
        let mut catalog = Catalog {
            http,
            authenticator,
            wants_credentials: config.optional(DELEGATION).is_some(),
            base_url: format!("{url}/v1"),
            namespace: levels.map(str::to_owned).collect(),
            properties: Properties::new(),
        };

        let path = match config.optional("iceberg.catalog.warehouse") {
            Some(warehouse) => format!("config?warehouse={}", encode(warehouse)),
            None => "config".to_owned(),
        };
        let response = catalog.send(Method::GET, &path, Bytes::new()).await?;
        if matches!(
            response.status,
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN
        ) {
            return Err(Error::fatal(response.failure()));
        }
        let provided: CatalogConfig = response.parse()?;
        catalog.properties = provided.defaults;
        catalog.properties.extend(provided.overrides);

        // The prefix is already encoded, and may have several segments.
        let prefix = catalog
            .properties
            .get("prefix")
            .map(|prefix| prefix.trim_matches('/'));
        if let Some(prefix) = prefix.filter(|prefix| !prefix.is_empty()) {
            catalog.base_url = format!("{}/{prefix}", catalog.base_url);
        }
        Ok(catalog)
    }

    /// Returns `None` if the table or its namespace does not exist.
    pub async fn load_table(&self, name: &str) -> Result<Option<LoadTableResult>> {
        let path = format!("{}/{}", self.tables_path(), encode(name));
        let mut response = self.call(Method::GET, &path, None).await?;

        // An error would discard the rows of a whole commit interval.
        for delay in LOAD_RETRY_DELAYS {
            let status = response.status;
            if status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error() {
                tokio::time::sleep(delay).await;
                response = self.call(Method::GET, &path, None).await?;
            }
        }

        if response.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        response.parse().map(Some)
    }

    /// Creates a table and its namespace, unless they exist.
    pub async fn create_table(&self, request: &Json) -> Result<()> {
        let path = self.tables_path();
        let mut response = self.call(Method::POST, &path, Some(request)).await?;
        if response.status == StatusCode::NOT_FOUND {
            for depth in 1..=self.namespace.len() {
                let namespace = json!({"namespace": self.namespace[..depth], "properties": {}});
                let created = self.call(Method::POST, "namespaces", Some(&namespace));
                created.await?.outcome()?;
            }
            response = self.call(Method::POST, &path, Some(request)).await?;
        }
        response.outcome().map(drop)
    }

    pub async fn commit(
        &self,
        name: &str,
        requirements: &[TableRequirement],
        updates: &[TableUpdate],
    ) -> Result<CommitOutcome> {
        let path = format!("{}/{}", self.tables_path(), encode(name));
        let request = json!({
            "identifier": {"namespace": self.namespace, "name": name},
            "requirements": requirements,
            "updates": updates,
        });
        let response = self.call(Method::POST, &path, Some(&request)).await?;
        if response.status == StatusCode::NOT_FOUND {
            return Ok(CommitOutcome::Conflict);
        }
        response.outcome()
    }

    fn tables_path(&self) -> String {
        let separator = self.properties.get("namespace-separator");
        let levels = Vec::from_iter(self.namespace.iter().map(|level| encode(level)));
        let namespace = levels.join(separator.map_or("%1F", String::as_str));
        format!("namespaces/{namespace}/tables")
    }

    /// Sends a request, and repeats it once with a new token if the catalog refuses the old one.
    async fn call(&self, method: Method, path: &str, body: Option<&Json>) -> Result<Response> {
        let body = Bytes::from(body.map(Json::to_string).unwrap_or_default());
        let attempts = async {
            let response = self.send(method.clone(), path, body.clone()).await?;
            if response.status == StatusCode::UNAUTHORIZED && self.authenticator.discard_token()? {
                return self.send(method, path, body).await;
            }
            Ok(response)
        };
        attempts.await.map_err(Error::retriable)
    }

    async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<Response> {
        let url = format!("{}/{path}", self.base_url);
        let mut request = HttpRequest::new(body.clone().into());
        *request.method_mut() = method.clone();
        *request.uri_mut() = url
            .parse()
            .map_err(|error| Error::fatal(format!("the catalog's URL is invalid: {error}")))?;

        let headers = request.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if self.wants_credentials {
            let value = HeaderValue::from_static("vended-credentials");
            headers.insert("x-iceberg-access-delegation", value);
        }
        self.authenticator.authorize(&mut request).await?;

        let headers = std::mem::take(request.headers_mut());
        let sent = self.http.request(method, url).headers(headers).body(body);
        let response = sent.send().await.map_err(no_response)?;
        let status = response.status();
        let body = read_response(response, MAX_RESPONSE_BYTES)
            .await
            .map_err(no_response)?;
        Ok(Response { status, body })
    }
}

impl Response {
    fn parse<T: DeserializeOwned>(&self) -> Result<T> {
        if !self.status.is_success() {
            return Err(self.failure());
        }
        serde_json::from_slice(&self.body).map_err(|error| {
            Error::retriable(format!("the catalog sent an invalid response: {error}"))
        })
    }

    fn outcome(&self) -> Result<CommitOutcome> {
        match self.status {
            StatusCode::CONFLICT => Ok(CommitOutcome::Conflict),
            status if status.is_success() => Ok(CommitOutcome::Applied),
            _ => Err(self.failure()),
        }
    }

    /// Quotes only the protocol's own message, because the URL may lead to any other server.
    fn failure(&self) -> Error {
        let body: Json = serde_json::from_slice(&self.body).unwrap_or_default();
        let message = body["error"]["message"]
            .as_str()
            .unwrap_or("no explanation");
        let status = self.status;
        Error::retriable(format!(
            "the catalog answered {status}: {message:.MAX_REASON_CHARS$}"
        ))
    }
}

fn no_response(error: impl std::error::Error + 'static) -> Error {
    Error::retriable(format!(
        "no response from the catalog: {}",
        describe(&error)
    ))
}

fn encode(segment: &str) -> String {
    utf8_percent_encode(segment, RESERVED).to_string()
}
