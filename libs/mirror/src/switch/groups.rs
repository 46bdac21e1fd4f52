//! Moves groups to the target before their topics are promoted, so that teams can move one by one.

use super::settle::Settler;
use super::{SwitchOptions, Switched};
use crate::compare::{Difference, Kind, Observation, Scope, read_with_assignments};
use crate::groups::{self, MAX_CONCURRENT_GROUPS, Pass};
use crate::{Error, Pattern, Selection, cluster, settings};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use millrace_client::Client;
use std::collections::BTreeSet;

/// Copies the offsets and settings of stopped groups a last time, and records that they now run on
/// the target. The scope of `options` is replaced by these groups and their topics.
pub async fn move_groups(
    source: &Client,
    target: &Client,
    names: &[String],
    options: SwitchOptions,
) -> Result<Switched, Error> {
    let topics = topics_of(source, target, names).await?;
    let scope = Scope {
        topics,
        groups: Selection::from(Pattern::of_names(names)),
    };
    let settler = Settler {
        source,
        target,
        options: &SwitchOptions { scope, ..options },
        concerns: concerns_consumers,
        pass: Pass::BeforeMove,
    };
    let settled = settler.settle().await?;

    set_moved(target, names, true)
        .await
        .map_err(Error::Target)?;
    Ok(Switched {
        topics: Vec::new(),
        moved_groups: names.to_vec(),
        differences: settled.differences,
    })
}

/// Records that groups run on the source again, so that a copier resumes copying their offsets.
pub async fn return_groups(target: &Client, names: &[String]) -> Result<(), Error> {
    cluster::require_millrace(target).await?;
    let moved = settings::moved_groups(target, names.to_vec()).await;
    let moved = moved.map_err(Error::Target)?;
    if let Some(name) = names.iter().find(|name| !moved.contains(*name)) {
        return Err(Error::Refused(format!(
            "no group named {name} has moved to the target"
        )));
    }

    set_moved(target, names, false).await.map_err(Error::Target)
}

/// Selects the topics that the groups read, so that another team's topics cannot hold up the move.
async fn topics_of(source: &Client, target: &Client, names: &[String]) -> Result<Selection, Error> {
    let is_named = |group: &str| names.iter().any(|name| name == group);
    let on_source = groups::list(source, is_named)
        .await
        .map_err(Error::Source)?;
    let on_target = groups::list(target, is_named)
        .await
        .map_err(Error::Target)?;

    let mut topics = BTreeSet::new();
    for name in names {
        let positions = match (on_source.get(name), on_target.get(name)) {
            (Some(group), _) => read_with_assignments(source, group).await?,
            (None, Some(group)) => groups::read(target, group).await.map_err(Error::Target)?,
            // A mistyped name must not report success while the real group stays behind.
            (None, None) => {
                return Err(Error::Refused(format!(
                    "neither cluster has a group named {name}"
                )));
            }
        };
        topics.extend(positions.partitions().map(|tp| tp.topic.to_string()));
    }

    // A group that has not started yet may be about to read any topic.
    if topics.is_empty() {
        return Ok(Selection::all());
    }
    Ok(Pattern::of_names(&Vec::from_iter(topics)).into())
}

/// Producers keep running, so a topic matters only if its consumers would miss records.
fn concerns_consumers(observation: &Observation, difference: &Difference) -> bool {
    let name = &difference.name;
    match name.kind {
        Kind::NotMirrored
        | Kind::OtherSource
        | Kind::Unavailable
        | Kind::Stopped
        | Kind::Tombstones => {
            let groups = observation.groups.values();
            let mut partitions = groups.flat_map(|group| group.on_source.partitions());
            partitions.any(|tp| *tp.topic == *name.subject)
        }
        // The topics that are not mirrors are reported by name.
        Kind::GroupSplit => false,
        kind => kind.is_about_group(),
    }
}

pub(super) async fn set_moved(
    client: &Client,
    names: &[String],
    is_moved: bool,
) -> Result<(), millrace_client::Error> {
    let requests = names.iter();
    let requests =
        Vec::from_iter(requests.map(|name| settings::set_moved(client, name, is_moved).boxed()));
    let results = stream::iter(requests).buffer_unordered(MAX_CONCURRENT_GROUPS);
    results.try_collect().await
}
