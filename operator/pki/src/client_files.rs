//! The entries of a client's Secret: PEM files, and PKCS#12 files for Java's keystore and
//! truststore. The keys are those that Strimzi uses.

use super::{Certificate, Error, Identity, TRUSTED_KEY};
use crate::{SecretData, random_password};
use p12_keystore::{KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};

pub const USER_CERTIFICATE_KEY: &str = "user.crt";
pub const USER_PRIVATE_KEY_KEY: &str = "user.key";

/// Returns `ca.crt`, `ca.p12` and `ca.password`. `current` is the Secret's present content.
pub fn trust_entries(trusted: &[Certificate], current: &SecretData) -> Result<SecretData, Error> {
    let pem = [(TRUSTED_KEY, Certificate::to_pem(trusted))];
    with_store("ca", &pem, current, |password| {
        truststore(trusted, password)
    })
}

/// Returns `user.crt`, `user.key`, `user.p12` and `user.password`.
pub fn identity_entries(identity: &Identity, current: &SecretData) -> Result<SecretData, Error> {
    let pem = [
        (USER_CERTIFICATE_KEY, Certificate::to_pem(&identity.chain)),
        (USER_PRIVATE_KEY_KEY, identity.key_pem.clone()),
    ];
    with_store("user", &pem, current, |password| {
        keystore(identity, password)
    })
}

/// Returns the `pem` entries and their store. A store is salted, so the current one is kept while
/// its sources are unchanged. The password is always kept, because applications copy it.
fn with_store(
    name: &str,
    pem: &[(&str, String)],
    current: &SecretData,
    build: impl FnOnce(&str) -> Result<Vec<u8>, Error>,
) -> Result<SecretData, Error> {
    let mut entries: SecretData = pem
        .iter()
        .map(|(key, text)| ((*key).to_owned(), text.clone().into()))
        .collect();
    let is_unchanged = entries
        .iter()
        .all(|(key, value)| current.get(key) == Some(value));
    let store_key = format!("{name}.p12");
    let password_key = format!("{name}.password");
    let password = current
        .get(&password_key)
        .and_then(|it| str::from_utf8(it).ok());
    let store = current
        .get(&store_key)
        .filter(|_| is_unchanged && password.is_some());
    let password = password.map_or_else(random_password, str::to_owned);
    entries.insert(
        store_key,
        store.cloned().map_or_else(|| build(&password), Ok)?,
    );
    entries.insert(password_key, password.into());
    Ok(entries)
}

fn keystore(identity: &Identity, password: &str) -> Result<Vec<u8>, Error> {
    let key = rcgen::KeyPair::from_pem(&identity.key_pem)?;
    let key = PrivateKey::from_der(key.serialized_der())?;
    let chain = PrivateKeyChain::new(identity.chain[0].key_id(), key, convert(&identity.chain)?);
    let mut store = KeyStore::new();
    store.add_entry("user", KeyStoreEntry::PrivateKeyChain(chain));
    Ok(store.writer(password).write()?)
}

fn truststore(trusted: &[Certificate], password: &str) -> Result<Vec<u8>, Error> {
    let mut store = KeyStore::new();
    for (index, certificate) in convert(trusted)?.into_iter().enumerate() {
        store.add_entry(
            &format!("ca-{index}"),
            KeyStoreEntry::Certificate(certificate),
        );
    }
    Ok(store.writer(password).write()?)
}

fn convert(certificates: &[Certificate]) -> Result<Vec<p12_keystore::Certificate>, Error> {
    let converted = certificates
        .iter()
        .map(|it| p12_keystore::Certificate::from_der(it.der()));
    Ok(converted.collect::<Result<_, _>>()?)
}
