//! Parses schemas together with their references, on behalf of one request.
//!
//! The state holds schemas only as text, so loading the topic parses none of them. To parse a
//! schema, this module collects the texts of its direct and indirect references from the state, and
//! passes them to `millrace_schema` in dependency order.

use super::cache::CacheKey;
use super::{Definition, Reference, SchemaCache, State, SubjectVersion, VersionRef};
use crate::error::{ErrorKind, RegistryError, Result};
use millrace_limits::{Holder, WorkBudget};
use millrace_schema::cost::MAX_OPERATION_UNITS;
use millrace_schema::{Dependency, MAX_DEPENDENCIES, MAX_DEPENDENCY_BYTES, Schema};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Parses schemas for one job of the work pool, and charges them to the request and its caller.
pub struct SchemaParser {
    cache: Arc<SchemaCache>,
    holder: Holder,
    pub budget: WorkBudget,
    /// The last schema that did not fit into the cache, which the next record probably needs too.
    uncached: Mutex<Option<(CacheKey, Result<Arc<Schema>>)>>,
}

impl SchemaParser {
    pub fn new(cache: Arc<SchemaCache>, holder: Holder, budget: WorkBudget) -> SchemaParser {
        SchemaParser {
            cache,
            holder,
            budget,
            uncached: Mutex::default(),
        }
    }

    pub fn get_or_parse(&self, state: &State, version: &SubjectVersion) -> Result<Arc<Schema>> {
        let key = (state.topic_id, version.offset);
        let uncached = || {
            self.uncached
                .lock()
                .clone()
                .filter(|(other, _)| *other == key)
        };
        if let Some(schema) = self.cache.get(key).or_else(|| Some(uncached()?.1)) {
            return schema;
        }
        self.budget.spend(1)?;
        let Definition { format, text, .. } = &version.definition;
        let dependencies =
            dependencies(state, &version.subject, &version.definition, &self.budget)?;
        // Other requests get the result too, so it must not depend on this request's budget.
        let budget = WorkBudget::new(MAX_OPERATION_UNITS);
        let schema = Schema::parse_within(*format, text, &dependencies, &budget)
            .map(Arc::new)
            .map_err(invalid);
        let units = MAX_OPERATION_UNITS - budget.remaining();
        let bytes = schema
            .as_ref()
            .map_or_else(|error| error.to_string().len(), |_| units);
        if !self.cache.insert(&self.holder, key, schema.clone(), bytes) {
            *self.uncached.lock() = Some((key, schema.clone()));
        }
        self.budget.spend(units)?;
        schema
    }

    /// Parses a schema from a request, without caching it.
    pub fn parse(&self, state: &State, subject: &str, definition: &Definition) -> Result<Schema> {
        let dependencies = dependencies(state, subject, definition, &self.budget)?;
        Schema::parse_within(
            definition.format,
            &definition.text,
            &dependencies,
            &self.budget,
        )
        .map_err(invalid)
    }
}

pub fn invalid(problem: impl std::fmt::Display) -> RegistryError {
    ErrorKind::InvalidSchema.error(format!("invalid schema: {problem}"))
}

/// Returns the version that a reference in a schema of the subject `referrer` points to.
pub fn resolve<'a>(
    state: &'a State,
    referrer: &str,
    reference: &Reference,
    with_deleted: bool,
) -> Result<&'a SubjectVersion> {
    let wanted = match reference.version {
        -1 => VersionRef::Latest,
        number => VersionRef::Number(number),
    };
    let found = state.version(&reference.target(referrer), wanted, with_deleted);
    found.map_err(|error| invalid(format!("the reference {}: {error}", reference.name)))
}

/// Returns the direct and indirect references of `root`, each after the schemas that it depends on.
/// If a name occurs with several versions, a direct reference wins, and otherwise the first found.
fn dependencies(
    state: &State,
    subject: &str,
    root: &Definition,
    budget: &WorkBudget,
) -> Result<Vec<Dependency>> {
    const REFERENCE_UNITS: usize = 64;
    let direct: HashMap<_, _> = root
        .references
        .iter()
        .rev()
        .map(|own| (&own.name, own))
        .collect();
    let mut ordered = Vec::new();
    let mut seen = HashSet::new();
    let mut bytes = 0;

    // A reference is visited twice: to add its own references, and then to add itself.
    let mut pending = Vec::from_iter(
        root.references
            .iter()
            .rev()
            .map(|direct| (subject, direct, false)),
    );
    while let Some((referrer, reference, is_expanded)) = pending.pop() {
        budget.spend(REFERENCE_UNITS + reference.name.len())?;
        if !is_expanded && !seen.insert(&reference.name) {
            continue;
        }

        let stored = match direct.get(&reference.name) {
            Some(own) => resolve(state, subject, own, true)?,
            None => resolve(state, referrer, reference, true)?,
        };
        let target = &stored.definition;
        if is_expanded {
            ordered.push(Dependency {
                name: reference.name.clone(),
                text: target.text.clone(),
            });
            continue;
        }

        bytes += target.text.len() + reference.name.len();
        if seen.len() > MAX_DEPENDENCIES || bytes > MAX_DEPENDENCY_BYTES {
            let limits = format!("{MAX_DEPENDENCIES} schemas or {MAX_DEPENDENCY_BYTES} bytes");
            return Err(invalid(format!("its references exceed {limits}")));
        }
        if target.format != root.format {
            return Err(invalid(format!(
                "the reference {} has the type {}",
                reference.name, target.format
            )));
        }

        pending.push((referrer, reference, true));
        pending.extend(
            target
                .references
                .iter()
                .rev()
                .map(|nested| (&*stored.subject, nested, false)),
        );
    }
    Ok(ordered)
}
