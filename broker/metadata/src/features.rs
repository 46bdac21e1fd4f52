//! Cluster-wide feature levels (KIP-584): choosing, validating and enforcing them.
//!
//! **Invariant:** every registered broker supports every finalized level. A level is only finalized
//! if all registered brokers support it, and a broker only registers if it supports all finalized
//! levels. See `docs/design/feature-levels.md`.

use super::BrokerId;
use super::image::{Broker, MetadataImage};
use millrace_wire::features::{DISABLED, find};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

pub use millrace_wire::features::{
    Feature, GROUP_VERSION, METADATA_VERSION, MILLRACE_VERSION, MillraceVersion, SHARE_VERSION,
    SUPPORTED, TRANSACTION_VERSION,
};

/// A level of `millrace.version` that stands in for the next release, so that one build can test
/// upgrades and rollbacks. A new cluster does not start at it.
pub(crate) const TEST_LEVEL: i16 = MILLRACE_VERSION.max + 1;

/// Whether this build contains [`TEST_LEVEL`]. Released programs do not.
pub(crate) const HAS_TEST_LEVEL: bool = cfg!(any(test, debug_assertions));

/// If the build contains [`TEST_LEVEL`], the record that creates this topic requires that level.
pub(crate) const TEST_LEVEL_TOPIC: &str = "requires-test-level";

/// Whether this process supports [`TEST_LEVEL`]. This crate's unit tests always do.
static SUPPORTS_TEST_LEVEL: LazyLock<bool> = LazyLock::new(|| {
    let is_requested = std::env::var_os("MILLRACE_TEST_LEVEL").is_some_and(|value| value == "1");
    HAS_TEST_LEVEL && (is_requested || cfg!(test))
});

/// The levels of one feature that a broker supports.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct LevelRange {
    #[prost(int32, tag = "1")]
    pub min: i32,
    #[prost(int32, tag = "2")]
    pub max: i32,
}

/// A broker's supported levels by feature name.
pub type SupportedFeatures = BTreeMap<String, LevelRange>;

impl LevelRange {
    fn new(min: i16, max: i16) -> LevelRange {
        LevelRange {
            min: min.into(),
            max: max.into(),
        }
    }

    fn contains(self, level: i32) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

impl fmt::Display for LevelRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max {
            write!(f, "{}", self.min)
        } else {
            write!(f, "{}-{}", self.min, self.max)
        }
    }
}

/// Returns the highest level of `feature` that this process supports.
pub fn max_level(feature: Feature) -> i16 {
    if feature == MILLRACE_VERSION && *SUPPORTS_TEST_LEVEL {
        TEST_LEVEL
    } else {
        feature.max
    }
}

/// Returns the levels that this process supports.
pub fn supported() -> SupportedFeatures {
    let range = |feature: Feature| LevelRange::new(feature.min, max_level(feature));
    SUPPORTED
        .map(|feature| (feature.name.to_owned(), range(feature)))
        .into()
}

/// Returns the levels of a feature in `supported`. A release that does not know a feature supports
/// only level 0, which disables it.
fn range_of(supported: &SupportedFeatures, name: &str) -> LevelRange {
    supported.get(name).copied().unwrap_or_default()
}

/// Checks that this release supports the finalized `levels`.
pub(super) fn check_release(levels: &BTreeMap<String, i32>) -> Result<(), String> {
    let levels = levels.iter().map(|(name, level)| (name.as_str(), *level));
    check("this broker", &supported(), levels)
}

/// Checks that `broker` supports the cluster's finalized levels.
pub(super) fn check_broker(image: &MetadataImage, broker: &Broker) -> Result<(), String> {
    let levels = image
        .features
        .iter()
        .map(|(name, level)| (name.as_str(), (*level).into()));
    check(&format!("broker {}", broker.id), &broker.features, levels)
}

fn check<'a>(
    broker: &str,
    supported: &SupportedFeatures,
    levels: impl IntoIterator<Item = (&'a str, i32)>,
) -> Result<(), String> {
    for (name, level) in levels {
        let range = range_of(supported, name);
        if !range.contains(level) {
            return Err(format!(
                "the cluster requires {name} level {level}, but the release of {broker} only \
                 supports {range}: run a release that supports level {level}"
            ));
        }
    }
    Ok(())
}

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

/// Returns the levels for a new cluster: those given to `format`, and otherwise the highest.
pub fn bootstrap_levels(formatted: &BTreeMap<String, i16>) -> BTreeMap<String, i32> {
    let highest = SUPPORTED.map(|feature| (feature.name.to_owned(), feature.max));
    highest
        .into_iter()
        .chain(formatted.clone())
        .map(|(name, level)| (name, level.into()))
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
        if *level == 0 && DISABLED.contains(&feature.as_str()) {
            continue;
        }
        let Some(range) = supported().remove(feature) else {
            return reject(&format!(
                "This feature is unknown to controller {controller}."
            ));
        };
        if !range.contains((*level).into()) {
            return reject(&format!(
                "The levels supported by controller {controller} are {range}."
            ));
        }

        let current = image.level(feature);
        match direction {
            _ if *level < current && feature == MILLRACE_VERSION.name => {
                return reject(
                    "This feature cannot be lowered, because the logs may already contain records \
                     of the current level.",
                );
            }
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
        if *level == current {
            continue;
        }

        // Every registered broker must support the new level.
        for broker in image.brokers.values() {
            let range = range_of(&broker.features, feature);
            if !range.contains((*level).into()) {
                return reject(&format!(
                    "Broker {} only supports {range}: upgrade it, or unregister it if it was \
                     removed.",
                    broker.id
                ));
            }
        }
        changed.insert(feature.clone(), i32::from(*level));
    }
    Ok(changed)
}

/// Returns a feature's level in a cluster that has not recorded one.
pub(super) fn lowest_level(name: &str) -> i16 {
    find(name).map_or(0, |feature| feature.min)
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
        let mut image = MetadataImage::default();
        image.features.insert(GROUP_VERSION.name.to_owned(), 1);
        match update(&image, 7, &[one]) {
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
            update_outcome("unknown.version", 2, up),
            "This feature is unknown to controller 7."
        );
        assert_eq!(
            update_outcome("group.version", -1, down),
            "Feature levels must not be negative."
        );
        assert!(update_outcome("group.version", 1, None).contains("The upgrade type is unknown"));
    }
}
