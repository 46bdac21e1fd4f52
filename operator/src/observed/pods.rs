//! Summaries of the broker pods.

use super::objects::label;
use crate::objects::{
    ADDRESS_ANNOTATION_PREFIX, BROKER_CONTAINER, CANARY_ANNOTATION, CANARY_FINALIZER,
    FORMAT_CONTAINER, INSPECT_CONTAINER, RACK_ANNOTATION, REQUIRED_SPREAD_ANNOTATION,
    REVISION_ANNOTATION, SECRETS_ANNOTATION, SETTINGS_ANNOTATION, TLS_MODE_ANNOTATION,
    TOPOLOGY_KEY_ANNOTATION, TlsMode, names,
};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, PodCondition};
use kube::ResourceExt as _;
use kube::core::ObjectMeta;
use millrace_client::properties::Properties;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The label with which a StatefulSet records the template of a pod.
pub const CONTROLLER_REVISION_LABEL: &str = "controller-revision-hash";

/// The maximum length of a container message that is quoted in the status.
const MAX_MESSAGE_CHARS: usize = 300;

/// The fields of a Pod that the operator reads.
#[derive(Clone, Debug, Deserialize, kube::Resource)]
#[resource(inherit = k8s_openapi::api::core::v1::Pod)]
pub struct Pod {
    pub metadata: ObjectMeta,
    #[serde(default)]
    pub spec: PodSpec,
    #[serde(default)]
    pub status: PodStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodSpec {
    node_name: Option<String>,
    #[serde(default)]
    init_containers: Vec<InitContainer>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct InitContainer {
    #[serde(default)]
    args: Vec<String>,
}

/// The content of a broker's volume, according to its pod's init containers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeContent {
    Unformatted,
    /// The volume is formatted with this cluster ID.
    Cluster(String),
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodStatus {
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    #[serde(default)]
    conditions: Vec<PodCondition>,
    #[serde(default)]
    init_container_statuses: Vec<ContainerStatus>,
    #[serde(default)]
    container_statuses: Vec<ContainerStatus>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedPod {
    pub uid: String,
    pub pool: String,
    /// The broker ID, which is the pod's ordinal.
    pub id: i32,
    /// The revision with which the pod was created.
    pub revision: String,
    /// The settings file with which the broker starts.
    pub settings: String,
    /// `None` until an init container has read the volume.
    pub volume: Option<VolumeContent>,
    pub node: Option<String>,
    /// The rack annotation. Empty if the node has no topology label.
    pub rack: Option<String>,
    /// The node label that has the rack. `None` if the pod was created without `spec.rack`.
    pub topology_key: Option<String>,
    /// Whether the pod has the operator's hard constraint on racks.
    pub requires_spread: bool,
    pub is_unschedulable: bool,
    /// The assigned `host:port` for each listener name.
    pub addresses: BTreeMap<String, String>,
    pub secrets_version: Option<String>,
    pub inter_broker_tls: TlsMode,
    pub ip: Option<String>,
    pub is_ready: bool,
    /// Whether the broker container is running.
    pub is_running: bool,
    /// The broker was ready when its node stopped reporting, so it may still be serving.
    pub is_node_lost: bool,
    pub is_terminating: bool,
    /// Whether the pod is deleted and its containers have stopped. Only a finalizer keeps it.
    pub has_stopped: bool,
    /// The node revision that this pod tries, or that its successor will.
    pub canary_revision: Option<String>,
    pub has_canary_finalizer: bool,
    pub has_controller_revision: bool,
    /// Why the pod does not start, as reported by Kubernetes and the broker.
    pub startup_problem: Option<String>,
    /// How a container of this pod has last exited, even if it is running again.
    pub last_crash: Option<String>,
}

impl ObservedPod {
    pub fn may_serve(&self) -> bool {
        self.is_ready || self.is_node_lost
    }

    /// Returns whether the broker's settings have a listener of this name.
    pub fn serves(&self, listener: &str) -> bool {
        let prefix = format!("{}://", listener.to_uppercase());
        let settings = Properties::parse(&self.settings);
        let mut listeners = settings.get("listeners").unwrap_or_default().split(',');
        listeners.any(|entry| entry.starts_with(&prefix))
    }
}

impl From<Pod> for ObservedPod {
    fn from(pod: Pod) -> ObservedPod {
        let name = pod.name_any();
        let ordinal = name.rsplit_once('-').and_then(|(_, id)| id.parse().ok());

        let has_condition = |kind: &str| {
            pod.status
                .conditions
                .iter()
                .any(|condition| condition.type_ == kind && condition.status == "True")
        };
        let is_terminating = pod.metadata.deletion_timestamp.is_some();
        let broker = broker(&pod.status);
        let addresses = pod.annotations().iter().filter_map(|(key, address)| {
            let listener = key.strip_prefix(ADDRESS_ANNOTATION_PREFIX)?;
            Some((listener.to_owned(), address.clone()))
        });
        let tls_mode = pod.annotations().get(TLS_MODE_ANNOTATION);

        ObservedPod {
            addresses: addresses.collect(),
            settings: pod
                .annotations()
                .get(SETTINGS_ANNOTATION)
                .cloned()
                .unwrap_or_default(),
            volume: volume_content(&pod),
            secrets_version: pod.annotations().get(SECRETS_ANNOTATION).cloned(),
            inter_broker_tls: tls_mode
                .and_then(|name| TlsMode::from_name(name))
                .unwrap_or_default(),
            pool: label(&pod, names::NODE_POOL_LABEL),
            id: ordinal.unwrap_or(-1),
            revision: pod
                .annotations()
                .get(REVISION_ANNOTATION)
                .cloned()
                .unwrap_or_default(),
            rack: pod.annotations().get(RACK_ANNOTATION).cloned(),
            topology_key: pod.annotations().get(TOPOLOGY_KEY_ANNOTATION).cloned(),
            requires_spread: pod.annotations().contains_key(REQUIRED_SPREAD_ANNOTATION),
            is_unschedulable: scheduling_failure(&pod.status).is_some(),
            is_ready: has_condition("Ready") && !is_terminating,
            is_running: broker.is_some_and(is_running),
            // The kubelet last reported the container as ready, but the node controller has since
            // marked the pod as not ready.
            is_node_lost: broker.is_some_and(|broker| broker.ready)
                && !has_condition("Ready")
                && !is_terminating,
            is_terminating,
            // The kubelet confirms the end of a pod by deleting it without a grace period.
            has_stopped: pod.metadata.deletion_grace_period_seconds == Some(0),
            has_controller_revision: pod.labels().contains_key(CONTROLLER_REVISION_LABEL),
            canary_revision: pod.annotations().get(CANARY_ANNOTATION).cloned(),
            has_canary_finalizer: pod.finalizers().iter().any(|name| name == CANARY_FINALIZER),
            startup_problem: startup_problem(&pod.status).filter(|_| !is_terminating),
            last_crash: pod.status.container_statuses.iter().find_map(last_crash),
            uid: pod.metadata.uid.unwrap_or_default(),
            node: pod.spec.node_name,
            ip: pod.status.pod_ip,
        }
    }
}

/// Interprets the exit codes and the output of `kafka-storage.sh` in the init containers.
fn volume_content(pod: &Pod) -> Option<VolumeContent> {
    let exit_of = |name: &str| {
        last_exit(
            pod.status
                .init_container_statuses
                .iter()
                .find(|container| container.name == name)?,
        )
    };
    let Some(format) = exit_of(FORMAT_CONTAINER) else {
        let output = exit_of(INSPECT_CONTAINER)?.message.as_deref()?;
        let is_empty = output.contains("log does not exist") || output.contains("is not formatted");
        return is_empty.then_some(VolumeContent::Unformatted);
    };
    let id = if format.exit_code == 0 {
        let args = pod
            .spec
            .init_containers
            .iter()
            .flat_map(|container| &container.args);
        args.skip_while(|arg| *arg != "--cluster-id")
            .nth(1)?
            .as_str()
    } else {
        let (_, rest) = format
            .message
            .as_deref()?
            .split_once("belongs to cluster ")?;
        rest.split_whitespace().next()?
    };
    let is_valid = millrace_client::uuid::parse(id).is_ok();
    is_valid.then(|| VolumeContent::Cluster(id.to_owned()))
}

fn last_exit(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let mut states = container.state.iter().chain(&container.last_state);
    states.find_map(|state| state.terminated.as_ref())
}

fn broker(status: &PodStatus) -> Option<&ContainerStatus> {
    status
        .container_statuses
        .iter()
        .find(|container| container.name == BROKER_CONTAINER)
}

fn is_running(broker: &ContainerStatus) -> bool {
    let state = broker.state.as_ref();
    state.is_some_and(|state| state.running.is_some())
}

fn scheduling_failure(status: &PodStatus) -> Option<&PodCondition> {
    status.conditions.iter().find(|condition| {
        condition.type_ == "PodScheduled" && condition.reason.as_deref() == Some("Unschedulable")
    })
}

fn startup_problem(status: &PodStatus) -> Option<String> {
    if let Some(condition) = scheduling_failure(status) {
        return Some(format!(
            "cannot be scheduled: {}",
            condition.message.as_deref().unwrap_or("no reason given")
        ));
    }
    let containers = status
        .init_container_statuses
        .iter()
        .chain(&status.container_statuses);
    containers
        .filter(|container| !container.ready)
        .find_map(container_problem)
}

fn container_problem(container: &ContainerStatus) -> Option<String> {
    let state = container.state.as_ref()?;
    let failure = last_exit(container).filter(|exit| exit.exit_code != 0);
    let (reason, message) = match &state.waiting {
        Some(waiting) => (waiting.reason.as_deref()?, waiting.message.as_deref()),
        None => (
            state.terminated.as_ref().and(failure)?.reason.as_deref()?,
            None,
        ),
    };
    if matches!(reason, "ContainerCreating" | "PodInitializing") {
        return None;
    }
    // The last line of a killed process says nothing about the cause.
    let cause = failure.and_then(|exit| match exit.reason.as_deref() {
        Some("OOMKilled") => Some("it exceeded its memory limit"),
        _ => exit.message.as_deref(),
    });
    let message = cause.or(message).unwrap_or_default();
    Some(match last_line(message) {
        line if line.is_empty() => format!("{}: {reason}", container.name),
        line => format!("{}: {reason}: {line}", container.name),
    })
}

fn last_crash(container: &ContainerStatus) -> Option<String> {
    let name = &container.name;
    let Some(exit) = last_exit(container) else {
        // The kubelet forgets an exit when it removes the dead container.
        return (container.restart_count > 0).then(|| format!("container {name} has restarted"));
    };
    if exit.reason.as_deref() == Some("OOMKilled") {
        return Some(format!("container {name} exceeded its memory limit"));
    }

    let summary = format!("container {name} exited with code {}", exit.exit_code);
    Some(match &exit.message {
        Some(message) => format!("{summary}: {}", last_line(message)),
        None => summary,
    })
}

/// Returns the last non-empty line, which usually gives the cause.
fn last_line(message: &str) -> String {
    let last = message.lines().rev().find(|line| !line.trim().is_empty());
    last.unwrap_or_default()
        .trim()
        .chars()
        .take(MAX_MESSAGE_CHARS)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn check(status: serde_json::Value, expected: Option<&str>) {
        let pod = json!({ "metadata": { "name": "events-broker-2" }, "status": status });
        let pod: Pod = serde_json::from_value(pod).expect("a pod");
        let pod = ObservedPod::from(pod);
        assert_eq!((pod.id, pod.startup_problem.as_deref()), (2, expected));
    }

    fn container(state: serde_json::Value, last: serde_json::Value) -> serde_json::Value {
        json!({
            "name": "broker", "ready": false, "restartCount": 3, "image": "", "imageID": "",
            "state": state, "lastState": last,
        })
    }

    #[test]
    fn starting_pod_has_no_startup_problem() {
        let creating = json!({ "waiting": { "reason": "ContainerCreating" } });
        let status = json!({ "containerStatuses": [container(creating, json!({}))] });
        check(status, None);
    }

    #[test]
    fn broker_on_an_unreachable_node_may_still_serve() {
        let observe = |is_node_reporting: bool| {
            let mut broker = container(json!({ "running": {} }), json!({}));
            broker["ready"] = json!(!is_node_reporting);
            let condition = json!({ "type": "Ready", "status": "False" });
            let pod = json!({
                "metadata": { "name": "events-broker-2" },
                "status": { "conditions": [condition], "containerStatuses": [broker] },
            });
            ObservedPod::from(serde_json::from_value::<Pod>(pod).expect("a pod"))
        };
        let lost = observe(false);
        assert!(lost.is_node_lost && lost.may_serve() && !lost.is_ready);
        assert!(!observe(true).may_serve());
    }

    #[test]
    fn last_line_of_the_termination_message_is_reported() {
        let waiting =
            json!({ "waiting": { "reason": "CrashLoopBackOff", "message": "back-off 10s" } });
        let terminated = json!({ "terminated": { "exitCode": 1, "message": "one\nmillrace: no such setting\n" } });
        let status = json!({ "containerStatuses": [container(waiting, terminated)] });
        let expected = "broker: CrashLoopBackOff: millrace: no such setting";
        check(status, Some(expected));
    }

    #[test]
    fn unschedulable_pod_reports_the_cause() {
        let condition = json!({
            "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
            "message": "0/3 nodes are available",
        });
        let expected = "cannot be scheduled: 0/3 nodes are available";
        check(json!({ "conditions": [condition] }), Some(expected));
    }
}
