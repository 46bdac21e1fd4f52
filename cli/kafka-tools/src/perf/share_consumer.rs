//! `kafka-share-consumer-perf-test`: measures how fast a share group fetches and accepts records.

use super::MIB;
use super::consumer::date_format;
use crate::Output;
use crate::args::{self, Property};
use crate::connect::{self, Connection};
use crate::failure::{self, Failure};
use clap::Parser;
use futures_util::future::{join_all, try_join_all};
use jiff::ZonedDateTime;
use millrace_client::Client;
use millrace_client::consumer::{AcknowledgeType, ShareConfig, ShareConsumer};
use millrace_process::Shutdown;
use std::cell::{Cell, RefCell};
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::time::timeout;

const HEADER: &str = "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, \
     data.consumed.in.nMsg, fetch.time.ms";

/// How often an idle consumer checks whether the test has ended.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);

/// Accept a fixed number of records in a share group, and report the throughput.
#[derive(Debug, Parser)]
#[command(name = "kafka-share-consumer-perf-test")]
struct SharePerfArgs {
    #[command(flatten)]
    connection: Connection,
    /// Read this topic. Required.
    #[arg(long, value_name = "name")]
    topic: String,
    /// Join this share group. Its setting share.auto.offset.reset decides where it starts.
    #[arg(long, value_name = "id", default_value = "perf-share-consumer")]
    group: String,
    /// Stop after this many records. Required.
    #[arg(long, value_name = "count", visible_alias = "messages")]
    num_records: u64,
    /// The number of concurrent consumers.
    #[arg(long, value_name = "count", default_value = "1")]
    threads: NonZeroU16,
    /// Size limit of each fetch. (default: 1048576)
    #[arg(long, value_name = "bytes")]
    fetch_size: Option<i32>,
    /// Ignored: the operating system sizes socket buffers.
    #[arg(long = "socket-buffer-size", value_name = "bytes")]
    _socket_buffer_size: Option<String>,
    /// Finish with each consumer's record and byte counts.
    #[arg(long)]
    print_metrics: bool,
    /// Also print a row for each consumer every --reporting-interval.
    #[arg(long)]
    show_detailed_stats: bool,
    /// Also print a row for each consumer at the end.
    #[arg(long)]
    show_consumer_stats: bool,
    /// Omit the row of column names.
    #[arg(long)]
    hide_header: bool,
    /// Time between rows with --show-detailed-stats.
    #[arg(long, value_name = "ms", default_value_t = 5000)]
    reporting_interval: u64,
    /// Stop early when no record has arrived for this long. (default: 10000)
    #[arg(long, value_name = "ms")]
    timeout: Option<Option<u64>>,
    /// Layout of the time columns, using the Java pattern letters y, M, d, H, m, s, S and Z.
    #[arg(long, value_name = "pattern")]
    #[arg(default_value = "yyyy-MM-dd HH:mm:ss:SSS")]
    date_format: String,
    /// Set one client setting, overriding --command-config. Can be repeated.
    #[arg(long, value_name = "key=value")]
    command_property: Vec<Property>,
    /// Deprecated alias of --command-config.
    #[arg(long = "consumer.config", value_name = "file")]
    consumer_config: Option<PathBuf>,
}

#[derive(Clone, Copy, Default)]
struct Totals {
    records: u64,
    bytes: u64,
}

/// One of the consumers, which are numbered from 1.
struct PerfConsumer {
    number: u16,
    client_id: String,
    member: ShareConsumer,
    totals: Totals,
}

/// The state that the consumers share. They all run on one task.
struct PerfTest<'a> {
    args: &'a SharePerfArgs,
    date_format: String,
    started_at: Instant,
    received_at: Cell<Instant>,
    records: Cell<u64>,
    out: RefCell<&'a mut Output>,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: SharePerfArgs = args::parse(args)?;
    let date_format = date_format(&args.date_format)?;
    let shutdown = Shutdown::listen()?;
    let mut consumers = start_consumers(&args)?;

    let test = PerfTest {
        args: &args,
        date_format,
        started_at: Instant::now(),
        received_at: Cell::new(Instant::now()),
        records: Cell::new(0),
        out: RefCell::new(out),
    };
    if !args.hide_header {
        test.print(HEADER)?;
    }

    let consuming = try_join_all(consumers.iter_mut().map(|consumer| test.consume(consumer)));
    let result = tokio::select! {
        result = consuming => result.and_then(|_| test.check_complete()),
        signal = shutdown.requested() => Err(Failure::silent(signal.exit_code())),
    };

    let printed = test.print_summary(&consumers);
    join_all(
        consumers
            .into_iter()
            .map(|consumer| consumer.member.close()),
    )
    .await;
    result.and(printed)
}

fn start_consumers(args: &SharePerfArgs) -> Result<Vec<PerfConsumer>, Failure> {
    let mut properties = args
        .connection
        .properties_with_alias("consumer.config", args.consumer_config.as_deref())?;
    connect::set_all(&mut properties, &args.command_property);
    let template = args
        .connection
        .client(&properties, "perf-share-consumer-client")?;

    let mut config = ShareConfig::new(&args.group, &args.topic);
    config.fetch.check_crcs = false;
    config.fetch.fetch_max_bytes = 1 << 20;
    config.apply(&properties)?;
    if let Some(bytes) = args.fetch_size {
        config.fetch.fetch_max_bytes = bytes;
    }

    let consumers = (1..=args.threads.get()).map(|number| {
        let mut client_config = template.config().clone();
        if args.threads.get() > 1 {
            client_config.client_id += &format!("-{number}");
        }
        PerfConsumer {
            number,
            client_id: client_config.client_id.clone(),
            member: ShareConsumer::new(Client::new(client_config), config.clone()),
            totals: Totals::default(),
        }
    });
    Ok(consumers.collect())
}

impl PerfTest<'_> {
    async fn consume(&self, consumer: &mut PerfConsumer) -> Result<(), Failure> {
        let max_idle = Duration::from_millis(self.args.timeout.flatten().unwrap_or(10_000));
        let interval = Duration::from_millis(self.args.reporting_interval);
        let mut reported = Totals::default();
        let mut reported_at = self.started_at;

        while !self.is_complete() && self.received_at.get().elapsed() <= max_idle {
            let Ok(polled) = timeout(POLL_TIMEOUT, consumer.member.poll()).await else {
                continue;
            };
            let records = polled?;
            self.received_at.set(Instant::now());
            self.records.set(self.records.get() + records.len() as u64);
            for delivery in &records {
                consumer.totals.records += 1;
                consumer.totals.bytes += delivery.record.payload_bytes() as u64;
            }

            let accepted = consumer
                .member
                .acknowledge(&records, |_| AcknowledgeType::Accept)
                .await;
            if let Err(error) = accepted {
                failure::report(format!("cannot acknowledge records: {error}"));
            }

            if self.args.show_detailed_stats && reported_at.elapsed() >= interval {
                let row = self.row(reported_at, reported, consumer.totals);
                self.print(&format!("{row} for share consumer {}", consumer.number))?;
                reported = consumer.totals;
                reported_at = Instant::now();
            }
        }
        Ok(())
    }

    fn is_complete(&self) -> bool {
        self.records.get() >= self.args.num_records
    }

    fn check_complete(&self) -> Result<(), Failure> {
        if self.is_complete() {
            return Ok(());
        }
        self.print("WARNING: stopping early because no record arrived within --timeout.")?;
        Err(Failure::silent(1))
    }

    fn print_summary(&self, consumers: &[PerfConsumer]) -> Result<(), Failure> {
        let mut sum = Totals::default();
        for consumer in consumers {
            sum.records += consumer.totals.records;
            sum.bytes += consumer.totals.bytes;
            if self.args.show_consumer_stats {
                self.print(&format!(
                    "Share consumer {} having client id {} consumption metrics- {}",
                    consumer.number,
                    consumer.client_id,
                    self.row(self.started_at, Totals::default(), consumer.totals)
                ))?;
            }
        }
        self.print(&self.row(self.started_at, Totals::default(), sum))?;

        if self.args.print_metrics {
            for consumer in consumers {
                self.print_metrics(consumer)?;
            }
        }
        Ok(())
    }

    fn print_metrics(&self, consumer: &PerfConsumer) -> Result<(), Failure> {
        let Totals { records, bytes } = consumer.totals;
        self.print(&format!("\n{:<60} Value", "Metric Name"))?;
        for (unit, total) in [("records", records), ("bytes", bytes)] {
            let name = format!("{unit}-consumed-total:{{client-id={}}}", consumer.client_id);
            self.print(&format!(
                "consumer-share-fetch-manager-metrics:{name} : {total}.000"
            ))?;
        }
        Ok(())
    }

    /// Formats the totals, and the rates since `start`, when the totals were `before`.
    fn row(&self, start: Instant, before: Totals, totals: Totals) -> String {
        let elapsed = start.elapsed();
        let now = ZonedDateTime::now();
        format!(
            "{}, {}, {:.4}, {:.4}, {:.4}, {}, {}",
            now.saturating_sub(elapsed).strftime(&self.date_format),
            now.strftime(&self.date_format),
            totals.bytes as f64 / MIB,
            (totals.bytes - before.bytes) as f64 / MIB / elapsed.as_secs_f64(),
            (totals.records - before.records) as f64 / elapsed.as_secs_f64(),
            totals.records,
            elapsed.as_millis(),
        )
    }

    fn print(&self, line: &str) -> Result<(), Failure> {
        let mut out = self.out.borrow_mut();
        writeln!(out, "{line}")?;
        Ok(out.flush()?)
    }
}
