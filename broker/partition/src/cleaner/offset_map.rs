//! A map from each key to its last offset, with bounded memory.

use super::{AbortedRanges, Error, offset_of};
use millrace_wire::Batch;
use siphasher::sip128::SipHasher13;

/// The minimum table size, so that cleaning makes progress however little memory is configured.
const MIN_SLOTS: usize = 16;
const SLOT_BYTES: usize = size_of::<Slot>();
/// The limits on the load factor. A lookup of a missing key probes 13 slots on average at 0.8, 50
/// at 0.9, and 200 at 0.95.
const MIN_LOAD_FACTOR: f64 = 0.1;
const MAX_LOAD_FACTOR: f64 = 0.95;

/// A key's 128-bit hash and its last offset + 1. An empty slot is all zeros, so the unused pages of
/// a large table are never touched.
type Slot = [u64; 3];

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct OffsetMapSettings {
    /// The memory limit, like Kafka's `log.cleaner.dedupe.buffer.size`. Each key takes 24 bytes.
    pub memory_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`: the part of the table that may be filled.
    pub load_factor: f64,
    /// An upper bound on the number of keys, so that a short round allocates only what it needs.
    pub max_keys: u64,
    /// A new random key for each map. See [`OffsetMap`].
    pub hash_key: [u64; 2],
    /// The first dirty offset.
    pub from: i64,
    /// The maximum decompressed size of one batch.
    pub limit_bytes: usize,
}

/// The last offset of each key in `from..end`.
///
/// Only key hashes are stored, so a collision would delete the record of the earlier key. With
/// 128-bit SipHash-1-3 and a secret key, the probability is 2^-65 for four billion keys, and a
/// producer cannot increase it. Kafka uses MD5, which has known collisions.
#[derive(Debug)]
pub struct OffsetMap {
    slots: Vec<Slot>,
    keys: usize,
    max_keys: usize,
    hasher: SipHasher13,
    from: i64,
    end: i64,
    is_full: bool,
}

impl OffsetMap {
    /// Builds the map from `batches` until they end or the map is full. The batches must be in
    /// offset order, starting with the batch that contains `from`.
    ///
    /// They must end at or before the last stable offset, because everything outside an aborted
    /// range is treated as committed.
    pub fn build<E: From<Error>>(
        settings: OffsetMapSettings,
        aborted: &AbortedRanges,
        batches: impl IntoIterator<Item = Result<Batch, E>>,
    ) -> Result<OffsetMap, E> {
        let [k0, k1] = settings.hash_key;
        let load_factor = settings.load_factor.clamp(MIN_LOAD_FACTOR, MAX_LOAD_FACTOR);
        let needed = ((settings.max_keys as f64 + 2.0) / load_factor) as usize;
        let slots = (settings.memory_bytes / SLOT_BYTES)
            .min(needed)
            .max(MIN_SLOTS);

        let mut map = OffsetMap {
            slots: vec![[0; 3]; slots],
            keys: 0,
            max_keys: ((slots as f64 * load_factor) as usize).max(1),
            hasher: SipHasher13::new_with_keys(k0, k1),
            from: settings.from,
            end: settings.from,
            is_full: false,
        };
        for batch in batches {
            map.add(&batch?, aborted, settings.limit_bytes)?;
            if map.is_full {
                break;
            }
        }
        Ok(map)
    }

    /// Returns the first offset that the map does not cover.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// Returns true if the map filled up. The log then needs another round starting at `end`.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Returns the number of keys in `from..end`.
    pub fn keys(&self) -> usize {
        self.keys
    }

    /// Returns the size of the table.
    pub fn memory_bytes(&self) -> usize {
        self.slots.len() * SLOT_BYTES
    }

    /// Returns the last offset of `key` in `from..end`.
    pub fn last_offset(&self, key: &[u8]) -> Option<i64> {
        let slot = self.slots[self.find(self.hash(key))];
        (slot[2] != 0).then(|| (slot[2] - 1) as i64)
    }

    fn add(
        &mut self,
        batch: &Batch,
        aborted: &AbortedRanges,
        limit_bytes: usize,
    ) -> Result<(), Error> {
        let header = batch.header();
        if header.next_offset() <= self.end {
            return Ok(());
        }
        if !header.attributes.is_control() && !aborted.contains(header) {
            let base_offset = header.base_offset;
            let records = batch
                .records(limit_bytes)
                .map_err(|error| Error::Records { base_offset, error })?;
            for record in records {
                let record = record.map_err(|error| Error::Records {
                    base_offset,
                    error: error.into(),
                })?;
                let offset = offset_of(header, &record)?;
                let Some(key) = record.key.filter(|_| offset >= self.from) else {
                    continue;
                };
                if self.keys >= self.max_keys {
                    self.is_full = true;
                    self.end = offset;
                    return Ok(());
                }
                self.put(&key, offset);
            }
        }
        self.end = header.next_offset();
        Ok(())
    }

    fn put(&mut self, key: &[u8], offset: i64) {
        let hash = self.hash(key);
        let at = self.find(hash);
        self.keys += usize::from(self.slots[at][2] == 0);
        // Offsets are not negative, so the sum is neither zero nor too large.
        self.slots[at] = [hash[0], hash[1], offset as u64 + 1];
    }

    /// Returns the slot that holds `hash`, or the empty slot where it belongs. The load limit
    /// guarantees that an empty slot exists.
    fn find(&self, hash: [u64; 2]) -> usize {
        let slots = self.slots.len();
        let mut at = ((u128::from(hash[0]) * slots as u128) >> 64) as usize;
        loop {
            let slot = self.slots[at];
            if slot[2] == 0 || slot[..2] == hash {
                return at;
            }
            at = if at + 1 == slots { 0 } else { at + 1 };
        }
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        let hash = self.hasher.hash(key);
        [hash.h1, hash.h2]
    }
}
