//! Parses schemas together with their references, and caches the stored ones.

use super::{Definition, Reference, State, SubjectVersion, VersionRef};
use crate::error::{ApiError, Result};
use millrace_schema::{Dependency, MAX_DEPENDENCIES, MAX_DEPENDENCY_BYTES, Schema};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The cache is cleared when its schemas' source reaches this size. A parsed schema takes some tens
/// of times as much.
const MAX_CACHED_BYTES: usize = 8 << 20;

/// What a schema counts for in addition to its source.
const ENTRY_OVERHEAD_BYTES: usize = 2048;

#[derive(Default)]
pub struct SchemaCache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// By the topic id and offset of a record. An import can give a removed id another schema.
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

pub fn parse(state: &State, definition: &Definition) -> Result<Schema> {
    parse_with(definition, &dependencies(state, definition)?)
}

fn parse_with(definition: &Definition, dependencies: &[Dependency]) -> Result<Schema> {
    Schema::parse(definition.format, &definition.text, dependencies).map_err(invalid)
}

pub fn invalid(problem: impl std::fmt::Display) -> ApiError {
    ApiError::InvalidSchema(format!("invalid schema: {problem}"))
}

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

/// Returns the direct and indirect references, each after its own. If a name occurs with several
/// versions, the schema's own reference wins, and otherwise the first.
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
