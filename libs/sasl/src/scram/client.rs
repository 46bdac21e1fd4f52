//! The client's side of SCRAM.

use super::messages::{ServerFinal, ServerFirst, encode};
use super::{MAX_ITERATIONS, MIN_ITERATIONS, ScramCredential, ScramMechanism};
use super::{salted_password, xor};
use crate::client::SaslClientError;
use crate::gs2;
use subtle::ConstantTimeEq as _;

/// The state after the client's first message.
pub(crate) struct ScramRequest {
    mechanism: ScramMechanism,
    password: String,
    nonce: String,
    bare: String,
}

/// The state after the client's final message.
pub(crate) struct ScramProof {
    server_signature: Vec<u8>,
}

impl ScramRequest {
    pub fn new(mechanism: ScramMechanism, user: &str, password: &str, nonce: &str) -> Self {
        ScramRequest {
            mechanism,
            password: password.to_owned(),
            nonce: nonce.to_owned(),
            bare: format!("n={},r={nonce}", gs2::encode_name(user)),
        }
    }

    /// Declares that the user name is the ID of a delegation token.
    pub fn for_delegation_token(mut self) -> Self {
        self.bare.push_str(",tokenauth=true");
        self
    }

    pub fn message(&self) -> Vec<u8> {
        format!("{}{}", gs2::DEFAULT_HEADER, self.bare).into_bytes()
    }

    /// Handles the server's first message, and returns the client's final message.
    pub fn prove(self, challenge: &[u8]) -> Result<(ScramProof, Vec<u8>), SaslClientError> {
        let first = ServerFirst::parse(challenge).ok_or(SaslClientError::UnexpectedMessage)?;
        if first
            .nonce
            .strip_prefix(&self.nonce)
            .is_none_or(str::is_empty)
        {
            return Err(SaslClientError::WrongNonce);
        }
        // Fewer iterations would help a false server guess the password, and more would stall us.
        if !(MIN_ITERATIONS..=MAX_ITERATIONS).contains(&first.iterations) {
            return Err(SaslClientError::Iterations(first.iterations));
        }
        let header = encode(gs2::DEFAULT_HEADER.as_bytes());
        Ok(self.sign(&first, &format!("c={header},r={}", first.nonce)))
    }

    pub(super) fn sign(&self, first: &ServerFirst, without_proof: &str) -> (ScramProof, Vec<u8>) {
        let mechanism = self.mechanism;
        let salted = salted_password(mechanism, &self.password, &first.salt, first.iterations);
        let credential = ScramCredential::from_salted_password(
            mechanism,
            &first.salt,
            &salted,
            first.iterations,
        );
        let transcript = [&self.bare, first.text, without_proof].join(",");
        let signature = mechanism.hmac(&credential.stored_key, transcript.as_bytes());
        let proof = encode(&xor(&mechanism.client_key(&salted), &signature));
        let server_signature = mechanism.hmac(&credential.server_key, transcript.as_bytes());
        let message = format!("{without_proof},p={proof}").into_bytes();
        (ScramProof { server_signature }, message)
    }
}

impl ScramProof {
    /// Handles the server's final message.
    pub fn verify_server(self, message: &[u8]) -> Result<(), SaslClientError> {
        match ServerFinal::parse(message).ok_or(SaslClientError::UnexpectedMessage)? {
            ServerFinal::Error(error) => Err(SaslClientError::Rejected(error.to_owned())),
            ServerFinal::Signature(sent) if sent.ct_eq(&self.server_signature).into() => Ok(()),
            ServerFinal::Signature(_) => Err(SaslClientError::WrongServerSignature),
        }
    }
}
