//! The objects that publish the console and the REST API through the Kubernetes Gateway API.

use super::plan::{GatewayPlan, REST_PORT};
use crate::objects::{Kind, Manifest};
use crate::pki::{Certificate, TRUSTED_KEY};
use serde_json::json;

/// `trusted` holds the CAs of the pods' certificate.
pub fn build(plan: &GatewayPlan<'_>, trusted: &[Certificate]) -> Vec<Manifest> {
    let Some(route) = &plan.spec.http_route else {
        return Vec::new();
    };
    let workload = &plan.workload;
    let fields = json!({ "spec": {
        "parentRefs": route.parent_refs,
        "hostnames": route.hostnames,
        "rules": [{ "backendRefs": [{ "name": workload.name(), "port": REST_PORT }] }],
    }});

    let mut all = vec![workload.manifest(Kind::HttpRoute, workload.name(), fields)];
    if plan.uses_tls() {
        all.extend(backend_tls(plan, trusted));
    }
    all
}

/// Returns the policy that makes a Gateway connect to the pods with HTTPS, and the ConfigMap with
/// the CAs against which it verifies them.
fn backend_tls(plan: &GatewayPlan<'_>, trusted: &[Certificate]) -> [Manifest; 2] {
    let workload = &plan.workload;
    let service = workload.name();
    let config_map = format!("{service}-ca");
    let certificates = json!({ "data": { TRUSTED_KEY: Certificate::to_pem(trusted) } });
    let policy = json!({ "spec": {
        "targetRefs": [{ "group": "", "kind": "Service", "name": service }],
        "validation": {
            "hostname": format!("{service}.{}.svc", workload.key.namespace),
            "caCertificateRefs": [{ "group": "", "kind": "ConfigMap", "name": config_map }],
        },
    }});
    [
        workload.manifest(Kind::ConfigMap, config_map, certificates),
        workload.manifest(Kind::BackendTlsPolicy, service, policy),
    ]
}
