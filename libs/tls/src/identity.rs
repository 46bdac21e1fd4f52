//! The private key and certificate chain that one side of a connection presents.

use std::sync::Arc;

use pkcs8::PrivateKeyInfoRef;
use pkcs8::der::asn1::{AnyRef, BitStringRef};
use pkcs8::der::{Decode as _, Encode as _, Tag, TagNumber};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::KeyStoreSettings;
use crate::error::{LoadFailure, TlsLoadError};
use crate::protocols::provider;
use crate::store::KeyEntry;
use crate::validity::Validity;
use crate::x509;

pub(crate) struct TlsIdentity {
    pub(crate) resolver: Arc<SingleCertAndKey>,
    /// The period in which all certificates of the chain are valid.
    pub(crate) validity: Validity,
}

impl TlsIdentity {
    /// Returns the first usable key entry in `bytes`, the content of the keystore.
    pub(crate) fn load(settings: &KeyStoreSettings, bytes: &[u8]) -> Result<Self, TlsLoadError> {
        let entries = settings.parse(bytes);
        let identity = entries.and_then(|entries| {
            let identities = entries.into_iter().map(TlsIdentity::new);
            let first_usable = identities.reduce(Result::or);
            first_usable.unwrap_or(Err(LoadFailure::NoKeyEntry))
        });
        identity.map_err(|reason| settings.error(reason))
    }

    fn new(KeyEntry { key, chain }: KeyEntry) -> Result<TlsIdentity, LoadFailure> {
        let certificates: Result<Vec<_>, _> = chain.iter().map(x509::parse).collect();
        let certificates = certificates?;
        let own = certificates.first().ok_or(LoadFailure::NoCertificate)?;
        let load = |key| provider().key_provider.load_private_key(key).ok();
        let public_key = &own.public_key().subject_public_key.data;
        let key = load(key.clone_key())
            .or_else(|| load(add_public_key(&key, public_key)?))
            .ok_or(LoadFailure::UnsupportedKey)?;
        // `CertifiedKey::keys_match` cannot parse version 1 certificates.
        if key.public_key().as_deref() != Some(own.public_key().raw) {
            return Err(LoadFailure::KeyMismatch);
        }
        let validities = certificates.iter().map(Validity::of);
        Ok(TlsIdentity {
            validity: validities.fold(Validity::of(own), Validity::intersect),
            resolver: Arc::new(CertifiedKey::new(chain, key).into()),
        })
    }
}

/// Java omits the optional public key from an `ECPrivateKey` (RFC 5915), but `ring` requires it.
/// This adds the certificate's public key, which `ring` then checks against the private key.
fn add_public_key(key: &PrivateKeyDer<'_>, public_key: &[u8]) -> Option<PrivateKeyDer<'static>> {
    const PUBLIC_KEY_TAG: Tag = Tag::ContextSpecific {
        constructed: true,
        number: TagNumber(1),
    };
    let info = PrivateKeyInfoRef::try_from(key.secret_der()).ok()?;
    let fields = AnyRef::from_der(info.private_key.as_bytes()).ok()?.value();
    let bits = BitStringRef::from_bytes(public_key).ok()?.to_der().ok()?;
    let field = AnyRef::new(PUBLIC_KEY_TAG, &bits).ok()?.to_der().ok()?;
    let fields = [fields, &field].concat();
    let key = AnyRef::new(Tag::Sequence, &fields).ok()?.to_der().ok()?;
    Some(PrivateKeyDer::Sec1(key.into()))
}
