//! Handshakes in memory, with both TLS versions.

use std::io;
use std::sync::Arc;

use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConnection};

use super::*;
use crate::test_util::{certificate, provider};
use crate::{ClientTlsSettings, TlsProtocols, client_config, explain_client, subject_name};

const VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];

fn only(version: &str) -> TlsProtocols {
    let protocols = TlsProtocols::parse(&[version.to_owned()], &[]);
    protocols.expect("a supported version").0
}

/// Returns the client's subject, or `anonymous`, or the error of the side that failed first.
fn connect(server: TlsSettings, client: Arc<ClientConfig>, host: &str) -> String {
    fn transfer(from: &mut Connection, to: &mut Connection) -> Result<(), rustls::Error> {
        let mut bytes = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut bytes).expect("writing to memory");
        }
        let mut bytes = &bytes[..];
        while !bytes.is_empty() {
            to.read_tls(&mut bytes).expect("reading from memory");
            to.process_new_packets()?;
        }
        Ok(())
    }
    let server = Certificates::load(server).expect("valid stores").server();
    let mut server = ServerConnection::new(server).expect("a server").into();
    let host = host.to_owned().try_into().expect("a host name");
    let mut client = ClientConnection::new(client, host)
        .expect("a client")
        .into();
    for _ in 0..3 {
        if let Err(error) = transfer(&mut client, &mut server) {
            return explain_client(&io::Error::other(error));
        }
        if let Err(error) = transfer(&mut server, &mut client) {
            return format!("client failed: {error:?}");
        }
    }
    assert!(!server.is_handshaking() && !client.is_handshaking());
    let subject = server
        .peer_certificates()
        .and_then(|chain| subject_name(&chain[0]));
    subject.unwrap_or_else(|| "anonymous".to_owned())
}

/// Connects a client that shares the server's truststore, once with each version.
#[track_caller]
fn check(server: &TlsSettings, keys: Option<KeyStoreSettings>, host: &str, expected: &str) {
    for version in VERSIONS {
        let client = client_config(&ClientTlsSettings {
            keystore: keys.clone(),
            truststore: server.truststore.clone(),
            protocols: only(version),
            ..ClientTlsSettings::default()
        });
        let server = TlsSettings {
            protocols: TlsProtocols::default(),
            ..server.clone()
        };
        let outcome = connect(server, client.expect("valid stores"), host);
        assert!(outcome.contains(expected), "{version}: {outcome}");
    }
}

fn inline(pem: String) -> Option<KeyStoreSettings> {
    Some(keystore(StoreSource::Text(pem)))
}

fn listener(authority: &CertificateAuthority) -> TlsSettings {
    settings(
        authority.sign("localhost", CertificateFlaw::None),
        authority.pem.clone(),
    )
}

#[test]
fn client_auth_decides_which_clients_are_accepted() {
    let mill = CertificateAuthority::new("mill");
    let foreign = CertificateAuthority::new("foreign");
    let clients = [
        None,
        inline(mill.sign_client("alice", CertificateFlaw::ClientAuthOnly)),
        inline(mill.sign_client("alice", CertificateFlaw::Expired)),
        inline(foreign.sign_client("alice", CertificateFlaw::None)),
    ];
    let expired = "client's certificate expired";
    let untrusted = "not signed by a CA";
    for (client_auth, outcomes) in [
        (ClientAuth::None, ["anonymous"; 4]),
        (
            ClientAuth::Requested,
            ["anonymous", "CN=alice", expired, untrusted],
        ),
        (
            ClientAuth::Required,
            ["presented no certificate", "CN=alice", expired, untrusted],
        ),
    ] {
        let server = TlsSettings {
            client_auth,
            ..listener(&mill)
        };
        for (client, expected) in clients.iter().zip(outcomes) {
            check(&server, client.clone(), "localhost", expected);
        }
    }
}

#[test]
fn disabled_version_is_rejected() {
    let client = client_config(&ClientTlsSettings {
        protocols: only("TLSv1.2"),
        ..ClientTlsSettings::default()
    });
    let server = listener(&CertificateAuthority::new("mill"));
    let outcome = connect(server, client.expect("no stores"), "localhost");
    assert!(outcome.contains("ssl.enabled.protocols"), "{outcome}");
}

#[test]
fn client_without_a_truststore_rejects_a_private_authority() {
    let client = client_config(&ClientTlsSettings::default()).expect("no stores");
    let outcome = connect(
        listener(&CertificateAuthority::new("mill")),
        client,
        "localhost",
    );
    assert_eq!(outcome, "client failed: InvalidCertificate(UnknownIssuer)");
}

#[test]
fn self_signed_certificate_is_accepted_only_if_it_is_in_the_truststore() {
    for name in ["self-signed.pem", "keytool.p12", "keytool-legacy.p12"] {
        let keys = Some(fixture_keystore(name));
        check(
            &fixture_settings(name, name),
            keys.clone(),
            "localhost",
            "CN=",
        );
        check(
            &fixture_settings(name, "ca.pem"),
            None,
            "localhost",
            "UnknownIssuer",
        );
        check(
            &fixture_settings("v1.pem", "ca.pem"),
            keys,
            "localhost",
            "not signed by a CA",
        );
    }
}

#[test]
fn certificate_in_the_truststore_still_expires() {
    let server = fixture_settings("v1-expired.pem", "v1-expired.pem");
    check(&server, None, "localhost", "Expired");
}

#[test]
fn trusted_certificate_that_is_not_a_ca_cannot_sign_others() {
    let key = || rcgen::KeyPair::generate().expect("a key");
    let params = rcgen::CertificateParams::new(["localhost".to_owned()]).expect("a host name");
    let own_key = key();
    let forged_key = key();
    let own = params.self_signed(&own_key).expect("signed").pem();
    let server = settings(own_key.serialize_pem() + &own, own);
    let mut forged = rcgen::CertificateParams::default();
    forged
        .distinguished_name
        .push(rcgen::DnType::CommonName, "admin");
    let forged = forged.signed_by(&forged_key, &rcgen::Issuer::new(params, own_key));
    let forged = forged_key.serialize_pem() + &forged.expect("signed").pem();
    check(&server, inline(forged), "localhost", "not signed by a CA");
}

#[test]
fn version_1_certificate_needs_a_trusted_signature_and_a_current_period() {
    let server = fixture_settings("v1.pem", "truststore.jks");
    let keys = |name| Some(fixture_keystore(name));
    check(
        &server,
        keys("key-password.jks"),
        "localhost",
        "CN=localhost",
    );
    check(
        &server,
        keys("v1-expired.pem"),
        "localhost",
        "certificate expired",
    );
    let foreign = listener(&CertificateAuthority::new("ca"));
    check(&foreign, keys("v1.pem"), "localhost", "X.509 version 1");

    let trust = Certificates::load(server).expect("valid").authorities();
    let mut forged = certificate(include_str!("fixtures/v1.pem")).to_vec();
    assert_eq!(trust.check_broker(&[forged.clone().into()], &[]), Ok(()));
    let name = forged.windows(9).position(|bytes| bytes == b"localhost");
    forged[name.expect("the subject")] = b'v';
    assert!(trust.check_broker(&[forged.into()], &[]).is_err());
}

#[test]
fn version_1_certificate_is_useless_without_its_key() {
    let other = fixture_keystore("self-signed.pem");
    let key = other.parse(&other.read().expect("the file exists"));
    let key = provider()
        .key_provider
        .load_private_key(key.expect("valid").remove(0).key);
    let chain = vec![certificate(include_str!("fixtures/v1.pem"))];
    let stolen = Arc::new(SingleCertAndKey::from(CertifiedKey::new(
        chain,
        key.expect("ECDSA"),
    )));
    for version in VERSIONS {
        let server = TlsSettings {
            protocols: only(version),
            ..fixture_settings("v1.pem", "ca.pem")
        };
        let client = client_config(&ClientTlsSettings {
            truststore: server.truststore.clone(),
            ..ClientTlsSettings::default()
        });
        let mut client = Arc::unwrap_or_clone(client.expect("a valid store"));
        client.client_auth_cert_resolver = stolen.clone();
        let outcome = connect(server, Arc::new(client), "localhost");
        assert!(outcome.contains("BadSignature"), "{version}: {outcome}");
    }
}

#[test]
fn common_name_is_the_host_name_only_without_a_dns_name() {
    let without_dns_name = fixture_settings("v1.pem", "ca.pem");
    check(&without_dns_name, None, "other", "NotValidForName");
    check(&without_dns_name, None, "127.0.0.1", "NotValidForName");
    let with_dns_name = fixture_settings("self-signed.pem", "self-signed.pem");
    check(&with_dns_name, None, "self", "NotValidForName");
}
