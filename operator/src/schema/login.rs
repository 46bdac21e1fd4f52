//! Finds a pod of a cluster's schema registry, and the operator's credentials for it.
//!
//! The gateway passes each caller's password to the brokers, so the operator needs a KafkaUser.
//! That user is an administrator, and is therefore created only for a cluster's first KafkaSchema.

use crate::api::conditions::{self, READY};
use crate::api::gateway::GatewayStatus;
use crate::api::listener::{AuthenticationType, Listener};
use crate::api::workload::WorkloadTemplate;
use crate::api::{KafkaCluster, KafkaUser};
use crate::apply::{Applier, DesiredObjects, Pruning};
use crate::connect::rest::password_in;
use crate::dependent::Outcome;
use crate::gateway::{self, REGISTRY_PORT};
use crate::http::{Endpoint, basic_authorization};
use crate::object_key::ObjectKey;
use crate::objects::names::SCHEMA_OPERATOR_USER;
use crate::objects::{Kind, Manifest};
use crate::workload::{Interruption, Workload, WorkloadContext};
use kube::Api;
use millrace_tls::{ClientTlsSettings, StoreSource, TrustStoreSettings};
use rustls::ClientConfig;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The registry retries a change for 20 seconds while its writer fails over.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(25);

/// Returns the name, the labels and the owner of the operator's KafkaUser.
pub fn login_workload(cluster: &KafkaCluster) -> Workload {
    let template = WorkloadTemplate {
        object_metadata: cluster.spec.object_metadata.clone(),
        ..WorkloadTemplate::default()
    };
    Workload::new(cluster, "schema-operator", &template)
}

/// Returns the endpoint of a ready pod, with the operator's credentials if it needs any.
pub async fn endpoint(
    context: &WorkloadContext,
    applier: &Applier,
    cluster: &KafkaCluster,
) -> Result<Endpoint, Interruption> {
    let key = ObjectKey::of(cluster);
    let listener = usable_listener(cluster)?;
    let not_ready = || {
        let message = format!("the gateway of {key} has no ready pod; see its status.gateway");
        Outcome::waiting("RegistryNotReady", message)
    };
    let status = cluster
        .gateway_status()
        .filter(|status| status.ready_replicas > 0)
        .ok_or_else(not_ready)?;
    let url = status.schema_registry_url.as_ref().ok_or_else(not_ready)?;

    // Any pod will do, because the replicas forward changes to their writer.
    let gateway = gateway::workload_of(cluster);
    let pods = context.pods(&gateway).await?;
    let address = pods
        .iter()
        .find_map(|pod| pod.address)
        .ok_or_else(not_ready)?;

    let mut endpoint = Endpoint::new(SocketAddr::new(address, REGISTRY_PORT));
    endpoint.timeout = REQUEST_TIMEOUT;
    if url.starts_with("https:") {
        let host = format!("{}.{}.svc", gateway.name(), key.namespace);
        endpoint.tls = Some((tls_config(status)?, host));
    }
    if listener.authentication.is_some() {
        let password = password(context, applier, cluster, listener).await?;
        endpoint.authorization = Some(basic_authorization(SCHEMA_OPERATOR_USER, &password));
    }
    Ok(endpoint)
}

/// Returns the listener that checks the registry's callers, if the operator can log in to it.
fn usable_listener(cluster: &KafkaCluster) -> Result<&Listener, Outcome> {
    let key = ObjectKey::of(cluster);
    let spec = &cluster.spec;
    let Some(listener) = spec.registry_listener().and(spec.caller_listener()) else {
        let message = format!(
            "KafkaCluster {key} has no schema registry; set its spec.gateway.schemaRegistry"
        );
        return Err(Outcome::rejected("NoRegistry", message));
    };

    if listener.authentication_type() == Some(AuthenticationType::OAuth) {
        let message = format!(
            "the gateway of {key} accepts only OAuth tokens, which the operator cannot obtain; \
             let it use a listener with passwords, or register the schema with millracectl"
        );
        return Err(Outcome::rejected("NoLogin", message));
    }
    Ok(listener)
}

fn tls_config(status: &GatewayStatus) -> Result<Arc<ClientConfig>, Outcome> {
    let settings = ClientTlsSettings {
        truststore: Some(TrustStoreSettings {
            source: StoreSource::Text(status.certificates.concat()),
            password: None,
        }),
        ..ClientTlsSettings::default()
    };
    millrace_tls::client_config(&settings).map_err(|error| {
        let message = format!("cannot use the cluster's status.gateway.certificates: {error}");
        Outcome::waiting("RegistryNotReady", message)
    })
}

/// Applies the operator's KafkaUser, and returns its password once the brokers know it.
async fn password(
    context: &WorkloadContext,
    applier: &Applier,
    cluster: &KafkaCluster,
    listener: &Listener,
) -> Result<String, Interruption> {
    let workload = login_workload(cluster);
    if !cluster.spec.paused && cluster.metadata.deletion_timestamp.is_none() {
        let desired = DesiredObjects {
            kinds: &[Kind::KafkaUser],
            manifests: &[user_manifest(&workload, cluster, listener)],
            pruning: Pruning::Disabled,
            watched: None,
        };
        applier.sync(&workload.owner, &desired).await?;
    }

    let name = workload.name();
    let namespace = &workload.key.namespace;
    let not_ready = || {
        let message = format!("the operator's KafkaUser {namespace}/{name} is not ready");
        Outcome::waiting("NoUser", message)
    };
    let users: Api<KafkaUser> = Api::namespaced(context.client().clone(), namespace);
    let status = users.get_opt(&name).await?.and_then(|user| user.status);
    if !status.is_some_and(|status| conditions::is_true(&status.conditions, READY)) {
        return Err(not_ready().into());
    }

    let secret = workload.secrets(context.client()).read(&name).await?;
    let password = secret.as_ref().and_then(password_in);
    Ok(password.ok_or_else(not_ready)?)
}

/// The registry requires Alter on the cluster for a subject that has no existing topic.
fn user_manifest(workload: &Workload, cluster: &KafkaCluster, listener: &Listener) -> Manifest {
    let mut spec = json!({
        "clusterRef": { "name": workload.key.name },
        "userName": SCHEMA_OPERATOR_USER,
        "authentication": { "type": listener.authentication_type() },
        "listener": listener.name,
    });
    if cluster.spec.authorization.is_some() {
        spec["authorization"] = json!({ "acls": [
            { "resource": { "type": "cluster" }, "operations": ["Alter", "Describe"] },
        ]});
    }
    workload.kafka_user(spec)
}
