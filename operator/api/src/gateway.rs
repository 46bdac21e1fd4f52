//! The gateway of a KafkaCluster: the REST API, the web console and the schema registry.

use super::conditions::Condition;
use super::listener::{AuthenticationType, CERTIFICATE_NAME_PATTERN, Listener, ListenerType};
use super::route::HttpRoute;
use super::setting::{Settings, settings_schema};
use super::template::strip_nested_descriptions;
use super::user::ValueSource;
use super::workload::WorkloadTemplate;
use super::{KafkaCluster, KafkaClusterSpec, rules};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The REST API, the web console and the schema registry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Gateway {
    /// The number of pods. Defaults to 1.
    #[serde(default = "super::default_one")]
    #[schemars(range(min = 1, max = 100))]
    pub replicas: i32,
    /// Name of the listener that the gateway uses with each caller's credentials. It cannot have
    /// `tls` authentication. The default prefers `scram-sha-512`, then `plain`, `scram-sha-256`,
    /// `oauth` and no authentication, and among those an internal listener.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 15))]
    pub listener: Option<String>,
    /// Whether to serve HTTPS, with a certificate from the cluster CA. Defaults to true if the
    /// listener has TLS or authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,
    /// More host names or IP addresses for the certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 50),
        inner(length(max = 253), pattern(CERTIFICATE_NAME_PATTERN))
    )]
    pub alternative_names: Vec<String>,
    /// If set, the operator publishes the console and the REST API with an HTTPRoute of the
    /// Kubernetes Gateway API. If the pods serve HTTPS, it also creates a BackendTLSPolicy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_route: Option<HttpRoute>,
    /// If true, the gateway rejects every change, including produced records and new schemas.
    #[serde(default)]
    pub read_only: bool,
    /// Whether to serve the schema registry on port 8081. Defaults to true.
    #[serde(default = "super::default_true")]
    pub schema_registry: bool,
    /// Single sign-on for the console. It needs a listener with `oauth` authentication, whose
    /// issuer and trusted certificates it uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oidc: Option<Oidc>,
    /// The sources that may connect, as in the `from` field of a NetworkPolicy. Defaults to the
    /// listener's `networkPolicyPeers`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), transform = strip_nested_descriptions)]
    pub network_policy_peers: Vec<NetworkPolicyPeer>,
    /// More gateway settings, such as `schema.compatibility.level`. Settings that the operator
    /// manages are rejected. Boolean values must be quoted.
    #[serde(default, skip_serializing_if = "Settings::is_empty")]
    #[schemars(schema_with = "config")]
    pub config: Settings,
    /// Gateway image. Defaults to the one that matches the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Resources of each pod. Defaults to 50m of CPU, 64Mi, and a limit of 512Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = strip_nested_descriptions)]
    pub resources: Option<ResourceRequirements>,
    /// Customization of the pods.
    #[serde(default)]
    pub template: WorkloadTemplate,
}

/// The console's client at an OpenID Connect provider.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Oidc {
    /// The client's ID.
    #[schemars(length(min = 1, max = 255))]
    pub client_id: String,
    /// The client's secret. Omit it for a public client. The pods restart when it changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<ValueSource>,
    /// The scopes to request, separated by spaces. Defaults to `openid`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 500))]
    pub scope: Option<String>,
    /// The URL to which the provider sends the browser back. Defaults to `/api/oidc/callback` on
    /// the host of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 500), regex(pattern = "^https?://"))]
    pub redirect_url: Option<String>,
}

/// Addresses and readiness of the gateway.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayStatus {
    /// The gateway's own conditions, which do not affect the cluster's. `Ready` is always present.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The URL of the REST API and the console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Value for the clients' `schema.registry.url` setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_registry_url: Option<String>,
    /// The CAs that HTTPS clients must trust, in PEM format.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<String>,
    /// Number of ready pods.
    #[serde(default)]
    pub ready_replicas: i32,
}

impl KafkaClusterSpec {
    /// Returns the listener that the gateway uses on behalf of callers. The default is one with
    /// authentication if there is any, so that the gateway does not open a secured cluster.
    pub fn caller_listener(&self) -> Option<&Listener> {
        let gateway = self.gateway.as_ref()?;
        let methods: &[_] = match gateway.oidc {
            Some(_) => &[Some(AuthenticationType::OAuth)],
            None => &[
                Some(AuthenticationType::ScramSha512),
                Some(AuthenticationType::Plain),
                Some(AuthenticationType::ScramSha256),
                Some(AuthenticationType::OAuth),
                None,
            ],
        };
        self.preferred_listener(methods, gateway.listener.as_deref())
    }

    /// Returns the listener on which the registry reads and writes its topic as its own principal.
    pub fn registry_listener(&self) -> Option<&Listener> {
        let caller = self.caller_listener()?;
        if !self.gateway.as_ref()?.schema_registry {
            return None;
        }
        match caller.authentication_type() {
            Some(method) if method.uses_password() => Some(caller),
            None if self.authorization.is_none() => Some(caller),
            // The operator can issue passwords and certificates, but no tokens.
            _ => {
                let methods = [
                    AuthenticationType::ScramSha512,
                    AuthenticationType::Tls,
                    AuthenticationType::ScramSha256,
                    AuthenticationType::Plain,
                ];
                self.preferred_listener(&methods.map(Some), None)
                    .or_else(|| self.preferred_listener(&[None], None))
            }
        }
    }

    /// Returns a listener with the earliest of `methods`, and prefers an internal one.
    fn preferred_listener(
        &self,
        methods: &[Option<AuthenticationType>],
        name: Option<&str>,
    ) -> Option<&Listener> {
        methods.iter().find_map(|method| {
            self.listeners
                .iter()
                .filter(|it| it.authentication_type() == *method)
                .filter(|it| name.is_none_or(|name| name == it.name))
                .min_by_key(|it| it.kind != ListenerType::Internal)
        })
    }
}

impl KafkaCluster {
    pub fn gateway_status(&self) -> Option<&GatewayStatus> {
        self.status.as_ref()?.gateway.as_ref()
    }

    /// Returns the Java client settings for the schema registry. `login` is the client's SCRAM user
    /// and password. There are no settings if the registry would reject this client.
    pub fn registry_settings(&self, login: Option<(&str, &str)>) -> BTreeMap<String, String> {
        let status = self.gateway_status();
        let (Some(url), Some(listener)) = (
            status.and_then(|it| it.schema_registry_url.clone()),
            self.spec.caller_listener(),
        ) else {
            return BTreeMap::new();
        };
        let mut settings = vec![("url", url)];
        match (listener.authentication_type(), login) {
            (None, _) => {}
            (Some(method), Some((user, password))) if method.uses_password() => settings.extend([
                ("basic.auth.credentials.source", "USER_INFO".to_owned()),
                ("basic.auth.user.info", format!("{user}:{password}")),
            ]),
            _ => return BTreeMap::new(),
        }
        if let Some(status) = status.filter(|it| !it.certificates.is_empty()) {
            settings.push(("ssl.truststore.type", "PEM".to_owned()));
            settings.push(("ssl.truststore.certificates", status.certificates.concat()));
        }
        settings
            .into_iter()
            .map(|(name, value)| (format!("schema.registry.{name}"), value))
            .collect()
    }
}

fn config(_: &mut SchemaGenerator) -> Schema {
    settings_schema(rules::gateway::config())
}
