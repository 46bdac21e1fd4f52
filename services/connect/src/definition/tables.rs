//! The settings that all connectors, all sinks and all sources have.

use crate::settings::{Kind, Setting};

const REPLICATION_FACTOR: Kind = Kind::CountOrDefault(i16::MAX as i64);

pub const COMMON_SETTINGS: &[Setting] = &[
    Setting::required("name", Kind::Text, "The connector's name."),
    Setting::required("connector.class", Kind::Text, "The kind of connector."),
    Setting::optional(
        "tasks.max",
        Kind::Number(1, 64),
        "1",
        "The number of tasks in each worker. Each is a thread.",
    ),
    Setting::optional(
        "key.converter",
        Kind::Text,
        "",
        "`JsonConverter`, `StringConverter`, `ByteArrayConverter`, `AvroConverter`, \
         `ProtobufConverter` or `JsonSchemaConverter`. Defaults to the worker's.",
    ),
    Setting::optional("value.converter", Kind::Text, "", "The same for values."),
    Setting::optional(
        "transforms",
        Kind::List,
        "",
        "The aliases of the transforms, in the order in which they apply.",
    ),
    Setting::optional(
        "predicates",
        Kind::List,
        "",
        "The aliases of the predicates.",
    ),
    Setting::optional(
        "errors.tolerance",
        Kind::Choice(&["none", "all"]),
        "none",
        "Whether a bad record fails the task, or is skipped and counted.",
    ),
    Setting::optional(
        "errors.log.enable",
        Kind::Choice(&["true"]),
        "",
        "Logs every skipped record, instead of a task's first 100 and then every thousandth.",
    ),
];

pub const SINK_SETTINGS: &[Setting] = &[
    Setting::optional("topics", Kind::List, "", "The topics to read."),
    Setting::optional(
        "topics.regex",
        Kind::Text,
        "",
        "A pattern for the topics to read, instead of `topics`.",
    ),
    Setting::optional(
        "behavior.on.offset.out.of.range",
        Kind::Choice(&["fail", "reset"]),
        "fail",
        "Whether the task fails or applies `auto.offset.reset` if its next offset does not exist, \
         as when retention has deleted unread records.",
    ),
    Setting::optional(
        "errors.deadletterqueue.topic.name",
        Kind::Text,
        "",
        "The topic for skipped records, created if necessary. Needs `errors.tolerance=all`.",
    ),
    Setting::optional(
        "errors.deadletterqueue.topic.replication.factor",
        REPLICATION_FACTOR,
        "-1",
        "The replication factor with which it is created. -1 means the brokers' default.",
    ),
    Setting::optional(
        "errors.deadletterqueue.context.headers.enable",
        Kind::Boolean,
        "true",
        "Whether their headers give the origin and the reason.",
    ),
];

pub const SOURCE_SETTINGS: &[Setting] = &[
    Setting::optional(
        "topic.creation.default.partitions",
        Kind::CountOrDefault(i32::MAX as i64),
        "-1",
        "The partitions of a topic that the source creates. -1 means the brokers' default.",
    ),
    Setting::optional(
        "topic.creation.default.replication.factor",
        REPLICATION_FACTOR,
        "-1",
        "Its replication factor. Other names with this prefix are the topic's settings.",
    ),
];
