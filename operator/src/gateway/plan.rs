//! What follows from a cluster's spec for its gateway: the listeners, names and addresses.

use crate::api::KafkaCluster;
use crate::api::gateway::Gateway;
use crate::api::listener::{AuthenticationType, Listener, ListenerStatus};
use crate::dependent::Outcome;
use crate::settings::UserIds;
use crate::workload::Workload;
use std::collections::BTreeMap;

pub const REST_PORT: u16 = 8082;
pub const REGISTRY_PORT: u16 = 8081;
/// Serves metrics and probes over plain HTTP.
pub const METRICS_PORT: u16 = 9644;
pub const COMPONENT: &str = "gateway";

pub struct GatewayPlan<'a> {
    pub cluster: &'a KafkaCluster,
    pub spec: &'a Gateway,
    pub workload: Workload,
    pub operator_namespace: &'a str,
    /// The listener for requests on behalf of callers.
    pub caller: AddressedListener<'a>,
    /// The listener for the registry's topic. `None` if the registry is off.
    pub registry: Option<AddressedListener<'a>>,
}

/// A listener that clients can connect to.
pub struct AddressedListener<'a> {
    pub spec: &'a Listener,
    pub bootstrap_servers: &'a str,
    /// Empty without TLS, or if a public CA signed the listener's certificate.
    pub certificates: &'a [String],
}

pub fn workload_of(cluster: &KafkaCluster) -> Workload {
    let template = cluster.spec.gateway.as_ref().map(|it| it.template.clone());
    let mut template = template.unwrap_or_default();

    // The gateway's own entries come last, so they take precedence over the cluster's.
    let common = cluster.spec.object_metadata.0.clone();
    template.object_metadata.0.splice(..0, common);
    Workload::new(cluster, COMPONENT, &template)
}

/// Returns the labels that select the gateway's pods in the namespace of the named cluster.
pub fn pod_labels(cluster: &str) -> BTreeMap<String, String> {
    Workload::labels_of(cluster, COMPONENT)
}

/// Returns the name of the Secret that the pods mount. The KafkaUser's Secret has the plain name.
pub fn secret_name(workload: &Workload) -> String {
    format!("{}-files", workload.name())
}

impl<'a> GatewayPlan<'a> {
    pub fn new(
        cluster: &'a KafkaCluster,
        spec: &'a Gateway,
        user_ids: UserIds,
        operator_namespace: &'a str,
    ) -> Result<GatewayPlan<'a>, Outcome> {
        // The schema's rules reject such a spec with a more specific message.
        let addressed = |listener: Option<&'a Listener>| {
            let message = "spec.listeners has no listener that the gateway can use";
            let listener = listener.ok_or_else(|| Outcome::rejected("NoListener", message))?;
            AddressedListener::new(listener, cluster.listener_status(&listener.name))
        };
        let registry = spec
            .schema_registry
            .then(|| addressed(cluster.spec.registry_listener()));
        Ok(GatewayPlan {
            cluster,
            spec,
            workload: workload_of(cluster).with_user_ids(user_ids),
            operator_namespace,
            caller: addressed(cluster.spec.caller_listener())?,
            registry: registry.transpose()?,
        })
    }

    /// HTTP Basic reveals the password that SCRAM hides, so a listener with authentication implies
    /// HTTPS even if it has no TLS.
    pub fn uses_tls(&self) -> bool {
        let listener = self.caller.spec;
        (self.spec.tls).unwrap_or(listener.tls || listener.authentication.is_some())
    }

    /// Returns how the registry's KafkaUser authenticates, or `None` if it needs no user.
    pub fn registry_authentication(&self) -> Option<AuthenticationType> {
        self.registry.as_ref()?.spec.authentication_type()
    }

    /// A node pool named `gateway` has a ConfigMap with the plain name.
    pub fn config_map(&self) -> String {
        format!("{}-config", self.workload.name())
    }

    /// Returns the name of the headless Service through which the replicas find each other.
    pub fn peers_service(&self) -> String {
        format!("{}-peers", self.workload.name())
    }

    pub fn scheme(&self) -> &'static str {
        if self.uses_tls() { "https" } else { "http" }
    }

    pub fn url(&self, service: &str, port: u16) -> String {
        let namespace = &self.workload.key.namespace;
        format!("{}://{service}.{namespace}.svc:{port}", self.scheme())
    }
}

impl<'a> AddressedListener<'a> {
    fn new(
        spec: &'a Listener,
        status: Option<&'a ListenerStatus>,
    ) -> Result<AddressedListener<'a>, Outcome> {
        let status = status.filter(|it| !(spec.uses_cluster_ca() && it.certificates.is_empty()));
        let addressed = status.and_then(|status| {
            Some(AddressedListener {
                spec,
                bootstrap_servers: status.bootstrap_servers.as_deref()?,
                certificates: &status.certificates,
            })
        });
        addressed.ok_or_else(|| {
            let message = format!("listener {} has no address or certificate yet", spec.name);
            Outcome::waiting("NoAddress", message)
        })
    }
}
