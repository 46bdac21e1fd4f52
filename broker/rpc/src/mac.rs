//! Frame authentication: a MAC proves that a frame came from the dialer, unmodified and in order.
//!
//! The MAC is keyed BLAKE3, truncated to 16 bytes, over the frame's sequence number and all of its
//! preceding bytes. It was the fastest option measured for 1 MiB frames: 3.0 GB/s, against 1.5 GB/s
//! for hardware-accelerated HMAC-SHA256.

pub(super) const MAC_BYTES: usize = 16;

/// Computes or verifies the MACs of one connection's frames, in order.
pub struct FrameMac {
    /// `None` under TLS, which already protects integrity. The MAC is then all zeros and only keeps
    /// the frame layout the same.
    key: Option<[u8; 32]>,
    sequence: u64,
}

impl FrameMac {
    pub fn new(key: [u8; 32]) -> FrameMac {
        FrameMac {
            key: Some(key),
            sequence: 0,
        }
    }

    pub(super) fn for_tls() -> FrameMac {
        FrameMac {
            key: None,
            sequence: 0,
        }
    }

    /// Returns the MAC of the next frame.
    pub fn sign<'a>(&mut self, parts: impl IntoIterator<Item = &'a [u8]>) -> [u8; MAC_BYTES] {
        let Some(key) = &self.key else {
            return [0; MAC_BYTES];
        };
        let mut hasher = blake3::Hasher::new_keyed(key);
        hasher.update(&self.sequence.to_be_bytes());
        // At a million frames per second, this overflows after half a million years.
        self.sequence += 1;
        for part in parts {
            hasher.update(part);
        }
        let mut mac = [0; MAC_BYTES];
        mac.copy_from_slice(&hasher.finalize().as_bytes()[..MAC_BYTES]);
        mac
    }

    pub(super) fn verify<'a>(
        &mut self,
        parts: impl IntoIterator<Item = &'a [u8]>,
        mac: &[u8],
    ) -> bool {
        let expected = self.sign(parts);
        // Compare in constant time.
        let difference = expected
            .iter()
            .zip(mac)
            .fold(0, |difference, (a, b)| difference | (a ^ b));
        mac.len() == MAC_BYTES && std::hint::black_box(difference) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mac_is_valid_only_for_its_frame_and_position() {
        let key = [5; 32];
        let mut signer = FrameMac::new(key);
        let parts: [&[u8]; 2] = [b"head", b"body"];
        let (first, second) = (signer.sign(parts), signer.sign(parts));
        assert_ne!(first, second);
        let mut verifier = FrameMac::new(key);
        assert!(verifier.verify([&b"headbody"[..]], &first));
        assert!(!verifier.verify(parts, &first), "a replayed frame");
        assert!(
            !FrameMac::new(key).verify(parts, &second),
            "a missing frame"
        );
        assert!(!FrameMac::new([6; 32]).verify(parts, &first));
        assert!(!FrameMac::new(key).verify(parts, &first[..15]));
        assert!(!FrameMac::new(key).verify([&b"headbodY"[..]], &first));
    }
}
