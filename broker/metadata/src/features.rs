//! Cluster-wide feature levels (KIP-584). Only features that this release implements are listed.

use super::BrokerId;
use super::image::MetadataImage;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A feature and the range of levels that this release supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    pub min: i16,
    pub max: i16,
    /// The implied level of clusters created before levels were recorded. It must never change.
    legacy_level: i16,
}

/// Kafka's `metadata.version`, which tells clients and tools which Kafka release the cluster
/// corresponds to. Millrace's own metadata format does not depend on it.
pub const METADATA_VERSION: Feature = Feature {
    name: "metadata.version",
    // 4.3-IV0
    min: 30,
    max: 30,
    legacy_level: 30,
};

/// Level 1 enables the consumer group protocol (KIP-848), and level 0 disables it.
pub const GROUP_VERSION: Feature = Feature {
    name: "group.version",
    min: 0,
    max: 1,
    legacy_level: 1,
};

pub const SUPPORTED: [Feature; 2] = [GROUP_VERSION, METADATA_VERSION];

/// A request to change one feature's level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureUpdate {
    pub feature: String,
    pub level: i16,
    /// `None` if the client sent an unknown upgrade type.
    pub direction: Option<Direction>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    Up,
    /// A safe or an unsafe downgrade. No current feature distinguishes them.
    Down,
}

/// Returns the levels to record when there are none: the highest for a new cluster, and the legacy
/// levels for an existing one.
pub(super) fn initial_levels(is_new: bool) -> BTreeMap<String, i32> {
    let level = |feature: Feature| match is_new {
        true => feature.max,
        false => feature.legacy_level,
    };
    SUPPORTED
        .into_iter()
        .map(|feature| (feature.name.to_owned(), level(feature).into()))
        .collect()
}

/// Validates the updates and returns the levels that change. The first invalid update fails all of
/// them. `controller` is the broker named in error messages.
pub(super) fn update(
    image: &MetadataImage,
    controller: BrokerId,
    updates: &[FeatureUpdate],
) -> Result<BTreeMap<String, i32>, String> {
    let mut changed = BTreeMap::new();
    for update in updates {
        let FeatureUpdate { feature, level, .. } = update;
        let reject = |reason: &str| {
            Err(format!(
                "No features were updated, because {feature} cannot be set to level {level}. \
                 {reason}"
            ))
        };
        let Some(direction) = update.direction else {
            return reject("The upgrade type is unknown.");
        };
        if *level < 0 {
            return reject("Feature levels must not be negative.");
        }
        let known = SUPPORTED.iter().find(|known| known.name == feature);
        let Some(Feature { min, max, .. }) = known else {
            return reject(&format!(
                "This feature is unknown to controller {controller}."
            ));
        };
        if !(*min..=*max).contains(level) {
            let range = match min == max {
                true => min.to_string(),
                false => format!("{min}-{max}"),
            };
            return reject(&format!(
                "The levels supported by controller {controller} are {range}."
            ));
        }
        let current = image.level(feature);
        match direction {
            Direction::Up if *level < current => {
                return reject(
                    "Lowering the level requires a safe or unsafe downgrade as the upgrade type.",
                );
            }
            Direction::Down if *level > current => {
                return reject("A downgrade must not raise the level.");
            }
            Direction::Up | Direction::Down => {}
        }
        if *level != current {
            changed.insert(feature.clone(), i32::from(*level));
        }
    }
    Ok(changed)
}

/// Returns a feature's level in a cluster that has not recorded one.
pub(super) fn legacy_level(name: &str) -> i16 {
    let known = SUPPORTED.iter().find(|feature| feature.name == name);
    known.map_or(0, |feature| feature.legacy_level)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update_outcome(feature: &str, level: i16, direction: Option<Direction>) -> String {
        let feature = feature.to_owned();
        let one = FeatureUpdate {
            feature,
            level,
            direction,
        };
        match update(&MetadataImage::default(), 7, &[one]) {
            Ok(changed) => format!("{changed:?}"),
            Err(reason) => reason.split(". ").skip(1).collect::<Vec<_>>().join(". "),
        }
    }

    #[test]
    fn feature_updates_are_validated() {
        let (up, down) = (Some(Direction::Up), Some(Direction::Down));
        assert_eq!(update_outcome("group.version", 1, up), "{}");
        assert_eq!(
            update_outcome("group.version", 0, down),
            "{\"group.version\": 0}"
        );
        assert!(update_outcome("group.version", 0, up).starts_with("Lowering the level requires"));
        assert_eq!(
            update_outcome("group.version", 2, up),
            "The levels supported by controller 7 are 0-1."
        );
        assert_eq!(
            update_outcome("metadata.version", 25, down),
            "The levels supported by controller 7 are 30."
        );
        assert_eq!(
            update_outcome("transaction.version", 2, up),
            "This feature is unknown to controller 7."
        );
        assert_eq!(
            update_outcome("group.version", -1, down),
            "Feature levels must not be negative."
        );
        assert!(update_outcome("group.version", 1, None).contains("The upgrade type is unknown"));
    }

    #[test]
    fn new_clusters_start_at_max_levels_and_old_ones_at_legacy_levels() {
        let level = |levels: &BTreeMap<String, i32>| levels["group.version"];
        assert_eq!(level(&initial_levels(true)), i32::from(GROUP_VERSION.max));
        assert_eq!(level(&initial_levels(false)), 1);
    }
}
