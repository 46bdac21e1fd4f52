//! The settings of the search sink.

use crate::settings::{Kind, Setting};

pub const SETTINGS: &[Setting] = &[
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
