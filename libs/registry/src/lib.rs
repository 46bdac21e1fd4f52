//! The state, the rules and the store of a schema registry. The gateway serves it with Confluent's
//! API, and authorizes the callers. `docs/design/schema-registry.md` explains the design.
//!
//! A *subject*, such as `orders-value`, is a named sequence of schema *versions*. Each schema also
//! has an *id*, which serializers put in front of every key or value. A *context* is a namespace
//! for subjects and ids. All data is stored in one compacted topic, which every replica reads into
//! memory. Any replica serves reads, and one replica at a time, the *writer*, appends changes.
//!
//! - [`model`]: the state, the topic's records, and the decision for each change. It has no I/O.
//! - `topic`: creates the topic, and checks its settings.
//! - [`Store`]: follows the topic, and publishes snapshots of the state.
//! - [`Writer`]: commits a change in a transaction.
//!
//! **Invariant:** a change is decided on a state that includes every committed change, and it is
//! committed only if no other replica has become the writer since. Ids are therefore unique.

mod error;
pub mod model;
mod store;
mod topic;
mod writer;

pub use error::{ErrorKind, RegistryError};
pub use store::{Store, StoreConfig, unavailable};
pub use writer::{Failure, RETRY_PERIOD, Writer};
