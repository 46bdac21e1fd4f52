//! The group settings that the target takes from the source.
//!
//! Those that the source's group sets itself are copied. So are the effective values of the settings
//! that decide which records a share group receives, because the clusters' defaults may differ.

use super::{Groups, is_share_group};
use crate::Error;
use crate::settings::{Settings, values};
use futures_util::FutureExt as _;
use millrace_client::admin::{ConfigEntry, ConfigSource, ListedGroup, ResourceType};
use millrace_client::{Client, Error as ClientError};
use millrace_settings::{GroupMirroring, table};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;

pub(crate) const SHARE_RESET: &str = "share.auto.offset.reset";

/// One group's settings on the source, compared with those on the target.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupSettings {
    /// The source's values of all settings that are copied.
    pub copied: Settings,
    /// Those of `copied` that have another value on the target.
    pub differing: Settings,
}

/// Compares the settings of the source's groups. Classic groups have none, and are left out.
pub(crate) async fn compare(
    source: &Client,
    target: &Client,
    groups: &Groups,
) -> Result<BTreeMap<String, Result<GroupSettings, Error>>, Error> {
    let groups = Vec::from_iter(groups.values().filter(|group| has_settings(group)));
    let names = Vec::from_iter(groups.iter().map(|group| group.name.clone()));
    let on_source = source.describe_settings(ResourceType::Group, &names, &[]);
    let on_source = on_source.boxed().await.map_err(Error::Source)?;
    let on_target = target.describe_settings(ResourceType::Group, &names, &[]);
    let on_target = on_target.boxed().await.map_err(Error::Target)?;

    let mut compared = BTreeMap::new();
    for ((group, on_source), on_target) in groups.into_iter().zip(on_source).zip(on_target) {
        let result = match (on_source, on_target) {
            (Ok(on_source), Ok(on_target)) => Ok(compare_group(group, on_source, on_target)),
            (Err(error), _) if lacks_group_settings(&error) => continue,
            (Err(error), _) => Err(Error::Source(error)),
            (_, Err(error)) => Err(Error::Target(error)),
        };
        compared.insert(group.name.clone(), result);
    }
    Ok(compared)
}

fn compare_group(
    group: &ListedGroup,
    mut on_source: Vec<ConfigEntry>,
    on_target: Vec<ConfigEntry>,
) -> GroupSettings {
    on_source.retain(|entry| {
        let is_set = entry.source == ConfigSource::Group;
        match table::group_mirroring(&entry.name) {
            GroupMirroring::Copied => is_set || is_share_group(group),
            GroupMirroring::CopiedIfSet => is_set,
            GroupMirroring::Local => false,
        }
    });
    let copied = values(on_source);

    let on_target = values(on_target);
    let mut differing = copied.clone();
    differing.retain(|name, value| on_target.get(name) != Some(value));
    GroupSettings { copied, differing }
}

fn has_settings(group: &ListedGroup) -> bool {
    let kind = group.kind.as_deref();
    kind.is_some_and(|kind| !kind.eq_ignore_ascii_case("classic"))
}

/// Kafka 3.8 and 3.9 have groups of the consumer protocol, but no group settings.
fn lacks_group_settings(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::InvalidRequest)
}
