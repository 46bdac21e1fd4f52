//! Asks cert-manager for the certificates of the listeners that name an issuer.
//!
//! The operator only keeps the names in each Certificate current. cert-manager issues and renews
//! it, and `keystores.rs` reads the resulting Secret like one of the user's.

use super::Error;
use super::changes::ClusterState;
use super::context::ClusterReconciler;
use crate::api::conditions::{Condition, READY};
use crate::api::listener::Listener;
use crate::apply::{DesiredObjects, Owner, Pruning};
use crate::objects::{Kind, Manifest, issued_certificate, names};
use kube::api::Api;
use kube::core::Object;
use millrace_client::address::Address;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The fields of a Certificate that the operator reads.
type CertificateObject = Object<IgnoredAny, CertificateStatus>;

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
        let plan = state.plan;
        let manifests: Vec<_> = plan
            .cluster
            .spec
            .listeners
            .iter()
            .filter(|listener| listener.configuration.issuer_ref.is_some())
            .map(|listener| manifest(state, listener))
            .collect();
        let owner = Owner::new(plan.cluster, names::labels(&plan.name()));
        let desired = DesiredObjects {
            kinds: &[Kind::Certificate],
            manifests: &manifests,
            pruning: Pruning::AllExcept(&[]),
            watched: None,
        };
        self.certificate_applier.sync(&owner, &desired).await?;

        let resource = Kind::Certificate.resource();
        let api = Api::namespaced_with(self.client.clone(), &owner.namespace, &resource);
        for Manifest { name, .. } in &manifests {
            if let Some(cause) = pending_cause(api.get_opt(name).await?) {
                return Ok(Some(format!("waiting for Certificate {name}: {cause}")));
            }
        }
        Ok(None)
    }
}

fn manifest(state: &ClusterState<'_>, listener: &Listener) -> Manifest {
    let plan = state.plan;
    let mut hosts = state
        .addresses
        .certificate_hosts(plan, listener, state.snapshot);

    // The status keeps the address of a pod that is being recreated, so a restart reissues nothing.
    let before = plan.cluster.listener_status(&listener.name);
    for broker in state.addresses.status(plan, listener, before).brokers {
        hosts.extend(Address::parse(&broker.address).map(|address| address.host));
    }
    issued_certificate::build(plan, listener, hosts)
}

/// Returns `None` if cert-manager has confirmed that the Secret matches the current spec.
fn pending_cause(certificate: Option<CertificateObject>) -> Option<String> {
    let ready = certificate.and_then(|certificate| {
        let generation = certificate.metadata.generation;
        certificate
            .status?
            .conditions
            .into_iter()
            .find(|condition| {
                condition.type_ == READY && condition.observed_generation == generation
            })
    });
    match ready {
        Some(ready) if ready.status == "True" => None,
        Some(ready) => Some(format!(
            "{}; its CertificateRequest has the issuer's response",
            ready.message
        )),
        None => Some("cert-manager has not processed it yet".to_owned()),
    }
}
