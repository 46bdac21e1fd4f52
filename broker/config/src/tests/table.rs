//! Consistency checks for the settings tables.

use super::broker;
use crate::broker::FIELDS;
use crate::setting::{Scope, Setting, Support};
use crate::table;
use std::assert_matches;
use std::collections::BTreeSet;

/// Supported settings that feed derived fields instead of having a field of their own.
const DERIVED: &[&str] = &[
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "config.providers",
    "connections.max.reauth.ms",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "max.connections.per.ip.overrides",
    "millrace.control.listener",
    "millrace.metrics.listener",
    "millrace.peer.secret.files",
    "millrace.sasl.oauthbearer.groups.claim.name",
    "millrace.ssl.crl.location",
    "millrace.ssl.recheck.connections",
    "millrace.topic.rules.exempt.topics",
    "millrace.topic.rules.max.partitions",
    "millrace.topic.rules.max.retention.ms",
    "millrace.topic.rules.min.replication.factor",
    "millrace.topic.rules.name.pattern",
    "node.id",
    "process.roles",
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "sasl.kerberos.principal.to.local.rules",
    "sasl.kerberos.service.name",
    "sasl.oauthbearer.allow.unverified.audience",
    "sasl.oauthbearer.allow.unverified.issuer",
    "sasl.oauthbearer.clock.skew.seconds",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.jwt.validator.class",
    "sasl.oauthbearer.sub.claim.name",
    "sasl.server.callback.handler.class",
    "sasl.server.max.receive.size",
    "security.inter.broker.protocol",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.principal.mapping.rules",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
    "super.users",
];

fn all() -> impl Iterator<Item = &'static Setting> {
    table::broker_settings()
        .chain(table::TOPIC)
        .chain(table::GROUP)
}

fn is_supported(row: &&'static Setting) -> bool {
    row.support == Support::Supported
}

#[test]
fn names_and_variables_are_unique() {
    let mut names = BTreeSet::new();
    let mut variables = BTreeSet::new();
    for row in table::broker_settings() {
        assert!(names.insert(row.name), "{} twice", row.name);
        assert!(variables.insert(row.variable()), "{}", row.variable());
        let is_topic_or_group = matches!(row.scope, Scope::Topic(_) | Scope::Group(_));
        assert!(!is_topic_or_group, "{}", row.name);
    }
    let mut names = BTreeSet::new();
    for row in table::TOPIC {
        assert!(names.insert(row.name), "{} twice", row.name);
        assert_matches!(row.scope, Scope::Topic(_), "{}", row.name);
    }
    let mut names = BTreeSet::new();
    for row in table::GROUP {
        assert!(names.insert(row.name), "{} twice", row.name);
        assert_matches!(row.scope, Scope::Group(_), "{}", row.name);
    }
}

#[test]
fn every_default_is_valid_and_canonical() {
    for row in all() {
        let Some(text) = row.default else { continue };
        match row.parse(text) {
            Ok(value) => assert_eq!(value.to_string(), text, "{}", row.name),
            Err(invalid) => panic!("{invalid}"),
        }
    }
}

#[test]
fn settings_are_read_if_and_only_if_supported() {
    let is_topic_fallback = |name: &str| {
        let mut rows = table::TOPIC.iter().filter(is_supported);
        rows.any(|row| row.synonyms.iter().any(|synonym| synonym.name == name))
    };
    for row in table::broker_settings().filter(is_supported) {
        let places = [
            FIELDS.contains(&row.name),
            DERIVED.contains(&row.name),
            is_topic_fallback(row.name),
        ];
        let count = places.iter().filter(|place| **place).count();
        assert_eq!(count, 1, "{} is read in {count} places", row.name);
    }
    for name in FIELDS.iter().chain(DERIVED) {
        let row = table::broker_setting(name).expect("a field's name is in the table");
        assert_eq!(row.support, Support::Supported, "{name}");
    }
}

#[test]
fn topic_defaults_match_their_broker_fallbacks() {
    let broker = broker(&[]);
    for row in table::TOPIC {
        let mut names = BTreeSet::new();
        for synonym in row.synonyms {
            let fallback = table::broker_setting(synonym.name).expect("a synonym is in the table");
            assert!(names.insert(synonym.name), "{}", row.name);
            assert_eq!(
                fallback.support, row.support,
                "{} and {}",
                row.name, synonym.name
            );
        }
        let shown = broker.layers.fallback(row);
        assert_eq!(shown, row.default_value(), "{}", row.name);
    }
}

#[test]
fn every_bound_of_a_field_fits_the_field() {
    for row in table::broker_settings().filter(is_supported) {
        for text in [
            "-9223372036854775808",
            "-1",
            "0",
            "9223372036854775807",
            "2147483647",
        ] {
            let setting = format!("{}={text}", row.name);
            // The value may be accepted or rejected, but must not cause a panic.
            let _ = super::try_load("", &[], &["node.id=1", &setting]);
        }
    }
}

#[test]
fn descriptions_and_reasons_are_well_formed() {
    for row in all() {
        assert!(
            row.doc.ends_with('.') || row.doc.ends_with(')'),
            "{}: {}",
            row.name,
            row.doc
        );
        assert!(
            !row.doc.contains('|'),
            "{} breaks the reference's table",
            row.name
        );
        if let Support::Ignored(reason) | Support::Rejected(reason) = row.support {
            assert!(reason.len() > 10, "{}", row.name);
            assert!(
                !reason.contains('|'),
                "{} breaks the reference's table",
                row.name
            );
        }
    }
}
