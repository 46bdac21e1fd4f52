//! The conditions `SurvivesNodeLoss` and `SurvivesZoneLoss`, which do not affect `Ready`.
//!
//! The operator knows which pods share a Kubernetes node or a zone, and the brokers know where the
//! replicas and the voters are. The operator therefore lists the former in its request for
//! `/cluster-health`, and the response names a partition that depends on one node or zone.
//!
//! **Invariant:** a condition is true only if the brokers found no such partition, all pods are
//! ready, and no replica has been missing for longer than `Ready` tolerates.

use super::broker_admin::{DomainLoss, PartitionAtRisk};
use super::readiness::{ConditionDetail, format_brokers};
use super::status::{self, StatusInputs};
use crate::api::conditions::{self, Condition, SURVIVES_NODE_LOSS, SURVIVES_ZONE_LOSS};
use crate::observed::{ClusterSnapshot, ObservedPod};
use jiff::Timestamp;
use std::collections::BTreeMap;

const NOT_REPORTED: &str = "NotReported";

/// Keeps the URL below the admin port's limit of 16 KiB. This is enough for 1,400 nodes.
const MAX_PARAMETER_BYTES: usize = 7_000;

/// A condition's status, which is `None` if it is unknown, and its reason and message.
type Assessment = (Option<bool>, ConditionDetail);

/// A kind of failure domain.
#[derive(Clone, Copy)]
enum Domain {
    Node,
    Zone,
}

impl Domain {
    fn of(self, pod: &ObservedPod) -> Option<&str> {
        match self {
            Domain::Node => pod.node.as_deref(),
            Domain::Zone => pod.rack.as_deref().filter(|rack| !rack.is_empty()),
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Domain::Node => "Kubernetes node",
            Domain::Zone => "zone",
        }
    }

    /// Groups the scheduled pods, as in `0,3;1,4;2`. Returns `None` if a pod's domain is unknown.
    fn list(self, snapshot: &ClusterSnapshot) -> Option<String> {
        let mut domains: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for pod in snapshot.pods.values().filter(|pod| pod.node.is_some()) {
            let ids = domains.entry(self.of(pod)?).or_default();
            ids.push(pod.id.to_string());
        }
        let list = Vec::from_iter(domains.values().map(|ids| ids.join(","))).join(";");
        (1..=MAX_PARAMETER_BYTES)
            .contains(&list.len())
            .then_some(list)
    }
}

/// Returns the query string for `/cluster-health`.
pub fn query(snapshot: &ClusterSnapshot) -> String {
    let parameters = [("hosts", Domain::Node), ("zones", Domain::Zone)]
        .into_iter()
        .filter_map(|(name, domain)| Some(format!("{name}={}", domain.list(snapshot)?)));
    Vec::from_iter(parameters).join("&")
}

/// Withdraws both verdicts, for a cluster whose reconcile keeps failing.
pub fn set_unknown(all: &mut Vec<Condition>, generation: Option<i64>, at: Timestamp) {
    for kind in [SURVIVES_NODE_LOSS, SURVIVES_ZONE_LOSS] {
        if all.iter().any(|condition| condition.type_ == kind) {
            let message = "the operator cannot reconcile the cluster";
            conditions::set(all, kind, None, NOT_REPORTED, message, generation, at);
        }
    }
}

impl StatusInputs<'_> {
    pub fn set_fault_tolerance_conditions(&self, all: &mut Vec<Condition>, at: Timestamp) {
        // Like `Ready`, the conditions outlast an election or a missed response.
        let health = &self.observations.health;
        let has_brief_problem = health.problem().is_some()
            && health.lasting_problems().next().is_none()
            && status::is_settled(self.cluster, self.snapshot);

        let report = &health.placement;
        let node = self.assess_loss(Domain::Node, report.host_loss.as_ref());
        let zone = self
            .assess_racks()
            .unwrap_or_else(|| self.assess_loss(Domain::Zone, report.zone_loss.as_ref()));

        let generation = self.cluster.metadata.generation;
        for (kind, (status, detail)) in [(SURVIVES_NODE_LOSS, node), (SURVIVES_ZONE_LOSS, zone)] {
            if status.is_some() || !has_brief_problem {
                let ConditionDetail { reason, message } = detail;
                conditions::set(all, kind, status, reason, message, generation, at);
            }
        }
    }

    /// Returns the zone's condition if some broker has no rack.
    fn assess_racks(&self) -> Option<Assessment> {
        let Some(rack) = &self.cluster.spec.rack else {
            let message = "the zones are unknown, because spec.rack is not set";
            return Some((None, ConditionDetail::new("RackNotConfigured", message)));
        };

        let without_rack = &self.observations.health.placement.without_rack;
        let message = self.snapshot.pods.values().find_map(|pod| {
            let cause = if pod.rack.as_deref() == Some("") {
                let key = pod.topology_key.as_ref().unwrap_or(&rack.topology_key);
                format!("its node {} lacked the label {key}", pod.node.as_ref()?)
            } else if pod.is_ready && without_rack.contains(&pod.id) {
                "it started before its pod had one, and has yet to restart".to_owned()
            } else {
                return None;
            };
            Some(format!("broker {} has no rack, because {cause}", pod.id))
        })?;
        Some((Some(false), ConditionDetail::new("RackMissing", message)))
    }

    fn assess_loss(&self, domain: Domain, loss: Option<&DomainLoss>) -> Assessment {
        let Some(loss) = loss else {
            let message = "the brokers have not reported where the replicas and voters are";
            return (None, ConditionDetail::new(NOT_REPORTED, message));
        };
        if let Some(risk) = &loss.example {
            return (Some(false), self.risk_detail(domain, risk));
        }

        if !self.pod_states.unavailable.is_empty() || self.observations.health.problem().is_some() {
            let message = "some brokers or replicas are unavailable already";
            return (None, ConditionDetail::new("Degraded", message));
        }

        let message = format!(
            "all partitions and the metadata quorum stay writable without any one {}",
            domain.noun()
        );
        (Some(true), ConditionDetail::new("ReplicasSpread", message))
    }

    fn risk_detail(&self, domain: Domain, risk: &PartitionAtRisk) -> ConditionDetail {
        let PartitionAtRisk {
            topic,
            partition,
            lost,
            replicas,
            required,
        } = risk;
        let needs = format!("{topic}-{partition} needs {required} of its {replicas} replica(s)");
        if replicas <= required {
            return ConditionDetail::new("TooFewReplicas", needs);
        }

        let pod = self
            .snapshot
            .pods
            .values()
            .find(|pod| lost.contains(&pod.id));
        let name = pod.and_then(|pod| domain.of(pod)).unwrap_or("(unknown)");
        let brokers = format_brokers(lost);
        let message = format!("{needs}, but {brokers} share the {} {name}", domain.noun());
        ConditionDetail::new("ReplicasColocated", message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_are_listed_only_if_every_scheduled_pod_has_one() {
        let mut snapshot = ClusterSnapshot::default();
        let mut add = |id: i32, node: Option<&str>, rack: Option<&str>| {
            let pod = ObservedPod {
                id,
                node: node.map(str::to_owned),
                rack: rack.map(str::to_owned),
                ..ObservedPod::default()
            };
            snapshot.pods.insert(id.to_string(), pod);
            query(&snapshot)
        };
        assert_eq!(add(0, None, None), "");
        assert_eq!(add(1, Some("x"), Some("a")), "hosts=1&zones=1");
        assert_eq!(add(2, Some("y"), Some("a")), "hosts=1;2&zones=1,2");
        assert_eq!(add(3, Some("x"), Some("")), "hosts=1,3;2");
    }
}
