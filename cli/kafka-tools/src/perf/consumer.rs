//! `kafka-consumer-perf-test`: measures consumer throughput.

use super::MIB;
use crate::Output;
use crate::args::{self, Property};
use crate::connect::{self, Connection};
use crate::failure::{Failure, mark_failed};
use crate::pattern::TopicPattern;
use clap::{ArgGroup, Parser};
use jiff::ZonedDateTime;
use millrace_admin::source::RecordSource;
use millrace_client::consumer::{ConsumerConfig, GroupConfig, OffsetReset, TopicSubscription};
use millrace_process::{Shutdown, StopSignal};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Consume a fixed number of records and report the throughput.
#[derive(Debug, Parser)]
#[command(name = "kafka-consumer-perf-test")]
#[command(group = ArgGroup::new("topics").required(true))]
struct ConsumerPerfArgs {
    #[command(flatten)]
    connection: Connection,
    /// Read this topic.
    #[arg(long, value_name = "name", group = "topics")]
    topic: Option<String>,
    /// Read every topic whose name matches this pattern.
    #[arg(long, value_name = "regex", group = "topics")]
    include: Option<TopicPattern>,
    /// Join this consumer group. (default: `perf-consumer-<random number>`)
    #[arg(long, value_name = "id")]
    group: Option<String>,
    /// Stop after this many records. Required.
    #[arg(long, value_name = "count", required_unless_present = "messages")]
    num_records: Option<u64>,
    /// Deprecated alias of --num-records.
    #[arg(long, value_name = "count")]
    messages: Option<u64>,
    /// Per-partition size limit of each fetch. (default: 1048576)
    #[arg(long, value_name = "bytes")]
    fetch_size: Option<i32>,
    /// Ignored: the operating system sizes socket buffers.
    #[arg(long = "socket-buffer-size", value_name = "bytes")]
    _socket_buffer_size: Option<String>,
    /// Read only new records instead of starting at the oldest. The group's committed offsets take
    /// precedence.
    #[arg(long)]
    from_latest: bool,
    /// Finish with the total record and byte counts.
    #[arg(long)]
    print_metrics: bool,
    /// Print a row every --reporting-interval instead of one at the end.
    #[arg(long)]
    show_detailed_stats: bool,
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

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ConsumerPerfArgs = args::parse(args)?;
    let records = args.num_records.or(args.messages).unwrap_or_default();
    connect::warn_if_deprecated(args.messages.is_some(), "messages", "num-records");

    let mut properties = args
        .connection
        .properties_with_alias("consumer.config", args.consumer_config.as_deref())?;
    connect::set_all(&mut properties, &args.command_property);
    let client = args
        .connection
        .client(&properties, "perf-consumer-client")?;

    let mut config = ConsumerConfig::default();
    config.check_crcs = false;
    config.reset = OffsetReset::Earliest;
    config.apply(&properties)?;
    config.apply_rack(&properties);
    if let Some(bytes) = args.fetch_size {
        config.partition_max_bytes = bytes;
    }
    if args.from_latest {
        config.reset = OffsetReset::Latest;
    }

    let subscription = match args.include {
        None => TopicSubscription::Named(Vec::from_iter(args.topic)),
        Some(pattern) => {
            TopicSubscription::Matching(Box::new(move |topic: &str| pattern.matches(topic)))
        }
    };

    // As in Kafka, a test that reuses an application's settings must not move its group's offsets.
    if args.group.is_none() && properties.get("group.id").is_some() {
        eprintln!("warning: ignoring the setting group.id; use --group to join that group");
    }
    let random_group = || format!("perf-consumer-{}", rand::random_range(0..100_000));
    let group = args.group.unwrap_or_else(random_group);
    let mut group_config = GroupConfig::new(group);
    group_config.apply(&properties)?;
    let consumer = RecordSource::member(client, config, group_config, subscription);

    let report = ReportFormat {
        date_format: date_format(&args.date_format)?,
        is_detailed: args.show_detailed_stats,
        interval: Duration::from_millis(args.reporting_interval),
    };
    if !args.hide_header {
        writeln!(out, "{}", report.header())?;
        out.flush()?;
    }

    let timeout = Duration::from_millis(args.timeout.flatten().unwrap_or(10_000));
    let read = consume(consumer, records, timeout, &report, out).await?;

    if args.print_metrics {
        writeln!(out, "\n{:<60} Value", "Metric Name")?;
        for (name, number) in [
            ("records-consumed-total", read.records),
            ("bytes-consumed-total", read.bytes),
        ] {
            let name =
                format!("consumer-fetch-manager-metrics:{name}:{{client-id=perf-consumer-client}}");
            writeln!(out, "{name:<60} : {:.3}", number as f64)?;
        }
    }

    if let Some(signal) = read.stopped_by {
        Err(Failure::silent(signal.exit_code()))
    } else {
        Ok(())
    }
}

struct ReportFormat {
    date_format: String,
    is_detailed: bool,
    interval: Duration,
}

#[derive(Default)]
struct ReadTotals {
    records: u64,
    bytes: u64,
    stopped_by: Option<StopSignal>,
}

impl ReportFormat {
    fn header(&self) -> String {
        let first = if self.is_detailed {
            "time, threadId"
        } else {
            "start.time, end.time"
        };
        format!(
            "{first}, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
             rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec"
        )
    }

    fn time(&self, at: &ZonedDateTime) -> String {
        at.strftime(&self.date_format).to_string()
    }
}

/// Formats the columns that follow the times. `total` covers the whole test, and `window` the
/// period that the rates refer to.
fn format_columns(
    total: &ReadTotals,
    window: &ReadTotals,
    elapsed: Duration,
    join_time: Duration,
) -> String {
    let mib = |bytes: u64| bytes as f64 / MIB;
    let seconds = elapsed.as_secs_f64();
    let fetch_time = elapsed.saturating_sub(join_time);
    let rate = |amount: f64, seconds: f64| if seconds > 0.0 { amount / seconds } else { 0.0 };
    format!(
        "{:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
        mib(total.bytes),
        rate(mib(window.bytes), seconds),
        total.records,
        rate(window.records as f64, seconds),
        join_time.as_millis(),
        fetch_time.as_millis(),
        rate(mib(window.bytes), fetch_time.as_secs_f64()),
        rate(window.records as f64, fetch_time.as_secs_f64()),
    )
}

async fn consume(
    mut consumer: RecordSource,
    max_records: u64,
    timeout: Duration,
    report: &ReportFormat,
    out: &mut Output,
) -> Result<ReadTotals, Failure> {
    let started_at = ZonedDateTime::now();
    let start = Instant::now();
    let mut read = ReadTotals::default();
    let mut window = ReadTotals::default();
    let mut window_start = start;
    let mut last_received = start;
    // Time taken to join the group.
    let mut joined_after: Option<Duration> = None;
    let mut window_join_time = None;
    let interrupted = Shutdown::listen()?.requested();
    tokio::pin!(interrupted);

    while read.records < max_records {
        let polled = tokio::select! {
            biased;
            signal = &mut interrupted => {
                read.stopped_by = Some(signal);
                break;
            }
            polled = consumer.poll(Duration::from_millis(100)) => polled?,
        };

        if joined_after.is_none()
            && let Some(joined_at) = consumer.joined_at()
        {
            joined_after = Some(joined_at.saturating_duration_since(start));
            window_join_time = joined_after;
        }
        if !polled.is_empty() {
            last_received = Instant::now();
        }
        for record in &polled {
            let bytes = record.payload_bytes() as u64;
            read.records += 1;
            read.bytes += bytes;
            window.records += 1;
            window.bytes += bytes;
        }

        let elapsed = window_start.elapsed();
        if report.is_detailed && elapsed >= report.interval {
            let join_time = window_join_time.take().unwrap_or_default();
            writeln!(
                out,
                "{}, 0, {}",
                report.time(&ZonedDateTime::now()),
                format_columns(&read, &window, elapsed, join_time)
            )?;
            out.flush()?;
            window = ReadTotals::default();
            window_start = Instant::now();
        }

        if last_received.elapsed() > timeout {
            mark_failed();
            writeln!(
                out,
                "WARNING: stopping early because no record arrived for {} ms. Raise --timeout to \
                 wait longer.",
                timeout.as_millis()
            )?;
            break;
        }
    }

    if !report.is_detailed {
        let ended_at = ZonedDateTime::now();
        let elapsed = start.elapsed();
        let line = format_columns(&read, &read, elapsed, joined_after.unwrap_or_default());
        writeln!(
            out,
            "{}, {}, {line}",
            report.time(&started_at),
            report.time(&ended_at)
        )?;
    }
    out.flush()?;

    if let Err(error) = consumer.close().await {
        crate::failure::report(format!("cannot commit offsets: {error}"));
    }
    Ok(read)
}

/// Converts a Java `SimpleDateFormat` pattern to a strftime format.
pub fn date_format(java_pattern: &str) -> Result<String, Failure> {
    let mut format = String::new();
    let mut chars = java_pattern.chars().peekable();
    while let Some(letter) = chars.next() {
        if letter == '\'' {
            format.extend(
                chars
                    .by_ref()
                    .take_while(|&quoted| quoted != '\'')
                    .map(|c| c.to_string()),
            );
            continue;
        }
        while chars.next_if_eq(&letter).is_some() {}
        match letter {
            'y' => format.push_str("%Y"),
            'M' => format.push_str("%m"),
            'd' => format.push_str("%d"),
            'H' => format.push_str("%H"),
            'm' => format.push_str("%M"),
            's' => format.push_str("%S"),
            'S' => format.push_str("%3f"),
            'Z' | 'X' => format.push_str("%z"),
            '%' => format.push_str("%%"),
            other if other.is_ascii_alphabetic() => {
                return Err(Failure::on_stderr(format!(
                    "unsupported letter {other} in --date-format {java_pattern}: expected y, M, d, \
                     H, m, s, S or Z"
                )));
            }
            other => format.push(other),
        }
    }
    Ok(format)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_match_kafka() {
        let read = ReadTotals {
            records: 5000,
            bytes: 500_000,
            stopped_by: None,
        };
        assert_eq!(
            format_columns(
                &read,
                &read,
                Duration::from_millis(2250),
                Duration::from_millis(2006)
            ),
            "0.4768, 0.2119, 5000, 2222.2222, 2006, 244, 1.9543, 20491.8033"
        );
    }

    #[test]
    fn java_date_format_is_converted() {
        assert_eq!(
            date_format("yyyy-MM-dd HH:mm:ss:SSS").expect("known"),
            "%Y-%m-%d %H:%M:%S:%3f"
        );
        assert_eq!(date_format("HH'h'mm").expect("known"), "%Hh%M");
        assert!(date_format("EEE").is_err());
    }
}
