//! `millracectl topic discard-damaged`.

use super::topic::{find, select};
use crate::completion;
use crate::output::{Value, fields};
use crate::session::Session;
use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use millrace_admin::storage;
use std::ops::RangeInclusive;

#[derive(Args)]
pub struct DiscardOptions {
    /// The topic.
    #[arg(add = completion::topics())]
    name: String,
    /// The partition.
    #[arg(short, long, value_name = "N")]
    partition: i32,
    /// The offsets that `cluster health` names. Readable records in this range are kept.
    #[arg(long, value_name = "FIRST-LAST", value_parser = parse_offsets)]
    offsets: RangeInclusive<i64>,
    /// Also discard records of which another replica may have a copy that cannot be used now.
    #[arg(long)]
    force: bool,
}

fn parse_offsets(text: &str) -> Result<RangeInclusive<i64>> {
    let (first, last) = text
        .split_once('-')
        .context("expected a range such as 100-199")?;
    let offsets = first.parse()?..=last.parse()?;
    ensure!(!offsets.is_empty(), "the first offset is above the last");
    Ok(offsets)
}

pub async fn discard(options: DiscardOptions, session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    kafka.require_millrace().await?;
    let topic = find(&kafka, &options.name).await?;
    let partition = select(&topic, &[options.partition])?.remove(0);
    let replicas = topic
        .partitions
        .iter()
        .filter(|candidate| candidate.id == options.partition)
        .flat_map(|found| &found.replicas);

    let DiscardOptions { offsets, force, .. } = &options;
    let range = format!("{} to {} of {partition}", offsets.start(), offsets.end());
    session.confirm(&format!(
        "discard the unreadable records at offsets {range}"
    ))?;

    // Once one replica has discarded the records, the others repair themselves from it. Asking
    // them too only saves the wait for their next attempt.
    let mut outcomes = Vec::new();
    let mut unreachable = None;
    for &broker in replicas {
        match storage::discard_damaged(&kafka, broker, &partition, offsets, *force).await {
            Ok(None) => {}
            Ok(Some(ranges)) => {
                let ranges = ranges
                    .iter()
                    .map(|range| format!("{}-{}", range.start(), range.end()));
                outcomes.push(fields! { broker: broker, discarded: Vec::from_iter(ranges) });
            }
            Err(error) if error.code().is_some() && !error.is_retriable() => {
                let hint = "--force also discards records that another replica may have";
                return Err(error).with_context(|| format!("broker {broker} refused ({hint})"));
            }
            Err(error) => unreachable = Some((broker, error)),
        }
    }

    if !outcomes.is_empty() {
        return session.print(&Value::from_iter(outcomes));
    }
    match unreachable {
        Some((broker, error)) => Err(error).with_context(|| {
            format!(
                "no replica has reported discarded records, and broker {broker} has not answered \
                 (`cluster health` shows what is still damaged)"
            )
        }),
        None => bail!("no replica has unrepaired records at offsets {range}"),
    }
}
