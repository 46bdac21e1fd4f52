//! Settings for inter-broker TLS.

use expect_test::{Expect, expect};

use super::{broker, try_load};
use crate::SecurityProtocol;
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
fn invalid_stores_are_reported_with_a_fix() {
    rejected(
        &TLS_LISTENERS,
        expect![[r#"
            ssl.keystore.type=JKS: only PEM is supported; set ssl.keystore.type=PEM and convert the file with `keytool -importkeystore -srckeystore keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12`, then `openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem`
            ssl.truststore.type=JKS: only PEM is supported; set ssl.truststore.type=PEM and convert the file with `keytool -list -rfc -keystore truststore.jks > truststore.pem`
        "#]],
    );
    let jks = [
        "ssl.keystore.location=/tls/keystore.jks",
        "ssl.truststore.location=/tls/truststore.jks",
    ];
    rejected(
        &[&TLS_LISTENERS[..], &jks[..]].concat(),
        expect![[r#"
            ssl.keystore.type=JKS: only PEM is supported; set ssl.keystore.type=PEM and convert the file with `keytool -importkeystore -srckeystore /tls/keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12`, then `openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem`
            ssl.truststore.type=JKS: only PEM is supported; set ssl.truststore.type=PEM and convert the file with `keytool -list -rfc -keystore /tls/truststore.jks > truststore.pem`
        "#]],
    );
    rejected(
        &with(&["ssl.keystore.type=PKCS12"]),
        expect![[r#"
            --override: ssl.keystore.type=PKCS12: only PEM is supported; set ssl.keystore.type=PEM and convert the file with `openssl pkcs12 -in /tls/keystore.pem -nodes -out keystore.pem`
        "#]],
    );
    rejected(
        &with(&["ssl.keystore.key=key"]),
        expect![[r#"
            --override: ssl.keystore.location=/tls/keystore.pem: conflicts with ssl.keystore.certificate.chain and ssl.keystore.key; use either the file or the inline values
        "#]],
    );
    rejected(
        &with(&["ssl.client.auth=requested"]),
        expect![[r#"
            --override: ssl.client.auth=requested: brokers always require certificates from each other; use required, or remove this setting
        "#]],
    );
}

#[test]
fn unused_or_unsupported_tls_settings_are_rejected() {
    rejected(
        &FILES,
        expect![[r#"
            --override: ssl.keystore.type=PEM: no listener uses TLS, which is currently supported only between brokers; remove this setting, or map the first of controller.listener.names to SSL in listener.security.protocol.map
            --override: ssl.keystore.location=/tls/keystore.pem: no listener uses TLS, which is currently supported only between brokers; remove this setting, or map the first of controller.listener.names to SSL in listener.security.protocol.map
            --override: ssl.truststore.type=PEM: no listener uses TLS, which is currently supported only between brokers; remove this setting, or map the first of controller.listener.names to SSL in listener.security.protocol.map
            --override: ssl.truststore.location=/tls/ca.pem: no listener uses TLS, which is currently supported only between brokers; remove this setting, or map the first of controller.listener.names to SSL in listener.security.protocol.map
        "#]],
    );
    rejected(
        &["listener.name.plaintext.ssl.key.password=x"],
        expect![[r#"
            --override: listener.name.plaintext.ssl.key.password: no listener uses TLS, which is currently supported only between brokers; remove this setting, or map the first of controller.listener.names to SSL in listener.security.protocol.map
        "#]],
    );
    rejected(
        &with(&["listener.name.plaintext.ssl.key.password=x"]),
        expect![[r#"
            --override: listener.name.plaintext.ssl.key.password: TLS is currently supported only between brokers, on listener CONTROLLER; remove this setting
        "#]],
    );
    rejected(
        &["listener.security.protocol.map=PLAINTEXT:SSL"],
        expect![[r#"
            listeners=PLAINTEXT://:9092: listener PLAINTEXT uses SSL, but TLS and SASL are not supported for clients yet; use PLAINTEXT on a trusted network
        "#]],
    );
    rejected(
        &[
            TLS_LISTENERS[0],
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL",
        ],
        expect![[r#"
            --override: listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL: listener CONTROLLER uses SASL_SSL, but SASL is not supported between brokers; use SSL with certificates, or PLAINTEXT
        "#]],
    );
}
