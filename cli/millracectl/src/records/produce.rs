//! `millracectl produce`.
//!
//! One future reads and sends lines, and another awaits their acknowledgments in order. The first
//! error stops the reading. The command then waits for the records that are on their way, and says
//! how many were written and which line failed first.

use super::line::{self, JsonParser};
use super::schemas::{Encoder, Schemas};
use crate::commands::topic;
use crate::output::{self, fields};
use crate::session::Session;
use crate::{completion, input};
use anyhow::{Context as _, Result, anyhow, ensure};
use bytes::Bytes;
use clap::{ArgGroup, Args, ValueEnum};
use millrace_admin::offsets::{self, Position};
use millrace_admin::replay::RecordReader;
use millrace_client::admin::{AclOperation, ConfigResource};
use millrace_client::consumer::{ConsumerConfig, Isolation};
use millrace_client::producer::{Delivery, Producer, ProducerConfig, ProducerRecord};
use millrace_client::properties::Properties;
use millrace_client::{Client, TopicPartition};
use millrace_process::Shutdown;
use millrace_schema::framing;
use std::io::{self, IsTerminal as _};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::sync::mpsc;

const MAX_LINE_BYTES: usize = 16 << 20;
/// The producer cannot split a rejected batch, so it assumes a low limit if it may not read it.
const ASSUMED_MESSAGE_LIMIT_BYTES: usize = 8192;
const MAX_PENDING_RECORDS: usize = 16_384;
const RECORDS_PER_PROGRESS_REPORT: u64 = 20_000;
/// The time for checking whether a topic's records have a schema, if there is no registry to ask.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum InputFormat {
    Lines,
    Json,
}

#[derive(Args)]
#[command(group(ArgGroup::new("keyed").args(["key", "key_separator", "input"]).multiple(true)))]
#[command(after_help = r#"Examples:
  echo hello | millracectl produce events
  echo '{"id": 7}' | millracectl produce orders --key 7 -H source=shell
  millracectl produce prices --key-separator = < prices.txt
  millracectl consume orders --until end --raw | millracectl produce copy --input json
  millracectl schema example orders-value | millracectl produce orders"#)]
pub struct Options {
    /// The topic, which must exist.
    #[arg(add = completion::topics())]
    pub(super) topic: String,
    /// `json` reads whole records, as `consume` prints them with `-o json` or `--raw`. The default
    /// is `lines`, where each line is a value.
    #[arg(long, value_name = "FORMAT", value_enum)]
    input: Option<InputFormat>,
    /// With `--input json`, write each record to the partition that its line names.
    #[arg(long, conflicts_with = "partition")]
    pub(super) keep_partitions: bool,
    /// With `--input json`, keep the timestamps. Retention may then delete old records at once.
    #[arg(long)]
    pub(super) keep_timestamps: bool,
    /// The key of every record.
    #[arg(short, long, group = "keys")]
    key: Option<String>,
    /// Each line is a key, this text, and a value.
    #[arg(long, value_name = "TEXT", group = "keys")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    key_separator: Option<String>,
    /// A header of every record. This option can be repeated.
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = input::parse_pair)]
    header: Vec<(String, String)>,
    /// The partition. By default, the key selects it as in Kafka's Java client.
    #[arg(short, long, value_name = "N")]
    pub(super) partition: Option<i32>,
    /// Write an empty value as null, which deletes its key from a compacted topic.
    #[arg(long, requires = "keys")]
    tombstones: bool,
    /// Encode values from JSON with a schema ID or with a subject's latest version. `auto` uses the
    /// subject TOPIC-value if it exists, and `none` writes the bytes as they are.
    #[arg(long, value_name = "SCHEMA", default_value = "auto", alias = "schema")]
    pub(super) value_schema: String,
    /// The same for keys, with the subject TOPIC-key.
    #[arg(
        long,
        value_name = "SCHEMA",
        default_value = "auto",
        requires = "keyed"
    )]
    pub(super) key_schema: String,
    /// The full name of the values' Protobuf message. The default is the schema's first.
    #[arg(long, value_name = "NAME")]
    pub(super) message_type: Option<String>,
    /// The compression codec.
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none")]
    #[arg(value_parser = ["none", "gzip", "snappy", "lz4", "zstd"])]
    compression: String,
}

impl Options {
    pub(super) fn headers(&self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        self.header
            .iter()
            .map(|(name, value)| (Bytes::from(name.clone()), Some(Bytes::from(value.clone()))))
    }
}

/// Turns lines into records.
struct LineParser {
    options: Options,
    /// With `--input json`, this parser takes the place of the encoders.
    json: Option<JsonParser>,
    key_encoder: Option<Encoder>,
    value_encoder: Option<Encoder>,
    /// Whether no registry could tell if the values need a schema.
    is_schema_unknown: bool,
}

impl LineParser {
    async fn new(options: Options, mut schemas: Schemas) -> Result<LineParser> {
        let has_keys = options.key.is_some() || options.key_separator.is_some();
        if options.input == Some(InputFormat::Json) {
            ensure!(
                !has_keys,
                "--input json has its own keys; drop --key and --key-separator"
            );
            return Ok(LineParser {
                options,
                json: Some(JsonParser::new(schemas)),
                key_encoder: None,
                value_encoder: None,
                is_schema_unknown: false,
            });
        }
        ensure!(
            !options.keep_partitions && !options.keep_timestamps,
            "--keep-partitions and --keep-timestamps need --input json"
        );

        let mut find_encoder = async |part: &str, choice: &str| {
            let encoder = schemas
                .encoder(choice, &format!("{}-{part}", options.topic))
                .await
                .context(format!("cannot look up the --{part}-schema"))?;
            if let Some(Encoder { id, .. }) = &encoder {
                output::note(format!("Encoding each {part} from JSON with schema {id}."));
            }
            anyhow::Ok(encoder)
        };
        let key_encoder = find_encoder(
            "key",
            if has_keys {
                &options.key_schema
            } else {
                "none"
            },
        )
        .await?;
        let value_encoder = find_encoder("value", &options.value_schema).await?;
        ensure!(
            options.message_type.is_none() || value_encoder.is_some(),
            "--message-type needs a schema"
        );

        Ok(LineParser {
            is_schema_unknown: options.value_schema == "auto" && !schemas.has_registry(),
            options,
            json: None,
            key_encoder,
            value_encoder,
        })
    }

    /// Returns `None` for a blank line, unless that stands for an empty value or a tombstone.
    async fn parse(&mut self, line: &[u8]) -> Result<Option<ProducerRecord>> {
        ensure!(
            line.len() <= MAX_LINE_BYTES,
            "it is longer than {MAX_LINE_BYTES} bytes"
        );
        let line = line
            .strip_suffix(b"\r\n")
            .or(line.strip_suffix(b"\n"))
            .unwrap_or(line);

        let is_blank = match self.options.key_separator {
            Some(_) => line.is_empty(),
            None => {
                let expects_json = self.json.is_some() || self.value_encoder.is_some();
                expects_json && !self.options.tombstones && line.trim_ascii().is_empty()
            }
        };
        if is_blank {
            return Ok(None);
        }
        match &mut self.json {
            Some(json) => json.parse(line, &self.options).await.map(Some),
            None => self.parse_plain(line).map(Some),
        }
    }

    fn parse_plain(&self, line: &[u8]) -> Result<ProducerRecord> {
        let options = &self.options;
        let (key, value) = match &options.key_separator {
            Some(separator) => {
                let at = line
                    .windows(separator.len())
                    .position(|part| part == separator.as_bytes())
                    .with_context(|| format!("it has no key separator '{separator}'"))?;
                (Some(&line[..at]), &line[at + separator.len()..])
            }
            None => (options.key.as_deref().map(str::as_bytes), line),
        };
        let value = Some(value).filter(|value| !(options.tombstones && value.is_empty()));

        let encode = |bytes: &[u8], encoder: &Option<Encoder>, message_type| match encoder {
            Some(encoder) => encoder.encode(bytes, message_type),
            None => Ok(Bytes::copy_from_slice(bytes)),
        };
        let key = key.map(|key| encode(key, &self.key_encoder, None));
        let value =
            value.map(|value| encode(value, &self.value_encoder, options.message_type.as_deref()));

        Ok(ProducerRecord {
            topic: options.topic.as_str().into(),
            partition: options.partition,
            timestamp_ms: None,
            key: key.transpose().context("invalid key")?,
            value: value.transpose().context("invalid value")?,
            headers: options.headers().collect(),
        })
    }
}

pub async fn run(options: Options, session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    let name = options.topic.clone();
    let partitions = topic::select(
        &topic::find_for_change(&kafka, &name).await?,
        options.partition.as_slice(),
    )?;

    let producer = open_producer(&kafka, &[name.as_str()], &options.compression).await?;
    let schemas = Schemas::new(session.settings()?)?;
    let has_registry = schemas.has_registry();
    let mut parser = LineParser::new(options, schemas).await?;
    let has_framed_values = async {
        let sample = tokio::time::timeout(SAMPLE_TIMEOUT, recent_schema_id(&kafka, &partitions));
        sample.await.ok().flatten().is_some()
    };
    if let Some(json) = &mut parser.json {
        json.values_need_registry =
            parser.options.value_schema == "auto" && has_framed_values.await;
    } else if parser.is_schema_unknown {
        ensure!(
            !has_framed_values.await,
            "the records of {name} seem to have a schema, but no registry is available; give \
             --schema-registry-url, or --value-schema none to write the lines as they are"
        );
        if !has_registry {
            output::note("No schema registry is configured, so the lines are written as they are.");
        }
    }

    let shutdown = Shutdown::listen()?;
    let is_typed = io::stdin().is_terminal();
    if is_typed {
        output::note("Type one record on each line, and end with Ctrl-D.");
    }

    let (pending, deliveries) = mpsc::channel(MAX_PENDING_RECORDS);
    let sending = async {
        let pending = pending;
        tokio::select! {
            sent = send_lines(&mut parser, &producer, &pending) => sent,
            () = pending.closed() => Ok(()),
            _ = shutdown.requested() => if is_typed { Ok(()) } else { Err(anyhow!("interrupted")) },
        }
    };
    let (sent, (written, delivered)) = tokio::join!(sending, await_deliveries(deliveries));

    let plural = if written == 1 { "" } else { "s" };
    let text = format!("{written} record{plural} written to {name}");
    session
        .output
        .print_or(&fields! { topic: name, written: written }, &text)?;
    delivered.and(sent)
}

/// Creates a producer whose batches fit into each of the topics.
pub async fn open_producer(kafka: &Client, topics: &[&str], compression: &str) -> Result<Producer> {
    let timeout = kafka.config().api_timeout;
    // A request to a silent leader must time out soon enough for a retry on the next leader.
    let mut client_config = kafka.config().clone();
    client_config.request_timeout = client_config.request_timeout.min(timeout / 3);
    client_config.connect_timeout = client_config.connect_timeout.min(timeout / 3);
    let mut config = ProducerConfig {
        // The topic's own limit decides which records are too large.
        max_request_bytes: MAX_LINE_BYTES,
        max_block: timeout,
        ack_timeout: client_config.request_timeout,
        delivery_timeout: timeout,
        allow_auto_create: false,
        ..ProducerConfig::default()
    };
    config.apply(&Properties::parse(&format!(
        "compression.type={compression}"
    )))?;

    // The limit applies to a whole batch, and compression can make a batch slightly larger.
    for topic in topics {
        let limit = max_message_bytes(kafka, topic)
            .await
            .unwrap_or(ASSUMED_MESSAGE_LIMIT_BYTES);
        config.batch_bytes = config.batch_bytes.min(limit / 2);
    }
    Ok(Producer::new(Client::new(client_config), config)?)
}

/// Returns whether the principal's ACLs allow an operation, or `None` if that is unknown. Trying
/// the operation instead could add a line to the broker's audit log.
pub async fn is_allowed(kafka: &Client, topic: &str, operation: AclOperation) -> Option<bool> {
    let mut topics = kafka.authorized_topic_operations(&[topic]).await.ok()?;
    Some(topics.remove(topic)?.ok()?.contains(operation))
}

/// Returns the schema ID at the start of a recent value, if the principal may read one.
async fn recent_schema_id(kafka: &Client, partitions: &[TopicPartition]) -> Option<i32> {
    is_allowed(kafka, &partitions.first()?.topic, AclOperation::Read)
        .await?
        .then_some(())?;

    // The last offset may be a transaction marker.
    let resolve =
        |position| offsets::resolve(kafka, partitions, position, Isolation::ReadCommitted);
    let starts = resolve(Position::BeforeEnd(2)).await.ok()?;
    let ends = resolve(Position::End).await.ok()?;
    let (tp, &start) = starts
        .iter()
        .find(|&(tp, start)| Some(start) < ends.get(tp))?;

    let mut reader = RecordReader::new(kafka, ConsumerConfig::default());
    let record = reader.first_in(tp, start..ends[tp]).await.ok()??;
    let (id, _) = framing::split(record.value.as_deref()?)?;
    (id > 0).then_some(id)
}

/// Returns the topic's `max.message.bytes`, if the principal may read it.
async fn max_message_bytes(kafka: &Client, topic: &str) -> Option<usize> {
    is_allowed(kafka, topic, AclOperation::DescribeConfigs)
        .await?
        .then_some(())?;
    let settings = kafka
        .describe_configs(&ConfigResource::topic(topic))
        .await
        .ok()?;
    let setting = settings
        .into_iter()
        .find(|setting| setting.name == "max.message.bytes")?;
    setting.value?.parse().ok()
}

async fn send_lines(
    parser: &mut LineParser,
    producer: &Producer,
    pending: &mpsc::Sender<(u64, Delivery)>,
) -> Result<()> {
    let mut input = BufReader::new(tokio::io::stdin());
    let mut line = Vec::new();
    for number in 1_u64.. {
        line.clear();
        if (&mut input)
            .take(MAX_LINE_BYTES as u64 + 1)
            .read_until(b'\n', &mut line)
            .await?
            == 0
        {
            break;
        }
        ensure!(
            number > 1 || parser.options.input.is_some() || !line::is_record(&line),
            "the input has whole records from `consume`; add --input json, or --input lines to \
             write each line as a value"
        );

        let not_sent = || format!("stopped at line {number}");
        let Some(record) = parser.parse(&line).await.with_context(not_sent)? else {
            continue;
        };
        // The slot comes first, so that every record that is sent is also counted.
        let Ok(slot) = pending.reserve().await else {
            break;
        };
        slot.send((number, producer.send(record).await.with_context(not_sent)?));
    }
    Ok(())
}

/// Returns the number of acknowledged records, and the first error.
async fn await_deliveries(mut deliveries: mpsc::Receiver<(u64, Delivery)>) -> (u64, Result<()>) {
    let mut written = 0;
    let mut result = Ok(());
    let shows_progress = io::stderr().is_terminal();
    while let Some((line, delivery)) = deliveries.recv().await {
        match delivery.wait().await {
            Ok(_) => {
                written += 1;
                if shows_progress && written % RECORDS_PER_PROGRESS_REPORT == 0 {
                    eprint!("{written} records\r");
                }
            }
            Err(error) if result.is_ok() => {
                deliveries.close();
                result = Err(anyhow!(
                    "line {line} was not acknowledged, but later ones may be: {error}"
                ));
            }
            Err(_) => {}
        }
    }
    (written, result)
}
