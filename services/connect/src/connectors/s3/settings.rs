//! The settings of the S3 sink.

use crate::connectors::render::ON_EMBEDDED_SEPARATOR;
use crate::settings::{Kind, Setting};

pub const SETTINGS: &[Setting] = &[
    Setting::required(
        "s3.bucket.name",
        Kind::Text,
        "The bucket, which must exist.",
    ),
    Setting::optional(
        "s3.region",
        Kind::Text,
        "",
        "The bucket's region. Defaults to `AWS_REGION`, or else to us-east-1.",
    ),
    Setting::optional(
        "store.url",
        Kind::Text,
        "",
        "The URL of the server, unless it is Amazon's.",
    ),
    Setting::optional(
        "aws.access.key.id",
        Kind::Text,
        "",
        "Without a key, the environment or the pod's role provides one.",
    ),
    Setting::optional(
        "aws.secret.access.key",
        Kind::Password,
        "",
        "The secret of that key.",
    ),
    Setting::optional(
        "topics.dir",
        Kind::Text,
        "topics",
        "The prefix of all objects.",
    ),
    Setting::optional(
        "format.class",
        Kind::Text,
        "JsonFormat",
        "`JsonFormat` for JSON lines, or `ByteArrayFormat` for the values as they are.",
    ),
    Setting::optional(
        "format.bytearray.separator",
        Kind::Verbatim,
        "\n",
        "Follows each value in `ByteArrayFormat`. May have the escapes `\\n`, `\\r` and `\\t`.",
    ),
    Setting::optional(
        "format.bytearray.extension",
        Kind::Text,
        ".bin",
        "Ends the keys in `ByteArrayFormat`.",
    ),
    ON_EMBEDDED_SEPARATOR,
    Setting::optional(
        "json.logical.types",
        Kind::Choice(&["text", "encoded"]),
        "text",
        "Whether decimals and times are text, or base64 without a scale and counts since 1970.",
    ),
    Setting::optional(
        "s3.compression.type",
        Kind::Choice(&["none", "gzip", "zstd"]),
        "none",
        "The compression of each object.",
    ),
    Setting::optional(
        "partitioner.class",
        Kind::Text,
        "DefaultPartitioner",
        "`DefaultPartitioner` (by Kafka partition), `FieldPartitioner`, `TimeBasedPartitioner`, \
         `HourlyPartitioner` or `DailyPartitioner`.",
    ),
    Setting::optional(
        "partition.field.name",
        Kind::List,
        "",
        "The fields of the value for `FieldPartitioner`.",
    ),
    Setting::optional(
        "path.format",
        Kind::Text,
        "'year'=yyyy/'month'=MM/'day'=dd/'hour'=HH",
        "The directory for `TimeBasedPartitioner`.",
    ),
    Setting::optional(
        "partition.duration.ms",
        Kind::Number(-1, i64::MAX),
        "-1",
        "If positive, times are rounded down to a multiple of this.",
    ),
    Setting::optional(
        "timezone",
        Kind::Text,
        "UTC",
        "The time zone of the directories.",
    ),
    Setting::optional(
        "timestamp.extractor",
        Kind::Choice(&["Record", "RecordField"]),
        "Record",
        "Whether the time is the record's timestamp or a field.",
    ),
    Setting::optional(
        "timestamp.field",
        Kind::Text,
        "timestamp",
        "A field with a date, a timestamp, milliseconds since 1970, or ISO 8601 text.",
    ),
    Setting::optional(
        "flush.size",
        Kind::Number(1, 100_000_000),
        "100000",
        "The most records of a partition in one upload.",
    ),
    Setting::optional(
        "rotate.schedule.interval.ms",
        Kind::Number(-1, 86_400_000),
        "60000",
        "The longest that a record waits for its upload. -1 means a day.",
    ),
    Setting::optional(
        "behavior.on.overlap",
        Kind::Choice(&["fail", "duplicate"]),
        "fail",
        "Whether offsets that are already in `topics.dir` fail the task, or are stored again.",
    ),
    Setting::optional(
        "s3.buffer.bytes",
        Kind::Number(1 << 10, 1 << 32),
        "33554432",
        "A task uploads early when it holds this much.",
    ),
    Setting::optional(
        "behavior.on.null.values",
        Kind::Choice(&["ignore", "fail"]),
        "fail",
        "Whether a tombstone is skipped, or is a bad record.",
    ),
];
