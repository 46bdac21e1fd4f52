//! The registry's contents in memory, built by applying the topic's records in order.
//!
//! The maps are persistent data structures: a clone shares their nodes, and is therefore cheap.
//! Each request works on an immutable snapshot, while the store goes on applying records.

use super::usage::Usage;
use super::{Change, Definition, Level, Mode, SubjectConfig, SubjectVersion, context};
use crate::error::{ErrorKind, Result};
use rpds::RedBlackTreeMapSync as Map;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// A version as a request names it: by its number, or as the subject's latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VersionRef {
    Latest,
    Number(i32),
}

impl VersionRef {
    pub fn parse(text: &str) -> Result<VersionRef> {
        match (text, text.parse()) {
            ("latest" | "-1", _) => Ok(VersionRef::Latest),
            (_, Ok(number @ 1..)) => Ok(VersionRef::Number(number)),
            _ => Err(ErrorKind::InvalidVersion
                .error("version: expected a positive integer or latest".into())),
        }
    }
}

type IdKey = (i32, String, String, i32);

/// All versions and settings at one offset of the topic. Where a subject is optional, `None`
/// selects the default context. `with_deleted` includes soft-deleted versions in a lookup.
#[derive(Clone)]
pub struct State {
    by_subject: Map<(String, i32), Arc<SubjectVersion>>,
    /// The key is the id, the context, the subject and the version.
    by_id: Map<IdKey, Arc<SubjectVersion>>,
    /// The versions outside the default context, with the unqualified subject for the context.
    by_id_and_name: Map<IdKey, Arc<SubjectVersion>>,
    configs: Map<Option<String>, SubjectConfig>,
    modes: Map<Option<String>, Mode>,
    default_level: Level,
    /// The highest id that was ever in use, for each context that has had a schema.
    pub max_ids: Map<String, i32>,
    /// The id of the topic from which this state was read.
    pub topic_id: u128,
    pub usage: Usage,
}

impl State {
    pub fn new(default_level: Level) -> State {
        State {
            by_subject: Map::default(),
            by_id: Map::default(),
            by_id_and_name: Map::default(),
            configs: Map::default(),
            modes: Map::default(),
            default_level,
            max_ids: Map::default(),
            topic_id: 0,
            usage: Usage::default(),
        }
    }

    pub fn apply(&mut self, change: Change, offset: i64, owner: Arc<str>) {
        self.usage.apply(&change, owner);
        self.update(change, offset);
    }

    fn update(&mut self, change: Change, offset: i64) {
        match change {
            Change::Version(mut version) => {
                version.offset = offset;
                let subject = version.subject.clone();
                let number = version.version;
                let id = version.id;
                self.remove(&subject, number);
                self.raise_max_id(context::of(&subject), id);

                let (id_key, name_key) = id_keys(&version);
                let version = Arc::new(version);
                self.by_id.insert_mut(id_key, version.clone());
                if let Some(key) = name_key {
                    self.by_id_and_name.insert_mut(key, version.clone());
                }
                self.by_subject.insert_mut((subject, number), version);
            }
            Change::RemoveVersion(subject, version) => self.remove(&subject, version),
            Change::DeleteUpTo(subject, last) => {
                let deleted = self
                    .versions(&subject, false)
                    .filter(|stored| stored.version <= last);
                for version in Vec::from_iter(deleted.cloned()) {
                    let offset = version.offset;
                    self.update(
                        Change::Version(SubjectVersion {
                            deleted: true,
                            ..version
                        }),
                        offset,
                    );
                }
            }
            Change::Config(subject, Some(config)) => self.configs.insert_mut(subject, config),
            Change::Config(subject, None) => drop(self.configs.remove_mut(&subject)),
            Change::Mode(subject, Some(mode)) => self.modes.insert_mut(subject, mode),
            Change::Mode(subject, None) => drop(self.modes.remove_mut(&subject)),
            Change::Barrier => {}
            Change::MaxId(context, Some(id)) => self.raise_max_id(&context, id),
            Change::MaxId(context, None) => drop(self.max_ids.remove_mut(&context)),
        }
    }

    fn remove(&mut self, subject: &str, version: i32) {
        let key = (subject.to_owned(), version);
        if let Some((id_key, name_key)) = self.by_subject.get(&key).map(|old| id_keys(old)) {
            self.by_subject.remove_mut(&key);
            self.by_id.remove_mut(&id_key);
            if let Some(key) = name_key {
                self.by_id_and_name.remove_mut(&key);
            }
        }
    }

    pub fn max_id(&self, context: &str) -> i32 {
        self.max_ids.get(context).copied().unwrap_or(0)
    }

    fn raise_max_id(&mut self, context: &str, id: i32) {
        let id = self.max_id(context).max(id);
        self.max_ids.insert_mut(context.to_owned(), id);
    }

    pub fn count(&self) -> usize {
        self.by_subject.size()
    }

    /// Returns all versions, ordered by subject and version.
    pub fn all(&self, with_deleted: bool) -> impl Iterator<Item = &SubjectVersion> {
        self.by_subject
            .values()
            .map(Arc::as_ref)
            .filter(move |version| with_deleted || !version.deleted)
    }

    pub fn versions<'a>(
        &'a self,
        subject: &str,
        with_deleted: bool,
    ) -> impl DoubleEndedIterator<Item = &'a SubjectVersion> + use<'a> {
        let range = (subject.to_owned(), i32::MIN)..=(subject.to_owned(), i32::MAX);
        let versions = self.by_subject.range(range).map(|(_, version)| &**version);
        versions.filter(move |version| with_deleted || !version.deleted)
    }

    /// Returns a handle to a stored version that does not borrow the state.
    pub fn share(&self, stored: &SubjectVersion) -> Option<Arc<SubjectVersion>> {
        self.by_subject
            .get(&(stored.subject.clone(), stored.version))
            .cloned()
    }

    pub fn require_subject(&self, subject: &str, with_deleted: bool) -> Result<()> {
        let missing =
            || ErrorKind::SubjectNotFound.error(format!("subject {subject} does not exist"));
        self.versions(subject, with_deleted)
            .next()
            .map(drop)
            .ok_or_else(missing)
    }

    pub fn version(
        &self,
        subject: &str,
        wanted: VersionRef,
        with_deleted: bool,
    ) -> Result<&SubjectVersion> {
        self.require_subject(subject, with_deleted)?;
        let found = match wanted {
            VersionRef::Latest => self.versions(subject, with_deleted).next_back(),
            VersionRef::Number(number) => {
                let found = self.by_subject.get(&(subject.to_owned(), number));
                found
                    .map(Arc::as_ref)
                    .filter(|version| with_deleted || !version.deleted)
            }
        };
        found.ok_or_else(|| {
            ErrorKind::VersionNotFound.error(format!("subject {subject} has no such version"))
        })
    }

    /// Returns the versions in a context that have the schema `id`. Includes soft-deleted versions,
    /// because records may still use their schema.
    pub fn versions_of_id<'a>(
        &'a self,
        context: &str,
        id: i32,
    ) -> impl Iterator<Item = &'a SubjectVersion> + use<'a> {
        let versions = self.by_id.range(id_range(id, context));
        versions.map(|(_, version)| &**version)
    }

    pub fn by_id(&self, context: &str, id: i32) -> Result<&SubjectVersion> {
        self.versions_of_id(context, id).next().ok_or_else(|| {
            let place = if context == context::DEFAULT {
                String::new()
            } else {
                format!(" in context {context}")
            };
            ErrorKind::SchemaNotFound.error(format!("schema {id} does not exist{place}"))
        })
    }

    /// Whether a version of the subject has the schema `id`.
    pub fn has_id(&self, subject: &str, id: i32) -> bool {
        let key = |version| (id, context::of(subject).into(), subject.into(), version);
        let (first, last): (IdKey, IdKey) = (key(i32::MIN), key(i32::MAX));
        self.by_id.range(first..=last).next().is_some()
    }

    /// Returns the schema of a key or value, which carries an id but no context. `name` is its
    /// unqualified subject. The context in which that subject has the id is chosen, and the default
    /// context if it qualifies or if no context does.
    pub fn by_id_in_any_context(&self, name: &str, id: i32) -> Result<&SubjectVersion> {
        if self.by_id_and_name.is_empty() || self.has_id(name, id) {
            return self.by_id(context::DEFAULT, id);
        }
        let versions = self.by_id_and_name.range(id_range(id, name));
        let mut found = versions.map(|(_, version)| &**version);
        let Some(first) = found.next() else {
            return self.by_id(context::DEFAULT, id);
        };
        // A range is ordered by context, so its ends show whether it has several.
        match found
            .next_back()
            .filter(|last| last.subject != first.subject)
        {
            None => Ok(first),
            Some(other) => Err(ErrorKind::InvalidSubject.error(format!(
                "schema {id} is ambiguous without a context: both {} and {} have that id",
                first.subject, other.subject
            ))),
        }
    }

    /// Returns the id of an identical schema in the context, or else the context's next unused id.
    /// Fails during an import into the context, because that id may be still to come.
    pub(crate) fn id_for(&self, context: &str, definition: &Definition) -> Result<i32> {
        if self.context_mode(context) == Mode::Import {
            return Err(super::not_permitted(
                "no id is assigned while the subject's context is in the mode IMPORT",
            ));
        }
        let same = self.all(true).find(|stored| {
            stored.definition == *definition && context::of(&stored.subject) == context
        });
        let next = self.max_id(context).checked_add(1);
        let id = same.map(|stored| stored.id).or(next);
        id.ok_or_else(|| super::not_permitted("no higher id is available"))
    }

    /// Returns the versions that refer to `target`.
    pub fn referrers<'a>(
        &'a self,
        target: &'a SubjectVersion,
        with_deleted: bool,
    ) -> impl Iterator<Item = &'a SubjectVersion> {
        self.all(with_deleted).filter(|version| {
            version.definition.references.iter().any(|reference| {
                reference.version == target.version
                    && reference.target(&version.subject) == target.subject
            })
        })
    }

    /// Returns the settings that were set for exactly this subject, without inherited values.
    pub fn own_config(&self, subject: Option<&str>) -> Option<SubjectConfig> {
        self.configs.get(&subject.map(str::to_owned)).copied()
    }

    /// Returns the settings that apply, which always include a level.
    pub fn config(&self, subject: Option<&str>) -> SubjectConfig {
        let configs = scopes(subject).map(|scope| self.configs.get(&scope).copied());
        let configs = || configs.iter().flatten();
        let level = configs().find_map(|config| config.level);
        SubjectConfig {
            level: level.or(Some(self.default_level)),
            normalize: configs().find_map(|config| config.normalize),
        }
    }

    pub fn own_mode(&self, subject: Option<&str>) -> Option<Mode> {
        self.modes.get(&subject.map(str::to_owned)).copied()
    }

    pub(crate) fn context_mode(&self, context: &str) -> Mode {
        self.mode(context::settings_subject(context).as_deref())
    }

    pub fn mode(&self, subject: Option<&str>) -> Mode {
        let modes = scopes(subject).map(|scope| self.modes.get(&scope).copied());
        if modes.contains(&Some(Mode::ReadOnlyOverride)) {
            return Mode::ReadOnlyOverride;
        }
        modes.into_iter().flatten().next().unwrap_or_default()
    }
}

/// Returns the owners of the settings that apply to a subject, in the order of their precedence.
fn scopes(subject: Option<&str>) -> [Option<String>; 3] {
    [
        subject.map(str::to_owned),
        context::settings_subject(context::of(subject.unwrap_or_default())),
        Some(context::GLOBAL_SUBJECT.to_owned()),
    ]
}

/// Returns a version's keys in `by_id` and `by_id_and_name`.
fn id_keys(stored: &SubjectVersion) -> (IdKey, Option<IdKey>) {
    let key = |part: &str| {
        (
            stored.id,
            part.to_owned(),
            stored.subject.clone(),
            stored.version,
        )
    };
    let (context, name) = context::split(&stored.subject);
    (
        key(context::of(&stored.subject)),
        context.map(|_| key(name)),
    )
}

/// Returns the range of the keys that start with `id` and `part`.
fn id_range(id: i32, part: &str) -> Range<IdKey> {
    let start = |part| (id, part, String::new(), i32::MIN);
    start(part.to_owned())..start(format!("{part}\0"))
}
