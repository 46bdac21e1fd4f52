//! A certificate authority for TLS tests. Each test generates its own CA and certificates.

use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, date_time_ymd,
};

pub struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    /// The CA certificate, as stored in the file at `ssl.truststore.location`.
    pub pem: String,
}

/// A deliberate defect in a generated certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CertificateFlaw {
    None,
    Expired,
    /// The certificate allows client authentication only, like a user's certificate.
    ClientAuthOnly,
}

impl CertificateAuthority {
    pub fn new(name: &str) -> CertificateAuthority {
        let mut params = CertificateParams::new(Vec::new()).expect("an empty name list is valid");
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("generate CA key");
        let pem = params
            .self_signed(&key)
            .expect("self-sign CA certificate")
            .pem();
        CertificateAuthority {
            issuer: Issuer::new(params, key),
            pem,
        }
    }

    /// Returns a private key and a signed certificate for a broker at `host`, as stored in the file
    /// at `ssl.keystore.location`.
    pub fn sign(&self, host: &str, flaw: CertificateFlaw) -> String {
        let params = CertificateParams::new(vec![host.to_owned()]).expect("valid host name");
        self.issue(params, flaw)
    }

    /// Returns a private key and a signed certificate whose subject is exactly `CN=<common_name>`.
    pub fn sign_client(&self, common_name: &str, flaw: CertificateFlaw) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::CommonName, common_name);
        self.issue(params, flaw)
    }

    fn issue(&self, mut params: CertificateParams, flaw: CertificateFlaw) -> String {
        params.extended_key_usages = match flaw {
            CertificateFlaw::ClientAuthOnly => vec![ExtendedKeyUsagePurpose::ClientAuth],
            _ => vec![
                ExtendedKeyUsagePurpose::ClientAuth,
                ExtendedKeyUsagePurpose::ServerAuth,
            ],
        };
        if flaw == CertificateFlaw::Expired {
            params.not_after = date_time_ymd(2020, 2, 2);
        }
        let key = KeyPair::generate().expect("generate key");
        let signed = params
            .signed_by(&key, &self.issuer)
            .expect("sign certificate");
        format!("{}{}", key.serialize_pem(), signed.pem())
    }

    /// Writes the keystore and truststore to `dir` and returns the listener settings that refer to
    /// them.
    pub fn settings(&self, dir: &Path, keystore: &str) -> String {
        let keys = dir.join("keystore.pem");
        let trusted = dir.join("truststore.pem");
        std::fs::write(&keys, keystore).expect("write keystore");
        std::fs::write(&trusted, &self.pem).expect("write truststore");
        format!(
            "ssl.keystore.type=PEM\nssl.keystore.location={}\nssl.truststore.type=PEM\nssl.truststore.location={}\n",
            keys.display(),
            trusted.display()
        )
    }
}
