//! The cluster's shared secrets, and the IDs, proofs and connection keys derived from them.

use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::RwLock;
use sha2::Sha256;
use std::sync::Arc;

/// A shorter secret could be brute-forced from one recorded handshake.
const MIN_SECRET_BYTES: usize = 16;
/// The current secret, plus the previous or next one during a rotation.
const MAX_SECRETS: usize = 2;

/// Identifies a secret without revealing anything about it.
pub(super) type KeyId = [u8; 8];

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum SecretsError {
    #[error("no inter-broker secret is configured: provide one, or two during a rotation")]
    Missing,
    #[error("{0} inter-broker secrets are configured, but at most two are allowed")]
    TooMany(usize),
    #[error(
        "inter-broker secret {position} has {bytes} bytes, but must have at least \
         {MIN_SECRET_BYTES}"
    )]
    TooShort { position: usize, bytes: usize },
    #[error("the two inter-broker secrets are identical: provide one, or two different ones")]
    Duplicate,
}

/// One or two shared secrets, in the order in which they are tried.
#[derive(Clone)]
pub struct Secrets(Vec<Secret>);

impl Secrets {
    pub fn new(secrets: Vec<Vec<u8>>) -> Result<Secrets, SecretsError> {
        match secrets.as_slice() {
            [] => return Err(SecretsError::Missing),
            [first, second] if first == second => return Err(SecretsError::Duplicate),
            more if more.len() > MAX_SECRETS => return Err(SecretsError::TooMany(more.len())),
            _ => {}
        }
        for (secret, position) in secrets.iter().zip(1..) {
            let bytes = secret.len();
            if bytes < MIN_SECRET_BYTES {
                return Err(SecretsError::TooShort { position, bytes });
            }
        }
        Ok(Secrets(
            secrets.iter().map(|secret| Secret::new(secret)).collect(),
        ))
    }

    /// Returns the secret to use for the given attempt.
    pub(super) fn at(&self, attempt: usize) -> &Secret {
        &self.0[attempt % self.0.len()]
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn by_id(&self, id: KeyId) -> Option<&Secret> {
        self.0.iter().find(|secret| secret.id == id)
    }
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secrets({})", self.0.len())
    }
}

/// The secrets that new handshakes use. Clones share them, so they can be replaced while the broker
/// runs. Established connections keep their keys.
#[derive(Clone, Debug)]
pub struct SharedSecrets(Arc<RwLock<Secrets>>);

impl SharedSecrets {
    /// Returns whether `secrets` differ from the previous ones.
    pub fn replace(&self, secrets: Secrets) -> bool {
        let ids = |secrets: &Secrets| Vec::from_iter(secrets.0.iter().map(|secret| secret.id));
        let mut current = self.0.write();
        let has_changed = ids(&current) != ids(&secrets);
        *current = secrets;
        has_changed
    }

    pub(super) fn current(&self) -> Secrets {
        let current = self.0.read();
        current.clone()
    }
}

impl From<Secrets> for SharedSecrets {
    fn from(secrets: Secrets) -> SharedSecrets {
        SharedSecrets(Arc::new(RwLock::new(secrets)))
    }
}

/// Domain separation for values derived from the secret. Each purpose has its own label, so one
/// side's proof is never valid as the other's.
#[derive(Clone, Copy)]
pub(super) enum KeyPurpose {
    Id,
    DialerProof,
    AcceptorProof,
    FrameKey,
}

impl KeyPurpose {
    fn label(self) -> &'static [u8] {
        match self {
            KeyPurpose::Id => b"millrace peers: secret id\0",
            KeyPurpose::DialerProof => b"millrace peers: dialer proof\0",
            KeyPurpose::AcceptorProof => b"millrace peers: acceptor proof\0",
            KeyPurpose::FrameKey => b"millrace peers: frame key\0",
        }
    }
}

#[derive(Clone)]
pub(super) struct Secret {
    keyed: Hmac<Sha256>,
    pub(super) id: KeyId,
}

impl Secret {
    fn new(secret: &[u8]) -> Secret {
        let keyed = Hmac::new_from_slice(secret).expect("HMAC takes a key of any length");
        let mut secret = Secret { keyed, id: [0; 8] };
        let name = secret.derive(KeyPurpose::Id, &[]);
        secret.id.copy_from_slice(&name[..8]);
        secret
    }

    pub(super) fn derive(&self, purpose: KeyPurpose, input: &[u8]) -> [u8; 32] {
        self.mac(purpose, input).finalize().into_bytes().into()
    }

    /// Verifies a proof in constant time.
    pub(super) fn verify_proof(&self, purpose: KeyPurpose, input: &[u8], proof: &[u8]) -> bool {
        self.mac(purpose, input).verify_slice(proof).is_ok()
    }

    fn mac(&self, purpose: KeyPurpose, input: &[u8]) -> Hmac<Sha256> {
        let mut mac = self.keyed.clone();
        mac.update(purpose.label());
        mac.update(input);
        mac
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_short_duplicate_or_excess_secrets_are_rejected() {
        let long = |byte| vec![byte; MIN_SECRET_BYTES];
        let check = |secrets: Vec<Vec<u8>>, expected| {
            assert_eq!(Secrets::new(secrets).map(|_| ()), expected);
        };
        check(vec![long(1)], Ok(()));
        check(vec![long(1), long(2)], Ok(()));
        check(vec![], Err(SecretsError::Missing));
        check(vec![long(1), long(1)], Err(SecretsError::Duplicate));
        check(
            vec![long(1), long(2), long(3)],
            Err(SecretsError::TooMany(3)),
        );
        check(
            vec![long(1), vec![2; 15]],
            Err(SecretsError::TooShort {
                position: 2,
                bytes: 15,
            }),
        );
    }

    #[test]
    fn debug_output_hides_secrets() {
        let secrets = Secrets::new(vec![b"correct horse battery".to_vec()]).expect("long enough");
        assert_eq!(format!("{secrets:?}"), "Secrets(1)");
    }

    #[test]
    fn proof_is_valid_only_for_its_purpose_and_input() {
        let secrets = Secrets::new(vec![vec![7; 32]]).expect("long enough");
        let secret = secrets.at(0);
        let proof = secret.derive(KeyPurpose::DialerProof, b"transcript");
        assert!(secret.verify_proof(KeyPurpose::DialerProof, b"transcript", &proof));
        assert!(!secret.verify_proof(KeyPurpose::AcceptorProof, b"transcript", &proof));
        assert!(!secret.verify_proof(KeyPurpose::DialerProof, b"transcripT", &proof));
        assert!(!secret.verify_proof(KeyPurpose::DialerProof, b"transcript", &proof[..31]));
    }
}
