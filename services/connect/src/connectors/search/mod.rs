//! Indexes records in Elasticsearch or OpenSearch through the bulk API.
//!
//! The index is the topic's name in lowercase. A document's ID is the record's key, or else its
//! topic, partition and offset. A document's external [`version`] identifies its record, so the
//! server rejects a repeated or delayed write, and [`conflict`] decides what that means. Upserts
//! have no version. A document that the server cannot parse or map is a bad record.

mod action;
mod bulk;
mod conflict;
mod settings;
mod version;

use super::{PluginDescription, tls_config};
use crate::error::{Error, Result};
use crate::file_access::FileAccess;
use crate::settings::{Config, SettingError, fixed};
use crate::sink::{Batch, Batching, Offsets, Partitions, Sink, SinkRecord};
use async_trait::async_trait;
use bulk::{failure, unreachable};
use millrace_admin::http::client_builder;
use reqwest::{Client, StatusCode, Url};
use settings::SETTINGS;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// A request is sent when it exceeds this size.
const MAX_REQUEST_BYTES: usize = 5 << 20;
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

#[async_trait(?Send)]
impl Sink for SearchSink {
    fn describe() -> PluginDescription {
        PluginDescription {
            alias: Some("OpenSearchSink"),
            fixed: fixed::SEARCH,
            ..PluginDescription::new("dev.millrace.connect.ElasticsearchSinkConnector", SETTINGS)
        }
    }

    fn new(config: &Config, _files: &FileAccess) -> Result<SearchSink, SettingError> {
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
            let client = client_builder(&tls, REQUEST_TIMEOUT).build();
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
        let mut body = Vec::new();
        let mut actions = Vec::new();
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

#[cfg(test)]
mod tests {
    use super::*;
    use axum::response::Redirect;
    use axum::routing::get;

    /// `reqwest` would send the password to another host if that host redirects to itself.
    #[tokio::test]
    async fn redirect_is_an_error() {
        let router = axum::Router::new()
            .route("/", get(|| async { Redirect::temporary("/login") }))
            .route("/login", get(|| async { "a login page" }));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        tokio::spawn(async move { axum::serve(listener, router).await });

        let raw = [("connection.url".to_owned(), url)];
        let config = Config::parse(SETTINGS, &raw.into(), "").expect("valid");
        let mut sink = SearchSink::new(&config, &FileAccess::Unrestricted).expect("valid");
        sink.open(&Partitions::new()).await.expect("a client");

        let error = sink.check().await.expect_err("a redirect");
        assert!(error.to_string().contains("status 307"), "{error}");
    }
}
