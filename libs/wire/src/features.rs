//! The cluster-wide features (KIP-584) that this release implements, and their levels.

/// A feature and the range of levels that this release supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    pub min: i16,
    pub max: i16,
}

/// The levels of `millrace.version`. A new metadata record or partition command needs a new level,
/// and is written only once the cluster has finalized that level. The meaning of a released level
/// never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MillraceVersion {
    /// The records and commands that every release can read.
    Base = 1,
}

impl MillraceVersion {
    pub const LATEST: MillraceVersion = MillraceVersion::Base;

    pub const fn level(self) -> i16 {
        self as i16
    }
}

/// The version of Millrace's replicated formats. See [`MillraceVersion`].
pub const MILLRACE_VERSION: Feature = Feature {
    name: "millrace.version",
    min: MillraceVersion::Base.level(),
    max: MillraceVersion::LATEST.level(),
};

/// Kafka's `metadata.version`, which tells clients and tools which Kafka release the cluster
/// corresponds to. Millrace's own metadata format does not depend on it.
pub const METADATA_VERSION: Feature = Feature {
    name: "metadata.version",
    // 4.3-IV0
    min: 30,
    max: 30,
};

/// Level 1 enables the consumer group protocol (KIP-848), and level 0 disables it.
pub const GROUP_VERSION: Feature = Feature {
    name: "group.version",
    min: 0,
    max: 1,
};

/// Level 1 enables share groups (KIP-932), and level 2 their dead-letter topics (KIP-1191).
pub const SHARE_VERSION: Feature = Feature {
    name: "share.version",
    min: 0,
    max: 2,
};

/// Level 1 enables streams groups (KIP-1071).
pub const STREAMS_VERSION: Feature = Feature {
    name: "streams.version",
    min: 0,
    max: 1,
};

/// Level 2 tells clients to use the second transaction protocol (KIP-890). The broker itself picks
/// the protocol by each request's version.
pub const TRANSACTION_VERSION: Feature = Feature {
    name: "transaction.version",
    min: 0,
    max: 2,
};

pub const SUPPORTED: [Feature; 6] = [
    GROUP_VERSION,
    METADATA_VERSION,
    MILLRACE_VERSION,
    SHARE_VERSION,
    STREAMS_VERSION,
    TRANSACTION_VERSION,
];

/// Kafka's features that this release lacks. Their level is always 0, which means disabled.
pub const DISABLED: [&str; 1] = ["eligible.leader.replicas.version"];

pub fn find(name: &str) -> Option<Feature> {
    SUPPORTED.into_iter().find(|feature| feature.name == name)
}

/// Parses `name=level`.
pub fn parse_level(text: &str) -> Result<(String, i16), &'static str> {
    let (name, level) = text.split_once('=').ok_or("expected name=level")?;
    let level = level
        .trim()
        .parse()
        .map_err(|_| "the level is not a valid number")?;
    Ok((name.trim().to_owned(), level))
}
