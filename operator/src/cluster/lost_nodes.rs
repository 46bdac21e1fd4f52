//! Replaces a broker's local volume when its Kubernetes node is gone for good. This is off unless
//! the node pool sets `storage.replaceAfterNodeLossSeconds`.
//!
//! **Invariant:** a claim is deleted only if its volume is pinned to one node, that node has not
//! existed for the configured time, and the brokers report a live majority for the metadata and for
//! every partition. One volume is replaced at a time. The timers are in memory, so a restart of the
//! operator only delays a replacement.

use super::Error;
use super::changes::ClusterState;
use super::context::ClusterReconciler;
use super::health::HealthHistory;
use super::volumes::{bound_claims, delete_with_pod};
use crate::events::EventInfo;
use crate::object_key::ObjectKey;
use crate::observed::ObservedClaim;
use k8s_openapi::api::core::v1::{Node, NodeSelectorRequirement, PersistentVolume};
use kube::api::{Api, ListParams};
use kube::{Client, Resource as _};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The endings of the labels with which Kubernetes and the drivers of local disks name one node.
const NODE_LABEL_SUFFIXES: [&str; 3] = ["/hostname", "/node", "/nodename"];

/// The state that one reconcile passes to the next.
#[derive(Clone, Debug, Default)]
pub struct NodeLosses {
    /// The time since which each claim's node has been missing, by the UID of the claim.
    missing_since: BTreeMap<String, Instant>,
    /// The UID of the claim that was deleted last. The watch may still show it.
    deleted_claim: Option<String>,
}

/// A broker's volume on a node that does not exist.
struct LostVolume<'a> {
    broker: i32,
    claim_name: &'a str,
    claim: &'a ObservedClaim,
    node: String,
    delay: Duration,
}

/// The one node to which a volume is pinned.
#[derive(Debug, PartialEq)]
struct PinnedNode {
    name: String,
    /// The label whose value is `name`, unless the volume names the node's object.
    label: Option<String>,
}

impl ClusterReconciler {
    /// Replaces at most one lost volume. Returns what the replacement of a lost volume waits for.
    pub async fn replace_lost_volume(
        &self,
        state: &ClusterState<'_>,
        health: &HealthHistory,
    ) -> Result<Option<String>, Error> {
        let key = ObjectKey::of(state.plan.cluster);
        // After an error, the timers start again: the node may have existed in the meantime.
        let before = self.state.take_node_losses(&key);
        let lost = find_lost_volumes(&self.client, state).await?;

        let now = Instant::now();
        let mut losses = NodeLosses::default();
        for volume in &lost {
            let uid = &volume.claim.uid;
            let since = before.missing_since.get(uid).copied().unwrap_or(now);
            losses.missing_since.insert(uid.clone(), since);
        }
        losses.deleted_claim =
            (before.deleted_claim).filter(|uid| losses.missing_since.contains_key(uid));
        self.state.record_node_losses(&key, losses.clone());

        let is_due = |volume: &&LostVolume<'_>| {
            now - losses.missing_since[&volume.claim.uid] >= volume.delay
        };
        let Some(volume) = lost.iter().find(is_due) else {
            return Ok(lost.first().map(|volume| {
                volume.describe(&format!("after {:?} without that node", volume.delay))
            }));
        };
        if losses.deleted_claim.is_some() {
            return Ok(Some(volume.describe("after the previous one")));
        }
        let lost_brokers = BTreeSet::from_iter(lost.iter().map(|volume| volume.broker));
        if let Some(condition) = unmet_condition(state, health, &lost_brokers) {
            return Ok(Some(volume.describe(&condition)));
        }

        // The record comes first, so that a crash cannot lose it.
        let note = format!(
            "deleting {}, because its node {} is gone; broker {} is rebuilt from the others",
            volume.claim_name, volume.node, volume.broker
        );
        tracing::warn!(cluster = %key, "{note}");
        let event = EventInfo {
            is_warning: true,
            reason: "ReplacingVolume".to_owned(),
            note,
        };
        let cluster = state.plan.cluster.object_ref(&());
        self.reporter.events.publish(&cluster, &event).await;

        let name = volume.claim_name;
        if delete_with_pod(
            &self.client,
            &key.namespace,
            name,
            volume.claim,
            state.snapshot,
        )
        .await?
        {
            losses.deleted_claim = Some(volume.claim.uid.clone());
            self.state.record_node_losses(&key, losses);
            self.metrics.record_replaced_volume(&key);
        }
        Ok(Some(volume.describe("now")))
    }
}

impl LostVolume<'_> {
    fn describe(&self, when: &str) -> String {
        let LostVolume { node, broker, .. } = self;
        format!("node {node} is gone with the volume of broker {broker}, which is replaced {when}")
    }
}

/// Returns the condition that must hold before a volume is replaced, unless it does.
fn unmet_condition(
    state: &ClusterState<'_>,
    health: &HealthHistory,
    lost_brokers: &BTreeSet<i32>,
) -> Option<String> {
    // A broker that does not serve yet may be the previous replacement, before its rebuild.
    let states = state.pod_states;
    let mut nodes = state.plan.pools.iter().flat_map(|pool| pool.ids());
    let is_absent = |id: &i32| {
        let is_expected = !lost_brokers.contains(id) && !states.new.contains(id);
        is_expected && !health.serving.contains(id)
    };

    if let Some(problem) = health.problem_beyond_under_replication() {
        Some(format!("once this has ended: {}", problem.message))
    } else if !health.has_controller {
        Some("once the metadata has a live majority".to_owned())
    } else if let Some(id) = lost_brokers.intersection(&health.serving).next() {
        Some(format!("only if broker {id} stops serving"))
    } else {
        let id = nodes.find(is_absent)?;
        Some(format!("once broker {id} serves"))
    }
}

/// Sends requests only for brokers that have opted in, and whose pods are on no node.
async fn find_lost_volumes<'a>(
    client: &Client,
    state: &ClusterState<'a>,
) -> Result<Vec<LostVolume<'a>>, Error> {
    let ClusterState { plan, snapshot, .. } = *state;
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let is_scheduled = |id| {
        let mut pods = snapshot.pods.values();
        pods.any(|pod| pod.id == id && pod.node.is_some())
    };

    let mut lost = Vec::new();
    for pool in &plan.pools {
        let Some(seconds) = pool.spec.storage.replace_after_node_loss_seconds else {
            continue;
        };
        for (claim_name, claim) in bound_claims(pool, snapshot) {
            let (Some(broker), Some(volume_name)) = (claim.id, &claim.volume_name) else {
                continue;
            };
            if is_scheduled(broker) {
                continue;
            }

            let volume = volumes.get_opt(volume_name).await;
            let volume = volume
                .map_err(|error| Error::for_object("PersistentVolume", volume_name, error))?;
            if let Some(node) = volume.as_ref().and_then(pinned_node)
                && !exists(client, &node).await?
            {
                lost.push(LostVolume {
                    broker,
                    claim_name,
                    claim,
                    node: node.name,
                    delay: Duration::from_secs(seconds.unsigned_abs().into()),
                });
            }
        }
    }
    Ok(lost)
}

/// A node's host name can differ from the name of its object, so this looks for both.
async fn exists(client: &Client, node: &PinnedNode) -> Result<bool, Error> {
    let nodes: Api<Node> = Api::all(client.clone());
    let rejected = |error| Error::for_object("Node", &node.name, error);

    let named = nodes.get_metadata_opt(&node.name).await.map_err(rejected)?;
    let (None, Some(label)) = (&named, &node.label) else {
        return Ok(named.is_some());
    };
    let labeled = ListParams::default().labels(&format!("{label}={}", node.name));
    let labeled = nodes.list_metadata(&labeled).await.map_err(rejected)?;
    Ok(!labeled.items.is_empty())
}

/// Returns `None` for a volume that several nodes could use, such as one in a cloud's zone.
fn pinned_node(volume: &PersistentVolume) -> Option<PinnedNode> {
    let affinity = volume.spec.as_ref()?.node_affinity.as_ref()?;
    // Terms are alternatives, whereas all requirements of one term must hold.
    let [term] = &affinity.required.as_ref()?.node_selector_terms[..] else {
        return None;
    };
    let only_value = |requirement: &NodeSelectorRequirement| match requirement.values.as_deref() {
        Some([value]) if requirement.operator == "In" => Some(value.clone()),
        _ => None,
    };

    let by_name = term.match_fields.iter().flatten().find_map(only_value);
    if let Some(name) = by_name {
        return Some(PinnedNode { name, label: None });
    }
    term.match_expressions
        .iter()
        .flatten()
        .find_map(|requirement| {
            let key = &requirement.key;
            let names_node = NODE_LABEL_SUFFIXES
                .iter()
                .any(|suffix| key.ends_with(suffix));
            let name = only_value(requirement)?;
            let label = Some(key.clone());
            names_node.then_some(PinnedNode { name, label })
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn only_a_volume_that_names_one_node_is_pinned() {
        let rule = |key, operator, values: &[&str]| json!({ "key": key, "operator": operator, "values": values });
        let labels = |rules: &[Value]| json!({ "matchExpressions": rules });
        let host = rule("kubernetes.io/hostname", "In", &["a"]);
        let zone = rule("topology.kubernetes.io/zone", "In", &["a"]);

        for (terms, is_pinned) in [
            (json!([labels(&[zone.clone(), host.clone()])]), true),
            (
                json!([labels(&[rule("topology.topolvm.io/node", "In", &["a"])])]),
                true,
            ),
            (
                json!([{ "matchFields": [rule("metadata.name", "In", &["a"])] }]),
                true,
            ),
            (json!([labels(std::slice::from_ref(&zone))]), false),
            (json!([labels(&[host]), labels(&[zone])]), false),
            (
                json!([labels(&[rule("kubernetes.io/hostname", "In", &["a", "b"])])]),
                false,
            ),
            (
                json!([labels(&[rule("kubernetes.io/hostname", "NotIn", &["a"])])]),
                false,
            ),
        ] {
            let affinity = json!({ "required": { "nodeSelectorTerms": terms } });
            let volume = json!({ "spec": { "nodeAffinity": affinity } });
            let node = pinned_node(&serde_json::from_value(volume).expect("a volume"));
            assert_eq!(
                node.is_some_and(|node| node.name == "a"),
                is_pinned,
                "{terms}"
            );
        }
    }
}
