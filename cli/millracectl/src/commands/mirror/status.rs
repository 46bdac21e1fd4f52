//! `millracectl mirror status`.

use super::differences;
use super::options::{GroupOptions, SourceOptions, TopicOptions};
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Args;
use millrace_client::Client;
use millrace_mirror::compare::{Difference, Kind, Scope, compare};
use millrace_mirror::{State, TopicStatus, status};
use std::time::{Duration, Instant};

/// The time between the two samples from which the time to catch up is estimated.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    topics: TopicOptions,
    #[command(flatten)]
    groups: GroupOptions,
    /// Show each partition, with its offsets.
    #[arg(long)]
    partitions: bool,
}

pub async fn run(options: Options, session: &Session) -> Result<()> {
    let target = session.kafka().await?;
    let has_pattern = options.topics.is_given();
    let selection = options.topics.selection();
    let earlier = status(&target, &selection).await?;
    let sampled_at = Instant::now();

    let mut topics = earlier.clone();
    if options.partitions {
        session.print(&partition_rows(&topics))?;
    } else {
        if topics
            .iter()
            .any(|topic| topic.state() != State::Promoted && topic.lag() > Some(0))
        {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            topics = status(&target, &selection).await?;
        }
        session.print(&topic_rows(&topics, &earlier, sampled_at.elapsed()))?;
    }

    let scope = Scope {
        topics: selection,
        groups: options.groups.selection(),
    };
    let differences = if options.source.is_given() {
        let source = options.source.kafka(session).await?;
        compare(Some(&source), &target, &scope).await?
    } else {
        last_known_differences(&target, &scope, has_pattern).await
    };
    differences::note_lasting(&differences);

    topics.retain(|topic| matches!(topic.state(), State::Stopped | State::Unavailable));
    ensure!(
        topics.is_empty(),
        "stopped or unavailable: {}",
        names(&topics)
    );
    differences::require_none_blocking(&differences)
}

/// The table needs fewer rights and fewer brokers than the comparison, so it must not depend on it.
async fn last_known_differences(
    target: &Client,
    scope: &Scope,
    has_pattern: bool,
) -> Vec<Difference> {
    let mut differences = compare(None, target, scope).await.unwrap_or_else(|error| {
        output::note(format!(
            "warning: cannot check the topics and groups: {error}"
        ));
        Vec::new()
    });

    // Without a pattern, nothing suggests that the cluster's own topics should be mirrors.
    differences.retain(|difference| has_pattern || difference.name.kind != Kind::NotMirrored);
    differences
}

pub fn names(topics: &[TopicStatus]) -> String {
    Vec::from_iter(topics.iter().map(|topic| topic.name.as_str())).join(", ")
}

fn topic_rows(topics: &[TopicStatus], earlier: &[TopicStatus], elapsed: Duration) -> Value {
    Value::from_iter(topics.iter().map(|topic| {
        let earlier = earlier.iter().find(|earlier| earlier.name == topic.name);
        let catch_up = earlier.and_then(|earlier| topic.time_to_catch_up(earlier, elapsed));
        fields! {
            topic: topic.name,
            state: topic.state().name(),
            partitions: topic.partitions.len(),
            lag: topic.lag(),
            catch_up_seconds: catch_up.map(|time| time.as_secs_f64().ceil() as u64),
            source_age_seconds: topic.source_age().map(|age| age.as_secs()),
            lost_offsets: topic.lost_offsets(),
            reason: topic.reason(),
        }
    }))
}

pub fn partition_rows(topics: &[TopicStatus]) -> Value {
    let mut rows = Vec::new();
    for topic in topics {
        for partition in &topic.partitions {
            rows.push(fields! {
                topic: topic.name,
                partition: partition.partition,
                state: partition.state.name(),
                end_offset: partition.end_offset,
                source_end_offset: partition.source_end_offset,
                lag: partition.lag(),
                lost_offsets: partition.lost_offsets,
                promoted_at: partition.promoted_at,
                reason: partition.reason,
            });
        }
    }
    rows.into()
}
