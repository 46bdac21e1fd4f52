//! The comparison of the two clusters, which every command uses to judge a switch.
//!
//! - `observe` reads the selected topics and groups from both clusters.
//! - `topics` and `groups` turn that observation into [`Difference`]s, without I/O.
//!
//! Without the source, the comparison reports what the target last learned from a copier.
//!
//! **Invariant:** whatever an application relies on, and would not find on the target, is a
//! difference. A planned switch proceeds only if each one is a warning or was accepted by name.

mod difference;
mod groups;
mod observe;
mod topics;

pub use difference::{Difference, DifferenceName, Impact, Kind};
pub(crate) use observe::{Observation, is_writable, read_with_assignments};

use crate::{Error, Selection};
use difference::Differences;
use futures_util::FutureExt as _;
use millrace_client::Client;

/// The topics and the groups to compare.
#[derive(Clone, Debug)]
pub struct Scope {
    pub topics: Selection,
    pub groups: Selection,
}

impl Scope {
    pub fn of_topics(topics: Selection) -> Scope {
        Scope {
            topics,
            groups: Selection::all(),
        }
    }
}

/// Returns the differences between the clusters, the most serious first.
pub async fn compare(
    source: Option<&Client>,
    target: &Client,
    scope: &Scope,
) -> Result<Vec<Difference>, Error> {
    Ok(observe(source, target, scope).await?.differences(None))
}

pub(crate) async fn observe(
    source: Option<&Client>,
    target: &Client,
    scope: &Scope,
) -> Result<Observation, Error> {
    // The future is boxed, because it is large.
    observe::observe(source, target, scope).boxed().await
}

impl Observation {
    /// Returns the differences. An `earlier` observation also reveals the clients that still write
    /// or commit on the source, even if the copier keeps up with them.
    pub(crate) fn differences(&self, earlier: Option<&Observation>) -> Vec<Difference> {
        let mut differences = Differences::default();
        for (name, topic) in &self.topics {
            let earlier = earlier.and_then(|earlier| earlier.topics.get(name));
            topics::compare(self, topic, earlier, differences.of(name));
        }
        for (name, group) in &self.groups {
            let earlier = earlier.and_then(|earlier| earlier.groups.get(name));
            groups::compare(self, group, earlier, differences.of(name));
        }
        differences.into_sorted()
    }
}
