//! `kafka-producer-perf-test`: how fast records go in, and how long each takes.

use super::records::{Keys, Payload, payloads};
use super::spread;
use super::stats::Stats;
use crate::args::{Args, Spec, flag, value};
use crate::failure::{Failure, describe};
use crate::{Output, clock, connect};
use millrace_client::producer::{Delivery, Producer, ProducerConfig, ProducerRecord};
use millrace_client::properties::Properties;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// Records whose fate was not looked at yet; sending waits beyond it.
const MAX_UNSEEN: usize = 1_000_000;

/// So many are sent in a row, and looked at together; then the connections have their turn.
const BUNCH: usize = 64;
const BUNCH_BYTES: usize = 64 << 10;

/// Timers are no finer: what is late by less is made up for by the next.
const TIMER: Duration = Duration::from_millis(1);

const SPEC: Spec = Spec {
    about: "This tool is used to verify the producer performance.",
    options: &[
        value(
            "bootstrap-server",
            "BOOTSTRAP-SERVER",
            "The server(s) to connect to. This config takes precedence over bootstrap.servers specified via --command-property or --command-config.",
        ),
        value("topic", "TOPIC", "Produce records to this topic."),
        value(
            "num-records",
            "NUM-RECORDS",
            "Number of records to produce.",
        ),
        value(
            "record-size",
            "RECORD-SIZE",
            "Record size in bytes. Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic.",
        ),
        value(
            "payload-file",
            "PAYLOAD-FILE",
            "File to read the record payloads from. Payloads will be read from this file and a payload will be randomly selected when sending records.",
        ),
        flag(
            "payload-monotonic",
            "Payload is a monotonically increasing integer.",
        ),
        value(
            "payload-delimiter",
            "PAYLOAD-DELIMITER",
            "Provides the delimiter to be used when --payload-file is provided. Defaults to new line.",
        ),
        value(
            "key-distribution",
            "KEY-DISTRIBUTION",
            "Which keys records get: none, range (each of --record-key-range in turn) or random (any of them). (default: none)",
        ),
        value(
            "record-key-range",
            "KEY-RANGE",
            "Keys are the numbers from 0 to below this one.",
        ),
        value(
            "random-seed",
            "RANDOM-SEED",
            "The same seed makes the same random keys and payloads. (default: 0)",
        ),
        value(
            "throughput",
            "THROUGHPUT",
            "Throttle maximum record throughput to *approximately* THROUGHPUT records/sec. Set this to -1 to disable throttling.",
        ),
        value(
            "producer-props",
            "PROP-NAME=PROP-VALUE",
            "(DEPRECATED) The old name of --command-property.",
        ),
        value(
            "command-property",
            "PROP-NAME=PROP-VALUE",
            "Kafka producer related configuration properties like client.id, one or more.",
        ),
        value(
            "producer.config",
            "CONFIG-FILE",
            "(DEPRECATED) The old name of --command-config.",
        ),
        value(
            "command-config",
            "CONFIG-FILE",
            "Producer config properties file.",
        ),
        flag("print-metrics", "Print out metrics at the end of the test."),
        value(
            "transactional-id",
            "TRANSACTIONAL-ID",
            "Transactions are not served yet.",
        ),
        value(
            "transaction-duration-ms",
            "TRANSACTION-DURATION",
            "Transactions are not served yet.",
        ),
        value(
            "warmup-records",
            "WARMUP-RECORDS",
            "The number of records to treat as warmup. These initial records will not be included in steady-state statistics. An additional summary line will be printed describing the steady-state statistics. (default: 0)",
        ),
        value(
            "reporting-interval",
            "INTERVAL-MS",
            "Interval in milliseconds at which to print progress info. (default: 5000)",
        ),
    ],
};

fn error(message: impl std::fmt::Display) -> Failure {
    Failure::plain(format!(
        "{}\nkafka-producer-perf-test: error: {message}",
        SPEC.help()
    ))
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = SPEC.parse(&spread(args, &["producer-props", "command-property"]))?;
    let plan = Plan::of(&args)?;
    for (old, today) in [
        ("producer-props", "command-property"),
        ("producer.config", "command-config"),
    ] {
        connect::deprecated(&args, old, today);
    }
    let mut properties = Properties::default();
    properties.set("client.id", "perf-producer-client");
    properties.extend(connect::file(&args, "producer.config")?);
    properties.extend(connect::file(&args, "command-config")?);
    properties.extend(connect::pairs(&args, "producer-props")?);
    properties.extend(connect::pairs(&args, "command-property")?);
    if args.has("transactional-id") || args.has("transaction-duration-ms") {
        return Err(error("transactions are not served yet"));
    }
    let client = connect::client(
        args.value("bootstrap-server")?,
        &properties,
        "perf-producer-client",
    )?;
    let mut config = ProducerConfig::default();
    config.apply(&properties)?;
    let producer = Producer::new(client, config)?;
    let mut tally = Tally::new(&plan);
    let (unseen, deliveries) = mpsc::channel(MAX_UNSEEN / BUNCH);
    let sending = tokio::spawn(send(plan, producer, unseen));
    let is_interrupted = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => true,
        watched = tally.watch(deliveries, out) => watched.map(|()| false)?,
    };
    tally.sum_up(out)?;
    if is_interrupted {
        sending.abort();
    } else if let Ok(Err(error)) = sending.await {
        return Err(Failure::plain(describe(&error)));
    }
    if args.has("print-metrics") {
        writeln!(out, "\n{:<60} Value", "Metric Name")?;
        for (name, number) in [
            ("record-send-total", tally.sent),
            ("record-error-total", tally.failed),
            ("byte-total", tally.bytes),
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

struct Plan {
    topic: Arc<str>,
    records: u64,
    per_second: Option<f64>,
    keys: Keys,
    payload: Payload,
    warmup: u64,
    interval_ms: u64,
}

impl Plan {
    fn of(args: &Args) -> Result<Plan, Failure> {
        let required = |name: &str| -> Result<&str, Failure> {
            args.value(name)?
                .ok_or_else(|| error(format!("argument --{name} is required")))
        };
        let topic = required("topic")?;
        let records: u64 = number(required("num-records")?, "num-records")?;
        let throughput: f64 = number(required("throughput")?, "throughput")?;
        let given = ["record-size", "payload-file", "payload-monotonic"]
            .iter()
            .filter(|name| args.has(name))
            .count();
        if given != 1 {
            return Err(error(
                "one of the arguments --record-size --payload-file --payload-monotonic is required",
            ));
        }
        let seed: i64 = args.number("random-seed")?.unwrap_or(0);
        let mut rng = SmallRng::seed_from_u64(seed.cast_unsigned());
        let keys = keys(args, SmallRng::from_rng(&mut rng))?;
        let payload = match (args.value("record-size")?, args.value("payload-file")?) {
            (Some(bytes), _) => match number::<usize>(bytes, "record-size")? {
                0 => return Err(error("--record-size should be greater than zero.")),
                bytes => Payload::Random { bytes, rng },
            },
            (None, Some(path)) => Payload::Listed {
                payloads: payloads(path, args.value("payload-delimiter")?.unwrap_or("\\n"))?,
                rng,
            },
            (None, None) => Payload::Monotonic,
        };
        let warmup: u64 = args.number("warmup-records")?.unwrap_or(0);
        if warmup > 0 && warmup >= records {
            return Err(error(
                "The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.",
            ));
        }
        Ok(Plan {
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

fn keys(args: &Args, rng: SmallRng) -> Result<Keys, Failure> {
    let distribution = args.value("key-distribution")?.unwrap_or("none");
    match (distribution, args.number("record-key-range")?) {
        ("none", None) => Ok(Keys::None),
        ("none", Some(_)) => Err(error(
            "--record-key-range needs --key-distribution range or random.",
        )),
        ("range" | "random", None) => Err(error(format!(
            "--key-distribution {distribution} needs --record-key-range."
        ))),
        (_, Some(0)) => Err(error("--record-key-range should be greater than zero.")),
        ("range", Some(below)) => Ok(Keys::InTurns { below }),
        ("random", Some(below)) => Ok(Keys::Random { below, rng }),
        _ => Err(error(format!(
            "argument --key-distribution: invalid choice: '{distribution}' (choose from {{none,range,random}})"
        ))),
    }
}

fn number<T: std::str::FromStr>(text: &str, name: &str) -> Result<T, Failure> {
    text.parse().map_err(|_| {
        error(format!(
            "argument --{name}: could not convert '{text}' to a number"
        ))
    })
}

/// Sent, of so many bytes, at that time.
type Unseen = (Delivery, (u64, Instant));

async fn send(
    mut plan: Plan,
    producer: Producer,
    unseen: mpsc::Sender<Vec<Unseen>>,
) -> Result<(), millrace_client::Error> {
    let start = Instant::now();
    let start_ms = clock::now_ms();
    let due = |index: u64| Some(start + Duration::from_secs_f64(index as f64 / plan.per_second?));
    let mut next = 0;
    while next < plan.records {
        match due(next).filter(|due| *due > Instant::now() + TIMER) {
            Some(due) => tokio::time::sleep_until(due.into()).await,
            None => tokio::task::yield_now().await,
        }
        let now = Instant::now();
        let (mut records, mut facts) = (Vec::with_capacity(BUNCH), Vec::with_capacity(BUNCH));
        let mut bytes = 0;
        while next < plan.records
            && records.len() < BUNCH
            && bytes < BUNCH_BYTES
            && due(next).is_none_or(|due| due <= now + TIMER)
        {
            // One that those before it have held up has waited since it was due, and tells consumers so.
            let late = due(next).filter(|due| now > *due + 2 * TIMER);
            let value = plan.payload.next(next);
            bytes += value.len();
            facts.push((value.len() as u64, late.unwrap_or(now)));
            records.push(ProducerRecord {
                key: plan.keys.next(next),
                timestamp_ms: late.map(|due| start_ms + ms_between(start, due) as i64),
                ..ProducerRecord::new(Arc::clone(&plan.topic), value)
            });
            next += 1;
        }
        let mut deliveries = Vec::with_capacity(records.len());
        let sent = producer.send_all(records, &mut deliveries).await;
        if unseen
            .send(deliveries.into_iter().zip(facts).collect())
            .await
            .is_err()
        {
            break;
        }
        sent?;
    }
    drop(unseen);
    producer.close().await;
    Ok(())
}

fn ms_between(from: Instant, to: Instant) -> u64 {
    u64::try_from(to.saturating_duration_since(from).as_millis()).unwrap_or(u64::MAX)
}

/// What has become of the records so far.
struct Tally {
    start: Instant,
    records: u64,
    warmup: u64,
    stats: Stats,
    /// Of those behind the warm-up, and when the first of them was acknowledged.
    steady: Option<(Stats, u64)>,
    last_ms: u64,
    sent: u64,
    failed: u64,
    bytes: u64,
}

impl Tally {
    fn new(plan: &Plan) -> Tally {
        Tally {
            start: Instant::now(),
            records: plan.records,
            warmup: plan.warmup,
            stats: Stats::new(plan.records, plan.interval_ms, 0, false),
            steady: None,
            last_ms: 0,
            sent: 0,
            failed: 0,
            bytes: 0,
        }
    }

    async fn watch(
        &mut self,
        mut deliveries: mpsc::Receiver<Vec<Unseen>>,
        out: &mut Output,
    ) -> Result<(), Failure> {
        while let Some(bunch) = deliveries.recv().await {
            for (delivery, (bytes, sent_at)) in bunch {
                let (at, result) = delivery.wait_timed().await;
                if let Err(error) = result {
                    self.failed += 1;
                    eprintln!("{}", describe(&error));
                } else if let Some(line) = self.acknowledged(bytes, sent_at, at) {
                    writeln!(out, "{line}")?;
                    out.flush()?;
                }
            }
        }
        Ok(())
    }

    /// With a line where an interval has ended.
    fn acknowledged(&mut self, bytes: u64, sent_at: Instant, at: Instant) -> Option<String> {
        let (latency_ms, now_ms) = (ms_between(sent_at, at), ms_between(self.start, at));
        self.last_ms = self.last_ms.max(now_ms);
        self.sent += 1;
        self.bytes += bytes;
        if self.warmup > 0 && self.sent > self.warmup {
            let left = self.records - self.warmup;
            let begin = || (Stats::new(left, u64::MAX, now_ms, true), now_ms);
            let (steady, _) = self.steady.get_or_insert_with(begin);
            steady.record(bytes, latency_ms, now_ms);
        }
        self.stats.record(bytes, latency_ms, now_ms)
    }

    fn sum_up(&mut self, out: &mut Output) -> std::io::Result<()> {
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

    fn refused(line: &str) -> String {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let plan = SPEC
            .parse(&args)
            .and_then(|args| Plan::of(&args).map(|_| ()));
        plan.expect_err("refused")
            .stderr
            .lines()
            .last()
            .unwrap_or_default()
            .to_owned()
    }

    #[test]
    fn what_is_missing_is_named() {
        assert_eq!(
            refused("--num-records 1"),
            "kafka-producer-perf-test: error: argument --topic is required"
        );
        assert_eq!(
            refused("--topic t --num-records 1 --throughput -1"),
            "kafka-producer-perf-test: error: one of the arguments --record-size --payload-file --payload-monotonic is required"
        );
        assert_eq!(
            refused("--topic t --num-records x --throughput -1 --record-size 1"),
            "kafka-producer-perf-test: error: argument --num-records: could not convert 'x' to a number"
        );
    }

    #[test]
    fn keys_need_a_distribution_and_a_range() {
        for (options, why) in [
            ("--record-key-range 3", "needs --key-distribution"),
            ("--key-distribution range", "needs --record-key-range"),
            (
                "--key-distribution random --record-key-range 0",
                "greater than zero",
            ),
            (
                "--key-distribution zipf --record-key-range 3",
                "invalid choice: 'zipf'",
            ),
        ] {
            let line =
                format!("--topic t --num-records 1 --throughput -1 --record-size 1 {options}");
            assert!(refused(&line).contains(why), "{}", refused(&line));
        }
    }
}
