//! `millracectl mirror check` and `verify`, which only read.

use super::options::{SourceOptions, TopicOptions};
use crate::commands::Gaps;
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Args;
use millrace_mirror::check::Severity;

#[derive(Args)]
pub struct CheckOptions {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    topics: TopicOptions,
    /// Read every batch, instead of the oldest and the newest of each partition.
    #[arg(long)]
    full: bool,
}

pub async fn check(options: CheckOptions, session: &Session) -> Result<()> {
    let source = options.source.kafka(session).await?;
    let topics = options.topics.selection();
    let mut findings = millrace_mirror::check::check(&source, &topics, options.full).await?;

    let result = output::to_value(&findings);
    if findings.is_empty() {
        return session.output.print_or(&result, "No problems found.");
    }
    session.print(&result)?;

    findings.retain(|finding| finding.severity == Severity::Error);
    ensure!(findings.is_empty(), "the check did not pass");
    Ok(())
}

#[derive(Args)]
pub struct VerifyOptions {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    topics: TopicOptions,
}

pub async fn verify(options: VerifyOptions, session: &Session) -> Result<()> {
    let source = options.source.kafka(session).await?;
    let target = session.kafka().await?;
    ensure!(
        source.metadata().brokers != target.metadata().brokers,
        "the source and the target are the same cluster"
    );
    let topics = options.topics.selection();
    let results = millrace_mirror::verify::verify(&source, &target, &topics).await?;
    ensure!(!results.is_empty(), "no topic of the source matches");

    let mut gaps = Gaps::default();
    let mut rows = Vec::new();
    let mut not_copied = 0;
    let mut not_retained = 0;
    let mut differs = false;
    for (partition, result) in results {
        let Some(comparison) = gaps.take(&partition.to_string(), result) else {
            continue;
        };
        not_copied += comparison.not_copied;
        not_retained += comparison.not_retained;
        differs |= comparison.difference.is_some();
        rows.push(fields! {
            topic: partition.topic,
            partition: partition.partition,
            from_offset: comparison.range.start,
            to_offset: comparison.range.end,
            records: comparison.records,
            not_copied: comparison.not_copied,
            not_retained: comparison.not_retained,
            difference: comparison.difference.map(|difference| difference.to_string()),
        });
    }

    session.print(&Value::Sequence(rows))?;
    if not_copied > 0 {
        output::note(format!(
            "warning: the target lacks the source's newest offsets, {not_copied} in total"
        ));
    }
    if not_retained > 0 {
        output::note(format!(
            "warning: the target has deleted {not_retained} old offsets that the source still \
             has; compare their retention"
        ));
    }
    gaps.finish()?;
    ensure!(!differs, "the target differs from the source");
    output::note("No difference found in the compared offsets.");
    Ok(())
}
