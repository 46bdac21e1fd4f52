//! The group coordinator: group membership, partition assignment and committed offsets.
//!
//! Each group maps to one partition of `__consumer_offsets` and is coordinated by that partition's
//! leader. Durable state is stored in that partition, in Kafka's record formats.
//!
//! The protocol logic is a pure state machine: `GroupStateMachine` takes a request and the current
//! time, and produces records to append and responses to send. A `Coordinator` connects one state
//! machine to its log, a clock and the waiting clients. `GroupCoordinators` holds one coordinator
//! for each partition that this broker leads.
//!
//! **Architecture invariant:** the state machine applies changes immediately, but a response is
//! sent only after the records of its own step and of all earlier steps are committed. If an append
//! fails, the state machine is discarded and reloaded from the log.

pub mod catalog;
pub mod classic;
pub mod consumer;
pub mod effects;
mod losses;
pub mod membership;
pub mod memory;
pub mod offsets;
pub mod pending;
pub mod placement;
pub mod rebalances;
pub mod saves;
pub mod settings;
pub mod share;
pub mod state_machine;
pub mod streams;
#[cfg(test)]
mod tests;
mod timers;

use millrace_wire::ErrorCode;
use std::sync::Arc;

/// A shared, cheaply cloned identifier, such as a group ID, member ID or topic name.
pub type Name = Arc<str>;

/// The inputs and outputs of one state machine step.
pub struct StepContext<'a> {
    pub now: Now,
    pub settings: &'a settings::CoordinatorSettings,
    pub catalog: &'a catalog::TopicCatalog,
    pub timers: &'a mut timers::Timers,
    pub effects: &'a mut effects::Effects,
    pub rebalances: &'a mut rebalances::RebalanceHistory,
}

/// The error code and human-readable message for a rejected group request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRejection {
    pub code: ErrorCode,
    pub message: String,
}

impl GroupRejection {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> GroupRejection {
        GroupRejection {
            code,
            message: message.into(),
        }
    }
}

/// Uses the error code's default message.
impl From<ErrorCode> for GroupRejection {
    fn from(code: ErrorCode) -> GroupRejection {
        GroupRejection::new(code, code.message())
    }
}

/// The current time on both clocks, read once per step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time, used for timeouts.
    pub monotonic_ms: u64,
    /// Unix time, used for timestamps in records.
    pub wall_ms: i64,
}

/// Generates a member ID: the instance ID (or the client ID if there is none) and a random UUID.
pub fn new_member_id(client_id: &str, instance_id: Option<&str>) -> Name {
    let prefix = instance_id.unwrap_or(client_id);
    format!("{prefix}-{}", uuid::Uuid::new_v4()).into()
}
