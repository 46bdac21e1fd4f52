//! Checks read results. A read must return the bytes that were written or, for a compacted
//! partition, a valid subset of the records.

use super::history::{self, AbortedRange, Record};
use super::{CheckResult, Oracle, checksum, violation};
use bytes::Bytes;
use millrace_common::ports::RaftGroupId;
use millrace_partition::Positions;
use millrace_partition::aborted::AbortedTransaction;
use millrace_wire::batch::Attributes;
use millrace_wire::{Batch, BatchHeader};
use std::collections::BTreeSet;

/// The attribute that log compaction sets on batches it rewrites (KIP-534).
const DELETE_HORIZON: i16 = 1 << 6;

/// The validated result of a read.
pub struct ReadResult {
    pub batches: Vec<Batch>,
    /// The offset after the last batch.
    pub end: i64,
}

/// Returns the header fields that log compaction must not change.
fn stable_header_fields(header: &BatchHeader) -> impl PartialEq + use<> {
    // Compaction drops the codec of a batch that it empties. That does not matter here, because the
    // simulation never compresses batches.
    let Attributes(attributes) = header.attributes;
    (
        (header.base_offset, header.next_offset()),
        (
            header.producer_id,
            header.producer_epoch,
            header.base_sequence,
        ),
        (header.leader_epoch, attributes & !DELETE_HORIZON),
    )
}

impl Oracle {
    /// Checks the batches returned by a read that starts at `from` and is limited to `upto`.
    pub fn check_read(
        &self,
        group: RaftGroupId,
        from: i64,
        upto: i64,
        records: &Bytes,
        now_ms: i64,
    ) -> CheckResult<ReadResult> {
        let model = self.model(group);
        let retention_ms = self.compacted.get(&group).copied();
        let mut fetched = ReadResult {
            batches: Vec::new(),
            end: from,
        };
        let mut rest = records.clone();

        while !rest.is_empty() {
            let at = fetched.end;
            let Ok(header) = BatchHeader::decode(&rest) else {
                return violation(format!("group {group}: no batch at offset {at}"));
            };
            let bytes = rest.split_to(header.size_bytes);
            let crc = checksum(&bytes)?;

            let (base, next) = (header.base_offset, header.next_offset());
            let known = model.batches.get(&base);
            if (base > at && retention_ms.is_none() && !model.is_gap(at, base)) || next <= at {
                return violation(format!(
                    "group {group}: batch {base}..{next} was read at offset {at}"
                ));
            }
            let is_match = known.is_some_and(|known| {
                stable_header_fields(&known.header) == stable_header_fields(&header)
                    && (retention_ms.is_some() || known.crc == crc)
            });
            if !is_match || next > upto {
                return violation(format!(
                    "group {group}: read below {upto} returned batch {base}..{next}, but the \
                     committed batch is {known:?}"
                ));
            }

            let Ok(batch) = Batch::decode(bytes) else {
                return violation(format!("group {group}: no batch at offset {base}"));
            };
            match retention_ms {
                None => {}
                Some(_) if known.is_some_and(|known| known.crc == crc) && base <= at => {}
                Some(retention_ms) => {
                    let found = history::records(&batch)?;
                    self.check_compacted_records(
                        group,
                        at.min(base),
                        &found,
                        next,
                        now_ms,
                        retention_ms,
                    )?;
                }
            }
            fetched.batches.push(batch);
            fetched.end = next;
        }

        match retention_ms {
            Some(retention_ms) if records.is_empty() => {
                model
                    .history
                    .check_may_be_compacted(from, upto, now_ms, retention_ms)?;
            }
            Some(_) => {}
            None if records.is_empty() && !model.is_gap(from, upto) => {
                return violation(format!(
                    "group {group}: read at offset {from} returned nothing, although it is below \
                     {upto}"
                ));
            }
            None => {}
        }
        Ok(fetched)
    }

    /// Checks the records that log compaction left in `from..to`: all must have been written, and
    /// none may be wrongly missing.
    fn check_compacted_records(
        &self,
        group: RaftGroupId,
        from: i64,
        records: &[(i64, Record)],
        to: i64,
        now_ms: i64,
        retention_ms: i64,
    ) -> CheckResult {
        let history = &self.model(group).history;
        let mut at = from;
        for (offset, record) in records {
            if !history.matches_written(*offset, record) {
                return violation(format!(
                    "group {group}: the record at {offset} was never written: {record:?}"
                ));
            }
            history.check_may_be_compacted(at, *offset, now_ms, retention_ms)?;
            at = offset + 1;
        }
        history.check_may_be_compacted(at, to, now_ms, retention_ms)
    }

    /// Filters a fetch with the aborted transactions that the broker reported, as Kafka's
    /// `read_committed` consumer does. The consumer must see all committed records and no others.
    pub fn check_read_committed(
        &self,
        group: RaftGroupId,
        from: i64,
        fetched: &ReadResult,
        aborted: &[AbortedTransaction],
        positions: &Positions,
    ) -> CheckResult {
        let history = &self.model(group).history;
        let reported: Vec<AbortedRange> = aborted
            .iter()
            .map(|t| (t.producer_id, t.first_offset.0, t.last_offset.0))
            .collect();
        let high_watermark = positions.high_watermark.0;
        let log_start = positions.log_start.0;
        let expected = history.aborted_in(from, fetched.end, high_watermark, log_start);
        if reported != expected {
            return violation(format!(
                "group {group}: aborted transactions in {from}..{} were reported as {reported:?}, \
                 expected {expected:?}",
                fetched.end
            ));
        }

        let mut pending = reported;
        pending.sort_by_key(|(_, first, _)| *first);
        let mut pending = pending.into_iter().peekable();
        let mut aborted_producers: BTreeSet<i64> = BTreeSet::new();
        for batch in &fetched.batches {
            let header = batch.header();
            while let Some((producer_id, ..)) =
                pending.next_if(|(_, first, _)| *first <= header.last_offset())
            {
                aborted_producers.insert(producer_id);
            }
            let records = history::records(batch)?;
            if header.attributes.is_control() {
                if let Some((_, marker)) = records.first()
                    && !history::is_commit(marker)?
                {
                    aborted_producers.remove(&header.producer_id);
                }
                continue;
            }

            let is_ignored = header.attributes.is_transactional()
                && aborted_producers.contains(&header.producer_id);
            for (offset, _) in &records {
                if history.is_visible_to_read_committed(*offset) == is_ignored {
                    return violation(format!(
                        "group {group}: the record at {offset} of producer {} is wrongly {} a \
                         read_committed consumer (aborted: {aborted:?})",
                        header.producer_id,
                        if is_ignored {
                            "hidden from"
                        } else {
                            "shown to"
                        }
                    ));
                }
            }
        }
        Ok(())
    }
}
