//! The keys and values that `kafka-producer-perf-test` sends.

use crate::failure::Failure;
use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{Rng, RngExt};
use std::path::Path;

/// Upper bound on the payload file, which is loaded into memory.
const MAX_PAYLOAD_FILE_BYTES: u64 = 1 << 30;

/// Generates keys: decimal numbers from 0 up to, but excluding, `key_count` (KIP-1299).
pub enum KeyGenerator {
    None,
    RoundRobin { key_count: u64 },
    Random { key_count: u64, rng: SmallRng },
}

impl KeyGenerator {
    pub fn next(&mut self, index: u64) -> Option<Bytes> {
        let key = match self {
            KeyGenerator::None => return None,
            KeyGenerator::RoundRobin { key_count } => index % *key_count,
            KeyGenerator::Random { key_count, rng } => rng.random_range(0..*key_count),
        };
        Some(Bytes::from(key.to_string()))
    }
}

pub enum PayloadGenerator {
    Random { bytes: usize, rng: SmallRng },
    FromFile { payloads: Vec<Bytes>, rng: SmallRng },
    Monotonic,
}

impl PayloadGenerator {
    pub fn next(&mut self, index: u64) -> Bytes {
        match self {
            PayloadGenerator::Random { bytes, rng } => {
                // Use uppercase letters like Kafka's tool, so that compression ratios are
                // comparable.
                let mut payload = vec![0; *bytes];
                rng.fill_bytes(&mut payload);
                for byte in &mut payload {
                    *byte = b'A' + (u16::from(*byte) * 26 / 256) as u8;
                }
                Bytes::from(payload)
            }
            PayloadGenerator::FromFile { payloads, rng } => {
                payloads[rng.random_range(0..payloads.len())].clone()
            }
            PayloadGenerator::Monotonic => Bytes::from(index.to_string()),
        }
    }
}

pub fn read_payloads(path: &Path, delimiter: &str) -> Result<Vec<Bytes>, Failure> {
    let unreadable = |reason: std::io::Error| {
        Failure::on_stderr(format!("cannot read {}: {reason}", path.display()))
    };
    let text = millrace_admin::text::read_file(path, MAX_PAYLOAD_FILE_BYTES).map_err(unreadable)?;
    let delimiter = delimiter.replace("\\n", "\n").replace("\\t", "\t");
    let payloads: Vec<Bytes> = text
        .split(&*delimiter)
        .filter(|part| !part.is_empty())
        .map(|part| Bytes::copy_from_slice(part.as_bytes()))
        .collect();
    if payloads.is_empty() {
        Err(Failure::on_stderr(format!(
            "{} contains no payloads",
            path.display()
        )))
    } else {
        Ok(payloads)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use std::collections::BTreeSet;

    #[test]
    fn keys_cover_their_range() {
        let all =
            |mut keys: KeyGenerator, count| (0..count).filter_map(move |index| keys.next(index));
        assert_eq!(all(KeyGenerator::None, 4).count(), 0);
        assert!(all(KeyGenerator::RoundRobin { key_count: 3 }, 4).eq(["0", "1", "2", "0"]));
        let rng = SmallRng::seed_from_u64(0);
        let seen: BTreeSet<Bytes> = all(KeyGenerator::Random { key_count: 3, rng }, 100).collect();
        assert!(seen.into_iter().eq(["0", "1", "2"]));
    }

    #[test]
    fn random_payloads_are_letters_and_differ() {
        let mut payload = PayloadGenerator::Random {
            bytes: 1000,
            rng: SmallRng::seed_from_u64(0),
        };
        let first = payload.next(0);
        assert!(first.iter().all(u8::is_ascii_uppercase));
        assert!(first.contains(&b'A') && first.contains(&b'Z'));
        assert_ne!(first, payload.next(1));
        assert_eq!(PayloadGenerator::Monotonic.next(12), "12");
    }
}
