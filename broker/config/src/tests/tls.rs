//! Settings for inter-broker TLS.

use expect_test::{Expect, expect};

use super::{broker, try_load};
use crate::{Pem, SecurityProtocol};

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
fn rejected(settings: &[&str], expected: Expect) {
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
    assert_eq!(tls.keystore, Pem::File("/tls/keystore.pem".into()));
    assert_eq!(tls.truststore, Pem::File("/tls/ca.pem".into()));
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
    assert_eq!(tls.keystore, Pem::File("/own.pem".into()));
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
    assert_eq!(tls.keystore, Pem::Text("key\nchain".to_owned()));
    assert_eq!(tls.truststore, Pem::Text("trusted".to_owned()));
    let shown = format!("{tls:?}");
    assert!(
        !shown.contains("key\\n") && !shown.contains("grist"),
        "{shown}"
    );
}

#[test]
fn invalid_stores_are_reported_with_a_fix() {
    rejected(
        &TLS_LISTENERS,
        expect![[r#"
        ssl.keystore.type=JKS: only PEM is read; write ssl.keystore.type=PEM, and convert another file by `keytool -importkeystore -srckeystore keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12`, then `openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem`
        ssl.truststore.type=JKS: only PEM is read; write ssl.truststore.type=PEM, and convert another file by `keytool -list -rfc -keystore truststore.jks > truststore.pem`
    "#]],
    );
    let jks = [
        "ssl.keystore.location=/tls/keystore.jks",
        "ssl.truststore.location=/tls/truststore.jks",
    ];
    rejected(
        &[&TLS_LISTENERS[..], &jks[..]].concat(),
        expect![[r#"
        ssl.keystore.type=JKS: only PEM is read; write ssl.keystore.type=PEM, and convert another file by `keytool -importkeystore -srckeystore /tls/keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12`, then `openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem`
        ssl.truststore.type=JKS: only PEM is read; write ssl.truststore.type=PEM, and convert another file by `keytool -list -rfc -keystore /tls/truststore.jks > truststore.pem`
    "#]],
    );
    rejected(
        &with(&["ssl.keystore.type=PKCS12"]),
        expect![[r#"
        --override: ssl.keystore.type=PKCS12: only PEM is read; write ssl.keystore.type=PEM, and convert another file by `openssl pkcs12 -in /tls/keystore.pem -nodes -out keystore.pem`
    "#]],
    );
    rejected(
        &with(&["ssl.keystore.key=key"]),
        expect![[r#"
        --override: ssl.keystore.location=/tls/keystore.pem: ssl.keystore.certificate.chain and ssl.keystore.key say it, too; keep the file or these
    "#]],
    );
    rejected(
        &with(&["ssl.client.auth=requested"]),
        expect![[r#"
        --override: ssl.client.auth=requested: brokers always show each other certificates; write required, or leave it out
    "#]],
    );
}

#[test]
fn unused_or_unsupported_tls_settings_are_rejected() {
    rejected(
        &FILES,
        expect![[r#"
        --override: ssl.keystore.type=PEM: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
        --override: ssl.keystore.location=/tls/keystore.pem: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
        --override: ssl.truststore.type=PEM: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
        --override: ssl.truststore.location=/tls/ca.pem: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
    "#]],
    );
    rejected(
        &["listener.name.plaintext.ssl.key.password=x"],
        expect![[r#"
        --override: listener.name.plaintext.ssl.key.password: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
    "#]],
    );
    rejected(
        &with(&["listener.name.plaintext.ssl.key.password=x"]),
        expect![[r#"
            --override: listener.name.plaintext.ssl.key.password: TLS is served between brokers only so far, at listener CONTROLLER; leave it out
        "#]],
    );
    rejected(
        &["listener.security.protocol.map=PLAINTEXT:SSL"],
        expect![[r#"
            listeners=PLAINTEXT://:9092: PLAINTEXT would speak SSL, and TLS and SASL are not served to clients yet; use PLAINTEXT inside a trusted network
        "#]],
    );
    rejected(
        &[
            TLS_LISTENERS[0],
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL",
        ],
        expect![[r#"
            --override: listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL: CONTROLLER would speak SASL_SSL, and brokers do not log in at each other by SASL; use SSL, with certificates, or PLAINTEXT
        "#]],
    );
}
