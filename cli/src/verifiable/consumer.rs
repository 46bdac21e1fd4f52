//! `kafka-verifiable-consumer`: a group member that reports its assignments, reads and commits.

use super::{bytes_to_json, json, load_properties, print_event};
use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::{Failure, describe_error};
use crate::{Output, connect};
use millrace_client::TopicPartition;
use millrace_client::consumer::{
    ConsumerConfig, ConsumerRecord, GroupConfig, GroupConsumer, TopicSubscription,
};
use millrace_process::{Shutdown, StopSignal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const POLL_TIMEOUT: Duration = Duration::from_secs(1);

const SPEC: ToolSpec = ToolSpec {
    about: "Consume a topic in a group, and print a line of JSON for each assignment, batch of \
         records and commit.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required.",
        ),
        value("topic", "name", "Read this topic. Required."),
        value(
            "group-protocol",
            "protocol",
            "Only classic, the default, is supported.",
        ),
        value(
            "group-remote-assignor",
            "name",
            "Ignored: it applies to the consumer group protocol, which this tool does not support \
             yet.",
        ),
        value("group-id", "id", "Join this consumer group. Required."),
        value(
            "group-instance-id",
            "id",
            "Join as a static member with this ID.",
        ),
        value(
            "max-messages",
            "count",
            "Exit after this many records. (default: -1, no limit)",
        ),
        value(
            "session-timeout",
            "ms",
            "How long the group waits for a heartbeat before removing this member. (default: \
             30000)",
        ),
        flag("verbose", "Also print an event for every record."),
        flag(
            "enable-autocommit",
            "Commit in the background instead of after each poll.",
        ),
        value(
            "reset-policy",
            "policy",
            "What to do without a committed offset: start at the earliest or latest record, or \
             fail (none). (default: earliest)",
        ),
        value(
            "assignment-strategy",
            "class",
            "Only org.apache.kafka.clients.consumer.RangeAssignor, the default, is supported.",
        ),
        value(
            "consumer.config",
            "file",
            "Deprecated alias of --command-config.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file. Other options override it.",
        ),
    ],
};

const RANGE_ASSIGNOR: &str = "org.apache.kafka.clients.consumer.RangeAssignor";

struct VerifiableConsumer {
    member: GroupConsumer,
    assigned: BTreeSet<TopicPartition>,
    is_verbose: bool,
    commit_manually: bool,
    /// Records left to consume, or `None` for no limit.
    remaining: Option<u64>,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = SPEC.parse(args)?;
    args.require(&["topic", "group-id", "bootstrap-server"])?;
    let mut reader = build_consumer(&args)?;
    let shutdown = Shutdown::listen()?;
    print_event(out, "startup_complete", &[])?;
    let mut was_signaled = false;
    while reader.remaining != Some(0) {
        let polled = tokio::select! {
            polled = reader.member.poll(POLL_TIMEOUT) => polled,
            _ = shutdown.requested() => { was_signaled = true; break }
        };
        reader.report_assignment(out)?;
        let records = polled.map_err(|error| Failure::on_stderr(describe_error(&error)))?;
        if !records.is_empty() {
            reader.process(&records, out).await?;
        }
    }
    if was_signaled {
        print_event(out, "shutdown_requested", &[])?;
    }
    let assigned = std::mem::take(&mut reader.assigned);
    let closed = reader.member.close().await;
    print_event(
        out,
        "partitions_revoked",
        &[("partitions", partitions_json(&assigned))],
    )?;
    print_event(out, "shutdown_complete", &[])?;
    closed.map_err(|error| Failure::on_stderr(describe_error(&error)))?;
    match was_signaled {
        true => Err(Failure::silent(StopSignal::Terminate.exit_code())),
        false => Ok(()),
    }
}

fn build_consumer(args: &Args) -> Result<VerifiableConsumer, Failure> {
    let mut properties = load_properties(args, "consumer.config")?;
    let protocol = args.value("group-protocol")?;
    if let Some(protocol) = protocol.or(properties.get("group.protocol")) {
        properties.set("group.protocol", protocol.to_ascii_lowercase());
    }
    if let Some(strategy) = args.value("assignment-strategy")?
        && strategy != RANGE_ASSIGNOR
    {
        return Err(Failure::on_stderr(format!(
            "unsupported --assignment-strategy {strategy}: only {RANGE_ASSIGNOR} is available"
        )));
    }
    let auto_commit = args.has("enable-autocommit");
    properties.set("enable.auto.commit", auto_commit.to_string());
    properties.set(
        "session.timeout.ms",
        args.value("session-timeout")?.unwrap_or("30000"),
    );
    properties.set(
        "auto.offset.reset",
        args.value("reset-policy")?.unwrap_or("earliest"),
    );
    if let Some(id) = args.value("group-instance-id")? {
        properties.set("group.instance.id", id);
    }
    let mut config = ConsumerConfig::default();
    config.apply(&properties)?;
    let mut group = GroupConfig::new(args.value("group-id")?.unwrap_or_default());
    group.apply(&properties)?;
    let client = connect::client(args.value("bootstrap-server")?, &properties, "consumer-1")?;
    let topic = args.value("topic")?.unwrap_or_default().to_owned();
    let max: Option<i64> = args.number("max-messages")?;
    Ok(VerifiableConsumer {
        member: GroupConsumer::new(client, config, group, TopicSubscription::Named(vec![topic])),
        assigned: BTreeSet::new(),
        is_verbose: args.has("verbose"),
        commit_manually: !auto_commit,
        remaining: max.and_then(|max| u64::try_from(max).ok()),
    })
}

impl VerifiableConsumer {
    fn report_assignment(&mut self, out: &mut Output) -> Result<(), Failure> {
        let now: BTreeSet<TopicPartition> = self.member.assignment().cloned().collect();
        if now == self.assigned {
            return Ok(());
        }
        // Rebalances are eager: the member revokes all partitions before it receives new ones.
        let before = std::mem::replace(&mut self.assigned, now);
        if !before.is_empty() {
            print_event(
                out,
                "partitions_revoked",
                &[("partitions", partitions_json(&before))],
            )?;
        }
        if !self.assigned.is_empty() {
            let assigned = partitions_json(&self.assigned);
            print_event(out, "partitions_assigned", &[("partitions", assigned)])?;
        }
        Ok(())
    }

    async fn process(
        &mut self,
        records: &[ConsumerRecord],
        out: &mut Output,
    ) -> Result<(), Failure> {
        let limit = self.remaining.map_or(records.len(), |remaining| {
            records
                .len()
                .min(usize::try_from(remaining).unwrap_or(usize::MAX))
        });
        let (records, unread) = records.split_at(limit);
        if let Some(remaining) = &mut self.remaining {
            *remaining -= records.len() as u64;
        }
        // Seek back to the unreported records, so that only reported ones are committed.
        let mut first_offsets = BTreeMap::new();
        for record in unread {
            first_offsets
                .entry(partition_of(record))
                .or_insert(record.offset);
        }
        for (partition, offset) in first_offsets {
            self.member.seek(&partition, offset);
        }
        let mut read: BTreeMap<TopicPartition, (u64, i64, i64)> = BTreeMap::new();
        for record in records {
            if self.is_verbose {
                print_event(out, "record_data", &record_fields(record))?;
            }
            let (count, _, max) = read
                .entry(partition_of(record))
                .or_insert((0, record.offset, 0));
            *count += 1;
            *max = record.offset;
        }
        let summaries: Vec<String> = read
            .iter()
            .map(|(tp, (count, min, max))| {
                format!(
                    "{{{},\"count\":{count},\"minOffset\":{min},\"maxOffset\":{max}}}",
                    partition_fields(tp)
                )
            })
            .collect();
        print_event(
            out,
            "records_consumed",
            &[
                ("count", json(records.len())),
                ("partitions", json_array(&summaries)),
            ],
        )?;
        match self.commit_manually {
            true => self.commit(&read, out).await,
            false => Ok(()),
        }
    }

    async fn commit(
        &mut self,
        read: &BTreeMap<TopicPartition, (u64, i64, i64)>,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let result = self.member.commit().await;
        let offsets: Vec<String> = read
            .iter()
            .map(|(tp, (_, _, max))| format!("{{{},\"offset\":{}}}", partition_fields(tp), max + 1))
            .collect();
        let mut fields = vec![
            ("offsets", json_array(&offsets)),
            ("success", json(result.is_ok())),
        ];
        if let Err(error) = &result {
            fields.push(("error", json(describe_error(error))));
        }
        print_event(out, "offsets_committed", &fields)
    }
}

fn partition_of(record: &ConsumerRecord) -> TopicPartition {
    TopicPartition::new(Arc::clone(&record.topic), record.partition)
}

fn record_fields(record: &ConsumerRecord) -> [(&'static str, String); 5] {
    [
        ("key", bytes_to_json(record.key.as_ref())),
        ("value", bytes_to_json(record.value.as_ref())),
        ("topic", json(&*record.topic)),
        ("partition", json(record.partition)),
        ("offset", json(record.offset)),
    ]
}

fn partition_fields(tp: &TopicPartition) -> String {
    format!(
        "\"topic\":{},\"partition\":{}",
        json(&*tp.topic),
        tp.partition
    )
}

fn partitions_json(partitions_json: &BTreeSet<TopicPartition>) -> String {
    let names: Vec<String> = partitions_json
        .iter()
        .map(|tp| format!("{{{}}}", partition_fields(tp)))
        .collect();
    json_array(&names)
}

/// Joins JSON values into an array.
fn json_array(objects: &[String]) -> String {
    format!("[{}]", objects.join(","))
}
