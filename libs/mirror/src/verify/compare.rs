//! Compares the records of the two sides offset by offset, without I/O.

use millrace_client::consumer::ConsumerRecord;
use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

/// The first way in which a partition of the target differs from the source. It names offsets, and
/// never the content of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Difference {
    #[error("the target does not have this partition")]
    MissingPartition,
    #[error("the target continues beyond the source's end, which is offset {0}")]
    BeyondSource(i64),
    #[error("the source continues from offset {0}, and the target does not follow it")]
    NotFollowed(i64),
    #[error("only the source has a record at offset {0}")]
    OnlyOnSource(i64),
    #[error("only the target has a record at offset {0}")]
    OnlyOnTarget(i64),
    #[error("the records at offset {offset} differ in their {field}")]
    Content { offset: i64, field: &'static str },
    #[error("the record at offset {0} is its key's latest value on only one side")]
    LatestValue(i64),
    #[error("the transaction at offset {0} is open only on the target")]
    OpenTransaction(i64),
}

/// The offset of a key's latest value on each side. It is `None` if the key is absent or deleted.
#[derive(Default)]
struct LatestOffsets {
    source: Option<i64>,
    target: Option<i64>,
}

/// The state of one pass over a partition.
#[derive(Default)]
pub struct Comparator {
    is_compacted: bool,
    /// The number of records that were equal on both sides.
    pub records: u64,
    /// The keys of a compacted partition, by their hash.
    latest: HashMap<u64, LatestOffsets>,
    hasher: RandomState,
}

impl Comparator {
    pub fn new(is_compacted: bool) -> Comparator {
        Comparator {
            is_compacted,
            ..Comparator::default()
        }
    }

    /// Compares the records at the next offset at which either side has one.
    pub fn compare(
        &mut self,
        source: Option<&ConsumerRecord>,
        target: Option<&ConsumerRecord>,
    ) -> Result<(), Difference> {
        let record = match (source, target) {
            (Some(source), Some(target)) => {
                compare_content(source, target)?;
                self.records += 1;
                source
            }
            // The two sides compact at different times.
            (Some(record), None) | (None, Some(record)) if self.is_compacted => record,
            (Some(record), None) => return Err(Difference::OnlyOnSource(record.offset)),
            (None, Some(record)) => return Err(Difference::OnlyOnTarget(record.offset)),
            (None, None) => return Ok(()),
        };

        if self.is_compacted && record.key.is_some() {
            let key = self.hasher.hash_one(&record.key);
            let latest = self.latest.entry(key).or_default();
            let offset = record.value.is_some().then_some(record.offset);
            if source.is_some() {
                latest.source = offset;
            }
            if target.is_some() {
                latest.target = offset;
            }
        }
        Ok(())
    }

    /// Excludes a key that has a newer record above the compared range.
    pub fn exclude_key_of(&mut self, record: &ConsumerRecord) {
        self.latest.remove(&self.hasher.hash_one(&record.key));
    }

    /// Returns the first key whose latest value differs.
    pub fn differing_key(&self) -> Option<Difference> {
        self.latest
            .values()
            .filter(|latest| latest.source != latest.target)
            .filter_map(|latest| latest.source.max(latest.target))
            .min()
            .map(Difference::LatestValue)
    }
}

fn compare_content(source: &ConsumerRecord, target: &ConsumerRecord) -> Result<(), Difference> {
    let time = |record: &ConsumerRecord| (record.timestamp_ms, record.timestamp_type);
    let fields = [
        ("key", source.key == target.key),
        ("value", source.value == target.value),
        ("headers", source.headers == target.headers),
        ("timestamp", time(source) == time(target)),
    ];
    let offset = source.offset;
    match fields.into_iter().find(|(_, is_equal)| !is_equal) {
        Some((field, _)) => Err(Difference::Content { offset, field }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::Difference::*;
    use super::*;
    use millrace_wire::batch::TimestampType;

    /// A log has one word for each offset: `key=value`, `key=` for a tombstone, or `-` for a gap.
    fn parse(log: &'static str) -> impl Iterator<Item = Option<ConsumerRecord>> {
        log.split(' ').zip(0..).map(|(word, offset)| {
            let (key, value) = word.split_once('=')?;
            Some(ConsumerRecord {
                topic: "orders".into(),
                partition: 0,
                offset,
                leader_epoch: 0,
                timestamp_ms: 0,
                timestamp_type: TimestampType::Create,
                key: Some(key.into()),
                value: (!value.is_empty()).then(|| value.into()),
                headers: Default::default(),
                memory: None,
            })
        })
    }

    fn find(is_compacted: bool, source: &'static str, target: &'static str) -> Option<Difference> {
        let mut comparator = Comparator::new(is_compacted);
        let compared = parse(source)
            .zip(parse(target))
            .try_for_each(|(source, target)| comparator.compare(source.as_ref(), target.as_ref()));
        compared.err().or(comparator.differing_key())
    }

    #[test]
    fn ordinary_partition_needs_every_record() {
        assert_eq!(find(false, "a=1 - a=2", "a=1 - a=2"), None);
        assert_eq!(find(false, "a=1 a=2", "- a=2"), Some(OnlyOnSource(0)));
        assert_eq!(find(false, "a=1 -", "a=1 a=2"), Some(OnlyOnTarget(1)));
    }

    #[test]
    fn compaction_on_one_side_is_no_difference() {
        assert_eq!(find(true, "a=1 b=1 a=2 b=", "- - a=2 -"), None);
        assert_eq!(find(true, "- - a=2 b=", "a=1 b=1 a=2 b="), None);
    }

    #[test]
    fn missed_value_or_tombstone_is_a_difference() {
        assert_eq!(find(true, "a=1 a=2", "a=1 -"), Some(LatestValue(1)));
        assert_eq!(find(true, "a=1 a=", "a=1 -"), Some(LatestValue(0)));
        assert_eq!(find(true, "- -", "a=1 -"), Some(LatestValue(0)));
    }

    #[test]
    fn changed_record_is_a_difference_even_if_it_is_superseded() {
        let field = "value";
        let found = find(true, "a=1 a=2", "a=9 a=2");
        assert_eq!(found, Some(Content { offset: 0, field }));
    }
}
