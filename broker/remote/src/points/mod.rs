//! Restore points: backups of the whole cluster that each show one consistent moment. See
//! `docs/design/restore-points.md`.
//!
//! The active controller takes a point in steps, which it sends to all brokers at once. Their order
//! makes the point consistent, and is explained in `attempt`.
//!
//! - `schedule` is the controller's loop. It decides when to take a point, and when points end.
//! - `attempt` runs the steps on the controller, and `participant` on each broker. `protocol` has
//!   the messages between the two, and `leaders` decides whose offsets count.
//! - `catalog` lists, reads and writes the points in the bucket.
//! - `status` describes the points to administrators.
//!
//! The partitions' leaders upload the records (`leader/point.rs`), and delete the objects that no
//! point needs any more.
//!
//! **Invariant:** a point is written only after all of its objects, and an object is deleted only
//! after all points that need it.

mod attempt;
pub(crate) mod catalog;
mod leaders;
mod participant;
mod protocol;
mod schedule;
mod status;

pub(crate) use participant::{Cut, GroupsCut};
pub use status::{PointList, format_time};

use crate::RemoteStorage;
use catalog::KeptPoints;
use millrace_config::BrokerConfig;
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_metadata::Topic;
use parking_lot::Mutex;
use participant::Participant;
use status::ControllerState;
use std::sync::Arc;

/// One node's state of the restore points.
#[derive(Default)]
pub(crate) struct RestorePoints {
    /// The oldest and the newest point, once the active controller has named them.
    kept: Mutex<Option<Arc<KeptPoints>>>,
    pub participant: Participant,
    /// Present on the active controller.
    controller: tokio::sync::watch::Sender<Option<ControllerState>>,
}

impl RestorePoints {
    pub fn kept(&self) -> Option<Arc<KeptPoints>> {
        self.kept.lock().clone()
    }
}

impl RemoteStorage {
    pub(crate) fn start_restore_points(self: &Arc<Self>) {
        let services = self.replicas.cluster().services();
        services.register(self, Self::handle_step_request);
        services.register(self, Self::handle_points_request);
        self.spawner.spawn(self.clone().take_restore_points());
    }
}

/// Returns true if restore points include the topic.
pub(crate) fn is_backed_up(config: &BrokerConfig, topic: &Topic) -> bool {
    if topic.is_kept() || topic.is_internal() {
        return topic.name == OFFSETS_TOPIC;
    }
    topic.is_tiered() || config.lists_for_backup(&topic.name) || config.is_schema_topic(&topic.name)
}
