//! Injects corruption into stored data.

use crate::world::World;
use rand::RngExt;

/// The header of a block in the shared log. On disk it holds the magic, two checksums, a salt, the
/// segment number, the block's offset and the offset up to which the segment was synced.
struct BlockHeader {
    segment: u64,
    offset: u32,
    synced: u32,
}

fn parse_block_header(bytes: &[u8]) -> Option<BlockHeader> {
    let header = bytes.get(..40)?;
    let u32_at = |at: usize| {
        u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
    };
    (header[..4] == *b"mrbk").then(|| BlockHeader {
        segment: u64::from(u32_at(16)) | u64::from(u32_at(20)) << 32,
        offset: u32_at(24),
        synced: u32_at(28),
    })
}

impl World {
    /// Corrupts either the broker's log or its sealed data.
    pub fn corrupt(&mut self, broker: usize) {
        let column_families = self.brokers[broker].column_families.clone();
        let records = column_families.records();
        if records.is_empty() || self.rng.random_bool(0.5) {
            return self.flip_bit(broker);
        }
        let key = records[self.rng.random_range(0..records.len())];
        self.trace_event(format!("broker {broker}: corrupted {key:?}"));
        column_families.corrupt_record(key);
        self.brokers[broker].is_corrupted = true;
    }

    /// Returns true if the broker has corruption that its startup cannot find. Column families and
    /// the indexed segments of the log are verified only when they are read.
    pub fn has_hidden_corruption(&self, broker: usize) -> bool {
        let broker = &self.brokers[broker];
        let is_in_indexed_segment = broker.running.as_ref().is_some_and(|running| {
            let log = &running.log_dir.log;
            let indexed = log.oldest_segment().unwrap_or(0)..log.replay_start();
            broker
                .corrupt_segments
                .iter()
                .any(|segment| indexed.contains(segment))
        });
        is_in_indexed_segment || broker.column_families.has_corruption()
    }

    /// Flips one bit in a part of the log that is known to be synced. Corruption in the last group
    /// commit would be indistinguishable from a torn write.
    fn flip_bit(&mut self, broker: usize) {
        use millrace_storage::disk::Disk as _;
        let disk = self.brokers[broker].disk.clone();
        let mut names: Vec<String> = disk.list().unwrap_or_default();
        names.retain(|name| name.ends_with(".log"));
        names.sort();
        if names.is_empty() {
            return;
        }

        let name = names[self.rng.random_range(0..names.len())].clone();
        let segment: u64 = name[..20].parse().unwrap_or(0);
        let contents = disk.contents(&name).unwrap_or_default();
        let blocks: Vec<(usize, usize)> = (4096..contents.len())
            .step_by(8)
            .filter_map(|at| {
                let block = parse_block_header(&contents[at..])?;
                let is_valid = (block.segment, block.offset as usize) == (segment, at);
                is_valid.then_some((at, block.synced as usize))
            })
            .collect();

        // Only trust the synced offset of a block that is itself known to be synced. Otherwise a
        // crash could remove the block, and with it the evidence of the sync.
        let max_synced = blocks.iter().map(|(_, synced)| *synced).max().unwrap_or(0);
        let synced = blocks
            .iter()
            .filter(|(at, _)| *at < max_synced)
            .map(|(_, synced)| *synced)
            .max()
            .unwrap_or(0);
        if synced <= 4096 {
            return;
        }

        let offset = self.rng.random_range(4096..synced) as u64;
        let bit = self.rng.random_range(0..8);
        self.trace_event(format!(
            "broker {broker}: flipped bit {bit} at offset {offset} of {name}"
        ));
        disk.flip_bit(&name, offset, bit);
        self.brokers[broker].corrupt_segments.push(segment);
        self.brokers[broker].is_corrupted = true;
    }
}
