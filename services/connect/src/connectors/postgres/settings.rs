//! The settings of the PostgreSQL sink.

use crate::settings::{Kind, Setting};

pub const SETTINGS: &[Setting] = &[
    Setting::required(
        "connection.url",
        Kind::Text,
        "`jdbc:postgresql://HOST:PORT/DATABASE`, with `sslmode`, `sslrootcert` and \
         `currentSchema` as options.",
    ),
    Setting::optional(
        "connection.user",
        Kind::Text,
        "",
        "The user, instead of one in the URL.",
    )
    .alias("connection.username"),
    Setting::optional(
        "connection.password",
        Kind::Password,
        "",
        "That user's password.",
    ),
    Setting::optional(
        "ssl.truststore.location",
        Kind::Text,
        "",
        "The CAs to trust, as a file or as PEM text, instead of `sslrootcert`.",
    ),
    Setting::optional(
        "table.name.format",
        Kind::Text,
        "${topic}",
        "The table, optionally after its schema and a dot. Dots in the topic become underscores.",
    )
    .alias("collection.name.format"),
    Setting::optional(
        "insert.mode",
        Kind::Choice(&["insert", "upsert"]),
        "insert",
        "Whether a record may replace the row with the same primary key.",
    ),
    Setting::optional(
        "pk.mode",
        Kind::Choice(&["none", "record_key", "record_value", "kafka"]),
        "none",
        "Where the primary key comes from.",
    )
    .alias("primary.key.mode"),
    Setting::optional(
        "pk.fields",
        Kind::List,
        "",
        "The fields of the primary key. Defaults to all fields of the record's key.",
    )
    .alias("primary.key.fields"),
    Setting::optional(
        "pk.is.source.key",
        Kind::Boolean,
        "false",
        "Declares that the primary key identifies the rows of the source, even if it differs from \
         the record's key. A placeholder may then keep the stored value.",
    ),
    Setting::optional(
        "delete.enabled",
        Kind::Boolean,
        "",
        "Whether tombstones and Debezium's delete events delete rows, or are ignored. If it is not \
         set, they stop a task that upserts.",
    ),
    Setting::optional(
        "truncate.enabled",
        Kind::Boolean,
        "",
        "Whether Debezium's truncate events empty the table, or are ignored. If it is not set, \
         they stop a task that upserts.",
    ),
    Setting::optional(
        "allow.unordered.truncate",
        Kind::Boolean,
        "false",
        "Whether to truncate a table that several partitions write to, which can remove newer \
         rows and keep older ones.",
    ),
    Setting::optional(
        "allow.rounding",
        Kind::Boolean,
        "false",
        "Whether PostgreSQL may round or cut a value to fit its column. Otherwise the record is \
         bad.",
    ),
    Setting::optional(
        "allow.incomplete.updates",
        Kind::Boolean,
        "false",
        "Whether to continue at a placeholder whose value is unknown. A missing row or value then \
         stays missing, and a stored value that may belong to another row becomes NULL.",
    ),
    Setting::optional(
        "unavailable.value.placeholder",
        Kind::Text,
        super::placeholder::DEFAULT,
        "Debezium's setting of the same name: its substitute for an unchanged TOAST value.",
    ),
    Setting::optional(
        "fields.whitelist",
        Kind::List,
        "",
        "The only fields of the value to write.",
    )
    .alias("field.include.list"),
    Setting::optional(
        "auto.create",
        Kind::Boolean,
        "true",
        "Whether missing tables are created.",
    ),
    Setting::optional(
        "auto.evolve",
        Kind::Boolean,
        "true",
        "Whether missing columns are added.",
    ),
    Setting::optional(
        "schema.evolution",
        Kind::Choice(&["basic", "none"]),
        "basic",
        "`none` turns off both of the above.",
    ),
    Setting::optional(
        "backfill.mode",
        Kind::Choice(&["inferred", "confirmed", "lenient"]),
        "inferred",
        "`confirmed` stops at a new column of a table with rows, unless the old row of an update \
         confirms the field's default. `lenient` never stops, and leaves unknown values `NULL`.",
    ),
    Setting::optional(
        "batch.size",
        Kind::Number(1, 10_000),
        "5000",
        "The most records in a transaction.",
    ),
];
