//! Indexes records in Elasticsearch or OpenSearch through the bulk API.
//!
//! The index is the topic's name in lowercase. A document's ID is the record's key, or else its
//! topic, partition and offset. With `write.method=insert`, the record's offset is the document's
//! external version, so the server ignores a repeated or delayed write. Upserts have no version. A
//! document that the server cannot parse or map is a bad record.

use super::{PluginDescription, render, tls_config};
use crate::data::{Data, Record, Value};
use crate::error::{Error, Result, describe};
use crate::settings::{Config, Kind, Setting, SettingError, fixed};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink, SinkRecord};
use async_trait::async_trait;
use millrace_client::consumer::ConsumerRecord;
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url, header};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const SETTINGS: &[Setting] = &[
    Setting::required(
        "connection.url",
        Kind::List,
        "The URLs of the nodes. Each reconnection uses the next one.",
    ),
    Setting::optional(
        "connection.username",
        Kind::Text,
        "",
        "The user for basic authentication.",
    ),
    Setting::optional(
        "connection.password",
        Kind::Password,
        "",
        "That user's password.",
    ),
    Setting::optional(
        "elastic.security.protocol",
        Kind::Choice(&["PLAINTEXT", "SSL"]),
        "PLAINTEXT",
        "`SSL` requires every URL to use HTTPS.",
    ),
    Setting::optional(
        "elastic.https.ssl.truststore.location",
        Kind::Text,
        "",
        "The CAs to trust, as a file or as PEM text. Defaults to the system's.",
    )
    .alias("ssl.truststore.location"),
    Setting::optional(
        "elastic.https.ssl.truststore.password",
        Kind::Password,
        "",
        "The password of that file.",
    )
    .alias("ssl.truststore.password"),
    Setting::optional(
        "key.ignore",
        Kind::Boolean,
        "false",
        "Whether the ID is `topic+partition+offset` even if the record has a key.",
    ),
    Setting::optional(
        "key.bytes.format",
        Kind::Choice(&["utf8", "base64"]),
        "utf8",
        "How a key of the type bytes becomes an ID.",
    ),
    Setting::optional(
        "write.method",
        Kind::Choice(&["insert", "upsert"]),
        "insert",
        "Whether a record replaces its document, or is merged into it.",
    )
    .alias("index.write.method"),
    Setting::optional(
        "behavior.on.null.values",
        Kind::Choice(&["delete", "ignore", "fail"]),
        "delete",
        "What a tombstone does.",
    ),
    Setting::optional(
        "batch.size",
        Kind::Number(1, 10_000),
        "2000",
        "The most records in a request.",
    ),
];

/// A request is sent when it exceeds this size.
const MAX_REQUEST_BYTES: usize = 5 << 20;
const MAX_ID_BYTES: usize = 512;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Counts the connections of all search sinks in the process, to rotate through their URLs.
static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);

/// One task of the Elasticsearch or OpenSearch sink. It uses one node until it reconnects.
pub struct SearchSink {
    config: Config,
    urls: Vec<Url>,
    connection: Option<(Client, Url)>,
}

#[derive(Deserialize)]
struct BulkResponse {
    /// The results in request order. Each map has one entry, whose key is the action's name.
    items: Vec<BTreeMap<String, ActionResult>>,
}

#[derive(Deserialize)]
struct ActionResult {
    status: u16,
    error: Option<serde_json::Value>,
}

#[async_trait(?Send)]
impl Sink for SearchSink {
    fn describe() -> PluginDescription {
        PluginDescription {
            alias: Some("OpenSearchSink"),
            fixed: fixed::SEARCH,
            ..PluginDescription::new("dev.millrace.connect.ElasticsearchSinkConnector", SETTINGS)
        }
    }

    fn new(config: &Config) -> Result<SearchSink, SettingError> {
        let urls = config.list("connection.url").into_iter().map(|url| {
            let url = Url::parse(&format!(
                "{}/_bulk?filter_path=items.*.status,items.*.error",
                url.trim_end_matches('/')
            ));
            url.ok().filter(|url| url.scheme().starts_with("http"))
        });
        let urls = urls
            .collect::<Option<Vec<_>>>()
            .filter(|urls| !urls.is_empty());
        let urls = urls.ok_or_else(|| {
            SettingError::new(
                "connection.url",
                "expected URLs such as http://localhost:9200",
            )
        })?;
        let truststore = "elastic.https.ssl.truststore.location";
        config.forbid_unless(
            urls.iter().all(|url| url.scheme() == "https"),
            &["elastic.security.protocol", truststore],
            "every URL in connection.url uses HTTPS",
        )?;
        config.forbid_without(truststore, "elastic.https.ssl.truststore.password")?;
        config.forbid_without("connection.username", "connection.password")?;
        Ok(SearchSink {
            config: config.clone(),
            urls,
            connection: None,
        })
    }

    fn batching(&self) -> Batching {
        Batching::immediate(self.config.number("batch.size"))
    }

    async fn open(&mut self, _: &Partitions) -> Result<Offsets> {
        if self.connection.is_none() {
            let truststore = |name: &str| {
                self.config
                    .optional(&format!("elastic.https.ssl.truststore.{name}"))
            };
            let tls = tls_config(truststore("location"), truststore("password"), true)?;
            let client = Client::builder()
                .tls_backend_preconfigured((*tls).clone())
                .timeout(REQUEST_TIMEOUT)
                .build();
            let url =
                self.urls[CONNECTIONS.fetch_add(1, Ordering::Relaxed) % self.urls.len()].clone();
            self.connection = Some((client.map_err(Error::fatal)?, url));
        }
        Ok(Offsets::new())
    }

    /// Requests the server's root. It is no error if a user who may only write is denied that, or
    /// if a reduced build of Elasticsearch has no handler for it.
    async fn check(&mut self) -> Result<()> {
        let (client, url) = self.connection.as_ref().expect("the sink is open");
        let root = url.join(".").map_err(Error::fatal)?;
        let response = self.execute(client.get(root)).await?;
        let status = response.status();
        let is_reached = match status {
            StatusCode::FORBIDDEN | StatusCode::METHOD_NOT_ALLOWED => true,
            // Only Elasticsearch's own 400 proves that the server was reached. A proxy in front of
            // it also answers 400, for example to a plain HTTP request on its TLS port.
            StatusCode::BAD_REQUEST => {
                let body = response.text().await.map_err(unreachable)?;
                body.contains("no handler found")
            }
            _ => status.is_success(),
        };
        if !is_reached {
            return Err(failure(
                status.as_u16(),
                status.canonical_reason().unwrap_or_default(),
            ));
        }
        Ok(())
    }

    async fn write(&mut self, batch: &Batch<'_>) -> Result<()> {
        let (mut body, mut origins) = (Vec::new(), Vec::new());
        for item in batch.records() {
            let SinkRecord { record, origin } = item?;
            match self.append(&mut body, record, origin) {
                Ok(true) => origins.push(origin),
                Ok(false) => {}
                Err(reason) => batch.reject(origin, &reason)?,
            }
            if body.len() > MAX_REQUEST_BYTES {
                self.send(
                    batch,
                    std::mem::take(&mut body),
                    std::mem::take(&mut origins),
                )
                .await?;
            }
        }
        self.send(batch, body, origins).await
    }
}

impl SearchSink {
    /// Appends the action for a record, and returns whether it has one.
    fn append(
        &self,
        body: &mut Vec<u8>,
        record: Record,
        origin: &ConsumerRecord,
    ) -> Result<bool, String> {
        let has_key = !record.key.is_null() && !self.config.boolean("key.ignore");
        let id = if has_key {
            self.to_id(record.key)?
        } else {
            format!("{}+{}+{}", origin.topic, origin.partition, origin.offset)
        };
        if id.is_empty() || id.len() > MAX_ID_BYTES {
            return Err(format!(
                "the key must have 1 to {MAX_ID_BYTES} bytes to be a document's ID"
            ));
        }
        let document = match (
            record.value.is_null(),
            self.config.text("behavior.on.null.values"),
        ) {
            (false, _) => Some(self.to_document(record.value)?),
            (true, "delete") if has_key => None,
            (true, "ignore") => return Ok(false),
            (true, behavior) => {
                let problem = match behavior {
                    "delete" => "a tombstone can delete a document only if the key is the ID",
                    _ => "the record has no value",
                };
                return Err(format!(
                    "{problem}; set behavior.on.null.values=ignore to skip tombstones"
                ));
            }
        };
        let mut target = json!({ "_index": record.topic.to_lowercase(), "_id": id });
        // The update API has no external versions.
        let is_upsert = self.config.text("write.method") == "upsert";
        if !is_upsert {
            (target["version"], target["version_type"]) = (origin.offset.into(), "external".into());
        }
        let (action, document) = match document {
            None => ("delete", None),
            Some(fields) if is_upsert => (
                "update",
                Some(Value::Object(vec![
                    ("doc".to_owned(), fields),
                    ("doc_as_upsert".to_owned(), Value::Boolean(true)),
                ])),
            ),
            document => ("index", document),
        };
        body.extend(format!("{}\n", json!({ action: target })).bytes());
        if let Some(document) = document {
            document.write_json(body);
            body.push(b'\n');
        }
        Ok(true)
    }

    fn to_id(&self, key: Data) -> Result<String, String> {
        match render::decode(key).map_err(|error| format!("the key: {error}"))? {
            Value::Bytes(bytes) if self.config.text("key.bytes.format") == "base64" => {
                Ok(render::to_base64(&bytes))
            }
            other => render::into_text(other).map_err(|_| {
                "the key is not UTF-8, which an ID must be; set key.bytes.format=base64".to_owned()
            }),
        }
    }

    /// Converts a value to a document. The value must be an object, or text or bytes that hold a
    /// JSON object.
    fn to_document(&self, data: Data) -> Result<Value, String> {
        let value = render::decode(data)?;
        let parsed = match &value {
            Value::Text(_) | Value::Bytes(_) => Value::from_json(&value.to_bytes()).ok(),
            _ => None,
        };
        let document = parsed.unwrap_or(value);
        if !matches!(document, Value::Object(_)) {
            return Err(format!(
                "a document must be an object, but the value is {}; wrap it with HoistField",
                document.type_name()
            ));
        }
        // The server stores an inserted document as it is sent, but parses one that it merges.
        if self.config.text("write.method") == "upsert"
            && let Some(number) = render::find_number_beyond_double(&document)
        {
            return Err(format!(
                "an upsert would round the number {number}; set write.method=insert, or send the \
                 number as a string"
            ));
        }
        Ok(document)
    }

    async fn execute(&self, mut request: RequestBuilder) -> Result<Response> {
        if let Some(user) = self.config.optional("connection.username") {
            request = request.basic_auth(user, self.config.optional("connection.password"));
        }
        request.send().await.map_err(unreachable)
    }

    async fn send(
        &self,
        batch: &Batch<'_>,
        body: Vec<u8>,
        origins: Vec<&ConsumerRecord>,
    ) -> Result<()> {
        if origins.is_empty() {
            return Ok(());
        }
        let (client, url) = self.connection.as_ref().expect("the sink is open");
        let request = client
            .post(url.clone())
            .header(header::CONTENT_TYPE, "application/x-ndjson")
            .body(body);
        let response = self.execute(request).await?;
        let status = response.status();
        let body = response.bytes().await.map_err(unreachable)?;
        if !status.is_success() {
            return Err(failure(
                status.as_u16(),
                &String::from_utf8_lossy(&body[..body.len().min(1000)]),
            ));
        }
        let response = serde_json::from_slice::<BulkResponse>(&body)
            .ok()
            .filter(|response| response.items.len() == origins.len());
        let items = response
            .ok_or_else(|| Error::fatal("the server's response is not that of the bulk API"))?
            .items;
        for (item, origin) in items.into_iter().zip(origins) {
            // Deleting a missing document is no error.
            let Some((
                action,
                ActionResult {
                    status,
                    error: Some(error),
                },
            )) = item.into_iter().next()
            else {
                continue;
            };
            match (StatusCode::from_u16(status), error["type"].as_str()) {
                // The same record or a later one has been written.
                (Ok(StatusCode::CONFLICT), _) if action != "update" => {}
                (Ok(StatusCode::NOT_FOUND), Some("index_not_found_exception"))
                    if action == "delete" => {}
                (Ok(StatusCode::BAD_REQUEST), Some(kind))
                    if kind.contains("pars")
                        || kind.contains("mapper")
                        || kind.contains("mapping")
                        || kind == "illegal_argument_exception" =>
                {
                    batch.reject(origin, &error.to_string())?;
                }
                _ => return Err(failure(status, &error.to_string())),
            }
        }
        Ok(())
    }
}

fn unreachable(error: reqwest::Error) -> Error {
    Error::retriable(describe(&error))
}

fn failure(status: u16, details: &str) -> Error {
    let message = format!("the server responded with status {status}: {details}");
    match StatusCode::from_u16(status) {
        Ok(StatusCode::REQUEST_TIMEOUT | StatusCode::CONFLICT | StatusCode::TOO_MANY_REQUESTS) => {
            Error::Retriable(message)
        }
        Ok(status) if status >= StatusCode::INTERNAL_SERVER_ERROR => Error::Retriable(message),
        _ => Error::Fatal(message),
    }
}
