//! A bounded cache of parsed schemas and of parse errors.
//!
//! An entry is charged to the principal whose request parsed it, and all principals may use it. A
//! principal that needs room evicts only its own entries, or those of a principal that holds more.
//! A tenant therefore cannot flush the few schemas of another.

use crate::error::Result;
use millrace_limits::{AllowanceRule, Holder, Ledger};
use millrace_schema::Schema;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// Fixed overhead charged for each cached schema, so that many tiny schemas also fill the cache.
const ENTRY_OVERHEAD_BYTES: usize = 2048;

/// The topic id and offset of the record that stored a schema. The schema's id is no safe key,
/// because an import can assign a removed id to another schema.
pub type CacheKey = (u128, i64);

/// The parsed schemas that the requests of one replica share.
pub struct SchemaCache(Mutex<Entries>);

struct Entries {
    schemas: HashMap<CacheKey, Result<Arc<Schema>>>,
    /// The keys and sizes of each holder's entries, oldest first. No queue is empty.
    queues: HashMap<Arc<str>, VecDeque<(CacheKey, usize)>>,
    ledger: Ledger,
}

impl SchemaCache {
    pub fn new(capacity_bytes: usize, rule: AllowanceRule) -> SchemaCache {
        SchemaCache(Mutex::new(Entries {
            schemas: HashMap::new(),
            queues: HashMap::new(),
            ledger: Ledger::new(capacity_bytes, rule),
        }))
    }

    pub fn ledger(&self) -> Ledger {
        self.0.lock().ledger.clone()
    }

    pub fn get(&self, key: CacheKey) -> Option<Result<Arc<Schema>>> {
        self.0.lock().schemas.get(&key).cloned()
    }

    /// Returns whether the schema is now cached.
    pub fn insert(
        &self,
        holder: &Holder,
        key: CacheKey,
        schema: Result<Arc<Schema>>,
        bytes: usize,
    ) -> bool {
        // Freeing a large schema is slow, so this list is dropped after the lock.
        let mut evicted = Vec::new();
        let mut entries = self.0.lock();
        let bytes = bytes + ENTRY_OVERHEAD_BYTES;
        if entries.schemas.contains_key(&key) {
            return true;
        }
        if bytes
            > entries
                .ledger
                .rule()
                .limit(holder, entries.ledger.capacity(), 0)
        {
            return false;
        }
        while entries.ledger.try_add(holder, bytes).is_err() {
            let Some(schema) = entries.evict_for(holder, bytes) else {
                return false;
            };
            evicted.push(schema);
        }
        entries
            .queues
            .entry(holder.name().clone())
            .or_default()
            .push_back((key, bytes));
        entries.schemas.insert(key, schema);
        true
    }
}

impl Entries {
    fn evict_for(&mut self, holder: &Holder, bytes: usize) -> Option<Result<Arc<Schema>>> {
        let holdings = self.ledger.holdings();
        let largest = holdings.iter().max_by_key(|(_, held)| *held);
        let larger = largest.filter(|(_, held)| *held >= holdings.held_by(holder.name()) + bytes);
        let name = larger.map_or(holder.name(), |(name, _)| name).clone();
        let queue = self.queues.get_mut(&name)?;
        let (key, freed_bytes) = queue.pop_front()?;
        if queue.is_empty() {
            self.queues.remove(&name);
        }
        self.ledger.subtract(&name, freed_bytes);
        self.schemas.remove(&key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_evicts_its_own_schemas() {
        let cache = SchemaCache::new(1_000_000, AllowanceRule::DEFAULT);
        let insert = |name: &str, offset, bytes| {
            cache.insert(
                &Holder::tenant(name),
                (0, offset),
                Err(super::super::parser::invalid("")),
                bytes,
            )
        };
        assert!(insert("quiet", 0, 10_000));
        assert!((1..=1000).all(|offset| insert("busy", offset, 10_000)));
        assert!(!insert("busy", 1001, 600_000));
        assert_eq!(
            [0, 1, 1000].map(|offset| cache.get((0, offset)).is_some()),
            [true, false, true]
        );
        assert!(cache.ledger().holdings().total() < 500_000);
    }
}
