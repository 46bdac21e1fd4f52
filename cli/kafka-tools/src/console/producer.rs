//! `kafka-console-producer`: sends each line of standard input as a record.

use super::reader::LineReader;
use crate::args::{self, Property};
use crate::connect::{self, BrokerList, Connection};
use crate::failure::{self, Failure, describe_error, mark_failed};
use crate::{Output, log};
use clap::Parser;
use millrace_client::producer::{Acks, Delivery, Producer, ProducerConfig};
use millrace_client::properties::Properties;
use millrace_client::{Client, Error};
use millrace_process::Shutdown;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;

const LOGGER_NAME: &str = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback";

/// Upper bound on an input line. No topic would accept a larger record.
const MAX_LINE_BYTES: usize = 256 << 20;

/// Maximum number of sent records whose result has not been checked yet. Reading pauses at this
/// limit.
const MAX_PENDING_DELIVERIES: usize = 100_000;

/// How long to keep delivering the buffered records after SIGINT or SIGTERM.
const FLUSH_TIMEOUT_AFTER_SIGNAL: Duration = Duration::from_secs(10);

/// Send each line of standard input to a topic as a record.
#[derive(Debug, Parser)]
#[command(name = "kafka-console-producer")]
struct ConsoleProducerArgs {
    #[command(flatten)]
    connection: Connection<BrokerList>,
    /// Write to this topic. Required.
    #[arg(long, value_name = "name")]
    topic: String,
    /// Wait for each record to be acknowledged before reading the next line, and stop at the first
    /// one that is rejected.
    #[arg(long)]
    sync: bool,
    /// Compress batches with none, gzip, snappy, lz4 or zstd. The option alone selects gzip.
    #[arg(long, value_name = "codec")]
    #[arg(num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// Send a partition's batch once it reaches this size. (default: 16384)
    #[arg(long, value_name = "bytes")]
    batch_size: Option<i64>,
    /// How many times to retry a failed send. (default: 3)
    #[arg(long, value_name = "count")]
    message_send_max_retries: Option<i64>,
    /// Delay before each retry. (default: 100)
    #[arg(long, value_name = "ms")]
    retry_backoff_ms: Option<i64>,
    /// How long a record may wait for its batch to fill (linger.ms). (default: 1000)
    #[arg(long, value_name = "ms")]
    timeout: Option<i64>,
    /// Acknowledgments to wait for: 0, 1, or -1 for all. (default: -1)
    #[arg(long, value_name = "acks", value_parser = Acks::parse)]
    request_required_acks: Option<Acks>,
    /// How long to wait for a broker's response. (default: 1500)
    #[arg(long, value_name = "ms")]
    request_timeout_ms: Option<i64>,
    /// Refresh cluster metadata at least this often. (default: 300000)
    #[arg(long, value_name = "ms")]
    metadata_expiry_ms: Option<i64>,
    /// How long a send may wait for metadata or buffer space. (default: 60000)
    #[arg(long, value_name = "ms")]
    max_block_ms: Option<i64>,
    /// Size of the buffer for unsent records. (default: 33554432)
    #[arg(long, value_name = "bytes")]
    max_memory_bytes: Option<i64>,
    /// Deprecated alias of --batch-size.
    #[arg(long, value_name = "bytes")]
    max_partition_memory_bytes: Option<i64>,
    /// Only the default reader is supported.
    #[arg(long = "line-reader", value_name = "class")]
    #[arg(value_parser = ["org.apache.kafka.tools.LineMessageReader"])]
    _line_reader: Option<String>,
    /// Ignored: the operating system sizes socket buffers.
    #[arg(long = "socket-buffer-size", value_name = "bytes")]
    _socket_buffer_size: Option<String>,
    /// Deprecated alias of --reader-property.
    #[arg(long, value_name = "key=value")]
    property: Vec<Property>,
    /// Adjust how lines are parsed. Can be repeated. Keys and defaults: parse.key=false,
    /// parse.headers=false, ignore.error=false, key.separator=\t, headers.delimiter=\t,
    /// headers.separator=',' (a regular expression), headers.key.separator=':', null.marker (unset;
    /// a field equal to it becomes null).
    #[arg(long, value_name = "key=value")]
    reader_property: Vec<Property>,
    /// Read line-parsing settings from this properties file. --reader-property overrides them.
    #[arg(long, value_name = "file")]
    reader_config: Option<PathBuf>,
    /// Deprecated alias of --command-property.
    #[arg(long, value_name = "key=value")]
    producer_property: Vec<Property>,
    /// Set one client setting, overriding --command-config. Can be repeated.
    #[arg(long, value_name = "key=value")]
    command_property: Vec<Property>,
    /// Deprecated alias of --command-config.
    #[arg(long = "producer.config", value_name = "file")]
    producer_config: Option<PathBuf>,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ConsoleProducerArgs = args::parse(args)?;
    connect::warn_if_deprecated(!args.property.is_empty(), "property", "reader-property");
    connect::warn_if_deprecated(
        !args.producer_property.is_empty(),
        "producer-property",
        "command-property",
    );
    connect::warn_if_deprecated(
        args.producer_config.is_some(),
        "producer.config",
        "command-config",
    );
    let mut reader_properties = connect::read_properties(args.reader_config.as_deref())?;
    connect::set_all(&mut reader_properties, &args.property);
    connect::set_all(&mut reader_properties, &args.reader_property);
    let reader = LineReader::new(&args.topic, &reader_properties)?;
    let properties = producer_properties(&args)?;
    let client = args.connection.client(&properties, "console-producer")?;
    let mut config = ProducerConfig::default();
    connect::configure_producer(&mut config, &properties)?;
    produce(&args, client, config, reader, out).await
}

/// Builds the producer properties. From lowest to highest precedence: option defaults, config
/// files, `--command-property`, explicit options.
fn producer_properties(args: &ConsoleProducerArgs) -> Result<Properties, Failure> {
    let mut properties = Properties::default();
    let acks = args.request_required_acks.map(|acks| acks.code().into());
    let batch_size = args.max_partition_memory_bytes.or(args.batch_size);
    let defaults = [
        ("linger.ms", args.timeout, "1000"),
        ("retries", args.message_send_max_retries, "3"),
        ("retry.backoff.ms", args.retry_backoff_ms, "100"),
        ("acks", acks, "-1"),
        ("request.timeout.ms", args.request_timeout_ms, "1500"),
        ("metadata.max.age.ms", args.metadata_expiry_ms, "300000"),
        ("max.block.ms", args.max_block_ms, "60000"),
        ("buffer.memory", args.max_memory_bytes, "33554432"),
        ("batch.size", batch_size, "16384"),
    ];
    for (name, _, default) in defaults {
        properties.set(name, default);
    }
    properties.extend(connect::read_properties(args.producer_config.as_deref())?);
    properties.extend(args.connection.properties()?);
    connect::set_all(&mut properties, &args.producer_property);
    connect::set_all(&mut properties, &args.command_property);
    if let Some(codec) = args.compression_codec.as_deref() {
        let codec = if codec.is_empty() { "gzip" } else { codec };
        properties.set("compression.type", codec);
    }
    for (name, value, _) in defaults {
        if let Some(value) = value {
            properties.set(name, value.to_string());
        }
    }
    Ok(properties)
}

async fn produce(
    args: &ConsoleProducerArgs,
    client: Client,
    config: ProducerConfig,
    mut reader: LineReader,
    out: &mut Output,
) -> Result<(), Failure> {
    let producer = Producer::new(client, config)?;
    let is_sync = args.sync;
    let topic = &args.topic;
    let (pending, deliveries) = mpsc::channel(MAX_PENDING_DELIVERIES);
    let watcher = tokio::spawn(watch_deliveries(deliveries));

    let show_prompt = std::io::stdin().is_terminal();
    let mut input = BufReader::with_capacity(64 << 10, tokio::io::stdin());
    let shutdown = Shutdown::listen()?;

    // However the loop ends, the records that it has sent are delivered when the producer closes.
    let result = loop {
        if show_prompt {
            write!(out, ">")?;
            out.flush()?;
        }
        let line = tokio::select! {
            biased;
            signal = shutdown.requested() => Err(Failure::silent(signal.exit_code())),
            line = next_line(&mut input) => line,
        };
        let record = match line {
            Ok(Some(line)) => reader.read(&line),
            end => break end.map(drop),
        };
        let record = match record {
            Ok(record) => record,
            Err(error) => {
                let message = format!("org.apache.kafka.common.KafkaException: {error}");
                break Err(Failure::on_stderr(message));
            }
        };

        let sending = async {
            let delivery = producer.send(record).await?;
            if is_sync {
                return delivery.wait().await.map(drop);
            }
            // This send cannot fail: the watcher runs until the sender is dropped.
            drop(pending.send(delivery).await);
            Ok(())
        };
        let delivered = tokio::select! {
            biased;
            signal = shutdown.requested() => break Err(Failure::silent(signal.exit_code())),
            delivered = sending => delivered,
        };
        match delivered {
            Ok(()) => {}
            // Otherwise every remaining line would cause another failed login.
            Err(error) if error.is_authentication_failure() => return Err(error.into()),
            Err(error) if is_sync => break Err(error.into()),
            Err(error) => log_send_error(topic, &error),
        }
    };

    // Wait for the pending deliveries, but only for a limited time after a signal.
    drop(pending);
    let closing = async {
        // Closing completes every delivery, so the watcher ends too.
        producer.close().await;
        watcher.await.map_err(std::io::Error::from)
    };
    let flush_timeout = async {
        let signal = shutdown.requested().await;
        tokio::time::sleep(FLUSH_TIMEOUT_AFTER_SIGNAL).await;
        signal
    };
    tokio::select! {
        closed = closing => closed?,
        signal = flush_timeout => {
            failure::report("stopping although some records have not been acknowledged");
            return Err(Failure::silent(signal.exit_code()));
        }
    }
    result
}

async fn watch_deliveries(mut deliveries: mpsc::Receiver<Delivery>) {
    while let Some(delivery) = deliveries.recv().await {
        if let Err(error) = delivery.wait().await {
            log_send_error(delivery.topic(), &error);
        }
    }
}

fn log_send_error(topic: &str, error: &Error) {
    mark_failed();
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
    Ok(Some(String::from_utf8_lossy_owned(line)))
}
