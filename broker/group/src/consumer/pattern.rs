//! Regex subscriptions. A pattern uses RE2 syntax and must match the whole topic name.

use crate::catalog::TopicCatalog;
use crate::{GroupRejection, Name};
use millrace_wire::ErrorCode;
use regex::{Regex, RegexBuilder};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// Limit on the size of a compiled pattern, since patterns are untrusted input.
const MAX_COMPILED_BYTES: usize = 256 << 10;

/// The topics that a pattern resolved to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedPattern {
    pub topics: BTreeSet<Name>,
    /// The version of the catalog that the pattern was resolved against.
    pub version: u64,
    pub resolved_at_ms: i64,
}

/// Limits pattern matches to the topics that a client may describe. The default allows all.
#[derive(Clone, Default)]
pub struct TopicFilter(Option<Arc<dyn Fn(&str) -> bool + Send + Sync>>);

impl TopicFilter {
    pub fn new(allows: impl Fn(&str) -> bool + Send + Sync + 'static) -> TopicFilter {
        TopicFilter(Some(Arc::new(allows)))
    }

    pub fn allows(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|allows| allows(topic))
    }
}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TopicFilter")
    }
}

/// Checks that a pattern is a valid regular expression.
pub fn check(pattern: &str) -> Result<(), GroupRejection> {
    compile(pattern).map(drop).map_err(|error| {
        let message = format!(
            "Cannot compile the subscription pattern `{pattern}` as an RE2 regular \
                 expression: {error}"
        );
        GroupRejection::new(ErrorCode::InvalidRegularExpression, message)
    })
}

/// Returns the topics that match. An invalid pattern matches none.
pub fn matches(pattern: &str, catalog: &TopicCatalog) -> BTreeSet<Name> {
    let Ok(regex) = compile(pattern) else {
        return BTreeSet::new();
    };
    let topics = catalog.topics().filter(|topic| regex.is_match(&topic.name));
    topics.map(|topic| topic.name.clone()).collect()
}

/// Compiles a pattern that must match a whole name.
pub fn compile(pattern: &str) -> Result<Regex, String> {
    let pattern = expand_quotes(pattern);
    let build = |pattern: &str| {
        let built = RegexBuilder::new(pattern)
            .size_limit(MAX_COMPILED_BYTES)
            .build();
        built.map_err(|error| error.to_string())
    };
    // Compile the pattern alone first. Unbalanced input such as `a)(b` would be valid once wrapped.
    build(&pattern)?;
    build(&format!(r"\A(?:{pattern})\z"))
}

/// Replaces each `\Q...\E` section with escaped text. RE2 treats these sections as literals, and
/// Java's `Pattern.quote` produces them.
fn expand_quotes(pattern: &str) -> String {
    let mut plain = String::new();
    let mut rest = pattern;
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        plain.push_str(before);
        rest = match escape.strip_prefix(r"\Q") {
            Some(quoted) => {
                let (quoted, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
                plain.push_str(&regex::escape(quoted));
                after
            }
            None => {
                let end = escape
                    .char_indices()
                    .nth(2)
                    .map_or(escape.len(), |(at, _)| at);
                let (escape, after) = escape.split_at(end);
                plain.push_str(escape);
                after
            }
        };
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::TopicInfo;
    use uuid::Uuid;

    fn matched(pattern: &str) -> Vec<String> {
        let names = ["a", "ab", "abc", "b.c", "bxc", "logs-1", "logs-2"];
        let topics = names.into_iter().zip(1..).map(|(name, id)| TopicInfo {
            id: Uuid::from_u128(id),
            name: name.into(),
            racks: Vec::new(),
        });
        let catalog = TopicCatalog::from_iter(topics);
        let matches = matches(pattern, &catalog);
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
            let rejection = check(bad).expect_err(bad);
            assert_eq!(rejection.code, ErrorCode::InvalidRegularExpression);
            assert!(rejection.message.contains(bad), "{}", rejection.message);
        }
        assert_eq!(check("a+"), Ok(()));
    }
}
