//! Builds the gateway's settings file. It holds no secrets, but refers to the files of `secret.rs`.

use super::plan::{AddressedListener, GatewayPlan, METRICS_PORT, REGISTRY_PORT, REST_PORT};
use super::secret;
use crate::api::gateway::Gateway;
use crate::api::listener::AuthenticationType;
use crate::objects::names;
use std::collections::BTreeMap;

/// The directory in which the Secret is mounted.
pub const FILES_DIRECTORY: &str = "/etc/millrace/files";
const DEFAULT_TOPIC: &str = "_schemas";

type Settings = BTreeMap<String, String>;

/// In increasing precedence: defaults, `spec.gateway.config`, and the settings of the operator.
pub fn build(plan: &GatewayPlan<'_>) -> Settings {
    let mut all = prefixed("", [("log.format", "json".to_owned())]);
    all.extend(
        plan.spec
            .config
            .iter()
            .map(|(name, value)| (name.clone(), value.to_string())),
    );
    all.extend(server(plan));
    all.extend(prefixed(
        "client.",
        connection(&plan.caller, secret::CALLER_TRUSTSTORE),
    ));
    all.extend(plan.registry.iter().flat_map(registry));
    all.extend(oidc(plan));
    all
}

/// Returns the topic in which the registry stores the schemas.
pub fn schemas_topic(spec: &Gateway) -> String {
    let configured = spec.config.get("kafkastore.topic");
    configured.map_or(DEFAULT_TOPIC.to_owned(), ToString::to_string)
}

pub fn path(file: &str) -> String {
    format!("{FILES_DIRECTORY}/{file}")
}

fn server(plan: &GatewayPlan<'_>) -> Settings {
    let key = &plan.workload.key;
    let listener = |port: u16| format!("{}://:{port}", plan.scheme());
    let registry = plan.registry.as_ref().map(|_| listener(REGISTRY_PORT));
    let broker_metrics = format!(
        "http://{}.{}.svc:{}/metrics",
        names::headless_service(&key.name),
        key.namespace,
        names::ADMIN_PORT
    );
    let mut settings = vec![
        (
            "bootstrap.servers",
            plan.caller.bootstrap_servers.to_owned(),
        ),
        ("listeners", listener(REST_PORT)),
        ("schema.registry.listeners", registry.unwrap_or_default()),
        ("metrics.listener", format!(":{METRICS_PORT}")),
        ("peers", plan.url(&plan.peers_service(), REST_PORT)),
        ("read.only", plan.spec.read_only.to_string()),
        ("session.secret", content(secret::SESSION_SECRET)),
        ("broker.metrics.urls", broker_metrics),
        ("connect.file", path(secret::CONNECT_FILE)),
    ];
    if plan.uses_tls() {
        settings.push(("ssl.keystore.type", "PEM".to_owned()));
        settings.push(("ssl.keystore.location", path(secret::KEYSTORE)));
    }
    prefixed("", settings)
}

fn connection(listener: &AddressedListener<'_>, truststore: &str) -> Vec<(&'static str, String)> {
    let protocol = listener.spec.security_protocol();
    let mut settings = vec![("security.protocol", protocol.to_owned())];
    let method = listener.spec.authentication_type();
    if let Some(mechanism) = method.and_then(AuthenticationType::sasl_mechanism) {
        settings.push(("sasl.mechanism", mechanism.to_owned()));
    }
    let authentication = listener.spec.authentication.as_ref();
    if let Some(claim) = authentication.and_then(|method| method.user_name_claim.clone()) {
        settings.push(("sasl.oauthbearer.sub.claim.name", claim));
    }
    if !listener.certificates.is_empty() {
        settings.push(("ssl.truststore.type", "PEM".to_owned()));
        settings.push(("ssl.truststore.location", path(truststore)));
    }
    settings
}

fn registry(listener: &AddressedListener<'_>) -> Settings {
    let mut settings = connection(listener, secret::REGISTRY_TRUSTSTORE);
    settings.push(("bootstrap.servers", listener.bootstrap_servers.to_owned()));
    match listener.spec.authentication_type() {
        Some(
            AuthenticationType::ScramSha512
            | AuthenticationType::ScramSha256
            | AuthenticationType::Plain,
        ) => {
            settings.push(("sasl.jaas.config", content(secret::REGISTRY_LOGIN)));
        }
        Some(AuthenticationType::Tls) => settings.extend([
            ("ssl.keystore.type", "PEM".to_owned()),
            ("ssl.keystore.location", path(secret::REGISTRY_KEYSTORE)),
        ]),
        Some(AuthenticationType::OAuth | AuthenticationType::Kerberos) | None => {}
    }
    prefixed("kafkastore.", settings)
}

fn oidc(plan: &GatewayPlan<'_>) -> Settings {
    let Some(oidc) = &plan.spec.oidc else {
        return Settings::new();
    };
    let method = plan.caller.spec.authentication.as_ref();
    let client_secret = oidc.client_secret.as_ref();
    let settings = [
        (
            "issuer.url",
            method.and_then(|it| it.valid_issuer_uri.clone()),
        ),
        ("client.id", Some(oidc.client_id.clone())),
        (
            "client.secret",
            client_secret.map(|_| content(secret::OIDC_SECRET)),
        ),
        ("scope", oidc.scope.clone()),
        ("redirect.url", oidc.redirect_url.clone()),
    ];
    prefixed(
        "oidc.",
        settings
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?))),
    )
}

/// Returns a reference that the gateway replaces with the content of the file.
fn content(file: &str) -> String {
    format!("${{file:{}}}", path(file))
}

fn prefixed(prefix: &str, settings: impl IntoIterator<Item = (&'static str, String)>) -> Settings {
    settings
        .into_iter()
        .map(|(name, value)| (format!("{prefix}{name}"), value))
        .collect()
}
