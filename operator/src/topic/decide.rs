//! Decides the next action for a topic by comparing its desired and actual state.

use crate::api::KafkaTopic;
use crate::clients::BrokerRacks;
use crate::dependent::Outcome;
use crate::kafka_settings::{self, Properties};
use millrace_client::admin::{AlterConfig, NewTopic, placement};
use millrace_client::wire::mirror::{LOCAL_SETTINGS, MIRROR_SETTING};
use millrace_settings::table::copied_topic_settings;
use millrace_settings::{DELETION_PROTECTION, table};
use std::collections::BTreeSet;

/// Settings that `kafka-reassign-partitions --throttle` adds, and removes when it is done. The tool
/// lists replicas, and never sets the value `*`.
const THROTTLE_SETTINGS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// A topic's actual state in the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TopicState {
    pub id: String,
    /// The replicas of each partition, without those that are being removed.
    pub partitions: Vec<Vec<i32>>,
    /// Whether a reassignment that changes the replication factor is in progress.
    pub is_resizing: bool,
    /// Brokers with a replica that is not in sync.
    pub out_of_sync: BTreeSet<i32>,
    /// The settings that are set on the topic itself.
    pub settings: Properties,
    /// The partitions that have no leader.
    pub leaderless: Vec<i32>,
}

impl TopicState {
    /// Returns whether a copier manages the topic's partition count and copied settings.
    pub fn is_mirror(&self) -> bool {
        self.settings
            .get(MIRROR_SETTING)
            .is_some_and(|value| value == "true")
    }

    /// Returns the outcome for a topic that matches its spec.
    pub fn availability(&self) -> Outcome {
        let Some(first) = self.leaderless.first() else {
            return Outcome::Ready;
        };
        let message = format!(
            "{} of {} partitions have no leader, such as partition {first}; see the status of the \
             KafkaCluster",
            self.leaderless.len(),
            self.partitions.len()
        );
        Outcome::waiting("NoLeader", message)
    }
}

#[derive(Clone, Debug)]
pub enum TopicAction {
    /// There is nothing more that can be done.
    Idle,
    /// The topic already exists and cannot be adopted yet.
    SkipAdoption,
    Create(NewTopic),
    Configure(Vec<AlterConfig>),
    /// Increase the partition count to this total.
    AddPartitions(i32),
    /// Reassign each partition to these replicas.
    Reassign(Vec<Vec<i32>>),
    /// Wait for a temporary condition, which `message` describes.
    Wait {
        reason: &'static str,
        message: String,
    },
}

impl TopicAction {
    pub fn wait_for_reassignment() -> TopicAction {
        TopicAction::Wait {
            reason: "Moving",
            message: "a partition reassignment is in progress".to_owned(),
        }
    }
}

/// The brokers on which replicas can be placed.
#[derive(Clone, Copy, Debug)]
pub struct AvailableBrokers<'a> {
    /// The brokers that are currently alive.
    pub brokers: &'a BrokerRacks,
    /// The number of brokers that the cluster should have.
    pub expected: i32,
}

impl AvailableBrokers<'_> {
    fn count(&self) -> i32 {
        i32::try_from(self.brokers.len()).unwrap_or(i32::MAX)
    }

    pub fn any_down(&self) -> bool {
        self.count() < self.expected
    }

    /// Returns `None` if enough brokers are alive for `replicas`. Otherwise waits for the missing
    /// brokers, or records a rejection if the cluster is too small.
    fn check_capacity(
        &self,
        replicas: Option<i32>,
        rejections: &mut Vec<String>,
    ) -> Option<TopicAction> {
        let alive = self.count();
        let expected = self.expected;
        let replicas = replicas.filter(|replicas| *replicas > alive)?;
        if replicas <= expected {
            return Some(TopicAction::Wait {
                reason: "BrokersAway",
                message: format!(
                    "waiting for more brokers: only {alive} of {expected} are available"
                ),
            });
        }
        let total = alive.max(expected);
        rejections.push(format!(
            "replicas: {replicas} exceeds the cluster's {total} brokers; use a smaller number, or \
             add brokers"
        ));
        Some(TopicAction::Idle)
    }
}

#[derive(Debug)]
pub struct Decision {
    pub action: TopicAction,
    /// One message for each requested change that cannot be made, saying what to do instead.
    pub rejections: Vec<String>,
}

/// `is_managed` says whether `topic` has created or adopted the topic that `state` describes.
pub fn decide(
    topic: &KafkaTopic,
    state: Option<&TopicState>,
    is_managed: bool,
    available: AvailableBrokers<'_>,
) -> Decision {
    let mut rejections = Vec::new();
    let action = match state {
        None => create(topic, available, &mut rejections),
        Some(state) => update(topic, state, is_managed, available, &mut rejections),
    };
    Decision { action, rejections }
}

fn create(
    topic: &KafkaTopic,
    available: AvailableBrokers<'_>,
    rejections: &mut Vec<String>,
) -> TopicAction {
    let spec = &topic.spec;
    if let Some(action) = available.check_capacity(spec.replicas, rejections) {
        return action;
    }
    let settings = desired_settings(topic);
    TopicAction::Create(NewTopic {
        name: topic.topic_name().to_owned(),
        partitions: spec.partitions,
        replication_factor: spec.replicas.and_then(|replicas| replicas.try_into().ok()),
        assignment: Vec::new(),
        configs: settings
            .into_iter()
            .map(|(name, value)| (name, Some(value)))
            .collect(),
    })
}

fn update(
    topic: &KafkaTopic,
    state: &TopicState,
    is_managed: bool,
    available: AvailableBrokers<'_>,
    rejections: &mut Vec<String>,
) -> TopicAction {
    let mut desired = desired_settings(topic);
    let mut current = state.settings.clone();
    current.retain(|name, value| {
        desired.contains_key(name) || !THROTTLE_SETTINGS.contains(&name.as_str()) || value == "*"
    });

    // Only an explicit "false" lifts the protection, which may have been set outside the spec.
    if !desired.contains_key(DELETION_PROTECTION) {
        current.remove(DELETION_PROTECTION);
    }

    current.remove(LOCAL_SETTINGS);
    if state.is_mirror() {
        current.remove(MIRROR_SETTING);
        for name in copied_topic_settings() {
            current.remove(name);
            desired.remove(name);
        }
    }

    // Adopting would delete the unlisted settings, on which existing records may depend.
    let unlisted: Vec<String> = current
        .iter()
        .filter(|(name, _)| !desired.contains_key(*name))
        .map(|(name, value)| format!("{name}: {value}"))
        .collect();
    if !is_managed && !unlisted.is_empty() {
        rejections.push(format!(
            "the topic already exists and has settings that are missing from spec.config: {}; add \
             them to spec.config, or delete them from the topic",
            unlisted.join(", ")
        ));
    }

    let count = i32::try_from(state.partitions.len()).unwrap_or(i32::MAX);
    let partitions = topic
        .spec
        .partitions
        .filter(|_| !state.is_mirror())
        .unwrap_or(count);
    if partitions < count {
        rejections.push(format!(
            "the topic has {count} partitions, and removing any would lose records and remap keys; \
             set partitions: {count}, or create a new topic"
        ));
    }

    let changed_replicas = topic.spec.replicas.filter(|replicas| {
        let desired = usize::try_from(*replicas).unwrap_or_default();
        state.partitions.iter().any(|all| all.len() != desired)
    });
    if !is_managed {
        // A refused spec changes nothing in an unmanaged topic. Waiting for brokers comes later.
        available.check_capacity(changed_replicas, rejections);
        if !rejections.is_empty() {
            return TopicAction::SkipAdoption;
        }
    }

    let changes = kafka_settings::changes(&current, &desired);
    if !changes.is_empty() {
        return TopicAction::Configure(changes);
    }
    if partitions > count {
        return TopicAction::AddPartitions(partitions);
    }
    if state.is_resizing {
        return TopicAction::wait_for_reassignment();
    }

    let Some(replicas) = changed_replicas else {
        return TopicAction::Idle;
    };
    let desired_replicas = usize::try_from(replicas).unwrap_or_default();
    // The remaining replicas must be in sync before any others are removed.
    if let Some(broker) = state
        .out_of_sync
        .iter()
        .find(|id| available.brokers.contains_key(id))
    {
        return TopicAction::Wait {
            reason: "CatchingUp",
            message: format!(
                "waiting for broker {broker} to catch up before changing the replicas"
            ),
        };
    }

    if !placement::is_affordable(&state.partitions, available.brokers.len(), desired_replicas) {
        let advice = "too many replicas would change; use kafka-reassign-partitions.sh";
        return available
            .check_capacity(Some(replicas), rejections)
            .unwrap_or_else(|| {
                rejections.push(advice.to_owned());
                TopicAction::Idle
            });
    }
    match placement::with_replication_factor(
        &state.partitions,
        available.brokers,
        &[],
        desired_replicas,
    ) {
        Some(partitions) => TopicAction::Reassign(partitions),
        None => available
            .check_capacity(Some(replicas), rejections)
            .unwrap_or(TopicAction::Idle),
    }
}

/// Returns whether the spec explicitly turns deletion protection off.
pub fn lifts_protection(topic: &KafkaTopic) -> bool {
    desired_settings(topic)
        .get(DELETION_PROTECTION)
        .is_some_and(|value| value == "false")
}

/// Returns the desired settings, normalized as the brokers report them (`0010` becomes `10`).
fn desired_settings(topic: &KafkaTopic) -> Properties {
    let normalized = topic.spec.config.iter().map(|(name, value)| {
        let text = value.to_string();
        let definition = table::topic_setting(name);
        let parsed = definition.and_then(|setting| setting.parse(&text).ok());
        (name.clone(), parsed.map_or(text, |value| value.to_string()))
    });
    normalized.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use std::assert_matches;

    fn topic(spec: Value) -> KafkaTopic {
        let mut spec = spec;
        spec["clusterRef"] = json!({ "name": "events" });
        serde_json::from_value(json!({
            "apiVersion": "millrace.dev/v1", "kind": "KafkaTopic",
            "metadata": { "name": "orders" }, "spec": spec,
        }))
        .expect("a topic")
    }

    fn state() -> TopicState {
        let settings = [
            ("retention.ms", "10"),
            ("leader.replication.throttled.replicas", "0:1"),
        ];
        TopicState {
            id: "id".to_owned(),
            partitions: vec![vec![0, 1], vec![1, 2]],
            settings: settings
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
            is_resizing: false,
            out_of_sync: BTreeSet::new(),
            leaderless: Vec::new(),
        }
    }

    /// Checks the decision for a three-broker cluster and a topic with two partitions, two replicas
    /// and one managed setting.
    fn check(spec: Value, action: &str, rejections: usize) {
        let brokers = [0, 1, 2].map(|id| (id, None)).into();
        let decision = decide(
            &topic(spec),
            Some(&state()),
            true,
            available_brokers(&brokers, 3),
        );
        let actual = format!("{:?}", decision.action);
        assert!(actual.starts_with(action), "{actual}");
        assert_eq!(decision.rejections.len(), rejections, "{decision:?}");
    }

    fn available_brokers(brokers: &BrokerRacks, expected: i32) -> AvailableBrokers<'_> {
        AvailableBrokers { brokers, expected }
    }

    const UNNORMALIZED_RETENTION: &str = "0010";

    #[test]
    fn matching_topic_needs_no_action() {
        check(
            json!({ "config": { "retention.ms": UNNORMALIZED_RETENTION } }),
            "Idle",
            0,
        );
        let spec = json!({ "config": { "retention.ms": 10 }, "partitions": 2, "replicas": 2 });
        check(spec, "Idle", 0);
    }

    #[test]
    fn listed_settings_are_set_and_unlisted_ones_deleted() {
        let spec = json!({ "config": { "cleanup.policy": "compact" } });
        let action = r#"Configure([Set("cleanup.policy", "compact"), Delete("retention.ms")])"#;
        check(spec, action, 0);
    }

    #[test]
    fn only_an_explicit_false_lifts_deletion_protection() {
        let brokers = [0, 1, 2].map(|id| (id, None)).into();
        let mut state = state();
        state.settings = [(DELETION_PROTECTION.to_owned(), "true".to_owned())].into();
        let action = |spec| {
            let available = available_brokers(&brokers, 3);
            let decision = decide(&topic(spec), Some(&state), true, available);
            format!("{:?}", decision.action)
        };

        assert_eq!(action(json!({})), "Idle");
        assert_eq!(
            action(json!({ "config": { "millrace.deletion.protection": "false" } })),
            r#"Configure([Set("millrace.deletion.protection", "false")])"#
        );
    }

    #[test]
    fn existing_topic_with_unlisted_settings_is_not_adopted() {
        let brokers = [0, 1, 2].map(|id| (id, None)).into();
        let decide = |spec| {
            decide(
                &topic(spec),
                Some(&state()),
                false,
                available_brokers(&brokers, 3),
            )
        };
        let skipped = decide(json!({ "config": { "cleanup.policy": "compact" } }));
        assert_matches!(skipped.action, TopicAction::SkipAdoption, "{skipped:?}");
        assert!(
            skipped.rejections[0].contains(": retention.ms: 10;"),
            "{skipped:?}"
        );
        let adopted = decide(json!({ "config": { "retention.ms": 20 } }));
        assert_matches!(adopted.action, TopicAction::Configure(_), "{adopted:?}");
    }

    #[test]
    fn partitions_are_added_but_never_removed() {
        let config = json!({ "retention.ms": 10 });
        check(
            json!({ "config": config, "partitions": 5 }),
            "AddPartitions(5)",
            0,
        );
        check(json!({ "config": config, "partitions": 1 }), "Idle", 1);
    }

    #[test]
    fn replication_factor_changes_up_to_the_broker_count() {
        let config = json!({ "retention.ms": 10 });
        check(
            json!({ "config": config, "replicas": 3 }),
            "Reassign([[0, 1, 2], [1, 2, 0]])",
            0,
        );
        check(
            json!({ "config": config, "replicas": 1 }),
            "Reassign([[0], [1]])",
            0,
        );
        check(json!({ "config": config, "replicas": 4 }), "Idle", 1);
    }

    #[test]
    fn topic_is_not_ready_while_a_partition_has_no_leader() {
        let mut state = state();
        assert_eq!(state.availability(), Outcome::Ready);
        state.leaderless.push(1);
        let outcome = format!("{:?}", state.availability());
        assert!(outcome.contains("1 of 2 partitions have no"), "{outcome}");
    }

    #[test]
    fn missing_topic_is_created() {
        let brokers = [0].map(|id| (id, None)).into();
        let spec = json!({ "partitions": 3, "config": { "retention.ms": 10 } });
        let created = decide(&topic(spec), None, false, available_brokers(&brokers, 1));
        let TopicAction::Create(new) = created.action else {
            panic!("{created:?}");
        };
        assert_eq!((new.name.as_str(), new.partitions), ("orders", Some(3)));
        let rejections = decide(
            &topic(json!({ "replicas": 3 })),
            None,
            false,
            available_brokers(&brokers, 1),
        );
        assert_eq!(rejections.rejections.len(), 1);
    }

    #[test]
    fn waits_for_down_or_lagging_brokers() {
        let brokers = [0, 2].map(|id| (id, None)).into();
        let available = available_brokers(&brokers, 3);
        let waits = |decision: Decision, expected: &str| match decision.action {
            TopicAction::Wait { reason, .. } => assert_eq!(reason, expected),
            action => panic!("{action:?}"),
        };
        let spec = json!({ "config": { "retention.ms": 10 }, "replicas": 3 });
        waits(decide(&topic(spec), None, false, available), "BrokersAway");
        let spec = json!({ "config": { "retention.ms": 10 }, "replicas": 1 });
        let mut state = state();
        state.out_of_sync.insert(1);
        let reassignment = decide(&topic(spec.clone()), Some(&state), true, available).action;
        assert_matches!(&reassignment, TopicAction::Reassign(to) if *to == [[0], [2]]);
        state.out_of_sync.insert(2);
        waits(
            decide(&topic(spec), Some(&state), true, available),
            "CatchingUp",
        );
    }
}
