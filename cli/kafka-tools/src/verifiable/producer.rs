//! `kafka-verifiable-producer`: sends increasing numbers and reports the result of each send.

use super::{json, print_event};
use crate::connect::{self, Connection};
use crate::failure::{Failure, exception_class, mark_failed, message};
use crate::{Output, args};
use bytes::Bytes;
use clap::Parser;
use millrace_client::producer::{Acks, Delivery, Producer, ProducerConfig, ProducerRecord};
use millrace_process::clock::now_ms;
use millrace_process::{Shutdown, StopSignal};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// Maximum number of records whose result has not been printed yet. Sending pauses at this limit.
const MAX_PENDING_DELIVERIES: usize = 10_000;

/// Send the numbers 0, 1, 2 and so on, and print a line of JSON for each success or failure.
#[derive(Debug, Parser)]
#[command(name = "kafka-verifiable-producer", infer_long_args = true)]
struct VerifiableProducerArgs {
    #[command(flatten)]
    connection: Connection,
    /// Write to this topic. Required.
    #[arg(long, value_name = "name")]
    topic: String,
    /// Exit after this many records. (-1: no limit)
    #[arg(long, value_name = "count", default_value_t = -1)]
    max_messages: i64,
    /// Target records per second. (-1: as fast as possible)
    #[arg(long, value_name = "rate", default_value_t = -1)]
    throughput: i64,
    /// Acknowledgments to wait for: 0, 1, or -1 for all. (default: the setting acks, or -1)
    #[arg(long, value_name = "acks", value_parser = Acks::parse)]
    acks: Option<Acks>,
    /// Deprecated alias of --command-config.
    #[arg(long = "producer.config", value_name = "file")]
    producer_config: Option<PathBuf>,
    /// Timestamp records as if the run began at this Unix time. (-1: the current time)
    #[arg(long, value_name = "ms", default_value_t = -1)]
    message_create_time: i64,
    /// Send values of the form `<number>.0`, `<number>.1` and so on.
    #[arg(long, value_name = "number")]
    value_prefix: Option<i64>,
    /// Give records keys that cycle from 0 to count - 1. (default: no keys)
    #[arg(long, value_name = "count")]
    repeating_keys: Option<i64>,
}

struct Workload {
    topic: String,
    max_messages: Option<u64>,
    per_second: Option<u64>,
    created_ms: Option<i64>,
    prefix: Option<i64>,
    keys: Option<u64>,
}

impl Workload {
    fn from_args(args: &VerifiableProducerArgs) -> Result<Workload, Failure> {
        let non_negative = |number: i64| u64::try_from(number).ok();
        let keys = args.repeating_keys.and_then(non_negative);
        if keys == Some(0) {
            return Err(Failure::on_stderr("--repeating-keys must be at least 1"));
        }
        Ok(Workload {
            topic: args.topic.clone(),
            max_messages: non_negative(args.max_messages),
            per_second: non_negative(args.throughput),
            created_ms: Some(args.message_create_time).filter(|&ms| ms >= 0),
            prefix: args.value_prefix,
            keys,
        })
    }

    fn value(&self, n: u64) -> String {
        match self.prefix {
            Some(prefix) => format!("{prefix}.{n}"),
            None => n.to_string(),
        }
    }

    fn key(&self, n: u64) -> Option<String> {
        self.keys.map(|keys| (n % keys).to_string())
    }

    /// Returns when the next record is due, given that `n` records have been sent since `start`.
    fn due(&self, start: Instant, n: u64) -> Option<Instant> {
        match self.per_second {
            // With a throughput of 0, Kafka's tool waits forever.
            Some(0) => Some(start + Duration::from_secs(u32::MAX.into())),
            Some(rate) => Some(start + Duration::from_secs_f64(n as f64 / rate as f64)),
            None => None,
        }
    }
}

struct SentRecord {
    key: Option<String>,
    value: String,
    send_result: Result<Delivery, millrace_client::Error>,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: VerifiableProducerArgs = args::parse(args)?;
    let workload = Workload::from_args(&args)?;

    let mut properties = args
        .connection
        .properties_with_alias("producer.config", args.producer_config.as_deref())?;
    if let Some(acks) = args.acks {
        properties.set("acks", acks.code().to_string());
    }
    let mut config = ProducerConfig::default();
    connect::configure_producer(&mut config, &properties)?;
    let client = args.connection.client(&properties, "producer-1")?;
    let producer = Producer::new(client, config)?;
    print_event(out, "startup_complete", &[])?;

    let start = Instant::now();
    let (sender, pending) = mpsc::channel(MAX_PENDING_DELIVERIES);
    let (produced, printed) = tokio::join!(
        produce(&workload, &producer, sender),
        print_results(&workload.topic, pending, out)
    );
    let (sent, was_signaled) = produced?;
    let acked = printed?;
    producer.close().await;

    print_event(out, "shutdown_complete", &[])?;
    let seconds = start.elapsed().as_secs_f64();
    print_event(
        out,
        "tool_data",
        &[
            ("sent", json(sent)),
            ("acked", json(acked)),
            (
                "target_throughput",
                workload.per_second.map_or(json(-1), json),
            ),
            ("avg_throughput", json(acked as f64 / seconds)),
        ],
    )?;
    if was_signaled {
        Err(Failure::silent(StopSignal::Terminate.exit_code()))
    } else {
        Ok(())
    }
}

/// Returns the number of records sent, and whether a signal stopped the run.
async fn produce(
    workload: &Workload,
    producer: &Producer,
    pending: mpsc::Sender<SentRecord>,
) -> Result<(u64, bool), Failure> {
    let shutdown = Shutdown::listen()?;
    let start = Instant::now();
    let mut sent = 0;
    while workload.max_messages.is_none_or(|max| sent < max) {
        let value = workload.value(sent);
        let key = workload.key(sent);
        let mut record = ProducerRecord::new(workload.topic.as_str(), Bytes::from(value.clone()));
        record.key = key.clone().map(Bytes::from);
        let elapsed_ms = i64::try_from(start.elapsed().as_millis()).unwrap_or(i64::MAX);
        record.timestamp_ms = Some(
            workload
                .created_ms
                .map_or_else(now_ms, |first| first + elapsed_ms),
        );

        let send_next = async {
            let send_result = producer.send(record).await;
            // This send cannot fail: the printer runs until the sender is dropped.
            let _ = pending
                .send(SentRecord {
                    key,
                    value,
                    send_result,
                })
                .await;
            sent += 1;
            if let Some(due) = workload.due(start, sent) {
                sleep_until(due).await;
            }
        };
        tokio::select! {
            () = send_next => {}
            _ = shutdown.requested() => return Ok((sent, true)),
        }
    }
    Ok((sent, false))
}

/// Prints the result of each send. Returns the number of acknowledged records.
async fn print_results(
    topic: &str,
    mut pending: mpsc::Receiver<SentRecord>,
    out: &mut Output,
) -> Result<u64, Failure> {
    let mut acked = 0;
    while let Some(SentRecord {
        key,
        value,
        send_result,
    }) = pending.recv().await
    {
        let result = match send_result {
            Ok(delivery) => delivery.wait().await,
            Err(error) => Err(error),
        };

        let key = key.map_or("null".to_owned(), json);
        match result {
            Ok(position) => {
                acked += 1;
                print_event(
                    out,
                    "producer_send_success",
                    &[
                        ("key", key),
                        ("value", json(value)),
                        ("offset", json(position.offset)),
                        ("topic", json(topic)),
                        ("partition", json(position.partition.partition)),
                    ],
                )?;
            }
            Err(error) => {
                mark_failed();
                let class = exception_class(&error).unwrap_or_default();
                print_event(
                    out,
                    "producer_send_error",
                    &[
                        ("key", key),
                        ("value", json(value)),
                        ("exception", json(format!("class {class}"))),
                        ("message", json(message(&error))),
                        ("topic", json(topic)),
                    ],
                )?;
            }
        }
    }
    Ok(acked)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::parse_line;

    #[test]
    fn values_increase_and_keys_cycle() {
        let line = "--topic t --bootstrap-server h:1 --repeating-keys 2 --value-prefix 7 \
             --max-messages -1";
        let workload = Workload::from_args(&parse_line(line).expect("options")).expect("a load");
        assert_eq!(workload.max_messages, None);
        let sent: Vec<_> = (0..3)
            .map(|n| (workload.key(n), workload.value(n)))
            .collect();
        let pair = |key: &str, value: &str| (Some(key.to_owned()), value.to_owned());
        assert_eq!(sent, [pair("0", "7.0"), pair("1", "7.1"), pair("0", "7.2")]);
    }
}
