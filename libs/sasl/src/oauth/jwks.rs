//! JSON Web Key Sets (RFC 7517) and signature verification (RFC 7518, RFC 8037).
//!
//! Only public-key algorithms exist here. With HMAC, a public key could be used as the secret.

use super::TokenError;
use super::jwt::decode_base64url;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

/// A token without a key id is checked against every key, so the count bounds the cost of a login.
const MAX_KEYS: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Algorithm {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    EdDsa,
}

impl Algorithm {
    pub fn from_name(name: &str) -> Option<Algorithm> {
        Some(match name {
            "RS256" => Algorithm::Rs256,
            "RS384" => Algorithm::Rs384,
            "RS512" => Algorithm::Rs512,
            "PS256" => Algorithm::Ps256,
            "PS384" => Algorithm::Ps384,
            "PS512" => Algorithm::Ps512,
            "ES256" => Algorithm::Es256,
            "ES384" => Algorithm::Es384,
            "EdDSA" | "Ed25519" => Algorithm::EdDsa,
            _ => return None,
        })
    }

    fn rsa_parameters(self) -> Option<&'static RsaParameters> {
        Some(match self {
            Algorithm::Rs256 => &signature::RSA_PKCS1_2048_8192_SHA256,
            Algorithm::Rs384 => &signature::RSA_PKCS1_2048_8192_SHA384,
            Algorithm::Rs512 => &signature::RSA_PKCS1_2048_8192_SHA512,
            Algorithm::Ps256 => &signature::RSA_PSS_2048_8192_SHA256,
            Algorithm::Ps384 => &signature::RSA_PSS_2048_8192_SHA384,
            Algorithm::Ps512 => &signature::RSA_PSS_2048_8192_SHA512,
            Algorithm::Es256 | Algorithm::Es384 | Algorithm::EdDsa => return None,
        })
    }
}

#[derive(Debug, PartialEq, Eq)]
enum PublicKey {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

#[derive(Debug, PartialEq, Eq)]
struct SigningKey {
    id: Option<String>,
    /// The only algorithm that the key may be used with, if the JWKS names one.
    algorithm: Option<Algorithm>,
    key: PublicKey,
}

/// The signing keys of an identity provider.
#[derive(Debug, PartialEq, Eq)]
pub struct KeySet(Vec<SigningKey>);

impl KeySet {
    /// Skips keys that are malformed, of an unsupported type, or not meant for signatures
    /// (RFC 7517, section 5).
    pub fn parse(json: &[u8]) -> Result<KeySet, String> {
        let document: Value = serde_json::from_slice(json).unwrap_or_default();
        let Some(keys) = document["keys"].as_array() else {
            return Err("the document is not a JSON object with a \"keys\" array".to_owned());
        };
        let keys: Vec<_> = keys.iter().filter_map(SigningKey::parse).collect();
        if keys.len() > MAX_KEYS {
            return Err(format!("the JWKS has more than {MAX_KEYS} signing keys"));
        }
        Ok(KeySet(keys))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn verify(
        &self,
        key_id: Option<&str>,
        algorithm: Algorithm,
        text: &[u8],
        signature: &[u8],
    ) -> Result<(), TokenError> {
        let mut error = TokenError::UnknownKey;
        for key in &self.0 {
            if key_id.is_some() && key.id.as_deref() != key_id {
                continue;
            }
            match key.verify(algorithm, text, signature) {
                Some(true) => return Ok(()),
                // Without a key id, a wrong signature may be from a key that is not loaded yet.
                _ if key_id.is_none() => {}
                Some(false) => error = TokenError::WrongSignature,
                None if error == TokenError::UnknownKey => error = TokenError::AlgorithmMismatch,
                None => {}
            }
        }
        Err(error)
    }
}

impl SigningKey {
    fn parse(jwk: &Value) -> Option<SigningKey> {
        let allows_verify = |ops: &Value| {
            ops.as_array()
                .is_some_and(|ops| ops.contains(&"verify".into()))
        };
        if jwk.get("use").is_some_and(|usage| usage != "sig")
            || jwk.get("key_ops").is_some_and(|ops| !allows_verify(ops))
        {
            return None;
        }
        let algorithm = match jwk["alg"].as_str() {
            None => None,
            Some(name) => Some(Algorithm::from_name(name)?),
        };

        // Some providers add or drop leading zeros, so numbers are normalized.
        let number = |name: &str| {
            let bytes = decode_base64url(jwk[name].as_str()?)?;
            Some(
                bytes
                    .into_iter()
                    .skip_while(|&byte| byte == 0)
                    .collect::<Vec<u8>>(),
            )
        };
        let point = |coordinate_len: usize| {
            // The uncompressed form of SEC 1.
            let mut point = vec![4];
            for coordinate in [number("x")?, number("y")?] {
                point.resize(
                    point.len() + coordinate_len.checked_sub(coordinate.len())?,
                    0,
                );
                point.extend(coordinate);
            }
            Some(point)
        };

        let key = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
            ("RSA", _) => PublicKey::Rsa {
                n: number("n")?,
                e: number("e")?,
            },
            ("EC", Some("P-256")) => PublicKey::P256(point(32)?),
            ("EC", Some("P-384")) => PublicKey::P384(point(48)?),
            ("OKP", Some("Ed25519")) => PublicKey::Ed25519(decode_base64url(jwk["x"].as_str()?)?),
            _ => return None,
        };
        let id = jwk["kid"].as_str().map(str::to_owned);
        Some(SigningKey { id, algorithm, key })
    }

    /// Returns whether the signature is right, or `None` if the algorithm does not fit the key.
    fn verify(&self, algorithm: Algorithm, text: &[u8], signed: &[u8]) -> Option<bool> {
        if self.algorithm.is_some_and(|allowed| allowed != algorithm) {
            return None;
        }
        let (scheme, key): (&dyn signature::VerificationAlgorithm, _) = match (&self.key, algorithm)
        {
            (PublicKey::Rsa { n, e }, _) => {
                let key = RsaPublicKeyComponents { n, e };
                return Some(
                    key.verify(algorithm.rsa_parameters()?, text, signed)
                        .is_ok(),
                );
            }
            (PublicKey::P256(key), Algorithm::Es256) => (&signature::ECDSA_P256_SHA256_FIXED, key),
            (PublicKey::P384(key), Algorithm::Es384) => (&signature::ECDSA_P384_SHA384_FIXED, key),
            (PublicKey::Ed25519(key), Algorithm::EdDsa) => (&signature::ED25519, key),
            _ => return None,
        };
        Some(
            UnparsedPublicKey::new(scheme, key)
                .verify(text, signed)
                .is_ok(),
        )
    }
}
