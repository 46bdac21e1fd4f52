//! Tests of reading the TLS and SASL settings.

use super::*;
use crate::ClientConfig;
use millrace_tls::StoreSource;

fn parse(text: &str) -> Result<Security, Error> {
    let mut config = ClientConfig::new(Vec::new());
    config.apply(&Properties::parse(text))?;
    Ok(config.security)
}

#[test]
fn settings_of_unused_protocols_are_ignored() {
    let text = "security.protocol=plaintext\nssl.truststore.location=/missing\nsasl.mechanism=X";
    assert_eq!(parse(text).expect("valid").protocol(), "PLAINTEXT");
}

#[test]
fn unsupported_settings_are_rejected_by_name_without_secrets() {
    let scram = "sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=M required username=a";
    let oauth = "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=";
    for (settings, expected) in [
        ("security.protocol=TLS".to_owned(), "security.protocol=TLS"),
        (String::new(), "GSSAPI"),
        ("sasl.mechanism=GSSAPI".to_owned(), "Kerberos"),
        (
            "sasl.jaas.config=M required serviceName=kafka;".to_owned(),
            "built without Kerberos",
        ),
        (
            "sasl.jaas.config=M required serviceName=kafka keyTab='/k';".to_owned(),
            "KRB5_CLIENT_KTNAME=/k KRB5CCNAME=MEMORY",
        ),
        (format!("{scram} password hunter2;"), "option number 2"),
        (format!("{scram};"), "username and password"),
        (oauth.to_owned(), "unsecured tokens"),
        (format!("{oauth}http://idp/token"), "client secret"),
        (
            format!("{oauth}file:/t\nsasl.login.callback.handler.class=a.B"),
            "a.B",
        ),
        (
            format!("{oauth}file:/t\nsasl.jaas.config=M required extension_1=hunter2;"),
            "\"1\"",
        ),
        (
            "security.protocol=SSL\nssl.keystore.key=hunter2".to_owned(),
            "certificate.chain",
        ),
        (
            "security.protocol=SSL\nssl.truststore.location=/missing".to_owned(),
            "/missing",
        ),
        (
            "security.protocol=SSL\nssl.endpoint.identification.algorithm=no".to_owned(),
            "https",
        ),
    ] {
        let text = format!("security.protocol=SASL_PLAINTEXT\n{settings}");
        let error = parse(&text).expect_err(&settings).to_string();
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn debug_output_omits_the_password() {
    let text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
                sasl.jaas.config=M required username=a password=hunter2;";
    let output = format!("{:?} {:?}", parse(text), Properties::parse(text));
    assert!(
        output.contains("SASL_PLAINTEXT") && !output.contains("hunter2"),
        "{output}"
    );
}

#[test]
fn tls_settings_use_kafkas_names() {
    let text = "ssl.keystore.key=K\nssl.keystore.certificate.chain=C\nssl.key.password=p \n\
                ssl.truststore.location=/t\nssl.endpoint.identification.algorithm=\n\
                ssl.enabled.protocols=TLSv1.1, TLSv1.3";
    let settings = tls_settings::parse(&Properties::parse(text)).expect("valid");
    let keystore = settings.keystore.expect("a keystore");
    assert_eq!(keystore.source, StoreSource::Text("K\nC".to_owned()));
    assert_eq!(keystore.key_password, Some(Password("p".to_owned())));
    let truststore = settings.truststore.expect("a truststore");
    assert_eq!(truststore.source, StoreSource::File("/t".into()));
    assert_eq!(settings.protocols, millrace_tls::TlsProtocols::tls13_only());
    assert!(!settings.verifies_hostnames);
    let defaults = tls_settings::parse(&Properties::default()).expect("valid");
    assert_eq!(defaults, ClientTlsSettings::default());
}
