//! `kafka-producer-perf-test`: measures producer throughput and latency.

use super::records::{KeyGenerator, PayloadGenerator, read_payloads};
use super::stats::Stats;
use super::transactions::{self, TestProducer, TransactionArgs};
use crate::Output;
use crate::args::{self, Property};
use crate::connect::{self, Connection};
use crate::failure::{Failure, describe_error, mark_failed};
use clap::{ArgGroup, Parser, ValueEnum};
use millrace_client::producer::{Delivery, ProducerConfig, ProducerRecord};
use millrace_process::Shutdown;
use millrace_process::clock;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// Maximum number of sent records whose result has not been checked yet. Sending pauses at this
/// limit.
const MAX_PENDING_DELIVERIES: usize = 1_000_000;

/// Records are sent and checked in bursts of at most this many. Between bursts, the task yields to
/// the connections.
const MAX_BURST_RECORDS: usize = 64;
const MAX_BURST_BYTES: usize = 64 << 10;

/// The timer's resolution. Shorter delays are not slept; the following records make up for them.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// Produce a fixed number of records and report the throughput and latency.
#[derive(Debug, Parser)]
#[command(name = "kafka-producer-perf-test", infer_long_args = true)]
#[command(group = ArgGroup::new("payload").required(true))]
struct ProducerPerfArgs {
    #[command(flatten)]
    connection: Connection,
    /// Write to this topic. Required.
    #[arg(long, value_name = "name")]
    topic: String,
    /// Stop after this many records. Required.
    #[arg(long, value_name = "count")]
    num_records: u64,
    /// Send values of this many random letters. Use exactly one of this option, --payload-file and
    /// --payload-monotonic.
    #[arg(long, value_name = "bytes", group = "payload")]
    record_size: Option<NonZeroUsize>,
    /// Send values picked at random from the lines of this file.
    #[arg(long, value_name = "file", group = "payload")]
    payload_file: Option<PathBuf>,
    /// Send the values 0, 1, 2 and so on.
    #[arg(long, group = "payload")]
    payload_monotonic: bool,
    /// Split --payload-file at this text instead of at line ends.
    #[arg(long, value_name = "text")]
    payload_delimiter: Option<String>,
    /// How to choose keys from --record-key-range: none (no keys), range (round robin) or random.
    #[arg(long, value_name = "mode", default_value = "none")]
    key_distribution: KeyDistribution,
    /// Number of distinct keys, counting from 0.
    #[arg(long, value_name = "count")]
    record_key_range: Option<u64>,
    /// Seed for random keys and values, to make runs repeatable.
    #[arg(long, value_name = "number", default_value_t = 0)]
    random_seed: i64,
    /// Target records per second, or -1 for as fast as possible. Required.
    #[arg(long, value_name = "rate")]
    throughput: f64,
    /// Deprecated alias of --command-property.
    #[arg(long, value_name = "key=value", num_args = 1..)]
    producer_props: Vec<Property>,
    /// Set one or more client settings, overriding --command-config.
    #[arg(long, value_name = "key=value", num_args = 1..)]
    command_property: Vec<Property>,
    /// Deprecated alias of --command-config.
    #[arg(long = "producer.config", value_name = "file")]
    producer_config: Option<PathBuf>,
    /// Finish with the total record, error and byte counts.
    #[arg(long)]
    print_metrics: bool,
    /// Print a second, steady-state summary that leaves out this many initial records.
    #[arg(long, value_name = "count", default_value_t = 0)]
    warmup_records: u64,
    /// Time between progress lines.
    #[arg(long, value_name = "ms", default_value_t = 5000)]
    reporting_interval: u64,
    #[command(flatten)]
    transactions: TransactionArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum KeyDistribution {
    None,
    Range,
    Random,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ProducerPerfArgs = args::parse(args)?;
    let workload = Workload::from_args(&args)?;

    connect::warn_if_deprecated(
        !args.producer_props.is_empty(),
        "producer-props",
        "command-property",
    );
    let mut properties = args
        .connection
        .properties_with_alias("producer.config", args.producer_config.as_deref())?;
    connect::set_all(&mut properties, &args.producer_props);
    connect::set_all(&mut properties, &args.command_property);
    let transaction_duration = transactions::apply_options(&args.transactions, &mut properties);

    let client = connect::client(
        args.connection.bootstrap_server.as_deref(),
        &properties,
        "perf-producer-client",
    )?;
    let mut config = ProducerConfig::default();
    connect::configure_producer(&mut config, &properties)?;
    let producer = TestProducer::start(client, config, transaction_duration).await?;

    let mut results = TestResults::new(&workload);
    let (pending, deliveries) = mpsc::channel(MAX_PENDING_DELIVERIES / MAX_BURST_RECORDS);
    let send_task = tokio::spawn(send(workload, producer, pending));
    let stopped_by = tokio::select! {
        biased;
        signal = Shutdown::listen()?.requested() => Some(signal),
        watched = results.watch(deliveries, out) => watched.map(|()| None)?,
    };

    results.print_summary(out)?;
    if stopped_by.is_some() {
        send_task.abort();
    } else if let Ok(Err(failure)) = send_task.await {
        return Err(failure);
    }

    if args.print_metrics {
        writeln!(out, "\n{:<60} Value", "Metric Name")?;
        for (name, number) in [
            ("record-send-total", results.sent),
            ("record-error-total", results.failed),
            ("byte-total", results.bytes),
        ] {
            let name = format!("producer-metrics:{name}:{{client-id=perf-producer-client}}");
            writeln!(out, "{name:<60} : {:.3}", number as f64)?;
        }
    }

    if let Some(signal) = stopped_by {
        Err(Failure::silent(signal.exit_code()))
    } else {
        Ok(())
    }
}

struct Workload {
    topic: Arc<str>,
    records: u64,
    per_second: Option<f64>,
    keys: KeyGenerator,
    payload: PayloadGenerator,
    warmup: u64,
    interval_ms: u64,
}

impl Workload {
    fn from_args(args: &ProducerPerfArgs) -> Result<Workload, Failure> {
        let mut rng = SmallRng::seed_from_u64(args.random_seed.cast_unsigned());
        let keys = keys(args, SmallRng::from_rng(&mut rng))?;
        let payload = match (args.record_size, args.payload_file.as_deref()) {
            (Some(bytes), _) => PayloadGenerator::Random {
                bytes: bytes.get(),
                rng,
            },
            (None, Some(path)) => PayloadGenerator::FromFile {
                payloads: read_payloads(path, args.payload_delimiter.as_deref().unwrap_or("\\n"))?,
                rng,
            },
            (None, None) => PayloadGenerator::Monotonic,
        };
        let records = args.num_records;
        let warmup = args.warmup_records;
        if warmup > 0 && warmup >= records {
            return Err(Failure::usage(
                "--warmup-records must be less than --num-records",
            ));
        }
        Ok(Workload {
            topic: Arc::from(args.topic.as_str()),
            records,
            per_second: Some(args.throughput).filter(|throughput| *throughput > 0.0),
            keys,
            payload,
            warmup,
            interval_ms: args.reporting_interval,
        })
    }
}

fn keys(args: &ProducerPerfArgs, rng: SmallRng) -> Result<KeyGenerator, Failure> {
    match (args.key_distribution, args.record_key_range) {
        (KeyDistribution::None, None) => Ok(KeyGenerator::None),
        (KeyDistribution::None, Some(_)) => Err(Failure::usage(
            "--record-key-range needs --key-distribution range or random",
        )),
        (_, None) => Err(Failure::usage(
            "--key-distribution needs --record-key-range",
        )),
        (_, Some(0)) => Err(Failure::usage("--record-key-range must be at least 1")),
        (KeyDistribution::Range, Some(key_count)) => Ok(KeyGenerator::RoundRobin { key_count }),
        (KeyDistribution::Random, Some(key_count)) => Ok(KeyGenerator::Random { key_count, rng }),
    }
}

/// A sent record's delivery handle, its size in bytes and its send time.
type PendingDelivery = (Delivery, (u64, Instant));

async fn send(
    workload: Workload,
    mut producer: TestProducer,
    pending: mpsc::Sender<Vec<PendingDelivery>>,
) -> Result<(), Failure> {
    let sent = send_records(workload, &mut producer, pending).await;
    let closed = producer.close().await;
    sent.and(closed)
}

async fn send_records(
    mut workload: Workload,
    producer: &mut TestProducer,
    pending: mpsc::Sender<Vec<PendingDelivery>>,
) -> Result<(), Failure> {
    let start = Instant::now();
    let start_ms = clock::now_ms();
    let due =
        |index: u64| Some(start + Duration::from_secs_f64(index as f64 / workload.per_second?));

    let mut next = 0;
    while next < workload.records {
        match due(next).filter(|due| *due > Instant::now() + TIMER_RESOLUTION) {
            Some(due) => tokio::time::sleep_until(due.into()).await,
            None => tokio::task::yield_now().await,
        }

        // Collect the records that are due into one burst.
        let now = Instant::now();
        let mut records = Vec::with_capacity(MAX_BURST_RECORDS);
        let mut sizes_and_times = Vec::with_capacity(MAX_BURST_RECORDS);
        let mut bytes = 0;
        while next < workload.records
            && records.len() < MAX_BURST_RECORDS
            && bytes < MAX_BURST_BYTES
            && due(next).is_none_or(|due| due <= now + TIMER_RESOLUTION)
        {
            // A record delayed by earlier ones counts its latency from when it was due, and carries
            // that time as its timestamp so that consumers see the delay too.
            let late = due(next).filter(|due| now > *due + 2 * TIMER_RESOLUTION);
            let value = workload.payload.next(next);
            bytes += value.len();
            sizes_and_times.push((value.len() as u64, late.unwrap_or(now)));
            records.push(ProducerRecord {
                key: workload.keys.next(next),
                timestamp_ms: late.map(|due| start_ms + ms_between(start, due) as i64),
                ..ProducerRecord::new(Arc::clone(&workload.topic), value)
            });
            next += 1;
        }

        let mut deliveries = Vec::with_capacity(records.len());
        let sent = producer.send_all(records, &mut deliveries).await;
        if pending
            .send(deliveries.into_iter().zip(sizes_and_times).collect())
            .await
            .is_err()
        {
            break;
        }
        sent?;
    }
    producer.commit().await
}

fn ms_between(from: Instant, to: Instant) -> u64 {
    u64::try_from(to.saturating_duration_since(from).as_millis()).unwrap_or(u64::MAX)
}

/// The results of the records sent so far.
struct TestResults {
    start: Instant,
    records: u64,
    warmup: u64,
    stats: Stats,
    /// Statistics for the records after the warm-up, and the time at which the first of them was
    /// acknowledged.
    steady: Option<(Stats, u64)>,
    last_ms: u64,
    sent: u64,
    failed: u64,
    bytes: u64,
}

impl TestResults {
    fn new(workload: &Workload) -> TestResults {
        TestResults {
            start: Instant::now(),
            records: workload.records,
            warmup: workload.warmup,
            stats: Stats::new(workload.records, workload.interval_ms, 0, false),
            steady: None,
            last_ms: 0,
            sent: 0,
            failed: 0,
            bytes: 0,
        }
    }

    async fn watch(
        &mut self,
        mut deliveries: mpsc::Receiver<Vec<PendingDelivery>>,
        out: &mut Output,
    ) -> Result<(), Failure> {
        while let Some(burst) = deliveries.recv().await {
            for (delivery, (bytes, sent_at)) in burst {
                let (acked_at, result) = delivery.wait_timed().await;
                if let Err(error) = result {
                    self.failed += 1;
                    mark_failed();
                    eprintln!("{}", describe_error(&error));
                } else if let Some(line) = self.record_ack(bytes, sent_at, acked_at) {
                    writeln!(out, "{line}")?;
                    out.flush()?;
                }
            }
        }
        Ok(())
    }

    /// Counts an acknowledged record. Returns a progress line if a reporting interval has ended.
    fn record_ack(&mut self, bytes: u64, sent_at: Instant, acked_at: Instant) -> Option<String> {
        let latency = acked_at.saturating_duration_since(sent_at);
        let now_ms = ms_between(self.start, acked_at);
        self.last_ms = self.last_ms.max(now_ms);
        self.sent += 1;
        self.bytes += bytes;
        if self.warmup > 0 && self.sent > self.warmup {
            let remaining = self.records - self.warmup;
            let begin = || (Stats::new(remaining, u64::MAX, now_ms, true), now_ms);
            let (steady, _) = self.steady.get_or_insert_with(begin);
            steady.record(bytes, latency, now_ms);
        }
        self.stats.record(bytes, latency, now_ms)
    }

    fn print_summary(&mut self, out: &mut Output) -> std::io::Result<()> {
        writeln!(out, "{}", self.stats.total(0, self.last_ms))?;
        if let Some((steady, start_ms)) = &mut self.steady {
            writeln!(out, "{}", steady.total(*start_ms, self.last_ms))?;
        }
        out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};

    fn usage_error(line: &str) -> String {
        let workload = parse_line(line).and_then(|args| Workload::from_args(&args));
        summary(workload.map(drop).expect_err(line))
    }

    #[test]
    fn property_option_takes_many_values() {
        let line = "--topic t --num-records 1 --command-property x=1 y=2 --throughput -1 \
             --command-property z=3 --record-size 1";
        let args: ProducerPerfArgs = parse_line(line).expect("options");
        let keys = args.command_property.iter().map(|property| &property.key);
        assert!(keys.eq(["x", "y", "z"]));
    }

    #[test]
    fn usage_errors_name_the_option() {
        assert_eq!(
            usage_error("--num-records 1 --throughput 1 --record-size 1"),
            "the following required arguments were not provided: --topic <name>"
        );
        assert_eq!(
            usage_error("--topic t --num-records 1 --throughput -1"),
            "the following required arguments were not provided: <--record-size \
             <bytes>|--payload-file <file>|--payload-monotonic>"
        );
        assert_eq!(
            usage_error("--topic t --num-records x --throughput -1 --record-size 1"),
            "invalid value 'x' for '--num-records <count>': invalid digit found in string"
        );
    }

    #[test]
    fn keys_need_a_distribution_and_a_range() {
        for (options, expected) in [
            ("--record-key-range 3", "needs --key-distribution"),
            ("--key-distribution range", "needs --record-key-range"),
            (
                "--key-distribution random --record-key-range 0",
                "must be at least 1",
            ),
            (
                "--key-distribution zipf --record-key-range 3",
                "invalid value 'zipf'",
            ),
        ] {
            let line =
                format!("--topic t --num-records 1 --throughput -1 --record-size 1 {options}");
            assert!(
                usage_error(&line).contains(expected),
                "{}",
                usage_error(&line)
            );
        }
    }
}
