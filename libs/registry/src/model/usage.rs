//! Counts the memory of the stored versions and settings for each principal.
//!
//! The *owner* of an entry is the principal that created it. A header of the entry's record names
//! the owner, so all replicas count alike, also after a restart. Records without that header, such
//! as those of another registry, count toward the total but toward no principal.

use super::{Change, context};
use crate::error::{ErrorKind, Result};
use millrace_limits::{AllowanceRule, Holder, Holdings};
use rpds::RedBlackTreeMapSync as Map;
use std::sync::Arc;

pub const OWNER_HEADER: &str = "millrace.owner";
pub const UNKNOWN_OWNER: &str = "unknown";

/// The nodes of an entry in the maps of the state, each of which has a copy of the subject.
const ENTRY_OVERHEAD_BYTES: usize = 768;
const SUBJECT_COPIES: usize = 4;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum EntryKey {
    Version(String, i32),
    Config(Option<String>),
    Mode(Option<String>),
    /// The highest id of a context, which outlives its versions.
    Context(String),
}

/// The owner and size of each entry, and their sums. Like the state, it is cheap to clone.
#[derive(Clone, Default)]
pub struct Usage {
    entries: Map<EntryKey, (Arc<str>, usize)>,
    pub holdings: Arc<Holdings>,
}

impl Usage {
    pub fn apply(&mut self, change: &Change, owner: Arc<str>) {
        let Some((key, bytes)) = entry(change) else {
            return;
        };
        let holdings = Arc::make_mut(&mut self.holdings);
        if let Some((old_owner, old_bytes)) = self.entries.get(&key) {
            holdings.subtract(old_owner, *old_bytes);
        }
        if bytes == 0 {
            self.entries.remove_mut(&key);
        } else {
            holdings.add(&owner, bytes);
            self.entries.insert_mut(key, (owner, bytes));
        }
    }

    /// Returns the owner of the entry that a change replaces. The replacement keeps that owner.
    pub fn owner(&self, change: &Change) -> Option<&Arc<str>> {
        Some(&self.entries.get(&entry(change)?.0)?.0)
    }

    pub fn owns_version(&self, name: &str, subject: &str, version: i32) -> bool {
        let entry = self
            .entries
            .get(&EntryKey::Version(subject.to_owned(), version));
        entry.is_some_and(|(owner, _)| **owner == *name)
    }

    /// Checks that the new entries fit into the holder's allowance. Deletions always pass.
    pub fn check(
        &self,
        changes: &[Change],
        holder: &Holder,
        capacity_bytes: usize,
        rule: AllowanceRule,
    ) -> Result<()> {
        // A permanent deletion can add a context's entry, which is smaller than the version was.
        if let [Change::RemoveVersion(..), ..] = changes {
            return Ok(());
        }
        let new = changes
            .iter()
            .filter_map(entry)
            .filter(|(key, _)| !self.entries.contains_key(key));
        let bytes = new.map(|(_, bytes)| bytes).sum();
        self.holdings
            .check(rule, capacity_bytes, holder, bytes)
            .map_err(|error| {
                ErrorKind::OperationNotPermitted.error(format!(
                    "schema.registry.max.bytes: {error}; delete unused versions permanently"
                ))
            })
    }
}

/// Returns the entry that a change affects and its new size, which is zero for a removal.
fn entry(change: &Change) -> Option<(EntryKey, usize)> {
    let overhead = |subject: &str| ENTRY_OVERHEAD_BYTES + SUBJECT_COPIES * subject.len();
    let setting = |subject: &Option<String>| overhead(subject.as_deref().unwrap_or_default());
    Some(match change {
        Change::Version(stored) => {
            let references = stored
                .definition
                .references
                .iter()
                .map(|other| size_of_val(other) + other.name.len() + other.subject.len());
            // A version outside the default context is in one more map.
            let is_qualified = context::split(&stored.subject).0.is_some();
            let bytes = overhead(&stored.subject) * (1 + usize::from(is_qualified))
                + stored.definition.text.len()
                + references.sum::<usize>();
            (
                EntryKey::Version(stored.subject.clone(), stored.version),
                bytes,
            )
        }
        Change::RemoveVersion(subject, version) => {
            (EntryKey::Version(subject.clone(), *version), 0)
        }
        Change::Config(subject, config) => (
            EntryKey::Config(subject.clone()),
            config.map_or(0, |_| setting(subject)),
        ),
        Change::Mode(subject, mode) => (
            EntryKey::Mode(subject.clone()),
            mode.map_or(0, |_| setting(subject)),
        ),
        Change::MaxId(name, id) if name != context::DEFAULT => (
            EntryKey::Context(name.clone()),
            id.map_or(0, |_| overhead(name)),
        ),
        Change::DeleteUpTo(..) | Change::MaxId(..) | Change::Barrier => return None,
    })
}
