//! Keys and certificates out of files or settings.

use std::io::{self, Read as _};
use std::path::Path;

use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::pem::{self, Section};
use super::validity::Validity;
use millrace_config::{Pem, TlsSettings};

/// A file of authorities may hold some hundred of them.
const MAX_BYTES: u64 = 4 << 20;

/// What cannot be used, and why.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {reason}")]
pub struct Error {
    place: String,
    reason: Reason,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("it has more than {MAX_BYTES} bytes")]
    TooLong,
    #[error("it is no text, and so no PEM")]
    NotText,
    #[error("{0}")]
    Pem(#[from] pem::Malformed),
    #[error(
        "it has no private key; write it there beside the certificate, as `cat tls.key tls.crt` does"
    )]
    NoKey,
    #[error("it has {0} private keys; leave the one of the first certificate")]
    ManyKeys(usize),
    #[error("it has no certificate")]
    NoCertificate,
    #[error("its key is encrypted; write the password in ssl.key.password")]
    NoPassword,
    #[error("its key cannot be decrypted by ssl.key.password: {0}")]
    Decrypt(pkcs8::Error),
    #[error("its key does not belong to its first certificate, which must be this broker's own")]
    OtherKey,
    #[error("a certificate in it has no validity that can be read: {0}")]
    Validity(pkcs8::der::Error),
    #[error("it cannot be used: {0}")]
    Tls(rustls::Error),
    #[error("it cannot be used: {0}")]
    Verifier(rustls::server::VerifierBuilderError),
}

/// What is shown, and who is believed, as it was read at one moment.
pub(super) struct Texts {
    pub(super) keystore: String,
    pub(super) truststore: String,
}

impl Texts {
    pub(super) fn read(settings: &TlsSettings) -> Result<Texts, Error> {
        let of = |pem| read(pem).map_err(|reason| error(settings, pem, reason));
        Ok(Texts {
            keystore: of(&settings.keystore)?,
            truststore: of(&settings.truststore)?,
        })
    }

    /// Tells other ones from these, without keeping the key.
    pub(super) fn digest(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        for text in [&self.keystore, &self.truststore] {
            hasher.update(&(text.len() as u64).to_be_bytes());
            hasher.update(text.as_bytes());
        }
        hasher.finalize().into()
    }
}

pub(super) fn error(settings: &TlsSettings, pem: &Pem, reason: Reason) -> Error {
    let place = match pem {
        Pem::File(path) => path.display().to_string(),
        Pem::Text(_) if *pem == settings.keystore => "ssl.keystore.certificate.chain".to_owned(),
        Pem::Text(_) => "ssl.truststore.certificates".to_owned(),
    };
    Error { place, reason }
}

fn read(pem: &Pem) -> Result<String, Reason> {
    match pem {
        Pem::Text(text) => Ok(text.clone()),
        Pem::File(path) => read_file(path),
    }
}

fn read_file(path: &Path) -> Result<String, Reason> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    file.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(Reason::TooLong);
    }
    String::from_utf8(bytes).map_err(|_| Reason::NotText)
}

/// What a broker shows of itself.
pub(super) struct Identity {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
    /// Of all certificates of the chain together.
    pub(super) validity: Validity,
}

impl Identity {
    pub(super) fn parse(text: &str, password: Option<&str>) -> Result<Identity, Reason> {
        let (mut chain, mut keys) = (Vec::new(), Vec::new());
        for Section { label, der } in pem::sections(text)? {
            match label.as_str() {
                "CERTIFICATE" => chain.push(CertificateDer::from(der)),
                "PRIVATE KEY" => keys.push(PrivatePkcs8KeyDer::from(der).into()),
                "RSA PRIVATE KEY" => keys.push(PrivateKeyDer::Pkcs1(der.into())),
                "EC PRIVATE KEY" => keys.push(PrivateKeyDer::Sec1(der.into())),
                "ENCRYPTED PRIVATE KEY" => keys.push(decrypt(&der, password)?),
                _ => {}
            }
        }
        let count = keys.len();
        let key = match keys.pop() {
            None => return Err(Reason::NoKey),
            Some(_) if count > 1 => return Err(Reason::ManyKeys(count)),
            Some(key) => key,
        };
        let validities: Result<Vec<Validity>, _> =
            chain.iter().map(|one| Validity::of(one)).collect();
        let validities = validities.map_err(Reason::Validity)?.into_iter();
        let validity = validities.reduce(Validity::and);
        Ok(Identity {
            validity: validity.ok_or(Reason::NoCertificate)?,
            chain,
            key,
        })
    }
}

fn decrypt(der: &[u8], password: Option<&str>) -> Result<PrivateKeyDer<'static>, Reason> {
    let password = password.ok_or(Reason::NoPassword)?;
    let info = EncryptedPrivateKeyInfoRef::try_from(der).map_err(Reason::Decrypt)?;
    let key = info.decrypt(password).map_err(Reason::Decrypt)?;
    Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
}

/// Who is believed.
pub(super) fn authorities(text: &str) -> Result<RootCertStore, Reason> {
    let mut roots = RootCertStore::empty();
    for Section { label, der } in pem::sections(text)? {
        // `openssl x509 -trustout` writes the second one.
        if label == "CERTIFICATE" || label == "TRUSTED CERTIFICATE" {
            roots.add(der.into()).map_err(Reason::Tls)?;
        }
    }
    match roots.is_empty() {
        true => Err(Reason::NoCertificate),
        false => Ok(roots),
    }
}
