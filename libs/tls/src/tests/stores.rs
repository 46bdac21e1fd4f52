//! PKCS#12 and JKS stores that `keytool` and `openssl` wrote.

use expect_test::expect;

use super::*;

const CHAINS: [&str; 4] = [
    "openssl.p12",
    "openssl-legacy.p12",
    "key-password.p12",
    "key-password.jks",
];

fn trusted_subjects(store: &TrustStoreSettings) -> Vec<String> {
    let certificates = store
        .parse(&store.read().expect("the file exists"))
        .expect("the store is valid");
    certificates
        .iter()
        .filter_map(crate::subject_name)
        .collect()
}

#[test]
fn every_format_yields_the_same_key_and_chain() {
    let entry = |name| {
        let store = fixture_keystore(name);
        let entries = store.parse(&store.read().expect("the file exists"));
        entries.expect(name).remove(0)
    };
    let own = entry("v1.pem").chain.remove(0);
    let authority = crate::test_util::certificate(include_str!("fixtures/ca.pem"));
    for name in CHAINS {
        assert_eq!(
            entry(name).chain,
            [own.clone(), authority.clone()],
            "{name}"
        );
        Certificates::load(fixture_settings(name, "ca.pem")).expect(name);
    }
}

#[test]
fn keystore_used_as_truststore_trusts_only_its_own_certificate() {
    for name in CHAINS {
        assert_eq!(
            trusted_subjects(&fixture_truststore(name)),
            ["CN=localhost"],
            "{name}"
        );
    }
}

#[test]
fn only_a_jks_truststore_loads_without_its_password() {
    assert_eq!(
        trusted_subjects(&truststore(fixture("truststore.jks"))),
        ["CN=ca"]
    );
    assert_eq!(
        trusted_subjects(&fixture_truststore("truststore.p12")),
        ["CN=ca"]
    );
    let of = |name, password| TlsSettings {
        truststore: Some(TrustStoreSettings {
            source: fixture(name),
            password,
        }),
        ..fixture_settings("v1.pem", name)
    };
    assert_rejected(
        of("truststore.p12", None),
        expect![
            "src/tests/fixtures/truststore.p12: the store is protected by a password; set ssl.truststore.password"
        ],
    );
    assert_rejected(
        of("truststore.p12", password("wrong")),
        expect![
            "src/tests/fixtures/truststore.p12: ssl.truststore.password is wrong, or the file is corrupt"
        ],
    );
    assert_rejected(
        of("truststore.jks", password("wrong")),
        expect![
            "src/tests/fixtures/truststore.jks: ssl.truststore.password is wrong, or the file is corrupt"
        ],
    );
}

#[test]
fn wrong_or_missing_keystore_password_names_the_setting() {
    for name in ["key-password.p12", "key-password.jks"] {
        for (store, key, expected) in [
            (None, None, "set ssl.keystore.password"),
            (
                Some("wrong"),
                Some("key-secret"),
                "ssl.keystore.password is wrong",
            ),
            (Some("store-secret"), None, "set ssl.key.password"),
            (Some("store-secret"), Some("wrong"), "set ssl.key.password"),
        ] {
            let mut settings = fixture_settings(name, "ca.pem");
            settings.keystore.password = store.and_then(password);
            settings.keystore.key_password = key.and_then(password);
            let error = Certificates::load(settings).expect_err(name).to_string();
            assert!(error.contains(name) && error.contains(expected), "{error}");
        }
    }
}

#[test]
fn pem_key_with_pkcs12_encryption_is_read_or_explained() {
    let settings = |name, key_password| {
        let mut settings = fixture_settings(name, "ca.pem");
        settings.keystore.key_password = password(key_password);
        settings
    };
    Certificates::load(settings("pbe-sha1-3des.pem", "key-secret")).expect("the key is valid");

    assert_rejected(
        settings("pbe-sha1-3des.pem", "wrong"),
        expect![
            "src/tests/fixtures/pbe-sha1-3des.pem: cannot decrypt the private key; set ssl.key.password to its password"
        ],
    );
    assert_rejected(
        settings("pbe-sha1-rc4.pem", "key-secret"),
        expect![
            "src/tests/fixtures/pbe-sha1-rc4.pem: the private key uses OpenSSL's legacy encryption; convert it with `openssl pkcs8 -topk8 -in <this file> -out <new file>`"
        ],
    );
}

#[test]
fn keystore_without_a_usable_key_is_rejected() {
    assert_rejected(
        fixture_settings("dsa.jks", "ca.pem"),
        expect![
            "src/tests/fixtures/dsa.jks: the type of the private key is not supported; use RSA with 2048 to 4096 bits (`keytool -keyalg RSA`), ECDSA with P-256 or P-384, or Ed25519"
        ],
    );
    assert_rejected(
        fixture_settings("truststore.p12", "ca.pem"),
        expect![
            "src/tests/fixtures/truststore.p12: the store has no private key; check that ssl.keystore.location is not a truststore"
        ],
    );
}

#[test]
fn truncated_store_is_rejected() {
    for name in ["key-password.jks", "openssl.p12"] {
        let store = fixture_keystore(name);
        let bytes = store.read().expect("the file exists");
        for length in 0..bytes.len() {
            assert!(store.parse(&bytes[..length]).is_err(), "{name}: {length}");
        }
    }
}
