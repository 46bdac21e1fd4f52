//! Decides which subjects a KafkaSchema of another namespace may use.
//!
//! The subjects `T-key` and `T-value` belong to the topic `T`. A namespace may use them if one of
//! its KafkaTopics could manage `T`: the name is granted, and the namespace either owns the topic
//! or may adopt it.

use crate::api::conditions::READY;
use crate::api::grant::Access;
use crate::api::{KafkaCluster, KafkaSchema};
use crate::dependent::ledger::{Owners, Recorded};
use crate::dependent::owner::{ADOPTION_NOT_ALLOWED, Contender};
use crate::dependent::{Dependent as _, Outcome};
use crate::topic;
use std::collections::BTreeSet;

/// The status reason of an object that waits for its namespace to create the topic.
const NO_TOPIC: &str = "NoTopic";
/// The registry's memory for a version and for its subject's settings, apart from the schema.
const VERSION_OVERHEAD_BYTES: usize = 4096;

/// Returns the topic of a subject, as the registry does when it applies ACLs.
fn topic_of(subject: &str) -> Option<&str> {
    let topic = subject
        .strip_suffix("-value")
        .or(subject.strip_suffix("-key"))?;
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (!topic.is_empty() && topic.bytes().all(is_legal)).then_some(topic)
}

fn access(schema: &KafkaSchema, cluster: &KafkaCluster) -> Result<Access, Outcome> {
    let subject = schema.subject();
    match topic_of(subject) {
        Some(name) => topic::access(schema, name, cluster),
        None if schema.is_local() => Ok(Access::Adopt),
        None => {
            let message = format!(
                "subject {subject} belongs to no topic; name it TOPIC-key or TOPIC-value, or \
                 create this KafkaSchema in namespace {}",
                schema.cluster_key().namespace
            );
            Err(Outcome::rejected("NotAllowed", message))
        }
    }
}

/// Checks the grants, and returns the topics that the object's namespace must also own.
///
/// References count too, because they reveal another schema and prevent its deletion. Like every
/// client of the registry, a namespace may refer to subjects that belong to no topic.
pub fn required_topics<'a>(
    schema: &'a KafkaSchema,
    cluster: &KafkaCluster,
) -> Result<BTreeSet<&'a str>, Outcome> {
    access(schema, cluster)?;

    let mut subjects = vec![schema.subject()];
    for reference in &schema.spec.references {
        subjects.push(&reference.subject);
    }

    let mut required = BTreeSet::new();
    for name in subjects.into_iter().filter_map(topic_of) {
        if topic::access(schema, name, cluster)? == Access::Create {
            required.insert(name);
        }
    }
    Ok(required)
}

/// Checks that the object's namespace owns a topic. `id` is `None` if the topic does not exist.
pub fn check_topic_owner(
    schema: &KafkaSchema,
    topic: &str,
    id: Option<&str>,
    topic_owners: &Owners,
) -> Result<(), Outcome> {
    let Some(id) = id else {
        let message = format!("waiting for a KafkaTopic of this namespace to create topic {topic}");
        return Err(Outcome::waiting(NO_TOPIC, message));
    };
    if topic_owners.namespace_of(id) == schema.metadata.namespace {
        return Ok(());
    }

    let message = format!(
        "topic {topic} does not belong to this namespace; to use its subjects, ask the owner of \
         KafkaCluster {} to set adoptExisting: true in this namespace's entry in spec.grants",
        schema.cluster_key()
    );
    Err(Outcome::rejected(ADOPTION_NOT_ALLOWED, message))
}

/// Returns the size of the subject with one more version, apart from that version's text.
pub fn size_without_new_text(schema: &KafkaSchema, owners: &Owners, is_new_subject: bool) -> usize {
    let mut bytes = VERSION_OVERHEAD_BYTES;
    for reference in &schema.spec.references {
        bytes += reference.name.len() + reference.subject.len();
    }
    if !is_new_subject {
        bytes += owners.size_of(schema.subject());
    }
    bytes
}

/// Checks that the namespace's allowance lets the subject grow to `bytes`. The registry applies no
/// allowance, because the operator is an administrator.
pub fn check_allowance(schema: &KafkaSchema, owners: &Owners, bytes: usize) -> Result<(), Outcome> {
    if schema.is_local() || bytes <= owners.size_limit(schema, schema.subject()) {
        return Ok(());
    }
    let message = format!(
        "the schemas of this namespace fill its allowance in the registry of KafkaCluster {}; ask \
         the cluster's owner to register this version",
        schema.cluster_key()
    );
    Err(Outcome::rejected("TooManySchemas", message))
}

impl Contender for KafkaSchema {
    const NAME_FIELD: &'static str = "subject";

    fn kafka_name(&self) -> &str {
        self.subject()
    }

    fn owned_id(&self) -> Option<&str> {
        self.status.as_ref()?.schema_id.map(|_| self.subject())
    }

    fn access(&self, cluster: &KafkaCluster) -> Option<Access> {
        access(self, cluster).ok()
    }

    fn competes(&self, cluster: &KafkaCluster, _: &Owners) -> bool {
        let lacks_topic = self
            .status
            .iter()
            .flat_map(|status| &status.conditions)
            .filter(|condition| condition.type_ == READY)
            .any(|ready| [NO_TOPIC, ADOPTION_NOT_ALLOWED].contains(&ready.reason.as_str()));
        self.is_granted(cluster) && !lacks_topic
    }
}

impl Recorded for KafkaSchema {
    /// The versions of a deleted object still count toward its namespace's allowance.
    const KEEPS_ABANDONED: bool = true;
    const IS_BOUND_TO_CLUSTER_ID: bool = true;

    fn owned_ids(&self) -> Vec<String> {
        Vec::from_iter(self.owned_id().map(str::to_owned))
    }

    fn is_granted(&self, cluster: &KafkaCluster) -> bool {
        self.access(cluster).is_some()
    }
}
