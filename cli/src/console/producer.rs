//! `kafka-console-producer`: sends each line of standard input as a record.

use super::reader::LineReader;
use crate::Output;
use crate::args::{Args, Arity, Opt, ToolSpec, flag, value};
use crate::connect;
use crate::failure::{Failure, describe_error};
use crate::log;
use millrace_client::producer::{Delivery, Producer, ProducerConfig};
use millrace_client::properties::Properties;
use millrace_client::{Client, Error};
use millrace_process::Shutdown;
use std::io::IsTerminal;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;

const LOGGER_NAME: &str = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback";

/// Upper bound on an input line. No topic would accept a larger record.
const MAX_LINE_BYTES: usize = 256 << 20;

/// Maximum number of sent records whose result has not been checked yet. Reading pauses at this
/// limit.
const MAX_PENDING_DELIVERIES: usize = 100_000;

const SPEC: ToolSpec = ToolSpec {
    about: "Send each line of standard input to a topic as a record.",
    options: &[
        value("topic", "name", "Write to this topic. Required."),
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required.",
        ),
        value(
            "broker-list",
            "host:port,...",
            "Obsolete alias of --bootstrap-server.",
        ),
        flag(
            "sync",
            "Wait for each record to be acknowledged before reading the next line.",
        ),
        Opt {
            name: "compression-codec",
            arity: Arity::OptionalValue("codec"),
            about: "Compress batches with none, gzip, snappy, lz4 or zstd. The option alone \
                 selects gzip.",
        },
        value(
            "batch-size",
            "bytes",
            "Send a partition's batch once it reaches this size. (default: 16384)",
        ),
        value(
            "message-send-max-retries",
            "count",
            "How many times to retry a failed send. (default: 3)",
        ),
        value(
            "retry-backoff-ms",
            "ms",
            "Delay before each retry. (default: 100)",
        ),
        value(
            "timeout",
            "ms",
            "How long a record may wait for its batch to fill (linger.ms). (default: 1000)",
        ),
        value(
            "request-required-acks",
            "acks",
            "Acknowledgments to wait for: 0, 1, or -1 for all. (default: -1)",
        ),
        value(
            "request-timeout-ms",
            "ms",
            "How long to wait for a broker's response. (default: 1500)",
        ),
        value(
            "metadata-expiry-ms",
            "ms",
            "Refresh cluster metadata at least this often. (default: 300000)",
        ),
        value(
            "max-block-ms",
            "ms",
            "How long a send may wait for metadata or buffer space. (default: 60000)",
        ),
        value(
            "max-memory-bytes",
            "bytes",
            "Size of the buffer for unsent records. (default: 33554432)",
        ),
        value(
            "max-partition-memory-bytes",
            "bytes",
            "Deprecated alias of --batch-size.",
        ),
        value(
            "line-reader",
            "class",
            "Only org.apache.kafka.tools.LineMessageReader, the default, is supported.",
        ),
        value(
            "socket-buffer-size",
            "bytes",
            "Ignored: the operating system sizes socket buffers.",
        ),
        value(
            "property",
            "key=value",
            "Deprecated alias of --reader-property.",
        ),
        value(
            "reader-property",
            "key=value",
            "Adjust how lines are parsed. Can be repeated. Keys and defaults: parse.key=false, \
             parse.headers=false, ignore.error=false, key.separator=\\t, headers.delimiter=\\t, \
             headers.separator=',', headers.key.separator=':', null.marker (unset; a field equal \
             to it becomes null).",
        ),
        value(
            "reader-config",
            "file",
            "Read line-parsing settings from this properties file. --reader-property overrides \
             them.",
        ),
        value(
            "producer-property",
            "key=value",
            "Deprecated alias of --command-property.",
        ),
        value(
            "command-property",
            "key=value",
            "Set one client setting, overriding --command-config. Can be repeated.",
        ),
        value(
            "producer.config",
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
    args.require(&["topic"])?;
    if !args.has("bootstrap-server") && !args.has("broker-list") {
        return Err(args.usage("missing required option --bootstrap-server"));
    }
    if args
        .value("line-reader")?
        .is_some_and(|class| class != "org.apache.kafka.tools.LineMessageReader")
    {
        return Err(Failure::on_stderr(
            "unsupported --line-reader: only org.apache.kafka.tools.LineMessageReader is available",
        ));
    }
    connect::warn_if_deprecated(&args, "property", "reader-property");
    connect::warn_if_deprecated(&args, "producer-property", "command-property");
    connect::warn_if_deprecated(&args, "producer.config", "command-config");
    let mut reader_properties = connect::properties_file(&args, "reader-config")?;
    reader_properties.extend(connect::property_pairs(&args, "property")?);
    reader_properties.extend(connect::property_pairs(&args, "reader-property")?);
    let reader = LineReader::new(args.value("topic")?.unwrap_or_default(), &reader_properties)?;
    let properties = producer_properties(&args)?;
    let bootstrap = match args.value("bootstrap-server")? {
        Some(bootstrap) => bootstrap,
        None => {
            let old = args
                .value("broker-list")?
                .unwrap_or(connect::DEFAULT_BOOTSTRAP);
            connect::warn_obsolete("--broker-list", &format!("--bootstrap-server {old}"));
            old
        }
    };
    let client = connect::client(Some(bootstrap), &properties, "console-producer")?;
    let mut config = ProducerConfig::default();
    config.apply(&properties)?;
    produce(&args, client, config, reader, out).await
}

/// Builds the producer properties. From lowest to highest precedence: option defaults, config
/// files, `--command-property`, explicit options.
fn producer_properties(args: &Args) -> Result<Properties, Failure> {
    let mut properties = Properties::default();
    let defaults = [
        ("linger.ms", "timeout", "1000"),
        ("retries", "message-send-max-retries", "3"),
        ("retry.backoff.ms", "retry-backoff-ms", "100"),
        ("acks", "request-required-acks", "-1"),
        ("request.timeout.ms", "request-timeout-ms", "1500"),
        ("metadata.max.age.ms", "metadata-expiry-ms", "300000"),
        ("max.block.ms", "max-block-ms", "60000"),
        ("buffer.memory", "max-memory-bytes", "33554432"),
        ("batch.size", "batch-size", "16384"),
    ];
    for (name, _, default) in defaults {
        properties.set(name, default);
    }
    properties.extend(connect::properties_file(args, "producer.config")?);
    properties.extend(connect::properties_file(args, "command-config")?);
    properties.extend(connect::property_pairs(args, "producer-property")?);
    properties.extend(connect::property_pairs(args, "command-property")?);
    if args.has("compression-codec") {
        let codec = args
            .value("compression-codec")?
            .filter(|codec| !codec.is_empty());
        properties.set("compression.type", codec.unwrap_or("gzip"));
    }
    for (name, option, _) in defaults {
        if let Some(value) = args.value(option)? {
            properties.set(name, value);
        }
    }
    if let Some(bytes) = args.value("max-partition-memory-bytes")? {
        properties.set("batch.size", bytes);
    }
    Ok(properties)
}

async fn produce(
    args: &Args,
    client: Client,
    config: ProducerConfig,
    mut reader: LineReader,
    out: &mut Output,
) -> Result<(), Failure> {
    let producer = Producer::new(client, config)?;
    let is_sync = args.has("sync");
    let topic = args.value("topic")?.unwrap_or_default().to_owned();
    let (pending, deliveries) = mpsc::channel(MAX_PENDING_DELIVERIES);
    let watcher = tokio::spawn(watch_deliveries(deliveries));
    let show_prompt = std::io::stdin().is_terminal();
    let mut input = BufReader::with_capacity(64 << 10, tokio::io::stdin());
    let shutdown = Shutdown::listen()?;
    let mut failed: Result<(), Error> = Ok(());
    let mut exit_code = 0;
    loop {
        if show_prompt {
            write!(out, ">")?;
            out.flush()?;
        }
        let line = tokio::select! {
            line = next_line(&mut input) => line?,
            // Records that were already read are still delivered when the producer is closed below.
            signal = shutdown.requested() => {
                exit_code = signal.exit_code();
                None
            }
        };
        let Some(line) = line else { break };
        let sent = match reader.read(&line) {
            Ok(record) => producer.send(record).await,
            Err(error) => {
                failed = Err(error);
                break;
            }
        };
        match sent {
            Ok(delivery) if is_sync => await_delivery(&delivery).await,
            // This send cannot fail: the watcher runs until the sender is dropped.
            Ok(delivery) => drop(pending.send(delivery).await),
            // Otherwise every remaining line would cause another failed login.
            Err(error) if error.is_authentication_failure() => return Err(error.into()),
            Err(error) => log_send_error(&topic, &error),
        }
    }
    drop(pending);
    producer.close().await;
    let _ = tokio::time::timeout(Duration::from_secs(5), watcher).await;
    match failed {
        Err(error) => Err(Failure::on_stderr(format!(
            "org.apache.kafka.common.KafkaException: {error}"
        ))),
        Ok(()) if exit_code != 0 => Err(Failure::silent(exit_code)),
        Ok(()) => Ok(()),
    }
}

async fn watch_deliveries(mut deliveries: mpsc::Receiver<Delivery>) {
    while let Some(delivery) = deliveries.recv().await {
        await_delivery(&delivery).await;
    }
}

async fn await_delivery(delivery: &Delivery) {
    if let Err(error) = delivery.wait().await {
        log_send_error(delivery.topic(), &error);
    }
}

fn log_send_error(topic: &str, error: &Error) {
    log::error(
        LOGGER_NAME,
        &format!("Could not deliver a record to topic {topic}:"),
        &describe_error(error),
    );
}

/// Reads a line without its line ending. Returns `None` at the end of input.
async fn next_line(input: &mut BufReader<tokio::io::Stdin>) -> Result<Option<String>, Failure> {
    let mut line = Vec::new();
    loop {
        let available = input.fill_buf().await?;
        if available.is_empty() {
            break;
        }
        let end = available.iter().position(|&byte| byte == b'\n');
        let taken = end.map_or(available.len(), |end| end + 1);
        line.extend_from_slice(&available[..taken]);
        input.consume(taken);
        if end.is_some() {
            break;
        }
        if line.len() > MAX_LINE_BYTES {
            return Err(Failure::on_stderr(format!(
                "an input line is longer than {MAX_LINE_BYTES} bytes"
            )));
        }
    }
    if line.is_empty() {
        return Ok(None);
    }
    if line.ends_with(b"\n") {
        line.pop();
    }
    if line.ends_with(b"\r") {
        line.pop();
    }
    Ok(Some(String::from_utf8_lossy(&line).into_owned()))
}
