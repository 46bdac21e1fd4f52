//! Loads keys and certificates from files or from inline settings.

use std::io::{self, Read as _};
use std::path::Path;

use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::pem::{self, Section};
use super::validity::Validity;
use millrace_config::{Pem, TlsSettings};

/// Maximum file size. A CA bundle may hold several hundred certificates.
const MAX_BYTES: u64 = 4 << 20;

/// A keystore or truststore that cannot be used, with its location and the reason.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {reason}")]
pub struct TlsLoadError {
    place: String,
    reason: LoadFailure,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum LoadFailure {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("the file is larger than {MAX_BYTES} bytes")]
    TooLong,
    #[error("the file is not text, so it cannot be PEM")]
    NotText,
    #[error("{0}")]
    Pem(#[from] pem::PemError),
    #[error(
        "no private key found; put it in the same PEM as the certificate, for example with `cat \
         tls.key tls.crt`"
    )]
    NoKey,
    #[error("found {0} private keys; keep only the key of the first certificate")]
    MultipleKeys(usize),
    #[error("no certificate found")]
    NoCertificate,
    #[error("the private key is encrypted; set ssl.key.password")]
    NoPassword,
    #[error("cannot decrypt the private key with ssl.key.password: {0}")]
    Decrypt(pkcs8::Error),
    #[error(
        "the private key does not match the first certificate, which must be this broker's own"
    )]
    KeyMismatch,
    #[error("cannot read a certificate's validity period: {0}")]
    Validity(x509_parser::error::X509Error),
    #[error("invalid key or certificate: {0}")]
    Tls(rustls::Error),
    #[error("cannot build a certificate verifier: {0}")]
    Verifier(rustls::server::VerifierBuilderError),
}

/// The PEM text of the keystore and the truststore, read together.
pub(super) struct PemSources {
    pub(super) keystore: String,
    pub(super) truststore: String,
}

impl PemSources {
    pub(super) fn read(settings: &TlsSettings) -> Result<PemSources, TlsLoadError> {
        let of = |pem| read(pem).map_err(|reason| error(settings, pem, reason));
        Ok(PemSources {
            keystore: of(&settings.keystore)?,
            truststore: of(&settings.truststore)?,
        })
    }

    /// Returns a hash for detecting changes without keeping the private key in memory.
    pub(super) fn digest(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        for text in [&self.keystore, &self.truststore] {
            hasher.update(&(text.len() as u64).to_be_bytes());
            hasher.update(text.as_bytes());
        }
        hasher.finalize().into()
    }
}

pub(super) fn error(settings: &TlsSettings, pem: &Pem, reason: LoadFailure) -> TlsLoadError {
    let place = match pem {
        Pem::File(path) => path.display().to_string(),
        Pem::Text(_) if *pem == settings.keystore => "ssl.keystore.certificate.chain".to_owned(),
        Pem::Text(_) => "ssl.truststore.certificates".to_owned(),
    };
    TlsLoadError { place, reason }
}

fn read(pem: &Pem) -> Result<String, LoadFailure> {
    match pem {
        Pem::Text(text) => Ok(text.clone()),
        Pem::File(path) => read_file(path),
    }
}

fn read_file(path: &Path) -> Result<String, LoadFailure> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    file.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(LoadFailure::TooLong);
    }
    String::from_utf8(bytes).map_err(|_| LoadFailure::NotText)
}

/// A broker's certificate chain and private key.
pub(super) struct TlsIdentity {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
    /// The period in which all certificates of the chain are valid.
    pub(super) validity: Validity,
}

impl TlsIdentity {
    pub(super) fn parse(text: &str, password: Option<&str>) -> Result<TlsIdentity, LoadFailure> {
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
            None => return Err(LoadFailure::NoKey),
            Some(_) if count > 1 => return Err(LoadFailure::MultipleKeys(count)),
            Some(key) => key,
        };
        let validities: Result<Vec<Validity>, _> =
            chain.iter().map(|der| Validity::from_der(der)).collect();
        let validities = validities.map_err(LoadFailure::Validity)?.into_iter();
        let validity = validities.reduce(Validity::intersect);
        Ok(TlsIdentity {
            validity: validity.ok_or(LoadFailure::NoCertificate)?,
            chain,
            key,
        })
    }
}

fn decrypt(der: &[u8], password: Option<&str>) -> Result<PrivateKeyDer<'static>, LoadFailure> {
    let password = password.ok_or(LoadFailure::NoPassword)?;
    let info = EncryptedPrivateKeyInfoRef::try_from(der).map_err(LoadFailure::Decrypt)?;
    let key = info.decrypt(password).map_err(LoadFailure::Decrypt)?;
    Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
}

/// Parses the trusted CA certificates.
pub(super) fn authorities(text: &str) -> Result<RootCertStore, LoadFailure> {
    let mut roots = RootCertStore::empty();
    for Section { label, der } in pem::sections(text)? {
        // `openssl x509 -trustout` writes the second label.
        if label == "CERTIFICATE" || label == "TRUSTED CERTIFICATE" {
            roots.add(der.into()).map_err(LoadFailure::Tls)?;
        }
    }
    match roots.is_empty() {
        true => Err(LoadFailure::NoCertificate),
        false => Ok(roots),
    }
}
