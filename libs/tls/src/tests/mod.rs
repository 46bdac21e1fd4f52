//! Tests of certificate loading and reloading.

mod handshakes;
mod principals;
mod revocation;
mod stores;

use std::path::Path;

use expect_test::{Expect, expect};

use crate::test_util::authority::{CertificateAuthority, CertificateFlaw};
use crate::test_util::{keystore, settings, truststore};
use crate::{
    Certificates, ClientAuth, KeyStoreSettings, Password, StoreSource, TlsSettings,
    TrustStoreSettings,
};

fn fixture(name: &str) -> StoreSource {
    StoreSource::File(Path::new("src/tests/fixtures").join(name))
}

fn password(text: &str) -> Option<Password> {
    Some(Password(text.to_owned()))
}

fn fixture_keystore(name: &str) -> KeyStoreSettings {
    let has_key_password = name.starts_with("key-password");
    KeyStoreSettings {
        source: fixture(name),
        password: password("store-secret"),
        key_password: password("key-secret").filter(|_| has_key_password),
    }
}

fn fixture_truststore(name: &str) -> TrustStoreSettings {
    TrustStoreSettings {
        source: fixture(name),
        password: password("store-secret"),
    }
}

/// Returns listener settings with the stores of these names.
fn fixture_settings(keys: &str, trusted: &str) -> TlsSettings {
    TlsSettings {
        keystore: fixture_keystore(keys),
        truststore: Some(fixture_truststore(trusted)),
        ..settings(String::new(), String::new())
    }
}

#[track_caller]
fn assert_rejected(settings: TlsSettings, expected: Expect) {
    match Certificates::load(settings) {
        Ok(_) => panic!("invalid certificates were accepted"),
        Err(error) => expected.assert_eq(&error.to_string()),
    }
}

/// A key and its certificate. The key was generated with `openssl ecparam -genkey -name prime256v1`
/// and encrypted with `openssl pkcs8 -topk8`, using the password `grist`.
const ENCRYPTED: &str = include_str!("fixtures/encrypted.pem");

#[test]
fn an_encrypted_key_needs_its_password() {
    let of = |text: Option<&str>| {
        let mut settings = settings(ENCRYPTED.to_owned(), ENCRYPTED.to_owned());
        settings.keystore.key_password = text.and_then(password);
        settings
    };
    assert!(Certificates::load(of(Some("grist"))).is_ok());
    assert_rejected(
        of(None),
        expect![
            "ssl.keystore.certificate.chain: the private key is encrypted; set ssl.key.password"
        ],
    );
    assert_rejected(
        of(Some("chaff")),
        expect![
            "ssl.keystore.certificate.chain: cannot decrypt the private key with ssl.key.password: PKCS#5 decryption failed"
        ],
    );
}

#[test]
fn inconsistent_keystore_or_truststore_is_rejected() {
    let authority = CertificateAuthority::new("mill");
    let one = authority.sign("localhost", CertificateFlaw::None);
    let other = authority.sign("localhost", CertificateFlaw::None);
    let begin = "-----BEGIN CERTIFICATE-----";
    let (key, _) = one
        .split_once(begin)
        .expect("the PEM has a key and a certificate");
    let (_, certificate) = other
        .split_once(begin)
        .expect("the PEM has a key and a certificate");
    let check = |keystore: String, expected| {
        assert_rejected(settings(keystore, authority.pem.clone()), expected)
    };
    check(
        format!("{key}{begin}{certificate}"),
        expect![
            "ssl.keystore.certificate.chain: the private key does not match the first certificate, which must be the key's own"
        ],
    );
    check(
        key.to_owned(),
        expect!["ssl.keystore.certificate.chain: no certificate found"],
    );
    check(
        format!("{begin}{certificate}"),
        expect![
            "ssl.keystore.certificate.chain: no private key found; put it in the same PEM as the certificate, for example with `cat tls.key tls.crt`"
        ],
    );
    check(
        format!("{one}{other}"),
        expect![
            "ssl.keystore.certificate.chain: found 2 private keys; keep only the key of the first certificate"
        ],
    );
    assert_rejected(
        settings(one.clone(), "not PEM".to_owned()),
        expect!["ssl.truststore.certificates: no certificate found"],
    );
    assert_rejected(
        TlsSettings {
            keystore: keystore(StoreSource::File("/nowhere/keystore.pem".into())),
            ..settings(one, authority.pem.clone())
        },
        expect!["/nowhere/keystore.pem: No such file or directory (os error 2)"],
    );
}

#[test]
fn files_that_changed_are_used_and_broken_ones_are_not() {
    let folder = tempfile::tempdir().expect("a folder");
    let authority = CertificateAuthority::new("mill");
    let file = folder.path().join("keystore.pem");
    let write = |text: &str| std::fs::write(&file, text).expect("written");
    write(&authority.sign("localhost", CertificateFlaw::None));
    let certificates = Certificates::load(TlsSettings {
        keystore: keystore(StoreSource::File(file.clone())),
        ..settings(String::new(), authority.pem.clone())
    });
    let certificates = certificates.expect("the certificates are valid");
    let until = certificates.valid_until();
    assert!(!certificates.refresh().expect("nothing changed"));

    write("half of it");
    assert!(certificates.refresh().is_err());
    std::fs::remove_file(&file).expect("the file exists");
    assert!(certificates.refresh().is_err());
    assert_eq!(
        certificates.valid_until(),
        until,
        "the previous certificates are kept"
    );

    write(&authority.sign("localhost", CertificateFlaw::Expired));
    assert!(certificates.refresh().expect("it can be read"));
    // February 2, 2020.
    assert_eq!(certificates.valid_until(), 1_580_601_600);
}
