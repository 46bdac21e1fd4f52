//! The secrets of delegation tokens (KIP-48).
//!
//! A token's secret is the HMAC-SHA-512 of its ID under a key that all brokers share, so it never
//! needs to be stored. A client logs in by SCRAM with the extension `tokenauth=true`. Its user name
//! is the ID, and its password is the secret in base64.

use super::messages::{ClientFirst, encode};
use super::{MIN_ITERATIONS, ScramCredential, ScramMechanism, salted_password};
use crate::server::{CredentialSource, SaslFailure};
use ring::hmac;
use std::time::SystemTime;

/// The key from which the secrets of all delegation tokens are derived.
pub struct TokenKey(hmac::Key);

impl TokenKey {
    pub fn new(key: &str) -> TokenKey {
        TokenKey(hmac::Key::new(hmac::HMAC_SHA512, key.as_bytes()))
    }

    pub fn secret(&self, token_id: &str) -> Vec<u8> {
        hmac::sign(&self.0, token_id.as_bytes()).as_ref().to_vec()
    }

    /// Checks in constant time whether `secret` belongs to this token.
    pub fn verify(&self, token_id: &str, secret: &[u8]) -> bool {
        hmac::verify(&self.0, token_id.as_bytes(), secret).is_ok()
    }
}

/// The data against which a login with a delegation token is checked.
pub struct TokenCredential {
    /// The name of the user that the client becomes.
    pub owner: String,
    pub secret: Vec<u8>,
    pub expires_at: SystemTime,
}

impl TokenCredential {
    /// Looks up a token that has not expired. IDs are random, so an unknown one needs no decoy.
    pub(super) fn find(
        mechanism: ScramMechanism,
        token_id: &str,
        credentials: &dyn CredentialSource,
    ) -> Result<TokenCredential, SaslFailure> {
        let Some(token) = credentials.delegation_token(token_id) else {
            let reason = "unknown delegation token";
            return Err(SaslFailure::opaque(mechanism.into(), None, reason));
        };
        if token.expires_at <= credentials.now() {
            let owner = Some(token.owner.as_str());
            let reason = "expired delegation token";
            return Err(SaslFailure::opaque(mechanism.into(), owner, reason));
        }
        Ok(token)
    }

    /// Derives the SCRAM credential, which takes a few milliseconds.
    pub(super) fn to_scram(&self, mechanism: ScramMechanism, salt: &[u8]) -> ScramCredential {
        let salted = salted_password(mechanism, &encode(&self.secret), salt, MIN_ITERATIONS);
        ScramCredential::from_salted_password(mechanism, salt, &salted, MIN_ITERATIONS)
    }
}

/// Returns the ID of the token that a client's first SCRAM message names, if it names one.
pub(crate) fn claimed_id(message: &[u8]) -> Option<String> {
    let first = ClientFirst::parse(message)?;
    first.is_delegation_token.then_some(first.user)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_matches_test_case_2_of_rfc_4231() {
        let id = "what do ya want for nothing?";
        let key = TokenKey::new("Jefe");
        let secret = key.secret(id);
        assert_eq!(secret[..4], [0x16, 0x4b, 0x7a, 0x7b]);
        assert!(key.verify(id, &secret));
        assert!(!key.verify(id, &secret[..32]));
    }
}
