//! `kafka-get-offsets`: prints one `topic:partition:offset` line for each partition.

use crate::Output;
use crate::args::{self, IdList};
use crate::connect::{BrokerList, Connection};
use crate::failure::{self, Failure, describe_error};
use crate::pattern::{TopicPattern, is_internal};
use clap::Parser;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::Isolation;
use millrace_client::{Client, TopicPartition};

/// Print an offset for each selected partition, as topic:partition:offset.
#[derive(Debug, Parser)]
#[command(name = "kafka-get-offsets")]
struct GetOffsetsArgs {
    #[command(flatten)]
    connection: Connection<BrokerList>,
    /// Select partitions by topic pattern and optional range: 'orders:1' is one partition,
    /// 'orders:0-3' is partitions 0 to 2, and 'orders:5-' and 'orders:-3' are open-ended. Replaces
    /// --topic and --partitions.
    #[arg(long, value_name = "regex[:range],...", action = clap::ArgAction::Set)]
    #[arg(value_delimiter = ',', value_parser = parse_filter)]
    topic_partitions: Vec<PartitionFilter>,
    /// Select the topics that match this name or pattern. (default: all topics)
    #[arg(long, value_name = "regex", conflicts_with = "topic_partitions")]
    topic: Option<TopicPattern>,
    /// Select only these partitions of each topic. (default: all partitions)
    #[arg(long, value_name = "id,...", conflicts_with = "topic_partitions")]
    partitions: Option<IdList>,
    /// Which offset to print: latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4),
    /// latest-tiered (-5), earliest-pending-upload (-6), or the first one at or after a Unix time
    /// in milliseconds. Partitions without such an offset are omitted.
    #[arg(long, value_name = "time", default_value = "latest", value_parser = parse_time)]
    time: OffsetSpec,
    /// Skip internal topics such as __consumer_offsets.
    #[arg(long)]
    exclude_internal_topics: bool,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: GetOffsetsArgs = args::parse(args)?;
    let filters = filters_from_args(&args);
    let properties = args.connection.properties()?;
    let client = args.connection.client(&properties, "GetOffsetShell")?;
    let partitions = matching_partitions(&client, &filters, args.exclude_internal_topics).await?;
    if partitions.is_empty() {
        return Err(Failure::on_stderr(
            "no partition matches the given topic and partition filters",
        ));
    }
    let queries: Vec<(TopicPartition, OffsetSpec)> = partitions
        .into_iter()
        .map(|partition| (partition, args.time))
        .collect();
    let found = client
        .list_offsets(&queries, Isolation::ReadUncommitted)
        .await
        .map_err(|error| {
            Failure::on_stderr(format!("cannot list offsets: {}", describe_error(&error)))
        })?;
    // Kafka sorts by the partition name as text, so t-10 comes before t-2.
    let mut found: Vec<_> = found.into_iter().collect();
    found.sort_by_cached_key(|(partition, _)| partition.to_string());
    for (partition, found) in found {
        let topic = &partition.topic;
        let id = partition.partition;
        match found {
            Ok(found) if found.offset >= 0 => writeln!(out, "{topic}:{id}:{}", found.offset)?,
            // Like Kafka, print nothing for a partition that has no matching record.
            Ok(_) => {}
            Err(error) => failure::report(format!("skipping partition {partition}: {error}")),
        }
    }
    Ok(())
}

#[derive(Clone, Debug)]
enum PartitionRange {
    All,
    One(i32),
    Between { start: i32, end: i32 },
}

impl PartitionRange {
    fn contains(&self, partition: i32) -> bool {
        match *self {
            PartitionRange::All => true,
            PartitionRange::One(id) => id == partition,
            PartitionRange::Between { start, end } => (start..end).contains(&partition),
        }
    }
}

/// Selects a range of partitions in the topics that match a pattern (all topics if `None`).
#[derive(Clone, Debug)]
struct PartitionFilter {
    topic: Option<TopicPattern>,
    range: PartitionRange,
}

fn filters_from_args(args: &GetOffsetsArgs) -> Vec<PartitionFilter> {
    let filter = |range| PartitionFilter {
        topic: args.topic.clone(),
        range,
    };
    match &args.partitions {
        Some(IdList(ids)) => ids
            .iter()
            .map(|&id| filter(PartitionRange::One(id)))
            .collect(),
        None if args.topic_partitions.is_empty() => vec![filter(PartitionRange::All)],
        None => args.topic_partitions.clone(),
    }
}

fn parse_filter(pattern: &str) -> Result<PartitionFilter, String> {
    let invalid = "expected topic, topic:1 or topic:0-3";
    let (topic, partitions) = pattern.split_once(':').unwrap_or((pattern, ""));
    let number = |text: &str| text.parse::<i32>().map_err(|_| invalid);
    let range = match partitions.split_once('-') {
        None if partitions.is_empty() => PartitionRange::All,
        None => PartitionRange::One(number(partitions)?),
        Some((start, end)) => PartitionRange::Between {
            start: if start.is_empty() { 0 } else { number(start)? },
            end: if end.is_empty() {
                i32::MAX
            } else {
                number(end)?
            },
        },
    };
    let topic = (!topic.is_empty()).then(|| topic.parse()).transpose()?;
    Ok(PartitionFilter { topic, range })
}

fn parse_time(text: &str) -> Result<OffsetSpec, &'static str> {
    Ok(match text {
        "earliest" | "-2" => OffsetSpec::Earliest,
        "latest" | "-1" => OffsetSpec::Latest,
        "max-timestamp" | "-3" => OffsetSpec::MaxTimestamp,
        "earliest-local" | "-4" => OffsetSpec::EarliestLocal,
        "latest-tiered" | "-5" => OffsetSpec::LatestTiered,
        "earliest-pending-upload" | "-6" => OffsetSpec::EarliestPendingUpload,
        number => OffsetSpec::Timestamp(number.parse().map_err(|_| {
            "expected a Unix time in milliseconds, or latest, earliest, max-timestamp, \
             earliest-local, latest-tiered or earliest-pending-upload"
        })?),
    })
}

async fn matching_partitions(
    client: &Client,
    filters: &[PartitionFilter],
    excludes_internal: bool,
) -> Result<Vec<TopicPartition>, Failure> {
    let mut partitions = Vec::new();
    for topic in client.list_topics().await? {
        if excludes_internal && (topic.is_internal || is_internal(&topic.name)) {
            continue;
        }
        for partition in &topic.partitions {
            let is_selected = filters.iter().any(|filter| {
                filter.range.contains(partition.id)
                    && filter
                        .topic
                        .as_ref()
                        .is_none_or(|pattern| pattern.matches(&topic.name))
            });
            if is_selected {
                partitions.push(TopicPartition::new(topic.name.as_str(), partition.id));
            }
        }
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_selects_topic_and_partition_range() {
        let check = |pattern: &str, topic: &str, partitions: &[i32]| {
            let filter = parse_filter(pattern).expect("a pattern");
            assert!(
                filter.topic.is_none_or(|included| included.matches(topic)),
                "{pattern}"
            );
            let found: Vec<i32> = (0..10).filter(|&id| filter.range.contains(id)).collect();
            assert_eq!(found, partitions, "{pattern}");
        };
        check("t", "t", &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
        check("t.*:1", "topic", &[1]);
        check("t:0-3", "t", &[0, 1, 2]);
        check("t:8-", "t", &[8, 9]);
        check(":-2", "any", &[0, 1]);
        assert!(parse_filter("t:x").is_err());
    }

    #[test]
    fn time_is_a_keyword_or_timestamp() {
        assert_eq!(parse_time("-2").expect("a time"), OffsetSpec::Earliest);
        assert_eq!(
            parse_time("1700000000000").expect("a time"),
            OffsetSpec::Timestamp(1_700_000_000_000)
        );
        assert!(parse_time("foo").is_err());
    }
}
