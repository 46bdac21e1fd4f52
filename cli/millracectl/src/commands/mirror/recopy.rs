//! `millracectl mirror recopy`.

use super::options::{SourceOptions, TopicOptions};
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Args;
use millrace_mirror::compare::DifferenceName;
use millrace_mirror::recopy::{self, Candidate};

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    topics: TopicOptions,
    /// Include only these partitions of each topic.
    #[arg(long, value_name = "NUMBERS", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Also discard old records that the source no longer has, as in `log-start:orders`. This option
    /// can be repeated.
    #[arg(long, value_name = "KIND:NAME")]
    accept: Vec<DifferenceName>,
    /// Only list what would be discarded.
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(options: Options, session: &Session) -> Result<()> {
    let topics = options.topics.explicit_selection()?;
    let source = options.source.kafka(session).await?;
    let target = session.kafka().await?;

    let mut candidates = recopy::find(&source, &target, &topics).await?;
    if !options.partitions.is_empty() {
        candidates.retain(|found| options.partitions.contains(&found.partition.partition));
    }
    ensure!(
        !candidates.is_empty(),
        "none of the selected partitions has stopped, or has diverged from the source"
    );
    session.print(&Value::from_iter(candidates.iter().map(row)))?;
    if options.dry_run {
        return Ok(());
    }

    recopy::check_history(&candidates, &options.accept)?;
    let count = candidates.len();
    session.confirm(&format!("discard all records of {count} partition(s)"))?;
    recopy::discard(&source, &target, &candidates).await?;
    output::note("The partitions are empty, and a running copier now copies them again.");
    Ok(())
}

fn row(candidate: &Candidate) -> Value {
    fields! {
        topic: &*candidate.partition.topic,
        partition: candidate.partition.partition,
        discard_from: candidate.discarded.start,
        discard_until: candidate.discarded.end,
        source_start: candidate.source_start,
        reason: candidate.reason,
    }
}
