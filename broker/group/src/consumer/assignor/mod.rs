//! Server-side assignors, which compute a consumer group's target assignment.

mod range;
mod subscriptions;
#[cfg(test)]
mod tests;
mod uniform;

use super::Partitions;
use crate::Name;
use crate::catalog::TopicCatalog;
use std::collections::BTreeSet;
use uuid::Uuid;

/// An assignor, as named in `group.consumer.assignors` and a member's `group.remote.assignor`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Assignor {
    /// Balances the partition count across members while moving as few partitions as possible.
    Uniform,
    /// Gives each member a contiguous range of each topic. Topics with the same partition count and
    /// subscribers are co-partitioned.
    Range,
}

/// An assignor's view of a member.
#[derive(Clone, Debug)]
pub struct Subscriber<'a> {
    pub id: &'a Name,
    pub instance_id: Option<&'a Name>,
    pub rack: Option<&'a Name>,
    /// The subscribed topics. Topics that do not exist are ignored.
    pub topics: BTreeSet<Uuid>,
    /// The member's previous target assignment.
    pub previous: &'a Partitions,
}

impl Assignor {
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    pub fn from_name(name: &str) -> Option<Assignor> {
        Assignor::ALL
            .into_iter()
            .find(|assignor| assignor.name() == name)
    }

    /// Returns each member's assignment, in the order of `members`.
    ///
    /// Every partition of a subscribed topic goes to exactly one of its subscribers. The result is
    /// deterministic and does not depend on the order of the members.
    pub fn assign(self, members: &[Subscriber<'_>], catalog: &TopicCatalog) -> Vec<Partitions> {
        match self {
            Assignor::Uniform => uniform::assign(members, catalog),
            Assignor::Range => range::assign(members, catalog),
        }
    }
}
