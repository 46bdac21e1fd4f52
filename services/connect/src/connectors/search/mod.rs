//! Indexes records in Elasticsearch or OpenSearch through the bulk API.
//!
//! The index is the topic's name in lowercase. A document's ID is the record's key, or else its
//! topic, partition and offset. A document's external [`version`] identifies its record, so the
//! server rejects a repeated or delayed write, and [`conflict`] decides what that means. Upserts
//! have no version. A document that the server cannot parse or map is a bad record.

mod conflict;
mod version;

use super::{PluginDescription, render, tls_config};
use crate::data::{Data, Record, Type, Value, logical};
use crate::error::{Error, Result, describe};
use crate::settings::{Config, Kind, Setting, SettingError, fixed};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink, SinkRecord};
use async_trait::async_trait;
use bytes::Bytes;
use conflict::{Action, ConflictResolver};
use millrace_client::consumer::ConsumerRecord;
use millrace_client::uuid::Uuid;
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url, header};
use serde::Deserialize;
use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use version::Version;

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
        "behavior.on.version.conflict",
        Kind::Choice(&["fail", "ignore", "overwrite"]),
        "fail",
        "What a record does if its document is from a later record of another partition. \
         `overwrite` turns off the versions of documents with keys.",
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
/// Limits the requests for an action whose document other tasks keep changing.
const MAX_ATTEMPTS: usize = 8;
const MAX_ID_BYTES: usize = 512;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Counts the connections of all search sinks in the process, to rotate through their URLs.
static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);

/// One task of the Elasticsearch or OpenSearch sink. It uses one node until it reconnects.
pub struct SearchSink {
    config: Config,
    urls: Vec<Url>,
    connection: Option<(Client, Url)>,
    partitions: Partitions,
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
        config.forbid_unless(
            config.text("write.method") == "insert",
            &["behavior.on.version.conflict"],
            "write.method=insert",
        )?;
        Ok(SearchSink {
            config: config.clone(),
            urls,
            connection: None,
            partitions: Partitions::new(),
        })
    }

    fn uses_keys(&self) -> bool {
        !self.config.boolean("key.ignore")
    }

    fn batching(&self) -> Batching {
        Batching::immediate(self.config.number("batch.size"))
    }

    async fn open(&mut self, partitions: &Partitions) -> Result<Offsets> {
        self.partitions = partitions.clone();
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
        let (mut body, mut actions) = (Vec::new(), Vec::new());
        for range in batch.ranges {
            let topic_id = self
                .partitions
                .get(&range.partition)
                .copied()
                .unwrap_or_default();
            for item in batch.records_of(range) {
                let SinkRecord { record, origin } = item?;
                match self.append(&mut body, record, origin, topic_id) {
                    Ok(action) => actions.extend(action),
                    Err(reason) => batch.reject(origin, &reason)?,
                }
                if body.len() > MAX_REQUEST_BYTES {
                    let body = std::mem::take(&mut body).into();
                    self.apply(batch, body, std::mem::take(&mut actions))
                        .await?;
                }
            }
        }
        self.apply(batch, body.into(), actions).await
    }
}

impl SearchSink {
    /// Appends the action for a record, if it has one.
    fn append<'a>(
        &self,
        body: &mut Vec<u8>,
        record: Record,
        origin: &'a ConsumerRecord,
        topic_id: Uuid,
    ) -> Result<Option<Action<'a>>, String> {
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
        let is_upsert = has_key && self.config.text("write.method") == "upsert";
        let document = match (
            record.value.is_null(),
            self.config.text("behavior.on.null.values"),
        ) {
            (false, _) => Some(Self::to_document(record.value, is_upsert)?),
            (true, "delete") if has_key => None,
            (true, "ignore") => return Ok(None),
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
        // The update API has no external versions.
        let version = if !has_key {
            Some(version::of_only_record(topic_id, origin.timestamp_ms))
        } else if is_upsert || self.config.text("behavior.on.version.conflict") == "overwrite" {
            None
        } else {
            Some(Version::of(topic_id, origin.partition, origin.offset).0)
        };
        let (name, document) = match document {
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
        let mut action = Action {
            origin,
            topic_id,
            name,
            index: record.topic.to_lowercase(),
            id,
            is_id_key: has_key,
            version,
            document: 0..0,
        };
        action.write_header(body);
        let start = body.len();
        if let Some(document) = document {
            document.write_json(body);
            body.push(b'\n');
        }
        action.document = start..body.len();
        Ok(Some(action))
    }

    /// Converts a key to a document ID. Dates and times remain counts, as in the IDs that other
    /// vendors' sinks have written. Decimals are decoded, because their bytes lack the scale.
    fn to_id(&self, mut key: Data) -> Result<String, String> {
        let value = match &key.schema {
            Some(schema) if schema.kind != Type::Bytes => {
                logical::decimals_to_numbers(schema, &mut key.value).map(|()| key.value)
            }
            _ => render::decode(key),
        };
        match value.map_err(|error| format!("the key: {error}"))? {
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
    fn to_document(data: Data, is_upsert: bool) -> Result<Value, String> {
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
        if is_upsert && let Some(number) = render::find_number_beyond_double(&document) {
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

    /// Sends the actions in `first_body`, and then resends those whose version conflict requires
    /// it.
    async fn apply(
        &self,
        batch: &Batch<'_>,
        first_body: Bytes,
        mut actions: Vec<Action<'_>>,
    ) -> Result<()> {
        let keeps_later_document = self.config.text("behavior.on.version.conflict") == "ignore";
        let mut body = first_body.clone();
        for _ in 0..MAX_ATTEMPTS {
            if actions.is_empty() {
                return Ok(());
            }
            let results = self.send(body, actions.len()).await?;
            let mut resolver = ConflictResolver::new(batch, keeps_later_document);
            let (mut next_body, mut resent) = (Vec::new(), HashSet::new());
            for (mut action, result) in std::mem::take(&mut actions).into_iter().zip(results) {
                // A resent action must not replace what a later action of this request has written.
                let mut must_resend = result.error.is_none()
                    && !resent.is_empty()
                    && resent.contains(&(action.index.clone(), action.id.clone()));
                if let Some((own, current)) = check_result(batch, &action, result)? {
                    must_resend = resolver.resolve(&mut action, own, current).await?;
                }
                if must_resend {
                    resent.insert((action.index.clone(), action.id.clone()));
                    action.write_header(&mut next_body);
                    next_body.extend_from_slice(&first_body[action.document.clone()]);
                    actions.push(action);
                }
            }
            body = next_body.into();
        }
        actions.first().map_or(Ok(()), |action| {
            Err(Error::retriable(format!(
                "document {} keeps changing",
                action.id
            )))
        })
    }

    /// Sends a bulk request, and returns the result of each of its `count` actions.
    async fn send(&self, body: Bytes, count: usize) -> Result<Vec<ActionResult>> {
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
        let response = serde_json::from_slice::<BulkResponse>(&body).ok();
        let items = response.into_iter().flat_map(|response| response.items);
        Some(Vec::from_iter(items.flat_map(BTreeMap::into_values)))
            .filter(|results| results.len() == count)
            .ok_or_else(|| Error::fatal("the server's response is not that of the bulk API"))
    }
}

/// Handles an action's error. For a conflict, returns the action's version and the document's.
fn check_result(
    batch: &Batch<'_>,
    action: &Action<'_>,
    result: ActionResult,
) -> Result<Option<(u64, u64)>> {
    // Deleting a missing document is no error.
    let Some(error) = result.error else {
        return Ok(None);
    };
    match (StatusCode::from_u16(result.status), error["type"].as_str()) {
        (Ok(StatusCode::CONFLICT), _) if action.version.is_some() => {
            let current = conflict::current_version(&error).ok_or_else(|| {
                Error::fatal(format!(
                    "the conflict does not name the document's version: {error}"
                ))
            })?;
            Ok(action.version.zip(Some(current)))
        }
        (Ok(StatusCode::NOT_FOUND), Some("index_not_found_exception"))
            if action.name == "delete" =>
        {
            Ok(None)
        }
        (Ok(StatusCode::BAD_REQUEST), Some(kind))
            if kind.contains("pars")
                || kind.contains("mapper")
                || kind.contains("mapping")
                || kind == "illegal_argument_exception" =>
        {
            batch
                .reject(action.origin, &error.to_string())
                .map(|()| None)
        }
        _ => Err(failure(result.status, &error.to_string())),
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
