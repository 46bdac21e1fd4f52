//! Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.
//!
//! The first member brings the *topology* (`topology.rs`), which consists of *subtopologies*. A
//! *task* runs one subtopology on one partition of its input topics. The *layout* (`layout.rs`)
//! compares the topology with the existing topics, and `assignor.rs` distributes its tasks. Each
//! member is one thread of a *process*. Members join, leave and converge to their targets through
//! [`crate::membership`].
//!
//! **Invariant:** an active task has at most one owner. A process holds a task at most once, in
//! either role, because its threads share the task's state directory.

mod assignor;
mod endpoints;
mod heartbeat;
mod layout;
mod memory;
mod record;
mod replay;
mod request;
mod topology;

pub use endpoints::{Endpoint, HostedPartitions};
pub use layout::Layout;
pub use request::{StatusCode, StreamsHeartbeat, StreamsHeartbeatResult, StreamsStatus};
pub use topology::Topology;

use crate::membership::{PartitionsBy, ReconciledGroup};
use crate::{Name, StepContext};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The name of the only assignor.
pub const ASSIGNOR_NAME: &str = "sticky";

pub type StreamsGroup = ReconciledGroup<StreamsProtocol>;

/// The partitions of tasks, by role and subtopology.
pub type Tasks = PartitionsBy<TaskKey>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TaskRole {
    /// The member processes the task's input.
    Active,
    /// The member only keeps a copy of the task's state.
    Standby,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskKey {
    pub role: TaskRole,
    pub subtopology: Name,
}

impl TaskRole {
    pub fn key(self, subtopology: &str) -> TaskKey {
        TaskKey {
            role: self,
            subtopology: subtopology.into(),
        }
    }
}

/// The instance of the application in which a member runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsProcess {
    pub id: Name,
    pub topology_epoch: i32,
    pub endpoint: Option<Endpoint>,
    pub tags: BTreeMap<Name, Name>,
}

/// The state that only a streams group has. Only the topology and its owner are stored.
#[derive(Debug, Default)]
pub struct StreamsProtocol {
    topology: Arc<Topology>,
    /// The principal that sent the topology, and is charged for it.
    topology_owner: Name,
    task_charge: memory::TaskCharge,
    layout: Arc<Layout>,
    /// The monotonic time at which the initial rebalance delay ends.
    first_assignment_ms: u64,
    /// The member that asked the whole application to shut down.
    shutdown_requester: Option<Name>,
    /// The version of the map from endpoints to partitions. It is 0 while that was always empty.
    endpoints_epoch: i32,
}

impl StreamsGroup {
    pub(crate) fn with_topology(
        id: Name,
        creator: Name,
        topology: Arc<Topology>,
        topology_owner: Name,
    ) -> StreamsGroup {
        let mut group = StreamsGroup::new(id, creator);
        // A member needs an epoch above 0 while it waits for the first assignment.
        group.target.epoch = group.epoch;
        group.catalog_version = u64::MAX;
        group.protocol.topology = topology;
        group.protocol.topology_owner = topology_owner;
        group
    }

    /// Returns the state's name as Kafka's tools print it.
    pub fn state_name(&self) -> &'static str {
        if self.members.is_empty() || self.layout().problem.is_none() {
            self.state().name()
        } else {
            "NotReady"
        }
    }

    pub fn topology(&self) -> &Arc<Topology> {
        &self.protocol.topology
    }

    pub fn layout(&self) -> &Layout {
        &self.protocol.layout
    }

    pub fn target_tasks(&self, member: &str) -> Tasks {
        self.target.members.get(member).cloned().unwrap_or_default()
    }

    /// Returns the topics whose offsets are in use.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<Name> {
        if self.members.is_empty() {
            return BTreeSet::new();
        }
        self.topology().readers.keys().cloned().collect()
    }

    fn bump_epoch(&mut self, ctx: &mut StepContext<'_>) {
        self.epoch = self.epoch.saturating_add(1);
        ctx.effects.records.push(self.record());
        self.note_endpoint_change(false);
    }

    fn refresh_layout(&mut self, ctx: &StepContext<'_>) {
        if self.catalog_version != ctx.catalog.version {
            self.catalog_version = ctx.catalog.version;
            self.protocol.layout = Arc::new(Layout::new(self.topology(), ctx.catalog));
        }
    }
}
