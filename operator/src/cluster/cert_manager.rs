//! Asks cert-manager for the certificates of the listeners that name an issuer.
//!
//! The operator only keeps the names in each Certificate current. cert-manager issues and renews
//! it, and `keystores.rs` reads the resulting Secret like one of the user's.

use super::Error;
use super::changes::ClusterState;
use super::context::ClusterReconciler;
use crate::api::conditions::{Condition, READY};
use crate::api::listener::{Listener, ListenerType};
use crate::apply::{DesiredObjects, Owner, Pruning};
use crate::objects::{Kind, Manifest, issued_certificate, names};
use kube::api::Api;
use kube::core::Object;
use millrace_client::address::Address;
use serde::Deserialize;
use std::collections::BTreeSet;

/// The fields of a Certificate that the operator reads.
type CertificateObject = Object<CertificateSpec, CertificateStatus>;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct CertificateSpec {
    dns_names: BTreeSet<String>,
    ip_addresses: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct CertificateStatus {
    #[serde(default)]
    conditions: Vec<Condition>,
}

impl ClusterReconciler {
    /// Applies and prunes the Certificates. Describes the first that has not been issued yet.
    pub async fn request_certificates(
        &self,
        state: &ClusterState<'_>,
    ) -> Result<Option<String>, Error> {
        let mut listeners = Vec::from_iter(&state.plan.cluster.spec.listeners);
        listeners.retain(|listener| listener.configuration.issuer_ref.is_some());

        match self.sync_certificates(state, &listeners).await {
            // An outage of cert-manager's webhook must not keep a recreated pod from starting.
            Err(Error::Api(error)) if !listeners.is_empty() => {
                Ok(Some(format!("waiting for cert-manager: {error}")))
            }
            result => result,
        }
    }

    async fn sync_certificates(
        &self,
        state: &ClusterState<'_>,
        listeners: &[&Listener],
    ) -> Result<Option<String>, Error> {
        let plan = state.plan;
        let owner = Owner::new(plan.cluster, names::labels(&plan.name()));
        let resource = Kind::Certificate.resource();
        let api = Api::namespaced_with(self.client.clone(), &owner.namespace, &resource);

        // Issuers limit their rate. A request therefore waits for all load balancers, and names
        // are not dropped one by one during a rolling restart.
        let mut manifests = Vec::new();
        let mut kept = Vec::new();
        for listener in listeners {
            let name = names::issued_certificate(&plan.name(), &listener.name);
            let is_load_balancer = listener.kind == ListenerType::LoadBalancer;
            if is_load_balancer && state.addresses.pending_service.is_some() {
                kept.push((Kind::Certificate, name));
                continue;
            }

            let mut hosts = needed_hosts(state, listener);
            if !state.pod_states.is_rolled_out() {
                let issued = issued_hosts(&api, &name).await?;
                if issued.is_superset(&hosts) {
                    hosts = issued;
                }
            }
            manifests.push(issued_certificate::build(plan, listener, &hosts));
        }

        let desired = DesiredObjects {
            kinds: &[Kind::Certificate],
            manifests: &manifests,
            pruning: Pruning::AllExcept(&kept),
            watched: None,
        };
        self.applier.sync(&owner, &desired).await?;

        for Manifest { name, .. } in &manifests {
            if let Some(cause) = pending_cause(&api.get(name).await?) {
                return Ok(Some(format!("waiting for Certificate {name}: {cause}")));
            }
        }
        Ok(None)
    }
}

/// Returns no hosts unless the Certificate is ready, so that a refused name can be taken back.
async fn issued_hosts(api: &Api<CertificateObject>, name: &str) -> Result<BTreeSet<String>, Error> {
    match api.get(name).await {
        Ok(certificate) if pending_cause(&certificate).is_none() => {
            Ok(&certificate.spec.dns_names | &certificate.spec.ip_addresses)
        }
        Ok(_) => Ok(BTreeSet::new()),
        // The applier reports a missing CRD or permission.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(BTreeSet::new()),
        Err(error) => Err(error.into()),
    }
}

fn needed_hosts(state: &ClusterState<'_>, listener: &Listener) -> BTreeSet<String> {
    let plan = state.plan;
    let mut hosts = state
        .addresses
        .certificate_hosts(plan, listener, state.snapshot);

    // The status keeps the address of a pod that is being recreated, so a restart reissues nothing.
    let before = plan.cluster.listener_status(&listener.name);
    for broker in state.addresses.status(plan, listener, before).brokers {
        hosts.extend(Address::parse(&broker.address).map(|address| address.host));
    }

    // A public CA refuses the names of a Service, which the clients of these listeners do not use.
    if matches!(
        listener.kind,
        ListenerType::LoadBalancer | ListenerType::TlsRoute
    ) {
        let service = names::listener_service(&plan.name(), &listener.name);
        return &hosts - &names::service_hosts(&service, &plan.namespace());
    }
    hosts
}

/// Returns `None` if cert-manager has confirmed that the Secret matches the current spec.
fn pending_cause(certificate: &CertificateObject) -> Option<String> {
    let generation = certificate.metadata.generation;
    let ready = certificate
        .status
        .iter()
        .flat_map(|status| &status.conditions)
        .find(|condition| condition.type_ == READY && condition.observed_generation == generation);
    match ready {
        Some(ready) if ready.status == "True" => None,
        Some(ready) => Some(format!(
            "{}; its CertificateRequest has the issuer's response",
            ready.message
        )),
        None => Some("cert-manager has not processed it yet".to_owned()),
    }
}
