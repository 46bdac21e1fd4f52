//! Regex subscriptions. A pattern uses RE2 syntax and must match the whole topic name.
//!
//! The state machine runs under its coordinator's lock, so it neither compiles nor matches a
//! pattern. Before a heartbeat's step, the handler asks it for a [`PatternQuery`], runs the query
//! without the lock, and passes the [`PatternMatches`] in with the heartbeat.
//!
//! A new pattern must be matched within one heartbeat's budget. New topics can later take it beyond
//! that budget, and the error would be fatal for a running consumer. Such a scan therefore
//! continues with the next heartbeat. The topics that it has not reached keep their last result.

use super::{ConsumerGroup, HeartbeatParams};
use crate::catalog::TopicCatalog;
use crate::{GroupRejection, Name, StepContext};
use millrace_limits::{Pattern, Syntax, WorkBudget};
use millrace_wire::ErrorCode;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The limit on the matched topics of a group, summed over its members. The assignors need time and
/// memory for each of them. Topics that are subscribed by name count toward the members' memory.
const MAX_MATCHED_TOPICS: usize = 250_000;

/// The topics that a pattern resolved to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedPattern {
    pub topics: BTreeSet<Name>,
    /// The version of the catalog that the pattern was resolved against.
    pub version: u64,
    pub resolved_at_ms: i64,
    /// The topic with which an unfinished scan continues. `version` is then that of its start.
    pub resume_at: Option<Name>,
}

/// A pattern that is new, or was last resolved against another catalog.
pub struct PatternQuery {
    pattern: Name,
    catalog: Arc<TopicCatalog>,
    previous: Option<ResolvedPattern>,
}

/// The result of a [`PatternQuery`].
#[derive(Clone, Debug)]
pub struct PatternMatches {
    pub(super) pattern: Name,
    pub(super) topics: BTreeSet<Name>,
    version: u64,
    resume_at: Option<Name>,
}

/// Returns a key that orders scans by their catalog, and then by how far they have come.
fn progress(version: u64, resume_at: Option<&Name>) -> (u64, bool, Option<&Name>) {
    (version, resume_at.is_none(), resume_at)
}

impl PatternQuery {
    /// Returns the query for the sender's pattern, unless its topics are up to date.
    pub(crate) fn for_heartbeat(
        group: Option<&ConsumerGroup>,
        request: &HeartbeatParams,
        catalog: &Arc<TopicCatalog>,
    ) -> Option<PatternQuery> {
        let pattern = request
            .pattern
            .as_ref()
            .or_else(|| group?.pattern_of(&request.member_id))?;
        let resolved = group.and_then(|group| group.protocol.patterns.get(pattern));
        let is_current = resolved.is_some_and(|resolved| {
            resolved.version == catalog.version && resolved.resume_at.is_none()
        });
        (!pattern.is_empty() && !is_current).then(|| PatternQuery {
            pattern: pattern.clone(),
            catalog: catalog.clone(),
            previous: resolved.cloned(),
        })
    }

    /// Matches the pattern against the topics that the client may describe.
    pub fn run(
        self,
        budget: &WorkBudget,
        is_visible: impl Fn(&str) -> bool,
    ) -> Result<PatternMatches, GroupRejection> {
        let invalid = |error: &dyn std::error::Error| {
            let message = format!(
                "Cannot use the subscription pattern `{:.200}` as an RE2 regular expression: {error}",
                self.pattern
            );
            GroupRejection::new(ErrorCode::InvalidRegularExpression, message)
        };
        let compiled = Pattern::new(&self.pattern, Syntax::Re2).map_err(|error| invalid(&error))?;

        let previous = self.previous.as_ref();
        let start = previous.and_then(|previous| previous.resume_at.as_ref());
        let mut topics = BTreeSet::new();
        let mut resume_at = None;
        for topic in self
            .catalog
            .topics()
            .filter(|topic| is_visible(&topic.name))
        {
            let name = &topic.name;
            if previous.is_some_and(|previous| previous.topics.contains(name)) {
                topics.insert(name.clone());
            } else if resume_at.is_none() && start.is_none_or(|start| name >= start) {
                match compiled.matches(name, budget) {
                    Ok(is_match) => topics.extend(is_match.then(|| name.clone())),
                    Err(_) if previous.is_some() => resume_at = Some(name.clone()),
                    Err(error) => return Err(invalid(&error)),
                }
            }
        }

        let resumed = previous.filter(|_| start.is_some());
        Ok(PatternMatches {
            pattern: self.pattern,
            topics,
            version: resumed.map_or(self.catalog.version, |resumed| resumed.version),
            resume_at,
        })
    }
}

impl ConsumerGroup {
    fn pattern_of(&self, member: &str) -> Option<&Name> {
        self.members.get(member)?.metadata.pattern.as_ref()
    }

    /// Checks that a heartbeat keeps the group within [`MAX_MATCHED_TOPICS`]. Existing subscriptions
    /// may grow to twice that, so that a new topic does not fail the members of a full group.
    pub(super) fn check_matched_topics(
        &self,
        request: &HeartbeatParams,
    ) -> Result<(), GroupRejection> {
        let previous = self.pattern_of(&request.member_id);
        let own = request
            .pattern
            .as_ref()
            .or(previous)
            .filter(|pattern| !pattern.is_empty());
        if own.is_none() || (own == previous && request.matches.is_none()) {
            return Ok(());
        }
        let count = |pattern: &Name| match &request.matches {
            Some(matches) if matches.pattern == *pattern => matches.topics.len(),
            _ => self
                .protocol
                .patterns
                .get(pattern)
                .map_or(0, |resolved| resolved.topics.len()),
        };
        let patterns = self
            .members()
            .filter(|member| member.id != request.member_id)
            .filter_map(|member| member.metadata.pattern.as_ref());
        let total: usize = patterns.chain(own).map(count).sum();
        let limit = MAX_MATCHED_TOPICS * if own == previous { 2 } else { 1 };
        if total <= limit {
            return Ok(());
        }
        let message = format!(
            "The members' patterns would match {total} topics in total, and the limit is {limit}; \
             use narrower patterns or several groups."
        );
        Err(GroupRejection::new(ErrorCode::GroupMaxSizeReached, message))
    }

    /// Stores a pattern's topics, and returns true if they changed.
    pub(super) fn apply_matches(
        &mut self,
        ctx: &mut StepContext<'_>,
        matches: &PatternMatches,
    ) -> bool {
        if let Some(previous) = self.protocol.patterns.get_mut(&matches.pattern) {
            // Another member's query may have started later and finished earlier.
            if previous.version <= ctx.catalog.version
                && progress(previous.version, previous.resume_at.as_ref())
                    >= progress(matches.version, matches.resume_at.as_ref())
            {
                return false;
            }
            if previous.topics == matches.topics {
                previous.version = matches.version;
                previous.resume_at.clone_from(&matches.resume_at);
                return false;
            }
        }
        let resolved = ResolvedPattern {
            topics: matches.topics.clone(),
            version: matches.version,
            resolved_at_ms: ctx.now.wall_ms,
            resume_at: matches.resume_at.clone(),
        };
        ctx.effects
            .records
            .push(self.pattern_record(&matches.pattern, &resolved));
        self.protocol
            .patterns
            .insert(matches.pattern.clone(), resolved);
        true
    }

    /// Drops the patterns to which no member subscribes, and returns true if there were any.
    pub(super) fn drop_unused_patterns(&mut self, ctx: &mut StepContext<'_>) -> bool {
        let members = self.members.values();
        let used =
            BTreeSet::from_iter(members.filter_map(|member| member.metadata.pattern.as_ref()));
        let unused = Vec::from_iter(
            self.protocol
                .patterns
                .extract_if(.., |pattern, _| !used.contains(pattern)),
        );
        for (pattern, _) in &unused {
            ctx.effects.records.push(self.pattern_tombstone(pattern));
        }
        !unused.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::TopicInfo;
    use uuid::Uuid;

    fn run(pattern: &str) -> Result<PatternMatches, GroupRejection> {
        let names = ["a", "ab", "abc", "b.c", "bxc", "logs-1", "logs-2"];
        let topics = names.into_iter().zip(1..).map(|(name, id)| TopicInfo {
            id: Uuid::from_u128(id),
            name: name.into(),
            racks: Vec::new(),
        });
        let query = PatternQuery {
            pattern: pattern.into(),
            catalog: Arc::new(topics.collect()),
            previous: None,
        };
        query.run(&WorkBudget::new(Pattern::SCAN_STEPS), |_| true)
    }

    fn matched(pattern: &str) -> Vec<String> {
        let matches = run(pattern).expect(pattern).topics;
        matches.iter().map(|name| name.to_string()).collect()
    }

    #[test]
    fn the_whole_name_must_match() {
        assert_eq!(matched("a"), ["a"]);
        assert_eq!(matched("a|ab"), ["a", "ab"]);
        assert_eq!(matched("a.*"), ["a", "ab", "abc"]);
        assert_eq!(matched("^logs-[0-9]$"), ["logs-1", "logs-2"]);
        assert_eq!(matched(""), [""; 0]);
    }

    #[test]
    fn quoted_text_matches_literally() {
        assert_eq!(matched("b.c"), ["b.c", "bxc"]);
        assert_eq!(matched(r"\Qb.c\E"), ["b.c"]);
        assert_eq!(matched(r"\Qb.\Ec|\Qa"), ["a", "b.c"]);
        assert_eq!(matched(r"b\.c"), ["b.c"]);
        assert_eq!(matched(r"logs\\Q1"), [""; 0]);
    }

    #[test]
    fn invalid_pattern_is_rejected_and_named_in_the_error() {
        for bad in ["(", "a)(b", "*", r"\", "[a", "a{99999}{99999}"] {
            let rejection = run(bad).expect_err(bad);
            assert_eq!(rejection.code, ErrorCode::InvalidRegularExpression);
            assert!(rejection.message.contains(bad), "{}", rejection.message);
        }
        assert!(run("a+").is_ok());
    }
}
