//! The Kafka cluster ID. It is generated only if no volume has one.
//!
//! Each volume stores the ID, and an annotation on its claim repeats it. Claims that a user has
//! created for existing volumes lack that annotation. The operator then *inspects* the volumes: it
//! starts pods that neither format a volume nor run a broker, and whose status shows what the
//! volume holds (see `crate::objects::INSPECTION_ID`).
//!
//! **Invariant:** no volume is formatted while an existing claim's cluster ID is unknown.

use crate::api::KafkaCluster;
use crate::objects::INSPECTION_ID;
use crate::observed::{ClusterSnapshot, ObservedClaim, VolumeContent};
use kube::ResourceExt as _;
use millrace_client::uuid;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, PartialEq, Eq)]
pub enum ClusterId {
    /// The volumes have yet to be inspected, or they disagree.
    Unknown,
    /// The inspection is complete, and its result must be recorded on the claims.
    Inspected(String),
    /// Must be persisted in the status before any object is created with it.
    New(String),
    Known(String),
}

impl ClusterId {
    /// Returns the ID for the status.
    pub fn decided(&self) -> Option<&str> {
        match self {
            ClusterId::Unknown | ClusterId::Inspected(_) => None,
            ClusterId::New(id) | ClusterId::Known(id) => Some(id),
        }
    }

    /// Returns the ID for the pod template.
    pub fn for_pods(&self) -> &str {
        self.decided().unwrap_or(INSPECTION_ID)
    }
}

/// Returns the cluster's ID, and a message if the volumes contradict it or each other.
pub fn resolve(cluster: &KafkaCluster, snapshot: &ClusterSnapshot) -> (ClusterId, Option<String>) {
    let mut holders: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (claim, content) in snapshot.volume_contents() {
        if let VolumeContent::Cluster(id) = content {
            holders.entry(id).or_default().push(claim);
        }
    }
    let Some(id) = cluster.cluster_id() else {
        return recover(cluster, snapshot, &holders);
    };
    // A new claim can bind to a volume that was reserved for it, so the data can also show up late.
    let pools = cluster.status.iter().flat_map(|status| &status.pools);
    let nodes: i32 = pools.map(|pool| pool.replicas).sum();
    match holders.iter().find(|(other, _)| **other != id) {
        None => (ClusterId::Known(id.to_owned()), None),
        Some((other, claims)) if holders.len() == 1 && i32::try_from(claims.len()) == Ok(nodes) => {
            (ClusterId::New((*other).to_owned()), None)
        }
        Some(_) => {
            let conflict = format!("this cluster has the ID {id}, but {}", describe(&holders));
            (ClusterId::Known(id.to_owned()), Some(conflict))
        }
    }
}

/// Finds the ID of a cluster whose status has none. `holders` has the claims that hold each ID.
fn recover(
    cluster: &KafkaCluster,
    snapshot: &ClusterSnapshot,
    holders: &BTreeMap<&str, Vec<String>>,
) -> (ClusterId, Option<String>) {
    // Brokers that have outlived their resource must not be restarted for an inspection.
    for pod in snapshot
        .pods
        .values()
        .filter(|pod| pod.is_running && !pod.is_terminating)
    {
        if let Some(VolumeContent::Cluster(id)) = &pod.volume {
            return (ClusterId::New(id.clone()), None);
        }
    }

    if holders.len() > 1 {
        let conflict = format!(
            "the volumes belong to different clusters: {}",
            describe(holders)
        );
        return (ClusterId::Unknown, Some(conflict));
    }

    // The annotations on the claims decide, if they all agree.
    let claims = || {
        snapshot
            .claims
            .iter()
            .filter(|(_, claim)| claim.id.is_some() && !claim.is_terminating && !claim.is_blank())
    };
    let annotated = BTreeSet::from_iter(claims().map(|(_, claim)| claim.cluster_id.as_deref()));
    match Vec::from_iter(annotated)[..] {
        [] => return (ClusterId::New(generate(cluster)), None),
        [Some(id)] if holders.keys().all(|found| *found == id) => {
            return (ClusterId::New(id.to_owned()), None);
        }
        _ => {}
    }

    // Otherwise, wait until the content of every volume is known.
    let contents = BTreeMap::from_iter(snapshot.volume_contents());
    for (name, claim) in claims() {
        match contents.get(name) {
            None => return (ClusterId::Unknown, None),
            // A scale-down would delete this claim, which may hold another program's data.
            Some(VolumeContent::Unformatted) if !claim.is_labeled && is_surplus(cluster, claim) => {
                let conflict = format!(
                    "{name} holds no broker's data, and the spec has no broker for it; delete the \
                     claim and its pod, raise the replicas, or give the cluster another name"
                );
                return (ClusterId::Unknown, Some(conflict));
            }
            Some(_) => {}
        }
    }

    let found = holders.keys().next().map(|id| (*id).to_owned());
    (
        ClusterId::Inspected(found.unwrap_or_else(|| generate(cluster))),
        None,
    )
}

fn is_surplus(cluster: &KafkaCluster, claim: &ObservedClaim) -> bool {
    let position = claim.id.map(|id| id % super::node_pools::IDS_PER_NODE_POOL);
    !cluster
        .spec
        .effective_node_pools()
        .into_iter()
        .any(|pool| pool.name == claim.pool && position < Some(pool.replicas))
}

/// Derives an ID from the resource's random UID, so that a repeated attempt chooses the same one.
fn generate(cluster: &KafkaCluster) -> String {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Sha256::digest(cluster.uid().unwrap_or_default())[..16]);
    // The text must not start with a dash, which tools would take for an option.
    bytes[0] &= 0x7f;
    uuid::to_text(uuid::Uuid::from_bytes(bytes))
}

fn describe(holders: &BTreeMap<&str, Vec<String>>) -> String {
    let groups = holders
        .iter()
        .map(|(id, claims)| format!("cluster {id} is on {}", claims.join(", ")));
    format!(
        "{}. Bind the claims to the volumes of one cluster (see docs/kubernetes/gitops.md)",
        Vec::from_iter(groups).join(", and ")
    )
}
