//! Partition selection, compatible with Kafka's default partitioner.
//!
//! A record with a key goes to the partition that the key's murmur2 hash selects, as with the Java
//! client. Records without a key stay on one partition for a while, so that they fill its batches.

use rand::seq::IndexedRandom;

/// Returns the partition for a key, matching Kafka's default partitioner.
pub fn partition_for_key(key: &[u8], partitions: i32) -> i32 {
    let positive = murmur2(key) & 0x7fff_ffff;
    (positive % partitions.max(1) as u32) as i32
}

/// Computes murmur2 with the seed that Kafka's Java client uses.
fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;
    let mut hash = SEED ^ data.len() as u32;
    let (words, rest) = data.as_chunks();
    for &word in words {
        let mut k = u32::from_le_bytes(word);
        k = k.wrapping_mul(M);
        k ^= k >> R;
        k = k.wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ k;
    }
    if !rest.is_empty() {
        for (index, &byte) in rest.iter().enumerate() {
            hash ^= u32::from(byte) << (8 * index);
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}

/// Sends keyless records to one partition for a batch's worth of bytes, and then picks a new
/// partition at random (KIP-794).
#[derive(Debug, Default)]
pub struct StickyPartitioner {
    partition: Option<i32>,
    bytes: usize,
}

impl StickyPartitioner {
    /// Returns the partition for the next record. `available` lists the partitions that have a
    /// leader. If it is empty, any of the `count` partitions may be chosen.
    pub fn next(
        &mut self,
        available: &[i32],
        count: i32,
        record_bytes: usize,
        batch_bytes: usize,
    ) -> i32 {
        let batch_has_space = self.bytes < batch_bytes;
        if let Some(partition) = self.partition
            && batch_has_space
            && (available.contains(&partition) || available.is_empty())
        {
            self.bytes += record_bytes;
            return partition;
        }
        let mut rng = rand::rng();
        let chosen = match available.choose(&mut rng) {
            Some(&partition) => partition,
            None => rand::random_range(0..count.max(1)),
        };
        self.partition = Some(chosen);
        self.bytes = record_bytes;
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_matches_kafka_test_vectors() {
        // From the test of Kafka's Utils.murmur2.
        for (key, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            (
                "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
                -58_897_971,
            ),
        ] {
            assert_eq!(murmur2(key.as_bytes()) as i32, hash, "{key}");
        }
        assert_eq!(murmur2(b"abc") as i32, 479_470_107);
    }

    #[test]
    fn key_partition_is_in_range() {
        for key in 0..1000u32 {
            assert!((0..7).contains(&partition_for_key(&key.to_le_bytes(), 7)));
        }
    }

    #[test]
    fn keyless_records_stick_for_a_batch_and_avoid_leaderless_partitions() {
        let mut sticky = StickyPartitioner::default();
        let first = sticky.next(&[1, 2], 3, 60, 100);
        assert_eq!(sticky.next(&[1, 2], 3, 60, 100), first);
        for _ in 0..50 {
            assert_ne!(sticky.next(&[1, 2], 3, 100, 100), 0);
        }
        let switched = sticky.next(&[1], 3, 1, 100);
        assert_eq!(switched, 1);
        assert!((0..3).contains(&StickyPartitioner::default().next(&[], 3, 1, 100)));
    }
}
