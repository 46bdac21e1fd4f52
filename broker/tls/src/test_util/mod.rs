//! Certificates and settings for tests.

pub mod authority;

use millrace_config::{Pem, TlsSettings};

/// Returns listener settings with the given PEM key store and trust store.
pub fn settings(keystore: String, truststore: String) -> TlsSettings {
    TlsSettings {
        listener: "CONTROLLER".to_owned(),
        keystore: Pem::Text(keystore),
        key_password: None,
        truststore: Pem::Text(truststore),
        verifies_hostnames: true,
    }
}

pub fn provider() -> rustls::crypto::CryptoProvider {
    super::certificates::provider()
}

/// Returns the first certificate in `pem`.
pub fn certificate(pem: &str) -> rustls::pki_types::CertificateDer<'static> {
    let sections = super::pem::sections(pem).expect("it is PEM");
    let mut sections = sections.into_iter();
    let found = sections.find(|one| one.label == "CERTIFICATE");
    found.expect("the PEM has a certificate").der.into()
}
