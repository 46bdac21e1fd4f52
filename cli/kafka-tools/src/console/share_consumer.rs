//! `kafka-console-share-consumer`: prints the records that a share group delivers.
//!
//! A record is acknowledged only after it has been flushed to standard output.

use super::formatter::{Formatter, FormatterArgs};
use crate::Output;
use crate::args::{self, Property};
use crate::connect::Connection;
use crate::failure::{self, Failure};
use clap::Parser;
use millrace_admin::outage;
use millrace_client::Client;
use millrace_client::consumer::{AcknowledgeType, ShareConfig, ShareConsumer, ShareRecord};
use millrace_process::Shutdown;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::timeout;

/// The default group ID and client ID.
const DEFAULT_ID: &str = "console-share-consumer";

/// Take records from a topic in a share group, and print each one as a line on standard output.
#[derive(Debug, Parser)]
#[command(name = "kafka-console-share-consumer")]
struct ConsoleShareConsumerArgs {
    #[command(flatten)]
    connection: Connection,
    /// Read this topic. Required.
    #[arg(long, value_name = "name")]
    topic: String,
    /// Join this share group. (default: console-share-consumer)
    #[arg(long, value_name = "id")]
    group: Option<String>,
    /// Exit after this many records. (default: no limit)
    #[arg(long, value_name = "count")]
    max_messages: Option<i64>,
    /// Exit when no record has arrived for this long. (default: wait forever)
    #[arg(long, value_name = "ms")]
    timeout_ms: Option<i64>,
    /// Reject each record instead of accepting it.
    #[arg(long, conflicts_with = "release")]
    reject: bool,
    /// Release each record for another delivery, which counts toward its delivery limit.
    #[arg(long)]
    release: bool,
    /// Reject records that cannot be deserialized and carry on, instead of exiting.
    #[arg(long)]
    reject_message_on_error: bool,
    /// Ignored; accepted for compatibility.
    #[arg(long = "enable-systest-events")]
    _enable_systest_events: bool,
    #[command(flatten)]
    format: FormatterArgs,
    /// Set one client setting, overriding --command-config. Can be repeated.
    #[arg(long, value_name = "key=value", visible_alias = "consumer-property")]
    command_property: Vec<Property>,
    /// Deprecated alias of --command-config.
    #[arg(long, value_name = "file")]
    consumer_config: Option<PathBuf>,
}

impl ConsoleShareConsumerArgs {
    fn outcome(&self) -> AcknowledgeType {
        if self.reject {
            AcknowledgeType::Reject
        } else if self.release {
            AcknowledgeType::Release
        } else {
            AcknowledgeType::Accept
        }
    }
}

struct ConsoleShareConsumer {
    args: ConsoleShareConsumerArgs,
    member: ShareConsumer,
    formatter: Formatter,
    processed: usize,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ConsoleShareConsumerArgs = args::parse(args)?;
    let formatter = args.format.build()?;

    let mut properties = args
        .connection
        .properties_with_alias("consumer-config", args.consumer_config.as_deref())?;
    super::apply_options(
        &mut properties,
        &args.command_property,
        args.group.as_deref(),
    )?;
    let group = properties.get("group.id").unwrap_or(DEFAULT_ID);
    let mut config = ShareConfig::new(group, &args.topic);
    config.apply(&properties)?;
    let client = args.connection.client(&properties, DEFAULT_ID)?;

    let shutdown = Shutdown::listen()?;
    let mut console = ConsoleShareConsumer {
        args,
        member: ShareConsumer::new(client.clone(), config),
        formatter,
        processed: 0,
    };
    let result = console.consume(&client, group, shutdown, out).await;

    console.member.close().await;
    eprintln!("Processed a total of {} messages", console.processed);
    result
}

impl ConsoleShareConsumer {
    async fn consume(
        &mut self,
        client: &Client,
        group: &str,
        shutdown: Shutdown,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let limit = self
            .args
            .max_messages
            .and_then(|count| usize::try_from(count).ok())
            .unwrap_or(usize::MAX);

        while self.processed < limit {
            let polled = tokio::select! {
                biased;
                signal = shutdown.requested() => return Err(Failure::silent(signal.exit_code())),
                polled = self.poll(client, group) => polled?,
            };
            let Some(mut records) = polled else {
                break;
            };
            records.truncate(limit - self.processed);
            self.print(&records, out).await?;
        }
        Ok(())
    }

    /// Returns `None` after `--timeout-ms`, unless the timeout hides an outage.
    async fn poll(
        &mut self,
        client: &Client,
        group: &str,
    ) -> Result<Option<Vec<ShareRecord>>, Failure> {
        let wait = self
            .args
            .timeout_ms
            .and_then(|ms| u64::try_from(ms).ok())
            .map_or(Duration::MAX, Duration::from_millis);
        if let Ok(polled) = timeout(wait, self.member.poll()).await {
            return Ok(Some(polled?));
        }

        match outage::find_for_share_group(client, &self.member, group).await {
            Some(cause) => Err(Failure::on_stderr(format!("error: {cause}"))),
            None => Ok(None),
        }
    }

    async fn print(&mut self, records: &[ShareRecord], out: &mut Output) -> Result<(), Failure> {
        let mut outcomes = Vec::new();
        let mut result = Ok(());
        for delivery in records {
            self.processed += 1;
            let count = Some(delivery.delivery_count);
            match self.formatter.write(&delivery.record, count, out)? {
                Ok(()) => outcomes.push(self.args.outcome()),
                Err(reason) if self.args.reject_message_on_error => {
                    eprintln!("warning: rejecting a record that cannot be formatted: {reason}");
                    outcomes.push(AcknowledgeType::Reject);
                }
                Err(reason) => {
                    let message = format!("error: a record cannot be formatted: {reason}");
                    result = Err(Failure::on_stderr(message));
                    break;
                }
            }
        }
        out.flush()?;

        // The records from a formatting error onward have no outcome, and go back to the group.
        let mut outcomes = outcomes.into_iter();
        let outcome = |_: &ShareRecord| outcomes.next().unwrap_or(AcknowledgeType::Release);
        if let Err(error) = self.member.acknowledge(records, outcome).await {
            failure::report(format!("cannot acknowledge records: {error}"));
        }
        result
    }
}
