//! The Services: a headless one that gives each broker a DNS name, a bootstrap one for clients in
//! the Kubernetes cluster, and for each other listener a bootstrap Service and one per broker.

use super::{ClusterPlan, Kind, Manifest, names};
use crate::api::listener::{Listener, ListenerType, ServiceConfiguration};
use crate::api::template::Metadata;
use serde_json::{Value, json};

/// Kubernetes sets this label on each pod of a StatefulSet.
pub const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

pub fn build(plan: &ClusterPlan<'_>) -> Vec<Manifest> {
    [vec![headless(plan), bootstrap(plan)], for_listeners(plan)].concat()
}

/// Returns the Services of the listeners that have their own.
pub fn for_listeners(plan: &ClusterPlan<'_>) -> Vec<Manifest> {
    let listeners = plan.cluster.spec.listeners.iter();
    listeners
        .filter(|listener| listener.kind != ListenerType::Internal)
        .flat_map(|listener| listener_services(plan, listener))
        .collect()
}

/// Publishes the brokers' addresses before they are ready, because they must reach each other to
/// become ready.
fn headless(plan: &ClusterPlan<'_>) -> Manifest {
    let name = plan.name();
    let mut ports = internal_ports(plan);
    ports.push(port("peers", names::PEER_PORT));
    ports.push(port("admin", i32::from(names::ADMIN_PORT)));
    let fields = json!({ "spec": {
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": names::selector(&name),
        "ports": ports,
    }});
    plan.manifest(Kind::Service, names::headless_service(&name), fields)
}

fn bootstrap(plan: &ClusterPlan<'_>) -> Manifest {
    let name = plan.name();
    let mut ports = internal_ports(plan);
    // A named target port leaves out the pods that lack it, which are the dedicated controllers.
    if plan.pools.iter().any(|pool| !pool.spec.is_broker()) {
        ports
            .iter_mut()
            .for_each(|port| port["targetPort"] = port["name"].clone());
    }
    let fields = json!({ "spec": {
        "type": "ClusterIP",
        "selector": names::selector(&name),
        "ports": ports,
    }});
    plan.manifest(Kind::Service, names::bootstrap_service(&name), fields)
}

/// Returns the pod label that a listener's own Services select. It names the port and its security,
/// so that during a rolling restart no Service exposes a broker that still serves that port without
/// authentication.
pub fn listener_label(listener: &Listener) -> Option<(String, String)> {
    let method = json!(listener.authentication_type());
    let method = method.as_str().unwrap_or("anonymous");
    let value = format!(
        "{}.{}.{method}",
        listener.port,
        listener.security_protocol()
    );
    let key = format!("millrace.dev/listener-{}", listener.name);
    (listener.kind != ListenerType::Internal).then_some((key, value))
}

pub fn listener_services(plan: &ClusterPlan<'_>, listener: &Listener) -> Vec<Manifest> {
    let cluster = plan.name();
    let options = listener.configuration.bootstrap.as_ref();
    let options = options.map(|bootstrap| &bootstrap.service);
    let fields = service_fields(plan, listener, options, listener.bootstrap_metadata());
    let name = names::listener_service(&cluster, &listener.name);
    let mut all = vec![plan.manifest(Kind::Service, name, fields)];
    for (id, pod) in plan.brokers() {
        let options = listener.broker(id).map(|broker| &broker.service);
        let metadata = listener.broker_metadata(id, &pod);
        let mut fields = service_fields(plan, listener, options, metadata);
        fields["spec"]["selector"][POD_NAME_LABEL] = json!(pod);
        // A broker may lead partitions before its pod is ready, and while it shuts down.
        fields["spec"]["publishNotReadyAddresses"] = json!(true);
        let name = names::broker_service(&cluster, &listener.name, id);
        all.push(plan.manifest(Kind::Service, name, fields));
    }
    all
}

fn service_fields(
    plan: &ClusterPlan<'_>,
    listener: &Listener,
    options: Option<&ServiceConfiguration>,
    mut metadata: Metadata,
) -> Value {
    let configuration = &listener.configuration;
    let options = options.cloned().unwrap_or_default();
    metadata.labels.extend(names::labels(&plan.name()));

    let mut port = port(&listener.name, listener.port);
    if let Some(node_port) = options.node_port {
        port["nodePort"] = json!(node_port);
    }
    let mut selector = names::selector(&plan.name());
    selector.extend(listener_label(listener));
    let mut spec = json!({
        "type": match listener.kind {
            ListenerType::NodePort => "NodePort",
            ListenerType::LoadBalancer => "LoadBalancer",
            ListenerType::ClusterIp | ListenerType::TlsRoute | ListenerType::Internal => "ClusterIP",
        },
        "selector": selector,
        "ports": [port],
    });

    let ranges = Some(&configuration.load_balancer_source_ranges).filter(|it| !it.is_empty());
    for (name, value) in [
        (
            "externalTrafficPolicy",
            json!(configuration.external_traffic_policy),
        ),
        ("loadBalancerClass", json!(configuration.class)),
        ("loadBalancerIP", json!(options.load_balancer_ip)),
        ("loadBalancerSourceRanges", json!(ranges)),
    ] {
        if !value.is_null() {
            spec[name] = value;
        }
    }
    json!({ "metadata": metadata, "spec": spec })
}

fn internal_ports(plan: &ClusterPlan<'_>) -> Vec<Value> {
    plan.cluster
        .spec
        .listeners
        .iter()
        .filter(|listener| listener.kind == ListenerType::Internal)
        .map(|listener| port(&listener.name, listener.port))
        .chain([port("operator", i32::from(names::OPERATOR_PORT))])
        .collect()
}

fn port(name: &str, number: i32) -> Value {
    json!({ "name": name, "port": number, "targetPort": number, "protocol": "TCP" })
}
