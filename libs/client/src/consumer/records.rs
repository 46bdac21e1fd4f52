//! Decodes fetched batches into the records that are visible to the consumer.
//!
//! A broker returns whole batches, so records before the requested offset are dropped here, as are
//! transaction markers. With `read_committed`, the response also lists the aborted transactions,
//! and their producers' batches are skipped up to each abort marker. This module does no I/O.
//!
//! A small response can decompress to gigabytes, and a record of seven bytes takes over twenty
//! times as much once decoded. Decoding therefore stops at a limit, but always makes progress.

use super::{ConsumerConfig, Isolation};
use crate::wire::messages::fetch_response::{AbortedTransaction, PartitionData};
use crate::{Error, TopicPartition};
use bytes::Bytes;
use millrace_limits::Reservation;
use millrace_wire::batch::{self, Batch, TimestampType};
use millrace_wire::compression::Compression;
use millrace_wire::control::ControlType;
use millrace_wire::record::Headers;
use std::collections::{HashSet, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Decoding a response stops after about this many batches that cannot be decompressed.
const MAX_FAILED_BATCHES: usize = 2;

/// A record that was read from a partition, with its position. A `value` of `None` is a tombstone.
#[derive(Clone, Debug)]
pub struct ConsumerRecord {
    pub topic: Arc<str>,
    pub partition: i32,
    pub offset: i64,
    /// Negative when the batch has none.
    pub leader_epoch: i32,
    pub timestamp_ms: i64,
    pub timestamp_type: TimestampType,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Headers,
    /// The reservation for the response that the record came from, if the consumer shares a pool.
    pub memory: Option<Arc<Reservation>>,
}

impl ConsumerRecord {
    /// Returns the size of the key and value, as Kafka's performance tools count it.
    pub fn payload_bytes(&self) -> usize {
        self.key.as_ref().map_or(0, Bytes::len) + self.value.as_ref().map_or(0, Bytes::len)
    }

    /// Returns the approximate memory footprint.
    pub fn size_bytes(&self) -> usize {
        size_of::<ConsumerRecord>() + self.payload_bytes() + self.headers.size_bytes()
    }
}

/// The records decoded from one partition of a fetch response.
#[derive(Debug)]
pub struct DecodedRecords {
    pub records: Vec<ConsumerRecord>,
    /// The next offset to fetch. It is past everything decoded, including filtered records.
    pub next_offset: i64,
    /// The error that stopped decoding after `records`, if any.
    pub error: Option<Error>,
}

/// Decodes one partition, and adds the memory that it allocates to the response's `decoded_bytes`.
pub fn decode_partition(
    tp: &TopicPartition,
    offset: i64,
    mut data: PartitionData,
    config: &ConsumerConfig,
    decoded_bytes: &mut usize,
) -> DecodedRecords {
    let mut decoded = DecodedRecords {
        records: Vec::new(),
        next_offset: offset,
        error: None,
    };
    let mut aborted = AbortedTransactions::new(match config.isolation {
        Isolation::ReadCommitted => data.aborted_transactions.take().unwrap_or_default(),
        Isolation::ReadUncommitted => Vec::new(),
    });

    for batch in batch::split(data.records.take().unwrap_or_default()) {
        if *decoded_bytes > config.max_decoded_bytes {
            break;
        }
        let batch = match batch {
            Ok(batch) => batch,
            // A broker may truncate the last batch, provided that at least one batch is complete.
            Err(split)
                if matches!(split.error, batch::Error::Truncated { .. })
                    && decoded.next_offset > offset =>
            {
                break;
            }
            Err(split) => {
                decoded.error = Some(decode_error(tp, decoded.next_offset, &split.error));
                break;
            }
        };

        match read_batch(
            tp,
            &batch,
            &mut aborted,
            config,
            &mut decoded,
            decoded_bytes,
        ) {
            Ok(ControlFlow::Continue(())) => {}
            Ok(ControlFlow::Break(())) => break,
            Err(error) => {
                let offset = batch.header().base_offset.max(decoded.next_offset);
                decoded.error = Some(decode_error(tp, offset, &error));
                break;
            }
        }
        decoded.next_offset = batch.header().next_offset().max(decoded.next_offset);
    }
    decoded
}

fn decode_error(tp: &TopicPartition, offset: i64, reason: &dyn std::fmt::Display) -> Error {
    Error::Records(format!("cannot read {tp} at offset {offset}: {reason}"))
}

/// Appends the visible records of a batch. Breaks if some of them are left for the next fetch.
fn read_batch(
    tp: &TopicPartition,
    batch: &Batch,
    aborted: &mut AbortedTransactions,
    config: &ConsumerConfig,
    decoded: &mut DecodedRecords,
    decoded_bytes: &mut usize,
) -> Result<ControlFlow<()>, Box<dyn std::error::Error + Send + Sync>> {
    let header = batch.header();
    let offset = decoded.next_offset;
    if header.last_offset() < offset {
        return Ok(ControlFlow::Continue(()));
    }
    if config.check_crcs {
        batch.verify_crc()?;
    }

    aborted.begin_up_to(header.last_offset());
    if header.attributes.is_control() {
        if let Some(record) = batch.records(config.max_batch_bytes)?.next() {
            let key = record?.key.unwrap_or_default();
            if ControlType::decode_key(&key)? == ControlType::Abort {
                aborted.end(header.producer_id);
            }
        }
        return Ok(ControlFlow::Continue(()));
    }
    if header.attributes.is_transactional() && aborted.contains(header.producer_id) {
        return Ok(ControlFlow::Continue(()));
    }

    // A failure can be as expensive as the largest batch, and can recur in every partition.
    let records = batch
        .records(config.max_batch_bytes)
        .inspect_err(|_| *decoded_bytes += config.max_decoded_bytes / MAX_FAILED_BATCHES)?;
    if header.attributes.compression()? != Compression::None {
        *decoded_bytes += records.size_bytes();
    }

    for record in records {
        let record = record?;
        let record_offset = header.base_offset + i64::from(record.offset_delta);
        if record_offset < offset {
            continue;
        }
        // The decompressed batch does not count toward this limit. Otherwise, a large batch would
        // yield only one record for each fetch.
        if size_of_val(&decoded.records[..]) > config.max_decoded_bytes {
            decoded.next_offset = record_offset;
            return Ok(ControlFlow::Break(()));
        }
        *decoded_bytes += size_of::<ConsumerRecord>();
        decoded.records.push(ConsumerRecord {
            topic: Arc::clone(&tp.topic),
            partition: tp.partition,
            offset: record_offset,
            leader_epoch: header.leader_epoch,
            timestamp_ms: header.timestamp_ms(&record),
            timestamp_type: header.attributes.timestamp_type(),
            key: record.key,
            value: record.value,
            headers: record.headers,
            memory: None,
        });
    }
    Ok(ControlFlow::Continue(()))
}

/// Tracks which producers are inside an aborted transaction at the current offset (KIP-98).
struct AbortedTransactions {
    /// Aborted transactions that have not been reached yet, sorted by first offset.
    upcoming: VecDeque<AbortedTransaction>,
    producers: HashSet<i64>,
}

impl AbortedTransactions {
    fn new(mut transactions: Vec<AbortedTransaction>) -> AbortedTransactions {
        transactions.sort_by_key(|transaction| transaction.first_offset);
        AbortedTransactions {
            upcoming: transactions.into(),
            producers: HashSet::new(),
        }
    }

    fn begin_up_to(&mut self, last_offset: i64) {
        while let Some(next) = self.upcoming.front()
            && next.first_offset <= last_offset
        {
            self.producers.insert(next.producer_id.0);
            self.upcoming.pop_front();
        }
    }

    fn contains(&self, producer_id: i64) -> bool {
        self.producers.contains(&producer_id)
    }

    fn end(&mut self, producer_id: i64) {
        self.producers.remove(&producer_id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::messages::ProducerId;
    use millrace_wire::builder::{BatchBuilder, BatchSettings};
    use millrace_wire::record::Record;

    fn batch(base_offset: i64, producer_id: i64, values: &[&str]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset,
            is_transactional: producer_id >= 0,
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            ..BatchSettings::default()
        });
        for value in values {
            builder.push(1, None, Some(value.as_bytes()));
        }
        builder.build().expect("a batch").to_vec()
    }

    fn marker(base_offset: i64, producer_id: i64, kind: ControlType) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset,
            is_transactional: true,
            is_control: true,
            producer_id,
            producer_epoch: 0,
            ..BatchSettings::default()
        });
        let record = Record {
            key: Some(kind.encode_key()),
            value: Some(Bytes::from_static(&[0, 0, 0, 0, 0, 0])),
            ..Record::default()
        };
        builder.push_record(1, record);
        builder.build().expect("a marker").to_vec()
    }

    fn check(
        isolation: Isolation,
        offset: i64,
        log: &[Vec<u8>],
        aborted: &[(i64, i64)],
        expected: &[(i64, &str)],
        next_offset: i64,
    ) {
        let mut data = PartitionData::default();
        data.records = Some(Bytes::from(log.concat()));
        let aborted = aborted.iter().map(|&(producer_id, first_offset)| {
            let mut transaction = AbortedTransaction::default();
            transaction.producer_id = ProducerId(producer_id);
            transaction.first_offset = first_offset;
            transaction
        });
        data.aborted_transactions = Some(aborted.collect());
        let config = ConsumerConfig {
            isolation,
            ..ConsumerConfig::default()
        };
        let decoded = decode_partition(&TopicPartition::new("t", 0), offset, data, &config, &mut 0);
        let visible: Vec<(i64, String)> = decoded
            .records
            .iter()
            .map(|record| {
                let value = record.value.clone().unwrap_or_default();
                (record.offset, String::from_utf8_lossy(&value).into_owned())
            })
            .collect();
        let visible: Vec<(i64, &str)> = visible
            .iter()
            .map(|(at, value)| (*at, value.as_str()))
            .collect();
        assert_eq!(visible, expected);
        assert_eq!(decoded.next_offset, next_offset);
        assert!(decoded.error.is_none());
    }

    /// Returns the offsets that successive fetches of `log` yield under a limit of 10,000 bytes.
    fn fetch_all(log: &[u8]) -> Vec<Vec<i64>> {
        let config = ConsumerConfig {
            max_decoded_bytes: 10_000,
            ..ConsumerConfig::default()
        };
        let mut offset = 0;
        let mut fetches = Vec::new();
        loop {
            let data = PartitionData::default().with_records(Some(log.to_vec().into()));
            let decoded =
                decode_partition(&TopicPartition::new("t", 0), offset, data, &config, &mut 0);
            if decoded.records.is_empty() {
                return fetches;
            }
            fetches.push(decoded.records.iter().map(|record| record.offset).collect());
            offset = decoded.next_offset;
        }
    }

    fn compressed_headers(base_offset: i64) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset,
            compression: Compression::Gzip,
            ..BatchSettings::default()
        });
        let headers = std::iter::repeat_n((Bytes::new(), None), 10_000).collect();
        builder.push_record(
            1,
            Record {
                headers,
                ..Record::default()
            },
        );
        builder.build().expect("a batch").to_vec()
    }

    #[test]
    fn highly_compressed_batches_are_decoded_one_at_a_time() {
        assert_eq!(
            fetch_all(&[0, 1, 2].map(compressed_headers).concat()),
            [[0], [1], [2]]
        );
    }

    #[test]
    fn oversized_batches_count_toward_the_limit_of_a_response() {
        let config = ConsumerConfig {
            max_batch_bytes: 1000,
            ..ConsumerConfig::default()
        };
        let data = PartitionData::default().with_records(Some(compressed_headers(0).into()));
        let mut decoded_bytes = 0;
        let failures = (0..100).filter_map(|partition| {
            let tp = TopicPartition::new("t", partition);
            let decoded = decode_partition(&tp, 0, data.clone(), &config, &mut decoded_bytes);
            assert_eq!(decoded.next_offset, 0);
            decoded.error
        });
        assert_eq!(failures.count(), MAX_FAILED_BATCHES + 1);
    }

    #[test]
    fn batch_of_many_records_is_delivered_in_parts() {
        let fetches = fetch_all(&batch(0, -1, &[""; 1000]));
        assert!(fetches.iter().all(|offsets| offsets.len() < 100));
        assert_eq!(fetches.concat(), Vec::from_iter(0..1000));
    }

    #[test]
    fn empty_headers_count_toward_the_size_of_a_record() {
        let data = PartitionData::default().with_records(Some(compressed_headers(0).into()));
        let decoded = decode_partition(
            &TopicPartition::new("t", 0),
            0,
            data,
            &ConsumerConfig::default(),
            &mut 0,
        );
        assert!(decoded.records[0].size_bytes() > 20_000);
    }

    #[test]
    fn records_before_the_position_are_skipped() {
        let log = [batch(0, -1, &["a", "b"]), batch(2, -1, &["c"])];
        check(
            Isolation::ReadUncommitted,
            1,
            &log,
            &[],
            &[(1, "b"), (2, "c")],
            3,
        );
    }

    #[test]
    fn markers_are_hidden_and_aborted_records_are_visible_only_to_read_uncommitted() {
        let log = [
            batch(0, 7, &["aborted"]),
            batch(1, 8, &["kept"]),
            marker(2, 7, ControlType::Abort),
            batch(3, 7, &["later"]),
            marker(4, 7, ControlType::Commit),
            marker(5, 8, ControlType::Commit),
        ];
        let all = [(0, "aborted"), (1, "kept"), (3, "later")];
        check(Isolation::ReadUncommitted, 0, &log, &[(7, 0)], &all, 6);
        check(Isolation::ReadCommitted, 0, &log, &[(7, 0)], &all[1..], 6);
    }

    #[test]
    fn truncated_last_batch_is_left_for_the_next_fetch() {
        let mut second = batch(1, -1, &["b"]);
        second.truncate(second.len() - 1);
        let log = [batch(0, -1, &["a"]), second];
        check(Isolation::ReadUncommitted, 0, &log, &[], &[(0, "a")], 1);
    }

    #[test]
    fn corrupt_batch_stops_decoding_and_reports_its_offset() {
        let mut data = PartitionData::default();
        let mut log = [batch(0, -1, &["a"]), batch(1, -1, &["b"])].concat();
        let last = log.len() - 1;
        log[last] ^= 1;
        data.records = Some(Bytes::from(log));
        let decoded = decode_partition(
            &TopicPartition::new("t", 0),
            0,
            data,
            &ConsumerConfig::default(),
            &mut 0,
        );
        assert_eq!(decoded.records.len(), 1);
        assert_eq!(decoded.next_offset, 1);
        let error = decoded.error.expect("a decode error").to_string();
        assert!(
            error.starts_with("cannot read t-0 at offset 1: "),
            "{error}"
        );
    }
}
