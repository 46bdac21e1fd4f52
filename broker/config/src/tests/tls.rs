//! TLS settings.

use expect_test::{Expect, expect};

use super::{broker, try_load};
use crate::SecurityProtocol;
use millrace_tls::ClientAuth;
use millrace_tls::StoreSource;

const TLS_LISTENERS: [&str; 3] = [
    "controller.listener.names=CONTROLLER",
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
    "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
];

const FILES: [&str; 4] = [
    "ssl.keystore.type=PEM",
    "ssl.keystore.location=/tls/keystore.pem",
    "ssl.truststore.type=PEM",
    "ssl.truststore.location=/tls/ca.pem",
];

#[track_caller]
pub(super) fn rejected(settings: &[&str], expected: Expect) {
    let mut all = vec!["node.id=1"];
    all.extend(settings);
    match try_load("", &[], &all) {
        Ok(_) => panic!("the settings should have been rejected"),
        Err(errors) => expected.assert_eq(&format!("{errors}\n")),
    }
}

fn with<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&TLS_LISTENERS[..], &FILES[..], more].concat()
}

#[test]
fn protocol_map_enables_tls_on_the_peer_listener() {
    let config = broker(&with(&[]));
    assert_eq!(config.peer_listeners[0].protocol, SecurityProtocol::Ssl);
    let tls = config.peer_tls.expect("TLS is enabled");
    assert_eq!(
        tls.keystore.source,
        StoreSource::File("/tls/keystore.pem".into())
    );
    assert_eq!(
        tls.truststore.clone().expect("a truststore").source,
        StoreSource::File("/tls/ca.pem".into())
    );
    assert_eq!(
        (tls.listener.as_str(), tls.verifies_hostnames),
        ("CONTROLLER", true)
    );
    // A broker without a peer listener uses the same settings for outgoing connections.
    let dialer = broker(&[&TLS_LISTENERS[..2], &FILES[..]].concat());
    assert!(dialer.peer_tls.is_some());
    assert_eq!(broker(&[]).peer_tls, None);
}

#[test]
fn per_listener_settings_take_precedence() {
    let config = broker(&with(&[
        "listener.name.controller.ssl.keystore.location=/own.pem",
        "listener.name.controller.ssl.endpoint.identification.algorithm=",
        "listener.name.controller.ssl.client.auth=required",
    ]));
    let tls = config.peer_tls.expect("TLS is enabled");
    assert_eq!(tls.keystore.source, StoreSource::File("/own.pem".into()));
    assert!(!tls.verifies_hostnames);
}

#[test]
fn certificates_can_be_inline() {
    let mut settings = TLS_LISTENERS.to_vec();
    settings.extend([
        "ssl.keystore.type=PEM",
        "ssl.keystore.certificate.chain=chain",
        "ssl.keystore.key=key",
        "ssl.key.password=grist",
        "ssl.truststore.type=PEM",
        "ssl.truststore.certificates=trusted",
    ]);
    let tls = broker(&settings).peer_tls.expect("TLS is enabled");
    assert_eq!(
        tls.keystore.source,
        StoreSource::Text("key\nchain".to_owned())
    );
    assert_eq!(
        tls.truststore.clone().expect("a truststore").source,
        StoreSource::Text("trusted".to_owned())
    );
    let shown = format!("{tls:?}");
    assert!(
        !shown.contains("key\\n") && !shown.contains("grist"),
        "{shown}"
    );
}

#[test]
fn missing_and_conflicting_stores_are_reported() {
    rejected(
        &TLS_LISTENERS,
        expect![[r#"
        listener.name.controller.ssl.keystore.location: missing; a TLS listener needs a PEM, PKCS12 or JKS file with this broker's key and certificate
        listener.name.controller.ssl.truststore.location: missing; the listener verifies certificates, so it needs a file with the CAs that sign them
    "#]],
    );
    rejected(
        &with(&["ssl.keystore.key=key"]),
        expect![[r#"
        --override: ssl.keystore.location=/tls/keystore.pem: conflicts with ssl.keystore.key; use either the file or the inline values
    "#]],
    );
    rejected(
        &[
            "listeners=SSL://:9093",
            FILES[1],
            "ssl.client.auth=requested",
        ],
        expect![[r#"
            listener.name.ssl.ssl.truststore.location: missing; the listener verifies certificates, so it needs a file with the CAs that sign them
        "#]],
    );
}

#[test]
fn tls_settings_without_a_tls_listener_are_warned_about() {
    let settings = [
        "node.id=1",
        FILES[1],
        "listener.name.typo.ssl.key.password=x",
    ];
    let warnings = try_load("", &[], &settings)
        .expect("valid settings")
        .warnings;
    let names: Vec<&str> = warnings.iter().map(|warning| warning.name).collect();
    assert_eq!(names, ["ssl.keystore.location", "ssl.key.password"]);
}

#[test]
fn broker_wide_client_auth_does_not_apply_to_sasl_listeners() {
    let config = broker(
        &[
            &FILES[..],
            &[
                "listeners=SSL://:1,SASL_SSL://:2,BOTH://:3",
                "listener.security.protocol.map=SSL:SSL,SASL_SSL:SASL_SSL,BOTH:SASL_SSL",
                "sasl.enabled.mechanisms=SCRAM-SHA-512",
                "ssl.client.auth=required",
                "listener.name.both.ssl.client.auth=requested",
            ],
        ]
        .concat(),
    );
    let client_auth = |name: &str| {
        config.listener_settings[name]
            .tls
            .as_ref()
            .map(|tls| tls.client_auth)
    };
    let expected = [
        ClientAuth::Required,
        ClientAuth::None,
        ClientAuth::Requested,
    ];
    assert_eq!(
        ["SSL", "SASL_SSL", "BOTH"].map(client_auth),
        expected.map(Some)
    );
}

#[test]
fn brokers_require_certificates_unless_a_secret_replaces_them() {
    let client_auth = |more: &[&str]| {
        broker(&with(more))
            .peer_tls
            .expect("TLS is enabled")
            .client_auth
    };
    let none = "ssl.client.auth=none";
    let secret = "millrace.peer.secret.files=/secret";
    assert_eq!(
        client_auth(&[secret, "ssl.client.auth=required"]),
        ClientAuth::Required
    );
    assert_eq!(client_auth(&[none]), ClientAuth::Required);
    assert_eq!(client_auth(&[secret]), ClientAuth::None);
}
