//! PKCS#12 stores (RFC 7292), with PBES2 or the legacy 3DES and RC2 encryption.
//!
//! A store is a list of "safes" and a MAC. Java and OpenSSL put the certificates in one safe and
//! the keys in another. `p12-keystore` uses one password for a whole store, so a store whose keys
//! have their own password is decoded one safe at a time.

use p12_keystore::error::Error;
use p12_keystore::{CertificateBag, Pkcs12Archive, PrivateKeyBag};
use pkcs8::ObjectIdentifier;
use pkcs8::der::{self, Any, Decode as _, Encode as _, Tag};
use pkcs12::cms::content_info::ContentInfo;
use pkcs12::pbe_params::EncryptedPrivateKeyInfo;
use pkcs12::pfx::{Pfx, Version};
use pkcs12::{AuthenticatedSafe, PKCS_12_PKCS8_KEY_BAG_OID, SafeBag};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

use super::{KEYSTORE_PASSWORD, KeyEntry, PemError, TRUSTSTORE_PASSWORD};
use crate::error::LoadFailure;

/// Maximum length of a certificate chain. It ends a cycle of cross-signed CAs.
const MAX_CHAIN_LENGTH: usize = 10;

/// The content type of an unencrypted safe (RFC 5652, section 4).
const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");

/// The parent of PKCS#12's own encryption schemes (RFC 7292, appendix C).
const LEGACY_SCHEMES: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1");

/// Returns whether `bytes` start with an ASN.1 sequence whose first element is the version, 3.
pub(super) fn has_header(bytes: &[u8]) -> bool {
    let [0x30, length, rest @ ..] = bytes else {
        return false;
    };
    let content = rest.get(usize::from(length.saturating_sub(0x80))..);
    content.is_some_and(|content| content.starts_with(&[0x02, 1, 3]))
}

pub(super) fn key_entries(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Vec<KeyEntry>, LoadFailure> {
    let (archive, is_complete) = decode(bytes, password, key_password, KEYSTORE_PASSWORD)?;
    if !is_complete {
        return Err(match password {
            None => LoadFailure::NoStorePassword(KEYSTORE_PASSWORD),
            Some(_) => LoadFailure::WrongKeyPassword,
        });
    }
    let entries = archive.keys.iter().map(|bag| KeyEntry {
        key: PrivatePkcs8KeyDer::from(bag.key.as_der().to_vec()).into(),
        chain: chain(bag, &archive.certs),
    });
    Ok(entries.collect())
}

pub(super) fn trusted_certificates(
    bytes: &[u8],
    password: Option<&str>,
) -> Result<Vec<CertificateDer<'static>>, LoadFailure> {
    let (archive, is_complete) = decode(bytes, password, None, TRUSTSTORE_PASSWORD)?;
    if !is_complete && archive.certs.is_empty() && password.is_none() {
        return Err(LoadFailure::NoStorePassword(TRUSTSTORE_PASSWORD));
    }
    let is_entry = |bag: &CertificateBag| bag.trusted || bag.local_key_id.is_some();
    // `openssl pkcs12 -export -nokeys` does not mark its certificates as trusted.
    let trusts_all = !archive.certs.iter().any(is_entry);
    let trusted = archive
        .certs
        .iter()
        .filter(|bag| trusts_all || is_entry(bag));
    Ok(trusted.map(certificate).collect())
}

/// Returns whether a PKCS#8 key is encrypted with a scheme of PKCS#12, such as PBE-SHA1-3DES.
pub(super) fn is_legacy_key(encrypted_key: &[u8]) -> bool {
    EncryptedPrivateKeyInfo::from_der(encrypted_key)
        .is_ok_and(|key| key.encryption_algorithm.oid.parent() == Some(LEGACY_SCHEMES))
}

/// Decrypts such a key. `p12-keystore` offers these schemes only for the keys of a store.
pub(super) fn decrypt_legacy_key(
    encrypted_key: &[u8],
    password: &str,
) -> Result<PrivatePkcs8KeyDer<'static>, LoadFailure> {
    let store = store_of(encrypted_key).map_err(|error| LoadFailure::Decrypt(error.into()))?;
    let archive = Pkcs12Archive::from_pkcs12(&store, password).map_err(|error| match error {
        Error::UnsupportedEncryptionScheme | Error::InvalidParameters => {
            PemError::LegacyEncryption.into()
        }
        _ => LoadFailure::WrongKeyPassword,
    })?;

    let bag = archive.keys.first().ok_or(LoadFailure::NoKey)?;
    Ok(bag.key.as_der().to_vec().into())
}

/// Returns a store without a MAC whose only entry is the key.
fn store_of(encrypted_key: &[u8]) -> der::Result<Vec<u8>> {
    let data = |bytes: Vec<u8>| {
        Any::new(Tag::OctetString, bytes).map(|content| ContentInfo {
            content_type: DATA,
            content,
        })
    };
    let bag = SafeBag {
        bag_id: PKCS_12_PKCS8_KEY_BAG_OID,
        bag_value: encrypted_key.to_vec(),
        bag_attributes: None,
    };

    let safe = data(vec![bag].to_der()?)?;
    let store = Pfx {
        version: Version::V3,
        auth_safe: data(vec![safe].to_der()?)?,
        mac_data: None,
    };
    store.to_der()
}

/// Returns the store's readable entries, and whether all entries could be read with the given
/// passwords. As in Java, the MAC is checked only if the store's password is given.
fn decode(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
    setting: &'static str,
) -> Result<(Pkcs12Archive, bool), LoadFailure> {
    match Pkcs12Archive::from_pkcs12(bytes, password.unwrap_or_default()) {
        Ok(archive) => return Ok((archive, true)),
        Err(Error::MacError(_)) if password.is_some() => {
            return Err(LoadFailure::WrongStorePassword(setting));
        }
        // A wrong password yields invalid padding or, rarely, well-padded garbage.
        Err(
            Error::MacError(_)
            | Error::Pkcs5Error(_)
            | Error::UnpadError
            | Error::DerError(_)
            | Error::InvalidPrivateKey,
        ) => {}
        Err(error) => return Err(LoadFailure::Pkcs12(error.to_string())),
    }
    let mut archive = Pkcs12Archive::default();
    let mut is_complete = true;
    for store in split_safes(bytes).map_err(|error| LoadFailure::Pkcs12(error.to_string()))? {
        let mut passwords = [password.unwrap_or_default()]
            .into_iter()
            .chain(key_password);
        match passwords.find_map(|password| Pkcs12Archive::from_pkcs12(&store, password).ok()) {
            Some(safe) => {
                archive.keys.extend(safe.keys);
                archive.certs.extend(safe.certs);
            }
            None => is_complete = false,
        }
    }
    Ok((archive, is_complete))
}

/// Returns one store without a MAC for each safe.
fn split_safes(bytes: &[u8]) -> der::Result<Vec<Vec<u8>>> {
    let mut store = Pfx::from_der(bytes)?;
    store.mac_data = None;
    let safes = AuthenticatedSafe::from_der(store.auth_safe.content.value())?;
    safes
        .into_iter()
        .map(|safe| {
            store.auth_safe.content = Any::new(Tag::OctetString, vec![safe].to_der()?)?;
            store.to_der()
        })
        .collect()
}

/// Finds the key's certificate and follows its issuers. A store does not record their order.
fn chain(key: &PrivateKeyBag, bags: &[CertificateBag]) -> Vec<CertificateDer<'static>> {
    let id: Option<&[u8]> = key.local_key_id.as_ref().map(AsRef::as_ref);
    let own = bags.iter().find(|bag| bag.local_key_id.as_deref() == id);
    let chain = std::iter::successors(own, |child| {
        let issuer = child.cert.issuer();
        let parent = bags.iter().find(|bag| bag.cert.subject() == issuer);
        parent.filter(|_| child.cert.subject() != issuer)
    });
    chain.take(MAX_CHAIN_LENGTH).map(certificate).collect()
}

fn certificate(bag: &CertificateBag) -> CertificateDer<'static> {
    bag.cert.as_der().to_vec().into()
}
