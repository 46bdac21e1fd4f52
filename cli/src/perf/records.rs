//! The keys and values that `kafka-producer-perf-test` sends.

use crate::failure::Failure;
use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{Rng, RngCore};

/// Payloads are read whole.
const MAX_PAYLOAD_FILE_BYTES: u64 = 1 << 30;

/// Numbers below a bound, as text (KIP-1299).
pub enum Keys {
    None,
    InTurns { below: u64 },
    Random { below: u64, rng: SmallRng },
}

impl Keys {
    pub fn next(&mut self, index: u64) -> Option<Bytes> {
        let key = match self {
            Keys::None => return None,
            Keys::InTurns { below } => index % *below,
            Keys::Random { below, rng } => rng.random_range(0..*below),
        };
        Some(Bytes::from(key.to_string()))
    }
}

pub enum Payload {
    Random { bytes: usize, rng: SmallRng },
    Listed { payloads: Vec<Bytes>, rng: SmallRng },
    Monotonic,
}

impl Payload {
    pub fn next(&mut self, index: u64) -> Bytes {
        match self {
            Payload::Random { bytes, rng } => {
                // Letters, as in Kafka's tool: what a compression makes of them can be compared.
                let mut payload = vec![0; *bytes];
                rng.fill_bytes(&mut payload);
                for byte in &mut payload {
                    *byte = b'A' + (u16::from(*byte) * 26 / 256) as u8;
                }
                Bytes::from(payload)
            }
            Payload::Listed { payloads, rng } => {
                payloads[rng.random_range(0..payloads.len())].clone()
            }
            Payload::Monotonic => Bytes::from(index.to_string()),
        }
    }
}

pub fn payloads(path: &str, delimiter: &str) -> Result<Vec<Bytes>, Failure> {
    let unreadable =
        |reason: std::io::Error| Failure::plain(format!("cannot read {path}: {reason}"));
    let text = crate::text_file::read(path, MAX_PAYLOAD_FILE_BYTES).map_err(unreadable)?;
    let delimiter = delimiter.replace("\\n", "\n").replace("\\t", "\t");
    let parts = text.split(&*delimiter).filter(|part| !part.is_empty());
    let payloads: Vec<Bytes> = parts
        .map(|part| Bytes::copy_from_slice(part.as_bytes()))
        .collect();
    match payloads.is_empty() {
        true => Err(Failure::plain(format!(
            "File does not exist or empty file provided: {path}"
        ))),
        false => Ok(payloads),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use std::collections::BTreeSet;

    #[test]
    fn keys_are_all_the_numbers_of_their_range() {
        let all = |mut keys: Keys, count| (0..count).filter_map(move |index| keys.next(index));
        assert_eq!(all(Keys::None, 4).count(), 0);
        assert!(all(Keys::InTurns { below: 3 }, 4).eq(["0", "1", "2", "0"]));
        let rng = SmallRng::seed_from_u64(0);
        let seen: BTreeSet<Bytes> = all(Keys::Random { below: 3, rng }, 100).collect();
        assert!(seen.into_iter().eq(["0", "1", "2"]));
    }

    #[test]
    fn random_payloads_are_letters_and_differ() {
        let mut payload = Payload::Random {
            bytes: 1000,
            rng: SmallRng::seed_from_u64(0),
        };
        let first = payload.next(0);
        assert!(first.iter().all(u8::is_ascii_uppercase));
        assert!(first.contains(&b'A') && first.contains(&b'Z'));
        assert_ne!(first, payload.next(1));
        assert_eq!(Payload::Monotonic.next(12), "12");
    }
}
