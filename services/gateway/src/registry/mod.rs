//! A schema registry with Confluent's API. `docs/design/schema-registry.md` explains the design.
//!
//! A *subject*, such as `orders-value`, is a named sequence of schema *versions*. Each schema also
//! has a global *id*, which serializers put in front of every key or value. All data is stored in
//! one compacted topic, which every replica reads into memory. Any replica serves reads, and one
//! replica at a time, the *writer*, appends changes.
//!
//! - `model`: the state, the topic's records, and the decision for each change. It has no I/O.
//! - `store`: follows the topic, and publishes snapshots of the state.
//! - `writer`: commits a change in a transaction, or forwards it to the writer.
//! - `access`: the permissions for reading and writing a subject.
//! - `http`: the routes.
//!
//! **Invariant:** a change is decided on a state that includes every committed change, and it is
//! committed only if no other replica has become the writer since. Ids are therefore unique.

mod access;
mod http;
mod model;
mod store;
mod writer;

pub use http::add_routes;
pub use model::{Definition, Level};
pub use store::StoreConfig;
pub use writer::execute_forwarded;

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use millrace_schema::Schema;
use model::{Command, Registration, SchemaCache, State, VersionRef};
use std::sync::Arc;
use store::Store;
use tokio::sync::Semaphore;

/// Parsing and comparing large schemas takes much CPU time and memory.
const MAX_CONCURRENT_ANALYSES: usize = 4;

/// This replica's schema registry. It serves the registry's routes, and supplies the schemas with
/// which the other APIs encode and decode records.
pub struct Registry {
    store: Arc<Store>,
    cache: Arc<SchemaCache>,
    writer: writer::Writer,
    analyses: Arc<Semaphore>,
}

impl Registry {
    pub fn start(config: StoreConfig) -> Arc<Registry> {
        Arc::new(Registry {
            store: Store::start(config),
            cache: Arc::default(),
            writer: writer::Writer::default(),
            analyses: Arc::new(Semaphore::new(MAX_CONCURRENT_ANALYSES)),
        })
    }

    /// Returns the gateway's registry, or an error if it is disabled.
    pub fn of(caller: &Caller) -> Result<&Arc<Registry>> {
        let message = "the schema registry is disabled; see schema.registry.listeners";
        let registry = caller.gateway.registry.as_ref();
        registry.ok_or_else(|| ApiError::NotFound(message.into()))
    }

    /// Returns the state as far as this replica has read it.
    pub fn local_state(&self) -> Result<Arc<State>> {
        self.store.state()
    }

    /// Returns a state that includes every acknowledged change, on whichever replica it was made.
    pub async fn current_state(&self) -> Result<Arc<State>> {
        self.store.catch_up(0).await
    }

    /// Like [`Registry::current_state`], but falls back to the local state during an outage.
    ///
    /// An error of `read` on that state is reported as an outage, too. Clients treat a missing
    /// schema as permanent, and may discard records because of it.
    async fn read<T>(&self, read: impl FnOnce(&Arc<State>) -> Result<T>) -> Result<T> {
        match self.current_state().await {
            Ok(state) => read(&state),
            Err(outage) => read(&self.local_state()?).map_err(|_| outage),
        }
    }

    /// Returns a state that contains the schema `id`. It catches up with the topic only if the
    /// local state lacks the id, because an id keeps its schema. The exception is an id that is
    /// permanently deleted and then imported, for which a lagging replica returns the old schema.
    async fn state_with(&self, id: i32) -> Result<Arc<State>> {
        let mut state = self.local_state()?;
        if state.by_id(id).is_err() {
            state = self.current_state().await?;
        }
        state.by_id(id)?;
        Ok(state)
    }

    /// Returns a parsed schema without any I/O, or `None` if this replica does not know the id.
    pub fn local_schema(&self, id: i32) -> Option<Result<Arc<Schema>>> {
        let state = self.local_state().ok()?;
        let version = state.versions_of_id(id).next()?;
        Some(self.cache.get_or_parse(&state, version))
    }

    pub async fn schema(&self, id: i32) -> Result<Arc<Schema>> {
        let state = self.state_with(id).await?;
        self.cache.get_or_parse(&state, state.by_id(id)?)
    }

    /// Runs CPU-bound work outside the runtime's threads.
    async fn analyze<T: Send + 'static>(
        &self,
        state: Arc<State>,
        work: impl FnOnce(&State, &SchemaCache) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (permit, cache) = (
            self.analyses.clone().acquire_owned().await,
            self.cache.clone(),
        );
        let work = move || {
            let _permit = permit;
            work(&state, &cache)
        };
        tokio::task::spawn_blocking(work).await?
    }

    /// Returns the id and the number of a subject's version, by default the latest.
    pub async fn find_version(
        &self,
        caller: &Caller,
        subject: &str,
        version: Option<i32>,
    ) -> Result<(i32, i32)> {
        access::require_read(caller, subject).await?;
        let wanted = version
            .filter(|number| *number != -1)
            .map_or(VersionRef::Latest, VersionRef::Number);
        self.read(|state| {
            state
                .version(subject, wanted, false)
                .map(|stored| (stored.id, stored.version))
        })
        .await
    }

    /// Returns the version under which a subject has a schema, if it does.
    pub async fn version_of(&self, caller: &Caller, subject: &str, id: i32) -> Result<Option<i32>> {
        let state = self.state_with(id).await?;
        let version = state
            .versions_of_id(id)
            .find(|stored| stored.subject == subject)
            .map(|stored| stored.version);
        let is_readable = crate::error::unless_denied(access::require_read(caller, subject).await)?;
        Ok(is_readable.and(version))
    }

    /// Returns the id and the version of a schema, and registers it first if it is new.
    pub async fn find_or_register(
        self: &Arc<Self>,
        caller: &Caller,
        subject: &str,
        definition: Definition,
    ) -> Result<(i32, i32)> {
        let registration = Registration::new(subject, definition);
        let outcome = self
            .execute(caller, Command::Register(registration))
            .await?;
        Ok((
            outcome.id,
            outcome.versions.first().copied().unwrap_or_default(),
        ))
    }
}
