//! The registry's contents in memory, built by applying the topic's records in order.
//!
//! The maps are persistent data structures: a clone shares their nodes, and is therefore cheap.
//! Each request works on an immutable snapshot, while the store goes on applying records.

use super::usage::Usage;
use super::{Change, Definition, Level, Mode, SubjectConfig, SubjectVersion};
use crate::error::{ApiError, Result};
use rpds::RedBlackTreeMapSync as Map;
use serde::{Deserialize, Serialize};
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
            _ => Err(ApiError::InvalidVersion(
                "version: expected a positive integer or latest".into(),
            )),
        }
    }
}

/// All versions and settings at one offset of the topic. Where a subject is optional, `None`
/// selects the global setting. `with_deleted` includes soft-deleted versions in a lookup.
#[derive(Clone)]
pub struct State {
    by_subject: Map<(String, i32), Arc<SubjectVersion>>,
    by_id: Map<(i32, String, i32), Arc<SubjectVersion>>,
    configs: Map<Option<String>, SubjectConfig>,
    modes: Map<Option<String>, Mode>,
    default_level: Level,
    /// The highest id that was ever in use.
    pub max_id: i32,
    /// The id of the topic from which this state was read.
    pub topic_id: u128,
    pub usage: Usage,
}

impl State {
    pub fn new(default_level: Level) -> State {
        State {
            by_subject: Map::default(),
            by_id: Map::default(),
            configs: Map::default(),
            modes: Map::default(),
            default_level,
            max_id: 0,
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
                let (subject, number, id) = (version.subject.clone(), version.version, version.id);
                self.remove(&subject, number);
                self.max_id = self.max_id.max(id);
                let version = Arc::new(version);
                self.by_id
                    .insert_mut((id, subject.clone(), number), version.clone());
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
            Change::MaxId(id) => self.max_id = self.max_id.max(id),
        }
    }

    fn remove(&mut self, subject: &str, version: i32) {
        let key = (subject.to_owned(), version);
        if let Some(id) = self.by_subject.get(&key).map(|old| old.id) {
            self.by_subject.remove_mut(&key);
            self.by_id.remove_mut(&(id, key.0, version));
        }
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
        let missing = || ApiError::SubjectNotFound(format!("subject {subject} does not exist"));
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
            ApiError::VersionNotFound(format!("subject {subject} has no such version"))
        })
    }

    /// Returns the versions, in all subjects, that have the schema `id`. Includes soft-deleted
    /// versions, because records may still use their schema.
    pub fn versions_of_id(&self, id: i32) -> impl Iterator<Item = &SubjectVersion> {
        let from_id = self.by_id.range((id, String::new(), i32::MIN)..);
        from_id
            .map(|(_, version)| &**version)
            .take_while(move |version| version.id == id)
    }

    pub fn by_id(&self, id: i32) -> Result<&SubjectVersion> {
        let missing = || ApiError::SchemaNotFound(format!("schema {id} does not exist"));
        self.versions_of_id(id).next().ok_or_else(missing)
    }

    /// Returns the id of an identical schema in any subject, or else the next unused id.
    pub fn id_for(&self, definition: &Definition) -> Result<i32> {
        let same = self
            .all(true)
            .find(|stored| stored.definition == *definition);
        let id = same.map(|stored| stored.id).or(self.max_id.checked_add(1));
        id.ok_or_else(|| super::not_permitted("no higher id is available"))
    }

    /// Returns the versions that refer to `target`.
    pub fn referrers<'a>(
        &'a self,
        target: &'a SubjectVersion,
        with_deleted: bool,
    ) -> impl Iterator<Item = &'a SubjectVersion> {
        self.all(with_deleted).filter(|version| {
            let mut references = version.definition.references.iter();
            references.any(|reference| {
                reference.subject == target.subject && reference.version == target.version
            })
        })
    }

    /// Returns the settings that were set for exactly this subject, without inherited values.
    pub fn own_config(&self, subject: Option<&str>) -> Option<SubjectConfig> {
        self.configs.get(&subject.map(str::to_owned)).copied()
    }

    /// Returns the settings that apply, which always include a level.
    pub fn config(&self, subject: Option<&str>) -> SubjectConfig {
        let [own, global] = [subject, None].map(|scope| self.own_config(scope).unwrap_or_default());
        SubjectConfig {
            level: own.level.or(global.level).or(Some(self.default_level)),
            normalize: own.normalize.or(global.normalize),
        }
    }

    pub fn own_mode(&self, subject: Option<&str>) -> Option<Mode> {
        self.modes.get(&subject.map(str::to_owned)).copied()
    }

    pub fn mode(&self, subject: Option<&str>) -> Mode {
        match self.own_mode(None) {
            Some(Mode::ReadOnlyOverride) => Mode::ReadOnlyOverride,
            global => self.own_mode(subject).or(global).unwrap_or_default(),
        }
    }
}
