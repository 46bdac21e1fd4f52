//! Reads the state of a KafkaMirror's topics from its KafkaCluster.

use crate::api::mirror::KafkaMirrorSpec;
use crate::api::{KafkaMirror, grant};
use crate::dependent::{self, Outcome};
use crate::object_key::ObjectKey;
use crate::workload::WorkloadContext;
use millrace_client::{Client, Error, TopicSelection};
use millrace_limits::{BudgetExhausted, Pattern, Syntax, WorkBudget};
use millrace_mirror::TopicStatus;

/// The most steps for compiling one pattern. Any tenant can write one.
const COMPILE_STEPS: usize = 2_000_000;
/// The most steps for matching the patterns against all topics in one reconcile.
const MATCH_STEPS: usize = 20_000_000;

/// The compiled `spec.topics` and `spec.excludeTopics`.
pub struct TopicPatterns {
    included: Pattern,
    excluded: Option<Pattern>,
}

impl TopicPatterns {
    pub fn compile(spec: &KafkaMirrorSpec) -> Result<TopicPatterns, Outcome> {
        let compile = |field: &str, text: &str| {
            Pattern::with_budget(text, Syntax::Re2, &WorkBudget::new(COMPILE_STEPS))
                .map_err(|error| Outcome::rejected("Invalid", format!("spec.{field}: {error}")))
        };
        let excluded = spec
            .exclude_topics
            .as_deref()
            .map(|text| compile("excludeTopics", text));
        Ok(TopicPatterns {
            included: compile("topics", &spec.topics)?,
            excluded: excluded.transpose()?,
        })
    }

    /// Returns the first name that the patterns do not select, or that takes too long to match.
    pub fn find_unselected<'a>(&self, names: &'a [String]) -> Option<&'a String> {
        let budget = WorkBudget::new(MATCH_STEPS);
        names
            .iter()
            .find(|name| !self.matches(name, &budget).unwrap_or(false))
    }

    fn matches(&self, name: &str, budget: &WorkBudget) -> Result<bool, BudgetExhausted> {
        match &self.excluded {
            Some(excluded) if excluded.matches(name, budget)? => Ok(false),
            _ => self.included.matches(name, budget),
        }
    }
}

/// Returns the matching topics that are or were mirrors.
pub async fn read_topics(
    context: &WorkloadContext,
    mirror: &KafkaMirror,
    patterns: TopicPatterns,
) -> Result<Vec<TopicStatus>, Outcome> {
    let key = mirror.spec.cluster_ref.key(mirror);
    let cluster = dependent::find_cluster(&context.clusters, &key);
    let cluster = dependent::parsed(cluster.as_deref(), &key)?;
    let endpoint = dependent::endpoint(cluster)?;

    // The operator is a super user, so it must hide the topics outside the namespace's grants.
    let namespace = ObjectKey::of(mirror).namespace;
    let is_local = namespace == key.namespace;
    let grants = cluster.spec.topic_grants();
    if !is_local && grant::access(&grants, &namespace, "") == Err(grant::Denial::NoGrant) {
        let message = format!("add {namespace} to spec.grants of KafkaCluster {key}");
        return Err(Outcome::rejected("NotAllowed", message));
    }

    let operation = async move |client: Client| {
        let mut topics = client.topics(TopicSelection::All).await?;
        topics.retain(|topic| is_local || grant::is_granted(&grants, &namespace, &topic.name));

        let budget = WorkBudget::new(MATCH_STEPS);
        let mut selected = Vec::new();
        for topic in topics {
            match patterns.matches(&topic.name, &budget) {
                Ok(is_match) => selected.extend(is_match.then_some(topic)),
                Err(_) => return Ok(None),
            }
        }
        let statuses = millrace_mirror::statuses(&client, &selected).await;
        statuses.map(Some).map_err(client_error)
    };

    context
        .runtime
        .clients
        .call(&endpoint, operation)
        .await
        .map_err(|error| Outcome::cluster_does_not_answer(&key, &error))?
        .ok_or_else(|| {
            Outcome::rejected("Invalid", "matching takes too long; simplify spec.topics")
        })
}

/// Unwraps the error of an operation that uses only the target.
fn client_error(error: millrace_mirror::Error) -> Error {
    match error {
        millrace_mirror::Error::Target(error) => error,
        other => Error::Invalid(other.to_string()),
    }
}
