//! A difference between the clusters, and the name by which a user accepts it.

use serde::{Serialize, Serializer};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident $name:literal,)*) => {
        /// The property in which a topic or a group differs.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            const ALL: &[Kind] = &[$(Kind::$kind),*];

            pub fn name(self) -> &'static str {
                [$($name),*][self as usize]
            }
        }
    };
}

kinds! {
    /// A selected topic is not a mirror.
    NotMirrored "not-mirrored",
    /// The source lacks the topic that was copied, or has another one under its name.
    OtherSource "other-source",
    Unavailable "unavailable",
    Stopped "stopped",
    /// The mirror lacks the source's newest records or partitions.
    Lag "lag",
    OpenTransaction "open-transaction",
    /// The source has records beyond the promotion.
    LeftBehind "left-behind",
    /// The mirror lacks the source's oldest records.
    LogStart "log-start",
    /// The source deleted records before they were copied.
    LostOffsets "lost-offsets",
    /// The mirror may lack tombstones, and has not been compared with the source yet.
    Tombstones "tombstones",
    ReplicationFactor "replication-factor",
    /// The mirror's settings delete records that the source's keep.
    Retention "retention",
    TopicSettings "topic-settings",
    /// A group still runs on the source.
    GroupActive "group-active",
    /// A group also reads topics that stay behind.
    GroupSplit "group-split",
    /// A group has older offsets on the target.
    GroupBehind "group-behind",
    /// A group has newer offsets on the target, although it has not moved.
    GroupAhead "group-ahead",
    /// A group's next records have expired on the target.
    GroupExpired "group-expired",
    /// The source does not tell where a share group starts in a partition.
    GroupStart "group-start",
    /// A share group has finished records above its start offset, which are delivered again.
    GroupRepeats "group-repeats",
    GroupSettings "group-settings",
}

impl Kind {
    pub(crate) fn is_about_group(self) -> bool {
        self >= Kind::GroupActive
    }

    /// Returns whether the two logs may have different ends, so that neither can follow the other.
    pub(crate) fn prevents_reversal(self) -> bool {
        (Kind::OtherSource..=Kind::LeftBehind).contains(&self)
    }
}

/// The effect of a difference on a planned switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Impact {
    /// The switch proceeds.
    Warning,
    /// The switch waits. The difference is normal while clients use the source or a copier works.
    Waiting,
    /// The switch is refused, and the difference lasts until someone acts.
    Blocking,
}

/// The kind of a difference and its topic or group, written as `lag:orders`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DifferenceName {
    pub kind: Kind,
    pub subject: String,
}

impl fmt::Display for DifferenceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind.name(), self.subject)
    }
}

impl Serialize for DifferenceName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl FromStr for DifferenceName {
    type Err = crate::Error;

    fn from_str(text: &str) -> Result<DifferenceName, crate::Error> {
        let parsed = text.split_once(':').and_then(|(kind, subject)| {
            let kind = *Kind::ALL.iter().find(|known| known.name() == kind)?;
            let subject = subject.to_owned();
            Some(DifferenceName { kind, subject })
        });
        parsed.ok_or_else(|| {
            let kinds = Vec::from_iter(Kind::ALL.iter().map(|kind| kind.name()));
            crate::Error::Refused(format!(
                "invalid difference {text}: expected KIND:TOPIC or KIND:GROUP, where KIND is one \
                 of {}",
                kinds.join(", ")
            ))
        })
    }
}

/// One way in which a topic or a group differs between the clusters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub impact: Impact,
    pub name: DifferenceName,
    /// An explanation, which describes the most serious of the affected partitions.
    pub detail: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.detail)
    }
}

/// Collects one difference for each name, so that their number does not grow with the partitions.
#[derive(Default)]
pub(super) struct Differences(BTreeMap<DifferenceName, Difference>);

/// Adds the differences of one topic or group.
pub(super) struct Reporter<'a> {
    subject: &'a str,
    differences: &'a mut Differences,
}

impl Differences {
    pub fn of<'a>(&'a mut self, subject: &'a str) -> Reporter<'a> {
        Reporter {
            subject,
            differences: self,
        }
    }

    pub fn into_sorted(self) -> Vec<Difference> {
        let mut differences = Vec::from_iter(self.0.into_values());
        differences.sort_by_key(|difference| Reverse(difference.impact));
        differences
    }
}

impl Reporter<'_> {
    pub fn add(&mut self, impact: Impact, kind: Kind, detail: impl Into<String>) {
        let subject = self.subject.to_owned();
        let name = DifferenceName { kind, subject };
        let known = self.differences.0.get(&name);
        if known.is_none_or(|known| known.impact < impact) {
            let difference = Difference {
                impact,
                name: name.clone(),
                detail: detail.into(),
            };
            self.differences.0.insert(name, difference);
        }
    }
}
