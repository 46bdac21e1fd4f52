//! Picks the acquired records from a ShareFetch response, and builds their acknowledgements.
//!
//! A response has whole batches, of which other members may hold parts. An acquired offset may also
//! have no record, because it is a transaction marker or was compacted. Such an offset is a *gap*,
//! and the group cannot advance until it is acknowledged as one.

use super::{AcknowledgeType, ByPartition, ShareRecord};
use crate::consumer::ConsumerConfig;
use crate::consumer::records::decode_partition;
use crate::wire::messages::share_acknowledge_request::AcknowledgementBatch;
use crate::wire::messages::share_fetch_response::PartitionData;
use crate::wire::messages::{Uuid, fetch_response};
use crate::{Error, TopicPartition};
use std::ops::RangeInclusive;

const GAP: i8 = 0;

pub type Acknowledgements = ByPartition<Vec<AcknowledgementBatch>>;

/// The offsets that one response has acquired.
#[derive(Default)]
pub struct AcquiredRecordSet {
    pub records: Vec<ShareRecord>,
    /// The acknowledgements for the acquired offsets that are not in `records`.
    pub without_record: Acknowledgements,
    decoded_bytes: usize,
}

impl AcquiredRecordSet {
    pub fn add(
        &mut self,
        topic_id: Uuid,
        tp: &TopicPartition,
        data: PartitionData,
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        let mut ranges = data.acquired_records;
        ranges.sort_by_key(|range| range.first_offset);
        let Some(start) = ranges.first().map(|range| range.first_offset) else {
            return Ok(());
        };

        let fetched = fetch_response::PartitionData::default().with_records(data.records);
        let decoded = decode_partition(tp, start, fetched, config, &mut self.decoded_bytes);
        if let Some(error) = decoded.error {
            return Err(error);
        }

        // If decoding stopped at its limit, the remaining offsets may have records, which would be
        // lost if they were acknowledged as gaps.
        let after_last_record = if self.decoded_bytes > config.max_decoded_bytes {
            AcknowledgeType::Release as i8
        } else {
            GAP
        };

        let mut records = decoded.records.into_iter().peekable();
        let mut missing = Vec::new();
        for range in ranges {
            let mut next_offset = range.first_offset;
            while let Some(record) = records.next_if(|record| record.offset <= range.last_offset) {
                if record.offset < next_offset {
                    continue;
                }
                append(&mut missing, next_offset..=record.offset - 1, GAP);
                next_offset = record.offset + 1;
                self.records.push(ShareRecord {
                    record,
                    delivery_count: range.delivery_count,
                    topic_id,
                });
            }
            append(
                &mut missing,
                next_offset..=range.last_offset,
                after_last_record,
            );
        }

        if !missing.is_empty() {
            let partitions = self.without_record.entry(topic_id).or_default();
            partitions.insert(tp.partition, missing);
        }
        Ok(())
    }
}

pub fn acknowledgements(
    records: &[ShareRecord],
    mut outcome: impl FnMut(&ShareRecord) -> AcknowledgeType,
) -> Acknowledgements {
    let mut topics = Acknowledgements::new();
    for delivery in records {
        let partitions = topics.entry(delivery.topic_id).or_default();
        let batches = partitions.entry(delivery.record.partition).or_default();
        let offset = delivery.record.offset;
        append(batches, offset..=offset, outcome(delivery) as i8);
    }
    topics
}

/// Acknowledges `offsets` with the type `code`, by extending the last batch if possible.
fn append(batches: &mut Vec<AcknowledgementBatch>, offsets: RangeInclusive<i64>, code: i8) {
    if offsets.is_empty() {
        return;
    }
    if let Some(last) = batches.last_mut()
        && last.last_offset + 1 == *offsets.start()
        && last.acknowledge_types == [code]
    {
        last.last_offset = *offsets.end();
        return;
    }

    let batch = AcknowledgementBatch::default()
        .with_first_offset(*offsets.start())
        .with_last_offset(*offsets.end())
        .with_acknowledge_types(vec![code]);
    batches.push(batch);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::messages::share_fetch_response::AcquiredRecords;
    use millrace_wire::builder::{BatchBuilder, BatchSettings};

    /// Acquires ranges of a log that has records at the offsets 0 to 2 and 5 to 7.
    fn acquire(ranges: &[(i64, i64)], config: &ConsumerConfig) -> AcquiredRecordSet {
        let log = [0, 5].map(|base_offset| {
            let mut builder = BatchBuilder::new(BatchSettings {
                base_offset,
                ..BatchSettings::default()
            });
            for value in ["a", "b", "c"] {
                builder.push(1, None, Some(value.as_bytes()));
            }
            builder.build().expect("a batch").to_vec()
        });
        let mut data = PartitionData::default();
        data.records = Some(bytes::Bytes::from(log.concat()));
        for &(first, last) in ranges {
            let range = AcquiredRecords::default()
                .with_first_offset(first)
                .with_last_offset(last);
            data.acquired_records.push(range);
        }

        let mut acquired = AcquiredRecordSet::default();
        acquired
            .add(Uuid::nil(), &TopicPartition::new("jobs", 0), data, config)
            .expect("valid batches");
        acquired
    }

    fn ranges(acknowledgements: &Acknowledgements) -> Vec<(i64, i64, i8)> {
        acknowledgements[&Uuid::nil()][&0]
            .iter()
            .map(|batch| {
                (
                    batch.first_offset,
                    batch.last_offset,
                    batch.acknowledge_types[0],
                )
            })
            .collect()
    }

    #[test]
    fn only_acquired_records_are_delivered_and_missing_ones_are_gaps() {
        let acquired = acquire(&[(1, 5), (7, 8)], &ConsumerConfig::default());
        assert_eq!(ranges(&acquired.without_record), [(3, 4, GAP), (8, 8, GAP)]);

        let accepted = acknowledgements(&acquired.records, |_| AcknowledgeType::Accept);
        assert_eq!(ranges(&accepted), [(1, 2, 1), (5, 5, 1), (7, 7, 1)]);
    }

    #[test]
    fn records_beyond_the_decoding_limit_are_released() {
        let config = ConsumerConfig {
            max_decoded_bytes: 1,
            ..ConsumerConfig::default()
        };
        let acquired = acquire(&[(0, 7)], &config);
        assert_eq!(acquired.records.len(), 1);
        assert_eq!(
            ranges(&acquired.without_record),
            [(1, 7, AcknowledgeType::Release as i8)]
        );
    }
}
