//! Validation rules for the gateway of a KafkaCluster.

use super::{Rule, rule_set, settings};
use serde_json::Value;

/// Settings that the operator manages, each group with a message that says what to do instead.
const OPERATOR_MANAGED: &[(&[&str], &str)] = &[
    (
        &[
            "bootstrap.servers",
            "client.security.protocol",
            "client.sasl.mechanism",
            "kafkastore.bootstrap.servers",
            "kafkastore.security.protocol",
        ],
        "choose the brokers' listener with spec.gateway.listener instead",
    ),
    (
        &[
            "listeners",
            "metrics.listener",
            "peers",
            "session.secret",
            "broker.metrics.urls",
            "connect.file",
            "ssl.keystore.location",
        ],
        "the operator configures the gateway's addresses and secrets; remove this setting",
    ),
    (
        &["schema.registry.listeners"],
        "use spec.gateway.schemaRegistry instead",
    ),
    (&["read.only"], "use spec.gateway.readOnly instead"),
    (
        &["oidc.issuer.url", "oidc.client.id", "oidc.client.secret"],
        "use spec.gateway.oidc instead",
    ),
];

/// Returns the rules for a KafkaCluster's `spec` that relate the gateway to the listeners.
pub fn spec() -> [Rule; 4] {
    let method = "(has(l.authentication) ? l.authentication.type : '')";
    // The API server fills in the default listener first, but the operator's validator does not.
    let exists = |condition: String| {
        format!("(!has(self.listeners) || self.listeners.exists(l, {condition}))")
    };
    let rule = |expression: String, message: &str| {
        Rule::invalid(format!("!has(self.gateway) || {expression}"), message).at(".gateway")
    };
    let is_chosen = "(!has(self.gateway.listener) || l.name == self.gateway.listener)";

    [
        rule(
            exists(is_chosen.to_owned()),
            "listener must be the name of an entry in spec.listeners",
        ),
        rule(
            format!(
                "!{} || {}",
                exists(is_chosen.to_owned()),
                exists(format!("{is_chosen} && !({method} in ['tls', 'kerberos'])"))
            ),
            "the gateway cannot present its callers' client certificates or Kerberos tickets to \
             the brokers; add or choose a listener with authentication type scram-sha-512 or oauth",
        ),
        rule(
            format!(
                "!has(self.gateway.oidc) || (has(self.listeners) && {})",
                exists(format!("{is_chosen} && {method} == 'oauth'"))
            ),
            "oidc needs a listener with authentication type oauth, which checks the users' tokens",
        ),
        rule(
            format!(
                "(has(self.gateway.schemaRegistry) && !self.gateway.schemaRegistry) || {}",
                exists(format!("!({method} in ['oauth', 'kerberos'])"))
            ),
            "the schema registry cannot log in to an oauth listener; add a listener with \
             authentication type scram-sha-512 or tls, or set schemaRegistry to false",
        ),
    ]
}

pub fn config() -> Value {
    rule_set(
        OPERATOR_MANAGED
            .iter()
            .map(|(names, hint)| settings::forbid(names.iter().copied(), hint)),
    )
}
