//! `kafka-producer-perf-test`: measures producer throughput and latency.

use super::expand_multi_values;
use super::records::{KeyGenerator, PayloadGenerator, read_payloads};
use super::stats::Stats;
use super::transactions::{self, TestProducer};
use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::{Failure, describe_error};
use crate::{Output, connect};
use millrace_client::producer::{Delivery, ProducerConfig, ProducerRecord};
use millrace_client::properties::Properties;
use millrace_process::Shutdown;
use millrace_process::clock;
use rand::SeedableRng;
use rand::rngs::SmallRng;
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

const SPEC: ToolSpec = ToolSpec {
    about: "Produce a fixed number of records and report the throughput and latency.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Overrides the bootstrap.servers \
             setting.",
        ),
        value("topic", "name", "Write to this topic. Required."),
        value(
            "num-records",
            "count",
            "Stop after this many records. Required.",
        ),
        value(
            "record-size",
            "bytes",
            "Send values of this many random letters. Use exactly one of this option, \
             --payload-file and --payload-monotonic.",
        ),
        value(
            "payload-file",
            "file",
            "Send values picked at random from the lines of this file.",
        ),
        flag("payload-monotonic", "Send the values 0, 1, 2 and so on."),
        value(
            "payload-delimiter",
            "text",
            "Split --payload-file at this text instead of at line ends.",
        ),
        value(
            "key-distribution",
            "mode",
            "How to choose keys from --record-key-range: none (no keys), range (round robin) or \
             random. (default: none)",
        ),
        value(
            "record-key-range",
            "count",
            "Number of distinct keys, counting from 0.",
        ),
        value(
            "random-seed",
            "number",
            "Seed for random keys and values, to make runs repeatable. (default: 0)",
        ),
        value(
            "throughput",
            "rate",
            "Target records per second, or -1 for as fast as possible. Required.",
        ),
        value(
            "producer-props",
            "key=value ...",
            "Deprecated alias of --command-property.",
        ),
        value(
            "command-property",
            "key=value ...",
            "Set one or more client settings, overriding --command-config.",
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
        flag(
            "print-metrics",
            "Finish with the total record, error and byte counts.",
        ),
        value(
            "transactional-id",
            "id",
            "Send in transactions with this ID, overriding the transactional.id setting. (default \
             with --transaction-duration-ms: performance-producer- and a random suffix)",
        ),
        value(
            "transaction-duration-ms",
            "ms",
            "Send in transactions, and commit each one after this time. (default with a \
             transactional ID: 3000)",
        ),
        value(
            "warmup-records",
            "count",
            "Print a second, steady-state summary that leaves out this many initial records. \
             (default: 0)",
        ),
        value(
            "reporting-interval",
            "ms",
            "Time between progress lines. (default: 5000)",
        ),
    ],
};

fn usage_error(message: impl std::fmt::Display) -> Failure {
    Failure::on_stderr(format!(
        "{}\nkafka-producer-perf-test: error: {message}",
        SPEC.help()
    ))
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = SPEC.parse(&expand_multi_values(
        args,
        &["producer-props", "command-property"],
    ))?;
    let workload = Workload::from_args(&args)?;
    for (old, replacement) in [
        ("producer-props", "command-property"),
        ("producer.config", "command-config"),
    ] {
        connect::warn_if_deprecated(&args, old, replacement);
    }
    let mut properties = Properties::default();
    properties.set("client.id", "perf-producer-client");
    properties.extend(connect::properties_file(&args, "producer.config")?);
    properties.extend(connect::properties_file(&args, "command-config")?);
    properties.extend(connect::property_pairs(&args, "producer-props")?);
    properties.extend(connect::property_pairs(&args, "command-property")?);
    let transaction_duration = transactions::apply_options(&args, &mut properties)?;
    let client = connect::client(
        args.value("bootstrap-server")?,
        &properties,
        "perf-producer-client",
    )?;
    let mut config = ProducerConfig::default();
    config.apply(&properties)?;
    let producer = TestProducer::start(client, config, transaction_duration).await?;
    let mut results = TestResults::new(&workload);
    let (pending, deliveries) = mpsc::channel(MAX_PENDING_DELIVERIES / MAX_BURST_RECORDS);
    let send_task = tokio::spawn(send(workload, producer, pending));
    let is_interrupted = tokio::select! {
        biased;
        _ = Shutdown::listen()?.requested() => true,
        watched = results.watch(deliveries, out) => watched.map(|()| false)?,
    };
    results.print_summary(out)?;
    if is_interrupted {
        send_task.abort();
    } else if let Ok(Err(failure)) = send_task.await {
        return Err(failure);
    }
    if args.has("print-metrics") {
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
    match is_interrupted {
        true => Err(Failure::silent(130)),
        false => Ok(()),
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
    fn from_args(args: &Args) -> Result<Workload, Failure> {
        let required = |name: &str| -> Result<&str, Failure> {
            args.value(name)?
                .ok_or_else(|| usage_error(format!("missing required option --{name}")))
        };
        let topic = required("topic")?;
        let records: u64 = number(required("num-records")?, "num-records")?;
        let throughput: f64 = number(required("throughput")?, "throughput")?;
        let given = ["record-size", "payload-file", "payload-monotonic"]
            .iter()
            .filter(|name| args.has(name))
            .count();
        if given != 1 {
            return Err(usage_error(
                "expected exactly one of --record-size, --payload-file or --payload-monotonic",
            ));
        }
        let seed: i64 = args.number("random-seed")?.unwrap_or(0);
        let mut rng = SmallRng::seed_from_u64(seed.cast_unsigned());
        let keys = keys(args, SmallRng::from_rng(&mut rng))?;
        let payload = match (args.value("record-size")?, args.value("payload-file")?) {
            (Some(bytes), _) => match number::<usize>(bytes, "record-size")? {
                0 => return Err(usage_error("--record-size must be at least 1")),
                bytes => PayloadGenerator::Random { bytes, rng },
            },
            (None, Some(path)) => PayloadGenerator::FromFile {
                payloads: read_payloads(path, args.value("payload-delimiter")?.unwrap_or("\\n"))?,
                rng,
            },
            (None, None) => PayloadGenerator::Monotonic,
        };
        let warmup: u64 = args.number("warmup-records")?.unwrap_or(0);
        if warmup > 0 && warmup >= records {
            return Err(usage_error(
                "--warmup-records must be less than --num-records",
            ));
        }
        Ok(Workload {
            topic: Arc::from(topic),
            records,
            per_second: Some(throughput).filter(|throughput| *throughput > 0.0),
            keys,
            payload,
            warmup,
            interval_ms: args.number("reporting-interval")?.unwrap_or(5000),
        })
    }
}

fn keys(args: &Args, rng: SmallRng) -> Result<KeyGenerator, Failure> {
    let distribution = args.value("key-distribution")?.unwrap_or("none");
    match (distribution, args.number("record-key-range")?) {
        ("none", None) => Ok(KeyGenerator::None),
        ("none", Some(_)) => Err(usage_error(
            "--record-key-range needs --key-distribution range or random",
        )),
        ("range" | "random", None) => Err(usage_error(format!(
            "--key-distribution {distribution} needs --record-key-range"
        ))),
        (_, Some(0)) => Err(usage_error("--record-key-range must be at least 1")),
        ("range", Some(key_count)) => Ok(KeyGenerator::RoundRobin { key_count }),
        ("random", Some(key_count)) => Ok(KeyGenerator::Random { key_count, rng }),
        _ => Err(usage_error(format!(
            "invalid value '{distribution}' for --key-distribution: expected none, range or random"
        ))),
    }
}

fn number<T: std::str::FromStr>(text: &str, name: &str) -> Result<T, Failure> {
    text.parse().map_err(|_| {
        usage_error(format!(
            "invalid value '{text}' for --{name}: not a number, or out of range"
        ))
    })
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
        let now = Instant::now();
        let (mut records, mut sizes_and_times) = (
            Vec::with_capacity(MAX_BURST_RECORDS),
            Vec::with_capacity(MAX_BURST_RECORDS),
        );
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

    fn last_error_line(line: &str) -> String {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let workload = SPEC
            .parse(&args)
            .and_then(|args| Workload::from_args(&args).map(|_| ()));
        workload
            .expect_err("invalid options")
            .stderr
            .lines()
            .last()
            .unwrap_or_default()
            .to_owned()
    }

    #[test]
    fn usage_errors_name_the_option() {
        assert_eq!(
            last_error_line("--num-records 1"),
            "kafka-producer-perf-test: error: missing required option --topic"
        );
        assert_eq!(
            last_error_line("--topic t --num-records 1 --throughput -1"),
            "kafka-producer-perf-test: error: expected exactly one of --record-size, \
             --payload-file or --payload-monotonic"
        );
        assert_eq!(
            last_error_line("--topic t --num-records x --throughput -1 --record-size 1"),
            "kafka-producer-perf-test: error: invalid value 'x' for --num-records: not a number, \
             or out of range"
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
                last_error_line(&line).contains(expected),
                "{}",
                last_error_line(&line)
            );
        }
    }
}
