//! How brokers are told to speak TLS to each other.

use expect_test::{Expect, expect};

use super::{broker, try_load};
use crate::{Pem, Protocol};

const SPOKEN: [&str; 3] = [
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
fn refused(settings: &[&str], expected: Expect) {
    let mut all = vec!["node.id=1"];
    all.extend(settings);
    match try_load("", &[], &all) {
        Ok(_) => panic!("it is taken"),
        Err(errors) => expected.assert_eq(&format!("{errors}\n")),
    }
}

fn with<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&SPOKEN[..], &FILES[..], more].concat()
}

#[test]
fn the_listener_of_brokers_speaks_tls_where_the_map_says_so() {
    let config = broker(&with(&[]));
    assert_eq!(config.peer_listeners[0].protocol, Protocol::Ssl);
    let tls = config.peer_tls.expect("it speaks TLS");
    assert_eq!(tls.keystore, Pem::File("/tls/keystore.pem".into()));
    assert_eq!(tls.truststore, Pem::File("/tls/ca.pem".into()));
    assert_eq!(
        (tls.listener.as_str(), tls.checks_hosts),
        ("CONTROLLER", true)
    );
    // One that is found at no listener dials by the same rules.
    let dialer = broker(&[&SPOKEN[..2], &FILES[..]].concat());
    assert!(dialer.peer_tls.is_some());
    assert_eq!(broker(&[]).peer_tls, None);
}

#[test]
fn what_is_said_of_a_listener_wins() {
    let config = broker(&with(&[
        "listener.name.controller.ssl.keystore.location=/own.pem",
        "listener.name.controller.ssl.endpoint.identification.algorithm=",
        "listener.name.controller.ssl.client.auth=required",
    ]));
    let tls = config.peer_tls.expect("it speaks TLS");
    assert_eq!(tls.keystore, Pem::File("/own.pem".into()));
    assert!(!tls.checks_hosts);
}

#[test]
fn certificates_may_stand_in_the_settings() {
    let mut settings = SPOKEN.to_vec();
    settings.extend([
        "ssl.keystore.type=PEM",
        "ssl.keystore.certificate.chain=chain",
        "ssl.keystore.key=key",
        "ssl.key.password=grist",
        "ssl.truststore.type=PEM",
        "ssl.truststore.certificates=trusted",
    ]);
    let tls = broker(&settings).peer_tls.expect("it speaks TLS");
    assert_eq!(tls.keystore, Pem::Text("key\nchain".to_owned()));
    assert_eq!(tls.truststore, Pem::Text("trusted".to_owned()));
    let shown = format!("{tls:?}");
    assert!(
        !shown.contains("key\\n") && !shown.contains("grist"),
        "{shown}"
    );
}

#[test]
fn what_is_missing_or_no_pem_is_named_with_what_would_be_right() {
    refused(
        &SPOKEN,
        expect![[r#"
        ssl.keystore.type=JKS: only PEM is read; write ssl.keystore.type=PEM, and convert another file by `keytool -importkeystore -srckeystore keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12`, then `openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem`
        ssl.truststore.type=JKS: only PEM is read; write ssl.truststore.type=PEM, and convert another file by `keytool -list -rfc -keystore truststore.jks > truststore.pem`
    "#]],
    );
    let jks = [
        "ssl.keystore.location=/tls/keystore.jks",
        "ssl.truststore.location=/tls/truststore.jks",
    ];
    refused(
        &[&SPOKEN[..], &jks[..]].concat(),
        expect![[r#"
        ssl.keystore.type=JKS: only PEM is read; write ssl.keystore.type=PEM, and convert another file by `keytool -importkeystore -srckeystore /tls/keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12`, then `openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem`
        ssl.truststore.type=JKS: only PEM is read; write ssl.truststore.type=PEM, and convert another file by `keytool -list -rfc -keystore /tls/truststore.jks > truststore.pem`
    "#]],
    );
    refused(
        &with(&["ssl.keystore.type=PKCS12"]),
        expect![[r#"
        --override: ssl.keystore.type=PKCS12: only PEM is read; write ssl.keystore.type=PEM, and convert another file by `openssl pkcs12 -in /tls/keystore.pem -nodes -out keystore.pem`
    "#]],
    );
    refused(
        &with(&["ssl.keystore.key=key"]),
        expect![[r#"
        --override: ssl.keystore.location=/tls/keystore.pem: ssl.keystore.certificate.chain and ssl.keystore.key say it, too; keep the file or these
    "#]],
    );
    refused(
        &with(&["ssl.client.auth=requested"]),
        expect![[r#"
        --override: ssl.client.auth=requested: brokers always show each other certificates; write required, or leave it out
    "#]],
    );
}

#[test]
fn tls_that_nobody_would_speak_is_refused() {
    refused(
        &FILES,
        expect![[r#"
        --override: ssl.keystore.type=PEM: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
        --override: ssl.keystore.location=/tls/keystore.pem: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
        --override: ssl.truststore.type=PEM: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
        --override: ssl.truststore.location=/tls/ca.pem: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
    "#]],
    );
    refused(
        &["listener.name.plaintext.ssl.key.password=x"],
        expect![[r#"
        --override: listener.name.plaintext.ssl.key.password: no listener speaks TLS: it is served between brokers only so far, where listener.security.protocol.map says SSL for the first of controller.listener.names; leave it out, or write that
    "#]],
    );
    refused(
        &with(&["listener.name.plaintext.ssl.key.password=x"]),
        expect![[r#"
            --override: listener.name.plaintext.ssl.key.password: TLS is served between brokers only so far, at listener CONTROLLER; leave it out
        "#]],
    );
    refused(
        &["listener.security.protocol.map=PLAINTEXT:SSL"],
        expect![[r#"
            listeners=PLAINTEXT://:9092: PLAINTEXT would speak SSL, and TLS and SASL are not served to clients yet; use PLAINTEXT inside a trusted network
        "#]],
    );
    refused(
        &[
            SPOKEN[0],
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL",
        ],
        expect![[r#"
            --override: listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL: CONTROLLER would speak SASL_SSL, and brokers do not log in at each other by SASL; use SSL, with certificates, or PLAINTEXT
        "#]],
    );
}
