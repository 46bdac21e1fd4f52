//! Credentials and tokens for tests.

use crate::oauth::TokenValidator;
use crate::plain::PlainUsers;
use crate::random;
use crate::scram::{ScramCredential, ScramMechanism};
use crate::server::CredentialSource;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64URL;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A [`CredentialSource`] in memory.
#[derive(Default)]
pub struct FixedCredentials {
    pub plain: PlainUsers,
    pub scram: BTreeMap<(ScramMechanism, String), ScramCredential>,
    pub validator: Option<Arc<TokenValidator>>,
}

impl CredentialSource for FixedCredentials {
    fn plain_users(&self) -> &PlainUsers {
        &self.plain
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        self.scram.get(&(mechanism, user.to_owned())).cloned()
    }

    fn token_validator(&self) -> Option<&TokenValidator> {
        self.validator.as_deref()
    }
}

/// An identity provider with one Ed25519 key.
pub struct TokenIssuer {
    key_id: String,
    key: Ed25519KeyPair,
}

impl TokenIssuer {
    /// Generates a key.
    pub fn new(key_id: &str) -> TokenIssuer {
        TokenIssuer::from_seed(key_id, random::bytes())
    }

    /// The same seed gives the same key and the same signatures.
    pub fn from_seed(key_id: &str, seed: [u8; 32]) -> TokenIssuer {
        TokenIssuer {
            key_id: key_id.to_owned(),
            key: Ed25519KeyPair::from_seed_unchecked(&seed).expect("the seed has 32 bytes"),
        }
    }

    /// The public key, as an element of a JWKS.
    pub fn jwk(&self) -> Value {
        let x = BASE64URL.encode(self.key.public_key());
        json!({ "kty": "OKP", "crv": "Ed25519", "use": "sig", "kid": self.key_id, "x": x })
    }

    pub fn jwks(&self) -> String {
        json!({ "keys": [self.jwk()] }).to_string()
    }

    /// Signs exactly these claims. A valid token needs at least `sub`, `iat` and `exp`.
    pub fn sign(&self, claims: &Value) -> String {
        let header = json!({ "alg": "EdDSA", "typ": "JWT", "kid": self.key_id });
        self.sign_bytes(header.to_string().as_bytes(), claims.to_string().as_bytes())
    }

    /// Signs any header and claims, which need not be JSON.
    pub fn sign_bytes(&self, header: &[u8], claims: &[u8]) -> String {
        let text = format!("{}.{}", BASE64URL.encode(header), BASE64URL.encode(claims));
        let signature = BASE64URL.encode(self.key.sign(text.as_bytes()));
        format!("{text}.{signature}")
    }
}

/// A token with the algorithm `none`.
pub fn unsigned_token(claims: &Value) -> String {
    let header = BASE64URL.encode(r#"{"alg":"none"}"#);
    format!("{header}.{}.", BASE64URL.encode(claims.to_string()))
}
