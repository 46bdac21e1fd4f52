//! SCRAM (RFC 5802, RFC 7677) as Kafka implements it: without channel binding and without SASLprep.
//!
//! ```text
//! client: n,,n=USER,r=CLIENT_NONCE
//! server: r=NONCE,s=SALT,i=ITERATIONS      NONCE is the client's nonce followed by the server's
//! client: c=biws,r=NONCE,p=PROOF
//! server: v=SIGNATURE
//! ```

pub mod bootstrap;
pub(crate) mod client;
mod messages;
pub(crate) mod server;
#[cfg(test)]
mod tests;
pub mod token;

use crate::{Mechanism, random};
use ring::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;

pub const MIN_ITERATIONS: u32 = 4096;
pub const MAX_ITERATIONS: u32 = 16384;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScramMechanism {
    Sha256,
    Sha512,
}

impl ScramMechanism {
    pub const ALL: [ScramMechanism; 2] = [ScramMechanism::Sha256, ScramMechanism::Sha512];

    /// The value in the admin APIs for SCRAM credentials (KIP-554).
    pub fn code(self) -> i8 {
        match self {
            ScramMechanism::Sha256 => 1,
            ScramMechanism::Sha512 => 2,
        }
    }

    pub fn from_code(code: i8) -> Option<ScramMechanism> {
        Self::ALL.into_iter().find(|each| each.code() == code)
    }

    pub fn name(self) -> &'static str {
        Mechanism::from(self).name()
    }

    pub fn from_name(name: &str) -> Option<ScramMechanism> {
        Mechanism::from_name(name)?.scram()
    }

    /// The length of salted passwords, keys and proofs in bytes.
    pub fn hash_len(self) -> usize {
        self.hmac_algorithm().digest_algorithm().output_len()
    }

    fn hmac_algorithm(self) -> hmac::Algorithm {
        match self {
            ScramMechanism::Sha256 => hmac::HMAC_SHA256,
            ScramMechanism::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn hmac(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        let key = hmac::Key::new(self.hmac_algorithm(), key);
        hmac::sign(&key, data).as_ref().to_vec()
    }

    fn hash(self, data: &[u8]) -> Vec<u8> {
        let algorithm = self.hmac_algorithm().digest_algorithm();
        digest::digest(algorithm, data).as_ref().to_vec()
    }

    fn client_key(self, salted_password: &[u8]) -> Vec<u8> {
        self.hmac(salted_password, b"Client Key")
    }
}

impl fmt::Display for ScramMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// What the server stores for one user and mechanism.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
    pub iterations: u32,
}

impl ScramCredential {
    pub fn from_salted_password(
        mechanism: ScramMechanism,
        salt: &[u8],
        salted_password: &[u8],
        iterations: u32,
    ) -> ScramCredential {
        ScramCredential {
            salt: salt.to_vec(),
            stored_key: mechanism.hash(&mechanism.client_key(salted_password)),
            server_key: mechanism.hmac(salted_password, b"Server Key"),
            iterations,
        }
    }

    /// Derives a credential with a new random salt.
    pub fn from_password(mechanism: ScramMechanism, password: &str, iterations: u32) -> Self {
        let salt = random_salt();
        let salted = salted_password(mechanism, password, &salt, iterations);
        ScramCredential::from_salted_password(mechanism, &salt, &salted, iterations)
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

/// The function `Hi` of RFC 5802, which is PBKDF2. Zero iterations count as one.
pub fn salted_password(
    mechanism: ScramMechanism,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> Vec<u8> {
    let algorithm = match mechanism {
        ScramMechanism::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        ScramMechanism::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
    };
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let mut salted = vec![0; mechanism.hash_len()];
    pbkdf2::derive(
        algorithm,
        iterations,
        salt,
        password.as_bytes(),
        &mut salted,
    );
    salted
}

/// A salt for a new credential. It looks like the salts of Kafka's tools and of unknown users.
pub fn random_salt() -> Vec<u8> {
    random_nonce().into_bytes()
}

pub(crate) fn random_nonce() -> String {
    base36(&random::bytes::<BASE36_INPUT_BYTES>())
}

const BASE36_INPUT_BYTES: usize = 17;

/// Formats 130 bits of the input as a number in base 36, the format of Kafka's salts.
fn base36(entropy: &[u8]) -> String {
    let mut number: Vec<u8> = entropy.iter().copied().take(BASE36_INPUT_BYTES).collect();
    if let Some(first) = number.first_mut() {
        *first &= 0b11;
    }
    let mut digits = Vec::new();
    while digits.is_empty() || number.iter().any(|&byte| byte != 0) {
        let mut remainder = 0;
        for byte in &mut number {
            let dividend = remainder << 8 | u32::from(*byte);
            *byte = (dividend / 36) as u8;
            remainder = dividend % 36;
        }
        digits.extend(char::from_digit(remainder, 36));
    }
    digits.into_iter().rev().collect()
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(a, b)| a ^ b).collect()
}
