//! `kafka-verifiable-share-consumer`: a share group member that reports its records and its
//! acknowledgements.

use super::consumer::{json_array, partition_fields, partition_of, record_fields};
use super::{json, print_event};
use crate::connect::Connection;
use crate::failure::{Failure, mark_failed};
use crate::{Output, args};
use clap::Parser;
use millrace_client::admin::{AlterConfig, ConfigResource};
use millrace_client::consumer::{AcknowledgeType, ShareConfig, ShareConsumer, ShareRecord};
use millrace_process::Shutdown;
use serde_json::Value;

const ACKNOWLEDGE_TYPES: [(&str, AcknowledgeType); 4] = [
    ("ACCEPT", AcknowledgeType::Accept),
    ("RELEASE", AcknowledgeType::Release),
    ("REJECT", AcknowledgeType::Reject),
    ("RENEW", AcknowledgeType::Renew),
];

/// Consume a topic in a share group, and print a line of JSON for each batch of records and each
/// acknowledgement.
#[derive(Debug, Parser)]
#[command(name = "kafka-verifiable-share-consumer", infer_long_args = true)]
struct VerifiableShareArgs {
    #[command(flatten)]
    connection: Connection,
    /// Read this topic. Required.
    #[arg(long, value_name = "name")]
    topic: String,
    /// Join this share group. Required.
    #[arg(long, value_name = "id")]
    group_id: String,
    /// Exit after at least this many acknowledgements have succeeded. (-1: no limit)
    #[arg(long, value_name = "count", default_value_t = -1)]
    max_messages: i64,
    /// Also print an event for every record.
    #[arg(long)]
    verbose: bool,
    /// Ignored: the tool always waits for its acknowledgements before it fetches again.
    #[arg(long = "acknowledgement-mode", value_name = "mode")]
    #[arg(value_parser = ["auto", "sync", "async"], ignore_case = true)]
    _acknowledgement_mode: Option<String>,
    /// A list of accept, release, reject and renew, which repeats along the offsets. A renewed
    /// record continues with the next entry. (default: accept)
    #[arg(long, value_name = "type,...", value_delimiter = ',', value_parser = parse_type)]
    ack_pattern: Vec<AcknowledgeType>,
    /// Set the group's share.auto.offset.reset before joining.
    #[arg(long, value_name = "position", value_parser = ["earliest", "latest"])]
    offset_reset_strategy: Option<String>,
}

fn parse_type(text: &str) -> Result<AcknowledgeType, &'static str> {
    ACKNOWLEDGE_TYPES
        .into_iter()
        .find_map(|(name, kind)| name.eq_ignore_ascii_case(text.trim()).then_some(kind))
        .ok_or("expected accept, release, reject or renew")
}

/// Returns the pattern's entry for a record that has been renewed `renewals` times.
fn outcome(
    pattern: &[AcknowledgeType],
    delivery: &ShareRecord,
    renewals: usize,
) -> AcknowledgeType {
    if pattern.is_empty() {
        return AcknowledgeType::Accept;
    }
    pattern[(delivery.record.offset as usize + renewals) % pattern.len()]
}

struct VerifiableShareConsumer {
    args: VerifiableShareArgs,
    member: ShareConsumer,
    acknowledged: usize,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: VerifiableShareArgs = args::parse(args)?;
    let pattern = &args.ack_pattern;
    if !pattern.is_empty() && pattern.iter().all(|&kind| kind == AcknowledgeType::Renew) {
        return Err(Failure::usage(
            "--ack-pattern needs an entry other than renew",
        ));
    }

    let properties = args.connection.properties()?;
    let mut config = ShareConfig::new(&args.group_id, &args.topic);
    config.apply(&properties)?;
    let client = args.connection.client(&properties, "consumer-1")?;
    let shutdown = Shutdown::listen()?;
    print_event(out, "startup_complete", &[])?;

    if let Some(strategy) = args.offset_reset_strategy.as_deref() {
        let change = AlterConfig::Set("share.auto.offset.reset".to_owned(), strategy.to_owned());
        let group = ConfigResource::group(&args.group_id);
        client.alter_configs(&group, &[change], false).await?;
        let fields = [("offsetResetStrategy", json(strategy))];
        print_event(out, "offset_reset_strategy_set", &fields)?;
    }

    let mut consumer = VerifiableShareConsumer {
        args,
        member: ShareConsumer::new(client, config),
        acknowledged: 0,
    };
    let result = consumer.consume(shutdown, out).await;
    consumer.member.close().await;
    print_event(out, "shutdown_complete", &[])?;
    result
}

impl VerifiableShareConsumer {
    async fn consume(&mut self, shutdown: Shutdown, out: &mut Output) -> Result<(), Failure> {
        let limit = usize::try_from(self.args.max_messages).unwrap_or(usize::MAX);
        while self.acknowledged < limit {
            let mut records = tokio::select! {
                biased;
                signal = shutdown.requested() => {
                    print_event(out, "shutdown_requested", &[])?;
                    return Err(Failure::silent(signal.exit_code()));
                }
                polled = self.member.poll() => polled?,
            };

            // As with Java's consumer, a renewed record counts as consumed again.
            let mut renewals = 0;
            while !records.is_empty() {
                self.print_records(&records, out)?;
                for partition in records.chunk_by(is_same_partition) {
                    self.acknowledge(partition, renewals, out).await?;
                }
                records.retain(|delivery| {
                    outcome(&self.args.ack_pattern, delivery, renewals) == AcknowledgeType::Renew
                });
                renewals += 1;
            }
        }
        Ok(())
    }

    fn print_records(&self, records: &[ShareRecord], out: &mut Output) -> Result<(), Failure> {
        if self.args.verbose {
            for delivery in records {
                print_event(out, "record_data", &record_fields(&delivery.record))?;
            }
        }
        print_event(out, "records_consumed", &summary_fields(records))
    }

    /// Acknowledges the records of one partition, which succeed or fail together.
    async fn acknowledge(
        &mut self,
        records: &[ShareRecord],
        renewals: usize,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let pattern = &self.args.ack_pattern;
        let outcome_of = |delivery: &ShareRecord| outcome(pattern, delivery, renewals);
        let result = self.member.acknowledge(records, outcome_of).await;

        let mut fields = summary_fields(records);
        fields.push(("success", json(result.is_ok())));
        if let Err(error) = result {
            mark_failed();
            fields.push(("error", json(error.to_string())));
        } else {
            self.acknowledged += records.len();
            if !pattern.is_empty() {
                let outcomes = Vec::from_iter(records.iter().map(outcome_of));
                fields.push(("ackTypeCounts", counts_json(&outcomes)));
            }
        }
        print_event(out, "offsets_acknowledged", &fields)
    }
}

fn is_same_partition(left: &ShareRecord, right: &ShareRecord) -> bool {
    partition_of(&left.record) == partition_of(&right.record)
}

fn summary_fields(records: &[ShareRecord]) -> Vec<(&'static str, String)> {
    let partitions = Vec::from_iter(records.chunk_by(is_same_partition).map(|partition| {
        format!(
            "{{{},\"count\":{},\"offsets\":{}}}",
            partition_fields(&partition_of(&partition[0].record)),
            partition.len(),
            Value::from_iter(partition.iter().map(|delivery| delivery.record.offset))
        )
    }));
    vec![
        ("count", json(records.len())),
        ("partitions", json_array(&partitions)),
    ]
}

fn counts_json(outcomes: &[AcknowledgeType]) -> String {
    let mut counts = serde_json::Map::new();
    for (name, kind) in ACKNOWLEDGE_TYPES {
        let count = outcomes.iter().filter(|&&outcome| outcome == kind).count();
        if count > 0 {
            counts.insert(name.to_owned(), Value::from(count));
        }
    }
    json(counts)
}
