//! The rules that a cluster can set for its topics, in place of Kafka's policy classes.
//!
//! The brokers apply them to what a request creates or changes. `millracectl mirror check` applies
//! them to the topics of a source cluster.

use millrace_limits::{Pattern, PatternError, Syntax, WorkBudget};

pub const MIN_REPLICATION_FACTOR: &str = "millrace.topic.rules.min.replication.factor";
pub const MAX_PARTITIONS: &str = "millrace.topic.rules.max.partitions";
pub const MAX_RETENTION_MS: &str = "millrace.topic.rules.max.retention.ms";
pub const NAME_PATTERN: &str = "millrace.topic.rules.name.pattern";
pub const EXEMPT_TOPICS: &str = "millrace.topic.rules.exempt.topics";

/// The topics of the coordinators, and the default topics of the schema registry and of Connect. No
/// rule applies to them.
const INTERNAL_TOPICS: [&str; 7] = [
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
    "_schemas",
    "connect-configs",
    "connect-offsets",
    "connect-status",
];

/// The rules of one cluster. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicRules {
    min_replication_factor: Option<usize>,
    max_partitions: Option<usize>,
    max_retention_ms: Option<i64>,
    name_pattern: Option<String>,
    exempt_topics: Vec<String>,
}

/// The properties of a topic that a request creates or changes. The others are `None`.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicChange {
    pub is_new: bool,
    pub replication_factor: Option<usize>,
    pub partitions: Option<usize>,
    pub retention: Option<Retention>,
}

/// How long a topic keeps its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// The topic is compacted, and deletes no records by age.
    OnlyCompacted,
    Millis(i64),
    Unlimited,
}

impl Retention {
    /// Takes the two parts of `cleanup.policy`, and `retention.ms` unless it is -1.
    pub fn new(deletes: bool, compacts: bool, retention_ms: Option<i64>) -> Retention {
        match retention_ms {
            _ if compacts && !deletes => Retention::OnlyCompacted,
            Some(ms) if deletes => Retention::Millis(ms),
            _ => Retention::Unlimited,
        }
    }
}

/// A rule that a topic breaks. The message continues a sentence about the topic.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleViolation {
    #[error("its name does not match {pattern} ({NAME_PATTERN})")]
    Name { pattern: String },
    #[error(
        "its replication factor is {actual}, but must be at least {min} ({MIN_REPLICATION_FACTOR})"
    )]
    ReplicationFactor { actual: usize, min: usize },
    #[error("it has {actual} partitions, but may have at most {max} ({MAX_PARTITIONS})")]
    Partitions { actual: usize, max: usize },
    #[error("its retention.ms is {actual}, but may be at most {max} ({MAX_RETENTION_MS})")]
    Retention { actual: i64, max: i64 },
    #[error(
        "it keeps records without a time limit, but needs cleanup.policy=delete and a retention.ms \
         of at most {max} ({MAX_RETENTION_MS})"
    )]
    UnlimitedRetention { max: i64 },
}

impl TopicRules {
    /// Reads the rules from a function that returns the validated value of a broker setting.
    pub fn from_settings(value: impl Fn(&str) -> Option<String>) -> TopicRules {
        let exempt_topics = value(EXEMPT_TOPICS).unwrap_or_default();
        TopicRules {
            min_replication_factor: value(MIN_REPLICATION_FACTOR).and_then(|n| n.parse().ok()),
            max_partitions: value(MAX_PARTITIONS).and_then(|n| n.parse().ok()),
            max_retention_ms: value(MAX_RETENTION_MS).and_then(|n| n.parse().ok()),
            name_pattern: value(NAME_PATTERN).filter(|pattern| !pattern.is_empty()),
            exempt_topics: exempt_topics.split(',').map(str::to_owned).collect(),
        }
    }

    /// Returns the rules that a change of the topic `name` breaks.
    pub fn violations(&self, name: &str, change: TopicChange) -> Vec<RuleViolation> {
        let mut violations = Vec::new();
        if self.is_exempt(name) {
            return violations;
        }

        if let Some(pattern) = &self.name_pattern
            && change.is_new
            && !matches_pattern(pattern, name)
        {
            let pattern = pattern.clone();
            violations.push(RuleViolation::Name { pattern });
        }
        if let Some((actual, min)) = change.replication_factor.zip(self.min_replication_factor)
            && actual < min
        {
            violations.push(RuleViolation::ReplicationFactor { actual, min });
        }
        if let Some((actual, max)) = change.partitions.zip(self.max_partitions)
            && actual > max
        {
            violations.push(RuleViolation::Partitions { actual, max });
        }
        match change.retention.zip(self.max_retention_ms) {
            Some((Retention::Millis(actual), max)) if actual > max => {
                violations.push(RuleViolation::Retention { actual, max });
            }
            Some((Retention::Unlimited, max)) => {
                violations.push(RuleViolation::UnlimitedRetention { max });
            }
            _ => {}
        }
        violations
    }

    fn is_exempt(&self, name: &str) -> bool {
        let is_listed = |entry: &String| matches_wildcards(entry, name);
        INTERNAL_TOPICS.contains(&name) || self.exempt_topics.iter().any(is_listed)
    }
}

/// Returns whether `name` matches `entry`, in which each `*` stands for any text.
pub fn matches_wildcards(entry: &str, name: &str) -> bool {
    let mut literals = entry.split('*');
    let prefix = literals.next().unwrap_or_default();
    let Some(suffix) = literals.next_back() else {
        return entry == name;
    };

    // The first occurrence of a literal leaves the most text for the next, so none is tried twice.
    name.strip_prefix(prefix)
        .and_then(|rest| literals.try_fold(rest, |rest, literal| Some(rest.split_once(literal)?.1)))
        .is_some_and(|rest| rest.ends_with(suffix))
}

pub(crate) fn compile(pattern: &str) -> Result<Pattern, PatternError> {
    Pattern::new(pattern, Syntax::Java)
}

fn matches_pattern(pattern: &str, name: &str) -> bool {
    let budget = WorkBudget::new(Pattern::SCAN_STEPS);
    compile(pattern).is_ok_and(|pattern| pattern.matches(name, &budget) == Ok(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(settings: &[(&str, &str)]) -> TopicRules {
        TopicRules::from_settings(|name| {
            let setting = settings.iter().find(|(known, _)| *known == name);
            setting.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn pattern_must_match_the_whole_name_unless_the_topic_is_exempt() {
        let rules = rules(&[
            (NAME_PATTERN, r"[a-z]+\.[a-z]+"),
            (EXEMPT_TOPICS, "legacy,connect-*,*-repartition"),
        ]);
        let new = TopicChange {
            is_new: true,
            ..TopicChange::default()
        };

        for name in [
            "shop.orders",
            "legacy",
            "connect-a",
            "a-repartition",
            "_schemas",
        ] {
            assert_eq!(rules.violations(name, new), [], "{name}");
        }
        for name in ["shop.orders2", "legacy2", "my-connect-a", "__mine"] {
            assert_eq!(rules.violations(name, new).len(), 1, "{name}");
            assert_eq!(rules.violations(name, TopicChange::default()), []);
        }
    }

    #[test]
    fn default_topics_of_connect_are_exempt() {
        for name in ["connect-configs", "connect-offsets", "connect-status"] {
            assert!(TopicRules::default().is_exempt(name), "{name}");
        }
    }

    #[test]
    fn exempt_entry_may_have_several_wildcards() {
        assert!(matches_wildcards("*-a-*", "x-a-y"));
        assert!(matches_wildcards("a**b*c", "abcbc"));
        assert!(!matches_wildcards("*-a-*", "x-a"));
        assert!(!matches_wildcards("a*a", "a"));
        assert!(!matches_wildcards("*ab*b", "ab"));
        assert!(!matches_wildcards(&"*a".repeat(100), &"a".repeat(99)));
    }

    #[test]
    fn retention_rule_skips_only_topics_that_are_just_compacted() {
        let rules = rules(&[(MAX_RETENTION_MS, "10")]);
        let is_allowed = |deletes, compacts, retention_ms| {
            let change = TopicChange {
                retention: Some(Retention::new(deletes, compacts, retention_ms)),
                ..TopicChange::default()
            };
            rules.violations("orders", change).is_empty()
        };

        assert!(is_allowed(true, false, Some(10)));
        assert!(is_allowed(false, true, None));
        assert!(!is_allowed(true, false, Some(11)));
        assert!(!is_allowed(true, true, None));
        assert!(!is_allowed(false, false, Some(1)));
    }
}
