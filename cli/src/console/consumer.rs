//! `kafka-console-consumer`: prints records as lines on standard output.

use super::formatter::Formatter;
use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::{Failure, describe_error};
use crate::pattern::TopicPattern;
use crate::source::RecordSource;
use crate::{Output, connect, log};
use millrace_client::consumer::{
    Consumer, ConsumerConfig, GroupConfig, Isolation, StartPosition, TopicSubscription,
};
use millrace_client::properties::Properties;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use millrace_process::Shutdown;
use std::time::{Duration, Instant};

const LOGGER_NAME: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";

const SPEC: ToolSpec = ToolSpec {
    about: "Consume records and print each one as a line on standard output.",
    options: &[
        value("topic", "name", "Read this topic."),
        value(
            "include",
            "regex",
            "Read every topic whose name matches this pattern.",
        ),
        value("whitelist", "regex", "Obsolete alias of --include."),
        value(
            "partition",
            "id",
            "Read only this partition of --topic, without a group.",
        ),
        value(
            "offset",
            "offset",
            "With --partition: where to start. An offset, 'earliest' or 'latest'. (default: \
             latest)",
        ),
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required.",
        ),
        value(
            "zookeeper",
            "host:port,...",
            "Obsolete; use --bootstrap-server. The value is ignored and localhost:9092 is used.",
        ),
        value(
            "group",
            "id",
            "Join this consumer group. Without a group, all partitions are read and no offsets are \
             committed.",
        ),
        flag(
            "from-beginning",
            "Start at the oldest record instead of waiting for new ones. A group's committed \
             offsets take precedence.",
        ),
        value(
            "max-messages",
            "count",
            "Exit after this many records. (default: no limit)",
        ),
        value(
            "timeout-ms",
            "ms",
            "Exit when no record has arrived for this long. (default: wait forever)",
        ),
        value(
            "isolation-level",
            "level",
            "read_committed hides records of open and aborted transactions; read_uncommitted shows \
             them. (default: read_uncommitted)",
        ),
        flag(
            "skip-message-on-error",
            "Log records that cannot be deserialized and carry on, instead of exiting.",
        ),
        flag(
            "enable-systest-events",
            "Ignored; accepted for compatibility.",
        ),
        value(
            "formatter",
            "class",
            "DefaultMessageFormatter prints records; NoOpMessageFormatter discards them. Other \
             classes cannot be loaded. (default: DefaultMessageFormatter)",
        ),
        value(
            "property",
            "key=value",
            "Deprecated alias of --formatter-property.",
        ),
        value(
            "formatter-property",
            "key=value",
            "Adjust the output. Can be repeated. Switches (true or false): print.timestamp, \
             print.key, print.offset, print.epoch, print.partition, print.headers, print.value. \
             Text: key.separator, line.separator, headers.separator, null.literal. Classes: \
             key.deserializer, value.deserializer, headers.deserializer.",
        ),
        value(
            "formatter-config",
            "file",
            "Read formatter settings from this properties file. --formatter-property overrides \
             them.",
        ),
        value(
            "key-deserializer",
            "class",
            "Decode keys with one of Kafka's built-in deserializers, such as LongDeserializer.",
        ),
        value(
            "value-deserializer",
            "class",
            "Decode values with one of Kafka's built-in deserializers, such as LongDeserializer.",
        ),
        value(
            "consumer-property",
            "key=value",
            "Deprecated alias of --command-property.",
        ),
        value(
            "command-property",
            "key=value",
            "Set one client setting, overriding --command-config. Can be repeated.",
        ),
        value(
            "consumer.config",
            "file",
            "Deprecated alias of --command-config.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
    ],
};

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = SPEC.parse(args)?;
    let target = ConsumeTarget::from_args(&args)?;
    connect::warn_if_deprecated(&args, "property", "formatter-property");
    connect::warn_if_deprecated(&args, "consumer-property", "command-property");
    connect::warn_if_deprecated(&args, "consumer.config", "command-config");
    let mut formatter_properties = connect::properties_file(&args, "formatter-config")?;
    formatter_properties.extend(connect::property_pairs(&args, "property")?);
    formatter_properties.extend(connect::property_pairs(&args, "formatter-property")?);
    for (option, property) in [
        ("key-deserializer", "key.deserializer"),
        ("value-deserializer", "value.deserializer"),
    ] {
        if let Some(class) = args.value(option)? {
            formatter_properties.set(property, class);
        }
    }
    let formatter = Formatter::new(args.value("formatter")?, &formatter_properties)?;
    let properties = consumer_properties(&args)?;
    let bootstrap = match args.value("bootstrap-server")? {
        Some(bootstrap) => bootstrap,
        None => {
            connect::warn_obsolete(
                "--zookeeper",
                &format!("--bootstrap-server {}", connect::DEFAULT_BOOTSTRAP),
            );
            connect::DEFAULT_BOOTSTRAP
        }
    };
    let client = connect::client(Some(bootstrap), &properties, "console-consumer")?;
    let mut config = ConsumerConfig::default();
    config.apply(&properties)?;
    let group = args.value("group")?.or(properties.get("group.id"));
    let consumer = match (target.subscription(), group) {
        (Some(subscription), Some(group)) => {
            let mut group_config = GroupConfig::new(group);
            group_config.apply(&properties)?;
            RecordSource::member(client, config, group_config, subscription)
        }
        // Reject this combination, so that the user does not assume that offsets are committed.
        (None, Some(group)) => {
            return Err(Failure::on_stderr(format!(
                "group {group} cannot be combined with --partition, which never commits offsets; \
                 remove one of them"
            )));
        }
        (_, None) => {
            let mut consumer = Consumer::new(client.clone(), config);
            target.assign(&client, &mut consumer).await?;
            RecordSource::standalone(consumer)
        }
    };
    consume(&args, consumer, formatter, out).await
}

/// The records to consume and the position to start from.
enum ConsumeTarget {
    Partition(String, i32, StartPosition),
    Topic(String, StartPosition),
    Matching(TopicPattern, StartPosition),
}

impl ConsumeTarget {
    fn from_args(args: &Args) -> Result<ConsumeTarget, Failure> {
        let include = args.value("include")?.or(args.value("whitelist")?);
        if args.has("topic") == include.is_some() {
            return Err(args.usage("expected exactly one of --topic or --include"));
        }
        if !args.has("bootstrap-server") && !args.has("zookeeper") {
            return Err(args.usage("missing required option --bootstrap-server"));
        }
        if args.has("partition") {
            if !args.has("topic") {
                return Err(args.usage("--partition needs --topic"));
            }
            if args.has("from-beginning") && args.has("offset") {
                return Err(args.usage("--from-beginning cannot be combined with --offset"));
            }
        } else if args.has("offset") {
            return Err(args.usage("--offset needs --partition"));
        }
        let start = start_position(args)?;
        match (args.value("topic")?, include, args.number("partition")?) {
            (Some(topic), _, Some(partition)) => {
                Ok(ConsumeTarget::Partition(topic.to_owned(), partition, start))
            }
            (Some(topic), _, None) => Ok(ConsumeTarget::Topic(topic.to_owned(), start)),
            (None, include, _) => Ok(ConsumeTarget::Matching(
                TopicPattern::parse(include.unwrap_or_default())?,
                start,
            )),
        }
    }

    /// Returns the subscription for a group member, or `None` if a single partition was selected.
    fn subscription(&self) -> Option<TopicSubscription> {
        match self {
            ConsumeTarget::Partition(..) => None,
            ConsumeTarget::Topic(topic, _) => Some(TopicSubscription::Named(vec![topic.clone()])),
            ConsumeTarget::Matching(pattern, _) => {
                let pattern = pattern.clone();
                let matches = Box::new(move |topic: &str| pattern.matches(topic));
                Some(TopicSubscription::Matching(matches))
            }
        }
    }

    async fn assign(self, client: &Client, consumer: &mut Consumer) -> Result<(), Failure> {
        match self {
            ConsumeTarget::Partition(topic, partition, start) => {
                // Like the Java consumer, auto-create a missing topic and wait for a missing
                // partition.
                let known = client.retry("metadata", || async {
                    client.refresh(TopicSelection::Named(&[&topic]), true).await
                });
                let metadata = known.await?;
                if let Some(Error::Kafka {
                    code: ErrorCode::InvalidTopicException,
                    ..
                }) = client.last_topic_error(&topic)
                {
                    return Err(Error::from_code(ErrorCode::InvalidTopicException, None).into());
                }
                if metadata.topics.contains_key(&topic)
                    && metadata.partition(&topic, partition).is_none()
                {
                    tracing::warn!("Topic {topic} has no partition {partition}; waiting for it");
                }
                consumer.assign([(TopicPartition::new(topic, partition), start)]);
            }
            ConsumeTarget::Topic(topic, start) => {
                consumer.subscribe(TopicSubscription::Named(vec![topic]), start)
            }
            ConsumeTarget::Matching(pattern, start) => {
                let matches = Box::new(move |topic: &str| pattern.matches(topic));
                consumer.subscribe(TopicSubscription::Matching(matches), start);
            }
        }
        Ok(())
    }
}

fn start_position(args: &Args) -> Result<StartPosition, Failure> {
    let from_beginning = args.has("from-beginning");
    let Some(offset) = args.value("offset")? else {
        return Ok(if from_beginning {
            StartPosition::Earliest
        } else {
            StartPosition::Latest
        });
    };
    match offset.to_ascii_lowercase().as_str() {
        "earliest" => Ok(StartPosition::Earliest),
        "latest" => Ok(StartPosition::Latest),
        number => match number.parse::<i64>() {
            Ok(offset) if offset >= 0 => Ok(StartPosition::Offset(offset)),
            _ => Err(args.usage(format!(
                "invalid value '{offset}' for --offset: expected earliest, latest or a number from \
                 0 up"
            ))),
        },
    }
}

fn consumer_properties(args: &Args) -> Result<Properties, Failure> {
    let mut properties = connect::properties_file(args, "consumer.config")?;
    properties.extend(connect::properties_file(args, "command-config")?);
    properties.extend(connect::property_pairs(args, "consumer-property")?);
    properties.extend(connect::property_pairs(args, "command-property")?);
    let reset = match properties.get("auto.offset.reset") {
        Some(reset) => reset.to_owned(),
        None if args.has("from-beginning") => "earliest".to_owned(),
        None => "latest".to_owned(),
    };
    properties.set("auto.offset.reset", reset);
    let level = args.value("isolation-level")?;
    if let Some(level) = level.or(properties.get("isolation.level")) {
        let level = level.to_owned();
        Isolation::parse(&level)?;
        properties.set("isolation.level", level);
    }
    Ok(properties)
}

async fn consume(
    args: &Args,
    mut consumer: RecordSource,
    mut formatter: Formatter,
    out: &mut Output,
) -> Result<(), Failure> {
    let max_messages: Option<i64> = args.number("max-messages")?.filter(|&max| max >= 0);
    let timeout = args
        .number::<i64>("timeout-ms")?
        .and_then(|ms| u64::try_from(ms).ok())
        .map(Duration::from_millis);
    let skip_on_error = args.has("skip-message-on-error");
    let shutdown = Shutdown::listen()?;
    let mut processed: i64 = 0;
    let mut last_received = Instant::now();
    let mut exit = Ok(());
    'consuming: while max_messages.is_none_or(|max| processed < max) {
        let remaining = timeout.map(|timeout| timeout.saturating_sub(last_received.elapsed()));
        let wait = remaining.unwrap_or(Duration::from_secs(5));
        let polled = tokio::select! {
            polled = consumer.poll(wait) => polled,
            signal = shutdown.requested() => {
                exit = Err(Failure::silent(signal.exit_code()));
                break;
            }
        };
        let records = match polled {
            Ok(records) => records,
            Err(error) => {
                log::error(
                    LOGGER_NAME,
                    "Stopping because no record could be fetched:",
                    &describe_error(&error),
                );
                exit = Err(Failure::silent(1));
                break;
            }
        };
        if records.is_empty() {
            if timeout.is_some_and(|timeout| last_received.elapsed() >= timeout) {
                let cause = "org.apache.kafka.common.errors.TimeoutException";
                log::error(
                    LOGGER_NAME,
                    "Stopping because no record could be fetched:",
                    cause,
                );
                break;
            }
            continue;
        }
        last_received = Instant::now();
        for (index, record) in records.iter().enumerate() {
            if max_messages.is_some_and(|max| processed >= max) {
                consumer.rewind(&records[index..]);
                break;
            }
            processed += 1;
            match formatter.write(record, out)? {
                Ok(()) => {}
                Err(reason) if skip_on_error => log::error(
                    LOGGER_NAME,
                    "Skipping a record that cannot be formatted:",
                    &reason,
                ),
                Err(reason) => {
                    log::error(
                        LOGGER_NAME,
                        "Stopping at a record that cannot be formatted:",
                        &reason,
                    );
                    consumer.rewind(&records[index..]);
                    exit = Err(Failure::silent(1));
                    break 'consuming;
                }
            }
        }
        if out.flush().is_err() {
            eprintln!("Standard output is no longer writable; stopping.");
            consumer.rewind(&records);
            break;
        }
    }
    // As in Kafka, the summary goes to standard error so that it is not mistaken for a record.
    let _ = out.flush();
    consumer.close().await;
    eprintln!("Processed a total of {processed} messages");
    exit
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::consumer::OffsetReset;

    fn usage_error(line: &str) -> String {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let usage_error = SPEC
            .parse(&args)
            .and_then(|args| ConsumeTarget::from_args(&args).map(|_| ()))
            .expect_err("invalid options");
        usage_error
            .stderr
            .lines()
            .next()
            .unwrap_or_default()
            .trim_end()
            .to_owned()
    }

    #[test]
    fn invalid_option_combinations_are_rejected() {
        assert_eq!(
            usage_error("--bootstrap-server h:1"),
            "expected exactly one of --topic or --include"
        );
        assert_eq!(
            usage_error("--topic t"),
            "missing required option --bootstrap-server"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --topic t --offset 1"),
            "--offset needs --partition"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --topic t --partition 0 --offset x"),
            "invalid value 'x' for --offset: expected earliest, latest or a number from 0 up"
        );
    }

    #[test]
    fn start_position_defaults_to_latest() {
        let check = |line: &str, expected: StartPosition| {
            let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            assert_eq!(
                start_position(&SPEC.parse(&args).expect("options")).expect("a start"),
                expected
            );
        };
        check("", StartPosition::Latest);
        check("--from-beginning", StartPosition::Earliest);
        check("--offset earliest", StartPosition::Earliest);
        check("--offset 17", StartPosition::Offset(17));
    }

    #[test]
    fn from_beginning_sets_offset_reset_to_earliest() {
        let args = SPEC
            .parse(&["--from-beginning".to_owned()])
            .expect("options");
        let mut config = ConsumerConfig::default();
        config
            .apply(&consumer_properties(&args).expect("settings"))
            .expect("applied");
        assert_eq!(config.reset, OffsetReset::Earliest);
    }
}
