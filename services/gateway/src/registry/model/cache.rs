//! Parses schemas together with their references, and caches the stored ones.
//!
//! The state holds schemas only as text, so loading the topic parses none of them. To parse a
//! schema, this module collects the texts of its direct and indirect references from the state, and
//! passes them to `millrace_schema` in dependency order.

use super::{Definition, Reference, State, SubjectVersion, VersionRef};
use crate::error::{ApiError, Result};
use millrace_schema::{Dependency, MAX_DEPENDENCIES, MAX_DEPENDENCY_BYTES, Schema};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The cache is cleared when its schemas' source reaches this size. A parsed schema takes some tens
/// of times as much.
const MAX_CACHED_BYTES: usize = 8 << 20;

/// Fixed overhead charged for each cached schema, so that many tiny schemas also fill the cache.
const ENTRY_OVERHEAD_BYTES: usize = 2048;

/// Parses stored schemas with their references, and caches the results, including parse errors.
#[derive(Default)]
pub struct SchemaCache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// The key is the topic id and offset of the record that stored the schema. The schema's id is
    /// no safe key, because an import can assign a removed id to another schema.
    schemas: HashMap<(u128, i64), Result<Arc<Schema>>>,
    bytes: usize,
}

impl SchemaCache {
    pub fn get_or_parse(&self, state: &State, version: &SubjectVersion) -> Result<Arc<Schema>> {
        let key = (state.topic_id, version.offset);
        if let Some(schema) = self.0.lock().schemas.get(&key) {
            return schema.clone();
        }
        let (definition, dependencies) = (
            &version.definition,
            dependencies(state, &version.definition)?,
        );
        let schema = parse_with(definition, &dependencies).map(Arc::new);
        let bytes = dependencies
            .iter()
            .map(|dependency| dependency.text.len())
            .sum::<usize>()
            + definition.text.len();
        let mut cache = self.0.lock();
        if cache.bytes > MAX_CACHED_BYTES {
            *cache = Entries::default();
        }
        cache.bytes += bytes + ENTRY_OVERHEAD_BYTES;
        cache.schemas.insert(key, schema.clone());
        schema
    }
}

/// Parses a schema from a request, without caching it.
pub fn parse(state: &State, definition: &Definition) -> Result<Schema> {
    parse_with(definition, &dependencies(state, definition)?)
}

fn parse_with(definition: &Definition, dependencies: &[Dependency]) -> Result<Schema> {
    Schema::parse(definition.format, &definition.text, dependencies).map_err(invalid)
}

pub fn invalid(problem: impl std::fmt::Display) -> ApiError {
    ApiError::InvalidSchema(format!("invalid schema: {problem}"))
}

/// Returns the version that a reference points to.
pub fn resolve<'a>(
    state: &'a State,
    reference: &Reference,
    with_deleted: bool,
) -> Result<&'a SubjectVersion> {
    let wanted = match reference.version {
        -1 => VersionRef::Latest,
        number => VersionRef::Number(number),
    };
    let found = state.version(&reference.subject, wanted, with_deleted);
    found.map_err(|error| invalid(format!("the reference {}: {error}", reference.name)))
}

/// Returns the direct and indirect references of `root`, each after the schemas that it depends on.
/// If a name occurs with several versions, a direct reference wins, and otherwise the first found.
fn dependencies(state: &State, root: &Definition) -> Result<Vec<Dependency>> {
    let (mut ordered, mut seen, mut bytes) = (Vec::new(), HashSet::new(), 0);
    // A reference is visited twice: to add its own references, and then to add itself.
    let mut pending = Vec::from_iter(root.references.iter().rev().map(|direct| (direct, false)));
    while let Some((reference, is_expanded)) = pending.pop() {
        if !is_expanded && !seen.insert(&reference.name) {
            continue;
        }
        let own = root
            .references
            .iter()
            .find(|own| own.name == reference.name);
        let target = &resolve(state, own.unwrap_or(reference), true)?.definition;
        if is_expanded {
            ordered.push(Dependency {
                name: reference.name.clone(),
                text: target.text.clone(),
            });
            continue;
        }
        bytes += target.text.len();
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
        pending.push((reference, true));
        pending.extend(target.references.iter().rev().map(|nested| (nested, false)));
    }
    Ok(ordered)
}
