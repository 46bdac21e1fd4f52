//! An authority and the certificates that it signs, made anew for each test.

use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    date_time_ymd,
};

pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// What who believes it has in `ssl.truststore.location`.
    pub pem: String,
}

/// What differs from a certificate that is fine.
#[allow(dead_code, reason = "not every test has them all")]
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    None,
    Expired,
    /// It is a user's.
    OnlyForClients,
}

impl Authority {
    pub fn new(name: &str) -> Authority {
        let mut params = CertificateParams::new(Vec::new()).expect("no names are fine");
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let pem = params.self_signed(&key).expect("it signs itself").pem();
        Authority {
            issuer: Issuer::new(params, key),
            pem,
        }
    }

    /// What a broker at `host` has in `ssl.keystore.location`.
    pub fn sign(&self, host: &str, flaw: Flaw) -> String {
        let mut params = CertificateParams::new(vec![host.to_owned()]).expect("a host");
        params.extended_key_usages = match flaw {
            Flaw::OnlyForClients => vec![ExtendedKeyUsagePurpose::ClientAuth],
            _ => vec![
                ExtendedKeyUsagePurpose::ClientAuth,
                ExtendedKeyUsagePurpose::ServerAuth,
            ],
        };
        if flaw == Flaw::Expired {
            params.not_after = date_time_ymd(2020, 2, 2);
        }
        let key = KeyPair::generate().expect("a key");
        let signed = params.signed_by(&key, &self.issuer).expect("it signs");
        format!("{}{}", key.serialize_pem(), signed.pem())
    }

    /// Settings of a listener, with files for them in `folder`.
    #[allow(dead_code, reason = "some tests have no settings")]
    pub fn settings(&self, folder: &Path, keystore: &str) -> String {
        let (keys, trusted) = (folder.join("keystore.pem"), folder.join("truststore.pem"));
        std::fs::write(&keys, keystore).expect("written");
        std::fs::write(&trusted, &self.pem).expect("written");
        format!(
            "ssl.keystore.type=PEM\nssl.keystore.location={}\nssl.truststore.type=PEM\nssl.truststore.location={}\n",
            keys.display(),
            trusted.display()
        )
    }
}
