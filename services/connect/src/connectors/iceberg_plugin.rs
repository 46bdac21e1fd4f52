//! The name and the settings of the Iceberg sink.
//!
//! The sink itself is behind the Cargo feature `iceberg`. Every build lists the plugin, so that a
//! user learns how to get it, and the reference of the settings does not depend on the build.

use super::{Plugin, PluginDescription, PluginKind};
use crate::file_access::FileAccess;
use crate::settings::{Config, Kind, Setting, SettingError, fixed};
use crate::sink::AnySink;

const DAY_MS: i64 = 86_400_000;

/// The names are those of Apache Iceberg's sink, where it has the setting.
const SETTINGS: &[Setting] = &[
    Setting::required(
        "iceberg.catalog.uri",
        Kind::Text,
        "The URL of the REST catalog, without `/v1`.",
    ),
    Setting::required(
        "iceberg.namespace",
        Kind::Text,
        "The namespace of the tables, with dots between its levels.",
    ),
    Setting::optional(
        "iceberg.catalog.warehouse",
        Kind::Text,
        "",
        "The warehouse, if the catalog has several.",
    ),
    Setting::optional(
        "iceberg.catalog.credential",
        Kind::Password,
        "",
        "The OAuth client, as `id:secret`.",
    ),
    Setting::optional(
        "iceberg.catalog.oauth2-server-uri",
        Kind::Text,
        "",
        "The OAuth token endpoint. Defaults to the catalog's `/v1/oauth/tokens`.",
    ),
    Setting::optional(
        "iceberg.catalog.scope",
        Kind::Text,
        "catalog",
        "The scope of the OAuth tokens.",
    ),
    Setting::optional(
        "iceberg.catalog.token",
        Kind::Password,
        "",
        "A bearer token for the catalog, instead of an OAuth client.",
    ),
    Setting::optional(
        "iceberg.catalog.rest.sigv4-enabled",
        Kind::Boolean,
        "false",
        "Whether requests to the catalog are signed with the AWS credentials.",
    ),
    Setting::optional(
        "iceberg.catalog.rest.signing-name",
        Kind::Text,
        "execute-api",
        "The AWS service in the signature, such as `glue` or `s3tables`.",
    ),
    Setting::optional(
        "iceberg.catalog.rest.signing-region",
        Kind::Text,
        "",
        "The region in the signature. Defaults to `iceberg.catalog.client.region`.",
    ),
    Setting::optional(
        "iceberg.catalog.header.X-Iceberg-Access-Delegation",
        Kind::Choice(&["vended-credentials"]),
        "",
        "Asks the catalog for the credentials of each table's storage.",
    ),
    Setting::optional(
        "iceberg.catalog.client.region",
        Kind::Text,
        "",
        "The region of the buckets. Defaults to the catalog's, `AWS_REGION` or us-east-1.",
    ),
    Setting::optional(
        "iceberg.catalog.s3.endpoint",
        Kind::Text,
        "",
        "The URL of the object store. Defaults to the catalog's, or else to Amazon's.",
    ),
    Setting::optional(
        "iceberg.catalog.s3.access-key-id",
        Kind::Text,
        "",
        "Without a key, the catalog, the environment or the pod's role provides one.",
    ),
    Setting::optional(
        "iceberg.catalog.s3.secret-access-key",
        Kind::Password,
        "",
        "The secret of that key.",
    ),
    Setting::optional(
        "iceberg.catalog.ssl.truststore.location",
        Kind::Text,
        "",
        "The CAs of the catalog, the token endpoint and `iceberg.catalog.s3.endpoint`, as a file \
         or as PEM text.",
    ),
    Setting::optional(
        "iceberg.catalog.ssl.truststore.password",
        Kind::Password,
        "",
        "The password of that file.",
    ),
    Setting::optional(
        "iceberg.tables.auto-create-enabled",
        Kind::Boolean,
        "true",
        "Whether the sink creates the namespace and the tables.",
    ),
    Setting::optional(
        "iceberg.tables.evolve-schema-enabled",
        Kind::Boolean,
        "true",
        "Whether the sink adds columns and widens their types. Creating tables needs this.",
    ),
    Setting::optional(
        "iceberg.control.commit.interval-ms",
        Kind::Number(100, DAY_MS),
        "300000",
        "The time between two commits of a task to a table.",
    ),
    Setting::optional(
        "iceberg.buffer.bytes",
        Kind::Number(1 << 10, 1 << 30),
        "67108864",
        "When a task holds this much, it writes the rows of its largest table to files.",
    ),
    Setting::optional(
        "iceberg.upkeep.enabled",
        Kind::Boolean,
        "true",
        "Whether the sink merges its manifests and expires its snapshots.",
    ),
    Setting::optional(
        "iceberg.snapshot.retention.ms",
        Kind::Number(0, 3650 * DAY_MS),
        "432000000",
        "The age at which the sink's snapshots expire, unless the table sets an age.",
    ),
];

const ADVANCED: &[&str] = &[
    "iceberg.catalog.oauth2-server-uri",
    "iceberg.catalog.scope",
    "iceberg.catalog.token",
    "iceberg.catalog.rest.sigv4-enabled",
    "iceberg.catalog.rest.signing-name",
    "iceberg.catalog.rest.signing-region",
    "iceberg.catalog.ssl.truststore.location",
    "iceberg.catalog.ssl.truststore.password",
    "iceberg.tables.auto-create-enabled",
    "iceberg.tables.evolve-schema-enabled",
    "iceberg.buffer.bytes",
    "iceberg.upkeep.enabled",
    "iceberg.snapshot.retention.ms",
];

pub fn plugin() -> Plugin {
    Plugin {
        description: PluginDescription {
            advanced: ADVANCED,
            fixed: fixed::ICEBERG,
            ..PluginDescription::new("dev.millrace.connect.IcebergSinkConnector", SETTINGS)
        },
        kind: PluginKind::Sink(new_sink),
    }
}

#[cfg(feature = "iceberg")]
fn new_sink(config: &Config, _files: &FileAccess) -> Result<AnySink, SettingError> {
    let sink = super::iceberg::IcebergSink::new(config)?;
    Ok(AnySink::Staged(Box::new(sink)))
}

#[cfg(not(feature = "iceberg"))]
fn new_sink(_config: &Config, _files: &FileAccess) -> Result<AnySink, SettingError> {
    Err(SettingError::new(
        "connector.class",
        "this build has no Iceberg sink; use a release, or build it with `cargo build --package \
         millrace-connect --features iceberg`",
    ))
}
