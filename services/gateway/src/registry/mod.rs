//! Serves the schema registry, `millrace_registry`, to the gateway's callers. This module adds
//! everything that depends on the caller or on the other replicas.
//!
//! - `access`: the permissions for reading and writing a subject.
//! - `changes`: authorizes a change, and submits it here or forwards it to the writer.
//! - `http`: the routes of Confluent's API.
//! - `protection`: protects the registry's topic from the gateway's other APIs.

mod access;
mod changes;
mod http;
mod protection;

pub use changes::execute_forwarded;
pub use http::add_routes;
pub use protection::{protect_settings, protect_topic, stores_schemas};

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use millrace_limits::{AllowanceRule, Ledger, Pool, WorkBudget};
use millrace_registry::model::{
    Command, Definition, Registration, SchemaCache, SchemaParser, State, VersionRef, context,
};
use millrace_registry::{ErrorKind, Store, StoreConfig, Writer};
use millrace_schema::{Format, Schema};
use std::sync::{Arc, LazyLock};

const CACHE_BYTES: usize = 40 << 20;

/// The changes that are being planned or wait for the writer. A tenant's other changes wait for
/// its own, so they do not lengthen the writer's queue.
const MAX_PENDING_CHANGES: usize = 8;

/// The work for one lookup, check or registration, which may involve all versions of a subject.
const ANALYSIS_UNITS: usize = 1 << 30;

/// The schemas that this replica knows, for one job of the work pool that converts records.
#[derive(Default)]
pub struct RecordSchemas(Option<(Arc<State>, SchemaParser)>);

impl RecordSchemas {
    /// Has no schemas if the registry is disabled or unavailable. Parsing is charged to `budget`.
    pub fn new(caller: &Caller, budget: &WorkBudget) -> RecordSchemas {
        let registry = caller.gateway.registry.as_ref();
        RecordSchemas(registry.and_then(|registry| {
            Some((
                registry.local_state().ok()?,
                registry.parser(caller, budget.clone()),
            ))
        }))
    }

    /// Returns a parsed schema of the default context without any I/O, or `None` if this replica
    /// does not know the id.
    pub fn get(&self, id: i32) -> Option<Result<Arc<Schema>>> {
        let (state, parser) = self.0.as_ref()?;
        let stored = state.by_id(context::DEFAULT, id).ok()?;
        Some(parser.get_or_parse(state, stored).map_err(ApiError::from))
    }

    /// Like [`RecordSchemas::get`], for decoding only. A JSON record is not validated when it is
    /// read, so it stays readable even if its schema exceeds the limits on parsing. `part` is `key`
    /// or `value`, and the topic's subject for that part determines the context.
    pub fn get_for_decoding(
        &self,
        id: i32,
        topic: &str,
        part: &str,
    ) -> Option<Result<Arc<Schema>>> {
        static ANY_JSON: LazyLock<Arc<Schema>> = LazyLock::new(|| {
            Arc::new(Schema::parse(Format::Json, "{}", &[]).expect("the empty schema is valid"))
        });
        let (state, parser) = self.0.as_ref()?;
        match state.by_id_in_any_context(&format!("{topic}-{part}"), id) {
            Ok(stored) if stored.definition.format == Format::Json => Some(Ok(ANY_JSON.clone())),
            Ok(stored) => Some(parser.get_or_parse(state, stored).map_err(ApiError::from)),
            Err(error) if error.kind == ErrorKind::SchemaNotFound => None,
            Err(error) => Some(Err(error.into())),
        }
    }
}

/// Fails if a subject names a context. Records are encoded only with the default context's ids.
pub fn require_default_context(subject: &str) -> Result<()> {
    match context::split(subject) {
        (None, _) => Ok(()),
        _ => Err(ApiError::invalid(
            "subject",
            "producing with a context is not supported",
        )),
    }
}

/// This replica's schema registry. It serves the registry's routes, and supplies the schemas with
/// which the other APIs encode and decode records.
pub struct Registry {
    store: Arc<Store>,
    cache: Arc<SchemaCache>,
    writer: Arc<Writer>,
    pending_changes: Pool,
    rule: AllowanceRule,
}

impl Registry {
    pub fn start(config: StoreConfig, rule: AllowanceRule) -> Arc<Registry> {
        let store = Store::start(config);
        let cache = Arc::new(SchemaCache::new(CACHE_BYTES, rule));
        Arc::new(Registry {
            writer: Arc::new(Writer::new(store.clone(), cache.clone(), rule)),
            store,
            cache,
            pending_changes: Pool::new(MAX_PENDING_CHANGES, rule),
            rule,
        })
    }

    /// Returns the gateway's registry, or an error if it is disabled.
    pub fn of(caller: &Caller) -> Result<&Arc<Registry>> {
        let message = "the schema registry is disabled; see schema.registry.listeners";
        caller
            .gateway
            .registry
            .as_ref()
            .ok_or_else(|| ApiError::NotFound(message.into()))
    }

    /// Returns the state as far as this replica has read it.
    pub fn local_state(&self) -> Result<Arc<State>> {
        Ok(self.store.state()?)
    }

    /// Returns a state that includes every acknowledged change, on whichever replica it was made.
    pub async fn current_state(&self) -> Result<Arc<State>> {
        Ok(self.store.catch_up(0).await?)
    }

    /// Like [`Registry::current_state`], but falls back to the local state during an outage.
    ///
    /// An error of `read` on that state is reported as an outage, too. Clients treat a missing
    /// schema as permanent, and may discard records because of it. A lost topic is no outage in
    /// this sense: the local state is final, and must be readable so that it can be copied.
    async fn read<T>(&self, read: impl FnOnce(&Arc<State>) -> Result<T>) -> Result<T> {
        match crate::outage::optional(self.current_state()).await {
            Ok(state) => read(&state),
            Err(_) if self.store.is_topic_lost() => read(&self.local_state()?),
            Err(outage) => read(&self.local_state()?).map_err(|_| outage),
        }
    }

    /// Returns a state that contains the schema `id`. It catches up with the topic only if the
    /// local state lacks the id, because an id keeps its schema. The exception is an id that is
    /// permanently deleted and then imported, for which a lagging replica returns the old schema.
    async fn state_with(&self, context: &str, id: i32) -> Result<Arc<State>> {
        let mut state = self.local_state()?;
        if state.by_id(context, id).is_err() {
            state = self.current_state().await?;
        }
        state.by_id(context, id)?;
        Ok(state)
    }

    pub async fn format_of(&self, id: i32) -> Result<Format> {
        let state = self.state_with(context::DEFAULT, id).await?;
        Ok(state.by_id(context::DEFAULT, id)?.definition.format)
    }

    /// Returns the registry's shared pools by name, for metrics.
    pub fn ledgers(&self) -> [(&'static str, Ledger); 3] {
        let stored = self
            .local_state()
            .map(|state| (*state.usage.holdings).clone());
        let stored = Ledger::with_holdings(
            self.store.config.max_bytes,
            self.rule,
            stored.unwrap_or_default(),
        );
        [
            ("schemas", stored),
            ("schema_cache", self.cache.ledger()),
            ("schema_changes", self.pending_changes.ledger()),
        ]
    }

    fn parser(&self, caller: &Caller, budget: WorkBudget) -> SchemaParser {
        SchemaParser::new(self.cache.clone(), caller.holder().clone(), budget)
    }

    /// Parses or compares schemas in the work pool.
    async fn analyze<T: Send + 'static>(
        &self,
        caller: &Caller,
        state: Arc<State>,
        work: impl FnOnce(&State, &SchemaParser) -> T + Send + 'static,
    ) -> T {
        let parser = self.parser(caller, WorkBudget::new(ANALYSIS_UNITS));
        caller.work(move || work(&state, &parser)).await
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
            let stored = state.version(subject, wanted, false)?;
            Ok((stored.id, stored.version))
        })
        .await
    }

    /// Returns the version under which a subject has the schema `id`, and fails if there is none.
    /// A deleted version does not count, because later versions need not be compatible with it.
    pub async fn version_of(&self, caller: &Caller, subject: &str, id: i32) -> Result<i32> {
        access::require_read(caller, subject).await?;
        let find = |state: Arc<State>| {
            let mut versions = state.versions_of_id(context::DEFAULT, id);
            let found = versions.find(|stored| stored.subject == subject && !stored.deleted);
            found.map(|stored| stored.version)
        };
        if let Some(version) = find(self.state_with(context::DEFAULT, id).await?) {
            return Ok(version);
        }
        // Another replica may have just added the schema to this subject.
        find(self.current_state().await?).ok_or_else(|| {
            ApiError::UnknownRecordSchemaId(format!(
                "schema {id} is not a version of subject {subject}; register it there first"
            ))
        })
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
