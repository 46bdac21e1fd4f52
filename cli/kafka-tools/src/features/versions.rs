//! The feature levels of each Kafka release, used by `version-mapping` and to print
//! `metadata.version` by name.

/// The level, name and Kafka release of each `metadata.version`.
const RELEASES: [(i16, &str, &str); 25] = [
    (7, "3.3-IV3", "3.3"),
    (8, "3.4-IV0", "3.4"),
    (9, "3.5-IV0", "3.5"),
    (10, "3.5-IV1", "3.5"),
    (11, "3.5-IV2", "3.5"),
    (12, "3.6-IV0", "3.6"),
    (13, "3.6-IV1", "3.6"),
    (14, "3.6-IV2", "3.6"),
    (15, "3.7-IV0", "3.7"),
    (16, "3.7-IV1", "3.7"),
    (17, "3.7-IV2", "3.7"),
    (18, "3.7-IV3", "3.7"),
    (19, "3.7-IV4", "3.7"),
    (20, "3.8-IV0", "3.8"),
    (21, "3.9-IV0", "3.9"),
    (22, "4.0-IV0", "4.0"),
    (23, "4.0-IV1", "4.0"),
    (24, "4.0-IV2", "4.0"),
    (25, "4.0-IV3", "4.0"),
    (26, "4.1-IV0", "4.1"),
    (27, "4.1-IV1", "4.1"),
    (28, "4.2-IV0", "4.2"),
    (29, "4.2-IV1", "4.2"),
    (30, "4.3-IV0", "4.3"),
    (31, "4.4-IV0", "4.4"),
];

pub const METADATA_VERSION: &str = "metadata.version";

/// The other features, in Kafka's order. Each pair is a minimum `metadata.version` level and the
/// feature's level from there on.
const FEATURES: [(&str, &[(i16, i16)]); 6] = [
    ("kraft.version", &[(21, 1)]),
    ("transaction.version", &[(24, 2)]),
    ("group.version", &[(22, 1)]),
    ("eligible.leader.replicas.version", &[(26, 1)]),
    ("share.version", &[(28, 1), (31, 2)]),
    ("streams.version", &[(29, 1)]),
];

/// Level 1 of `eligible.leader.replicas.version` requires this `metadata.version` level.
const ELR_DEPENDENCY: (&str, i16) = ("eligible.leader.replicas.version", 23);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    pub level: i16,
    pub name: &'static str,
}

fn release(&(level, name, _): &(i16, &'static str, &'static str)) -> Release {
    Release { level, name }
}

pub fn latest() -> Release {
    release(&RELEASES[RELEASES.len() - 1])
}

/// Looks up a version by its full name (`4.2-IV0`), or the newest version of a release (`4.3`).
pub fn parse(text: &str) -> Result<Release, String> {
    let found = RELEASES
        .iter()
        .rev()
        .find(|(_, name, short)| *name == text || *short == text);
    found.map(release).ok_or_else(|| {
        let names: Vec<&str> = RELEASES.iter().map(|(_, name, _)| *name).collect();
        format!(
            "unknown release '{text}': expected a number such as 4.0, or one of {}",
            names.join(", ")
        )
    })
}

/// Formats a level for `describe`. Levels of `metadata.version` are shown by name.
pub fn level_text(feature: &str, level: i16) -> String {
    let named = RELEASES.iter().find(|(known, ..)| *known == level);
    match named {
        Some((_, name, _)) if feature == METADATA_VERSION => (*name).to_owned(),
        None if feature == METADATA_VERSION => format!("UNKNOWN [{level}]"),
        _ => level.to_string(),
    }
}

/// Returns the level of each feature in a release.
pub fn features_of(release: Release) -> Vec<(&'static str, i16)> {
    let level = |steps: &[(i16, i16)]| {
        let reached = steps.iter().rev().find(|(from, _)| *from <= release.level);
        reached.map_or(0, |(_, level)| *level)
    };
    FEATURES
        .iter()
        .map(|(name, steps)| (*name, level(steps)))
        .collect()
}

/// Returns the `metadata.version` level that a feature level requires, if any.
pub fn dependency(feature: &str, level: i16) -> Result<Option<i16>, String> {
    let newest = match FEATURES.iter().find(|(name, _)| *name == feature) {
        Some((_, steps)) => steps.iter().map(|(_, level)| *level).max().unwrap_or(0),
        None if feature == METADATA_VERSION => {
            return if RELEASES.iter().any(|(known, ..)| *known == level) {
                Ok(None)
            } else {
                Err(format!("metadata.version has no level {level}"))
            };
        }
        None => return Err(format!("there is no feature named {feature}")),
    };
    if !(0..=newest).contains(&level) {
        return Err(format!("{feature} has no level {level}"));
    }
    let (eligible, required_level) = ELR_DEPENDENCY;
    Ok((feature == eligible && level > 0).then_some(required_level))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_is_found_by_name_or_number() {
        assert_eq!(parse("4.2").map(|r| r.level), Ok(29));
        assert_eq!(parse("4.2-IV0").map(|r| r.level), Ok(28));
        assert!(parse("2.0").is_err());
        assert_eq!(level_text(METADATA_VERSION, 30), "4.3-IV0");
        assert_eq!(level_text("group.version", 1), "1");
    }

    #[test]
    fn release_maps_to_its_feature_levels() {
        let features_for = |text: &str| features_of(parse(text).expect("a release"));
        assert!(features_for("3.3").iter().all(|(_, level)| *level == 0));
        let levels: Vec<i16> = features_for("4.0-IV2")
            .into_iter()
            .map(|(_, level)| level)
            .collect();
        assert_eq!(levels, [1, 2, 1, 0, 0, 0]);
        assert!(features_for("4.3").contains(&("share.version", 1)));
        assert!(features_for("4.4").contains(&("share.version", 2)));
        assert!(features_of(latest()).iter().all(|(_, level)| *level > 0));
    }

    #[test]
    fn dependency_lookup_rejects_unknown_features_and_levels() {
        assert_eq!(
            dependency("eligible.leader.replicas.version", 1),
            Ok(Some(23))
        );
        assert_eq!(dependency("group.version", 1), Ok(None));
        assert_eq!(
            dependency("foo", 1),
            Err("there is no feature named foo".to_owned())
        );
        assert!(dependency("group.version", 9).is_err());
    }
}
