//! Java's JKS format.
//!
//! A file has a header, a list of entries, and a SHA-1 digest of the password and everything before
//! the digest. Integers are big-endian. Only private keys are encrypted, so certificates can be
//! read without a password. The `jks` crate is not used because it needs old versions of several
//! other crates.

use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use sha1::{Digest as _, Sha1};
use x509_parser::asn1_rs::{Any, FromDer as _};

use super::{KEYSTORE_PASSWORD, KeyEntry, TRUSTSTORE_PASSWORD};
use crate::error::LoadFailure::{self, CorruptJks};

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// The format includes this constant in the digest of the file.
const DIGEST_SALT: &[u8] = b"Mighty Aphrodite";
const DIGEST_BYTES: usize = 20;
const KEY_TAG: usize = 1;
const CERTIFICATE_TAG: usize = 2;

struct Entry<'a> {
    /// A PKCS#8 `EncryptedPrivateKeyInfo`, or `None` for a trusted certificate.
    key: Option<&'a [u8]>,
    chain: Vec<CertificateDer<'static>>,
}

pub(super) fn key_entries(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Vec<KeyEntry>, LoadFailure> {
    let mut keys = Vec::new();
    for Entry { key, chain } in entries(bytes, password, KEYSTORE_PASSWORD)? {
        let Some(key) = key else { continue };
        let password = key_password
            .or(password)
            .ok_or(LoadFailure::NoStorePassword(KEYSTORE_PASSWORD))?;
        let key = PrivatePkcs8KeyDer::from(decrypt(key, password)?).into();
        keys.push(KeyEntry { key, chain });
    }
    Ok(keys)
}

pub(super) fn trusted_certificates(
    bytes: &[u8],
    password: Option<&str>,
) -> Result<Vec<CertificateDer<'static>>, LoadFailure> {
    Ok(entries(bytes, password, TRUSTSTORE_PASSWORD)?
        .into_iter()
        .filter_map(|entry| entry.chain.into_iter().next())
        .collect())
}

/// Parses the file. As in Java, its digest is checked only if there is a password.
fn entries<'a>(
    bytes: &'a [u8],
    password: Option<&str>,
    setting: &'static str,
) -> Result<Vec<Entry<'a>>, LoadFailure> {
    let mut reader = Reader(bytes);
    let entries = reader.entries().ok_or(CorruptJks)?;
    let content = &bytes[..bytes.len() - reader.0.len()];
    let digest = reader.take(DIGEST_BYTES).ok_or(CorruptJks)?;
    match password {
        Some(password) if hash(password, &[DIGEST_SALT, content]) != digest => {
            Err(LoadFailure::WrongStorePassword(setting))
        }
        _ => Ok(entries),
    }
}

/// Decrypts a key, which is stored as a salt, the ciphertext and a digest of the plaintext. Each
/// block of the key stream is the hash of the password and the previous block, or the salt.
fn decrypt(info: &[u8], password: &str) -> Result<Vec<u8>, LoadFailure> {
    let (_, info) = Any::from_der(info).map_err(|_| CorruptJks)?;
    let (rest, _algorithm) = Any::from_der(info.data).map_err(|_| CorruptJks)?;
    let (_, protected) = Any::from_der(rest).map_err(|_| CorruptJks)?;
    let (salt, rest) = protected.data.split_first_chunk().ok_or(CorruptJks)?;
    let (ciphertext, digest) = rest.split_last_chunk().ok_or(CorruptJks)?;
    let mut key = ciphertext.to_vec();
    let mut stream: [u8; DIGEST_BYTES] = *salt;
    for block in key.chunks_mut(DIGEST_BYTES) {
        stream = hash(password, &[&stream]);
        for (byte, mask) in block.iter_mut().zip(stream) {
            *byte ^= mask;
        }
    }
    if hash(password, &[&key]) == *digest {
        Ok(key)
    } else {
        Err(LoadFailure::WrongKeyPassword)
    }
}

/// Hashes the password, encoded as UTF-16, and then `parts`.
fn hash(password: &str, parts: &[&[u8]]) -> [u8; DIGEST_BYTES] {
    let mut hasher = Sha1::new();
    for unit in password.encode_utf16() {
        hasher.update(unit.to_be_bytes());
    }
    for part in parts {
        hasher.update(part);
    }
    hasher.finalize().into()
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn entries(&mut self) -> Option<Vec<Entry<'a>>> {
        self.take(MAGIC.len())?;
        let version = self.integer(4).filter(|version| matches!(version, 1 | 2))?;
        let count = self.integer(4)?;
        (0..count).map(|_| self.entry(version)).collect()
    }

    fn entry(&mut self, version: usize) -> Option<Entry<'a>> {
        let tag = self.integer(4)?;
        let _alias = self.length_prefixed(2)?;
        let _timestamp = self.take(8)?;
        let (key, count) = match tag {
            KEY_TAG => (Some(self.length_prefixed(4)?), self.integer(4)?),
            CERTIFICATE_TAG => (None, 1),
            _ => return None,
        };
        let chain: Option<_> = (0..count).map(|_| self.certificate(version)).collect();
        Some(Entry { key, chain: chain? })
    }

    fn certificate(&mut self, version: usize) -> Option<CertificateDer<'static>> {
        if version == 2 {
            let _certificate_type = self.length_prefixed(2)?;
        }
        Some(self.length_prefixed(4)?.to_vec().into())
    }

    fn length_prefixed(&mut self, length_bytes: usize) -> Option<&'a [u8]> {
        let length = self.integer(length_bytes)?;
        self.take(length)
    }

    fn integer(&mut self, bytes: usize) -> Option<usize> {
        let bytes = self.take(bytes)?.iter();
        Some(bytes.fold(0, |value, byte| value << 8 | usize::from(*byte)))
    }

    fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        self.0.split_off(..bytes)
    }
}
