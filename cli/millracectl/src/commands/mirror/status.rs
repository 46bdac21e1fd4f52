//! `millracectl mirror status`.

use super::options::TopicOptions;
use crate::output::{Value, fields};
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Args;
use millrace_mirror::{State, TopicStatus, status};
use std::time::{Duration, Instant};

/// The time between the two samples from which the time to catch up is estimated.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    topics: TopicOptions,
    /// Show each partition, with its offsets.
    #[arg(long)]
    partitions: bool,
}

pub async fn run(options: Options, session: &Session) -> Result<()> {
    let target = session.kafka().await?;
    let selection = options.topics.selection();
    let earlier = status(&target, &selection).await?;
    let sampled_at = Instant::now();

    let mut topics = earlier.clone();
    if options.partitions {
        session.print(&partition_rows(&topics))?;
    } else {
        if topics.iter().any(|topic| topic.lag() > Some(0)) {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            topics = status(&target, &selection).await?;
        }
        session.print(&topic_rows(&topics, &earlier, sampled_at.elapsed()))?;
    }

    topics.retain(|topic| matches!(topic.state(), State::Stopped | State::Unavailable));
    ensure!(
        topics.is_empty(),
        "stopped or unavailable: {}",
        names(&topics)
    );
    Ok(())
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
