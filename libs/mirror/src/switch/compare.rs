//! Checks that mirrors are *complete*: the source has the same topic, the same partitions and the
//! same end offsets, and no open transaction.
//!
//! The source is asked directly, because the lag that the target reports is always a little old.

use crate::cluster::{self, TopicMirrors};
use crate::status::selected_mirrors;
use crate::{Error, Selection};
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::Isolation;
use millrace_client::{Client, Topic, TopicPartition};
use millrace_wire::mirror::MirrorMode;
use std::collections::{BTreeMap, BTreeSet};

/// The offset up to which each partition was copied.
pub(super) type EndOffsets = BTreeMap<TopicPartition, i64>;

/// The partitions that an operation still has to change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The partitions that are not promoted.
    Following,
    /// Those, and the promoted partitions that the source does not follow yet.
    NotReversed,
}

/// Returns the selected partitions in `scope`, or an error unless all of them are complete.
pub(super) async fn complete_mirrors(
    source: &Client,
    target: &Client,
    topics: &Selection,
    scope: Scope,
) -> Result<EndOffsets, Error> {
    let mut described = selected_mirrors(target, topics).await?;
    if described.is_empty() {
        return Err(Error::NoMirrors);
    }
    let mirrored = BTreeSet::from_iter(described.keys().cloned());

    // Leave out the partitions that need no change.
    let target_metadata = target.metadata();
    let on_source = match scope {
        Scope::Following => BTreeMap::new(),
        Scope::NotReversed => selected_mirrors(source, topics)
            .await
            .map_err(on_source_side)?,
    };
    let is_reversed = |tp: &TopicPartition| {
        let id = target_metadata.topics.get(&*tp.topic).map(|topic| topic.id);
        let result = on_source
            .get(&*tp.topic)
            .and_then(|mirrors| mirrors.get(tp));
        matches!(result, Some(Ok(mirror))
            if mirror.mode == MirrorMode::Following && Some(mirror.source_topic_id) == id)
    };
    for mirrors in described.values_mut() {
        mirrors.retain(
            |tp, result| match result.as_ref().map(|mirror| mirror.mode) {
                Ok(MirrorMode::Ordinary) => false,
                Ok(MirrorMode::Promoted) => scope == Scope::NotReversed && !is_reversed(tp),
                _ => true,
            },
        );
    }
    described.retain(|_, mirrors| !mirrors.is_empty());
    if described.is_empty() {
        return Ok(EndOffsets::new());
    }

    // The clients would otherwise move without a topic that is new, or that cannot be copied.
    let source_metadata = cluster::metadata(source).await.map_err(Error::Source)?;
    for (name, topic) in &source_metadata.topics {
        if topics.matches_topic(topic) && !mirrored.contains(name) {
            return Err(Error::Lag(format!(
                "topic {name} has no mirror; copy it, or exclude it"
            )));
        }
    }

    let mut ends = EndOffsets::new();
    for (name, mirrors) in described {
        let Some(topic) = source_metadata.topics.get(&name) else {
            return Err(not_comparable(&format!("the source has no topic {name}")));
        };
        if topic
            .partitions
            .iter()
            .any(|partition| target_metadata.partition(&name, partition.id).is_none())
        {
            return Err(Error::Lag(format!(
                "{name} has more partitions on the source"
            )));
        }
        ends.extend(copied_ends(topic, mirrors)?);
    }
    check_source_ends(source, &ends).await?;
    Ok(ends)
}

fn copied_ends(source: &Topic, mirrors: TopicMirrors) -> Result<EndOffsets, Error> {
    let mut ends = EndOffsets::new();
    for (tp, result) in mirrors {
        let mirror = result.map_err(Error::Target)?;
        if let Some(reason) = &mirror.stop_reason {
            return Err(not_comparable(&format!("{tp} has stopped: {reason}")));
        }
        if mirror.has_other_source_than(source.id) {
            return Err(not_comparable(&format!(
                "{tp} was copied from a topic with another ID than the source's"
            )));
        }
        let end = match (mirror.mode, mirror.promoted_at) {
            (MirrorMode::Following, _) => mirror.end_offset,
            (MirrorMode::Promoted, Some(offset)) => offset,
            _ => return Err(Error::Lag(format!("no copier has started on {tp}"))),
        };
        ends.insert(tp, end);
    }
    Ok(ends)
}

/// Checks that the source's partitions end at `ends`, and have no open transaction. A promotion
/// would abort it, although its producer may already have been told that it is committed.
pub(super) async fn check_source_ends(source: &Client, ends: &EndOffsets) -> Result<(), Error> {
    let partitions = Vec::from_iter(ends.keys().cloned());
    let latest =
        |isolation| cluster::source_offsets(source, &partitions, OffsetSpec::Latest, isolation);
    let (stable_offsets, high_watermarks) = tokio::join!(
        latest(Isolation::ReadCommitted),
        latest(Isolation::ReadUncommitted)
    );

    for (tp, result) in high_watermarks? {
        let source_end = result?;
        let end = ends[&tp];
        if source_end != end {
            return Err(Error::Lag(format!(
                "{tp} ends at offset {source_end} on the source, and was copied up to {end}"
            )));
        }
    }
    for (tp, result) in stable_offsets? {
        if result? != ends[&tp] {
            return Err(Error::Lag(format!(
                "{tp} has an open transaction on the source"
            )));
        }
    }
    Ok(())
}

fn not_comparable(problem: &str) -> Error {
    Error::Refused(format!(
        "{problem}; check the source's address, or exclude or delete this mirror"
    ))
}

/// Corrects the error of a function that took the source for a target.
fn on_source_side(error: Error) -> Error {
    match error {
        Error::Target(error) => Error::Source(error),
        other => other,
    }
}
