//! Signed JSON Web Tokens in compact form (RFC 7515, RFC 7519): `HEADER.CLAIMS.SIGNATURE`.

use super::jwks::{Algorithm, KeySet};
use super::{ClaimRules, ValidToken};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};
use std::time::SystemTime;

/// Parsed JSON takes many times the memory of its text, and is held while keys are refreshed.
/// Tokens with hundreds of groups are still well below this limit.
const MAX_TOKEN_BYTES: usize = 64 * 1024;

/// Why a token is invalid. No variant holds any part of the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("the token is not a well-formed JWT")]
    Malformed,
    #[error("the token is longer than {MAX_TOKEN_BYTES} bytes")]
    TooLong,
    #[error("the token is unsigned")]
    Unsigned,
    #[error(
        "the token's algorithm is not RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or \
         EdDSA"
    )]
    UnsupportedAlgorithm,
    #[error("the token has critical header parameters, which are not supported")]
    CriticalHeader,
    #[error("the signing keys have not been loaded from the JWKS endpoint")]
    KeysNotLoaded,
    #[error("the token's signing key is not in the JWKS")]
    UnknownKey,
    #[error("the token's algorithm does not fit its signing key")]
    AlgorithmMismatch,
    #[error("the token's signature is wrong")]
    WrongSignature,
    #[error("the token's {0} claim is missing or invalid")]
    InvalidClaim(&'static str),
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet")]
    NotYetValid,
    #[error("the token's issuer is not sasl.oauthbearer.expected.issuer")]
    WrongIssuer,
    #[error("the token's audience is not in sasl.oauthbearer.expected.audience")]
    WrongAudience,
}

/// A token that has been parsed but not verified.
pub struct Jwt<'a> {
    algorithm: Algorithm,
    key_id: Option<String>,
    pub(super) claims: Map<String, Value>,
    signed_text: &'a str,
    signature: Vec<u8>,
}

impl Jwt<'_> {
    /// Header parameters that supply a key (`jwk`, `jku`, `x5c`, `x5u`) are ignored, because only
    /// the configured JWKS is trusted.
    pub fn parse(token: &str) -> Result<Jwt<'_>, TokenError> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(TokenError::TooLong);
        }
        let (signed_text, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed_text.split_once('.').ok_or(TokenError::Malformed)?;
        let header = decode_object(header).ok_or(TokenError::Malformed)?;
        let algorithm = match header.get("alg").and_then(Value::as_str) {
            None => return Err(TokenError::Malformed),
            Some("none") => return Err(TokenError::Unsigned),
            Some(name) => Algorithm::from_name(name).ok_or(TokenError::UnsupportedAlgorithm)?,
        };
        if header.contains_key("crit") {
            return Err(TokenError::CriticalHeader);
        }
        let key_id = match header.get("kid") {
            None => None,
            Some(id) => Some(id.as_str().ok_or(TokenError::Malformed)?.to_owned()),
        };
        Ok(Jwt {
            algorithm,
            key_id,
            claims: decode_object(claims).ok_or(TokenError::Malformed)?,
            signed_text,
            signature: decode_base64url(signature).ok_or(TokenError::Malformed)?,
        })
    }

    /// Checks the signature and then the claims.
    pub fn verify(
        &self,
        keys: &KeySet,
        rules: &ClaimRules,
        now: SystemTime,
    ) -> Result<ValidToken, TokenError> {
        let key_id = self.key_id.as_deref();
        let text = self.signed_text.as_bytes();
        keys.verify(key_id, self.algorithm, text, &self.signature)?;
        rules.check(&self.claims, now)
    }
}

/// Padding is not allowed in JOSE, but some identity providers add it.
pub(super) fn decode_base64url(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

pub(super) fn decode_object(text: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&decode_base64url(text)?).ok()
}
