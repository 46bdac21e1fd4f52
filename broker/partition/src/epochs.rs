//! The start offset of each leader epoch (KIP-101, KIP-279, KIP-320). A consumer detects log
//! truncation by requesting the end offset of the last epoch it read.

use super::codec::{DecodeError, Reader, encoded_count};
use bytes::{BufMut, BytesMut};
use millrace_common::ids::Offset;
use millrace_common::ports::{BOOTSTRAP_TERM, Term};

/// The term of a raft group's first possible leader.
const FIRST_LEADER_TERM: Term = BOOTSTRAP_TERM.next();

/// Converts a raft term to the leader epoch that clients see. This is the only place that does so.
/// As in Kafka, the first leader has epoch 0. An election without a winner leaves a gap, which the
/// protocol allows. Epochs increase with each new leader because terms do.
///
/// Returns `None` for terms before the first leader and for terms too large for an epoch.
pub fn leader_epoch_of(term: Term) -> Option<i32> {
    let epoch = term.0.checked_sub(FIRST_LEADER_TERM.0)?;
    i32::try_from(epoch).ok()
}

/// The inverse of [`leader_epoch_of`].
pub fn term_of(leader_epoch: i32) -> Term {
    FIRST_LEADER_TERM + u64::from(leader_epoch.unsigned_abs())
}

const VERSION: u8 = 1;
const ENTRY_LEN: usize = 4 + 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStart {
    pub epoch: i32,
    pub start: Offset,
}

/// The leader epoch history of a partition, strictly ascending by epoch and by start offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderEpochs {
    entries: Vec<EpochStart>,
}

impl LeaderEpochs {
    pub fn entries(&self) -> &[EpochStart] {
        &self.entries
    }

    /// Returns the most recent epoch.
    pub fn latest(&self) -> Option<EpochStart> {
        self.entries.last().copied()
    }

    /// Records that `epoch` starts at `start`, and returns true if the history changed. An epoch
    /// without records is replaced by its successor.
    pub fn assign(&mut self, epoch: i32, start: Offset) -> bool {
        if let Some(latest) = self.latest()
            && latest.epoch == epoch
            && start >= latest.start
        {
            return false;
        }
        while let Some(latest) = self.latest()
            && (latest.epoch >= epoch || latest.start >= start)
        {
            self.entries.pop();
        }
        self.entries.reserve_exact(1);
        self.entries.push(EpochStart { epoch, start });
        true
    }

    /// Returns the largest epoch not above `requested` and its end offset, which is the start of
    /// the next epoch or `log_end`. If `requested` is below the first known epoch, returns
    /// `requested` and the start of that first epoch. Returns `None` if `requested` is -1 or above
    /// all known epochs.
    pub fn end_offset_for(&self, requested: i32, log_end: Offset) -> Option<(i32, Offset)> {
        if requested < 0 {
            return None;
        }
        if self.latest()?.epoch == requested {
            return Some((requested, log_end));
        }
        let above = self.entries.partition_point(|e| e.epoch <= requested);
        let next = self.entries.get(above)?;
        let found = above
            .checked_sub(1)
            .map_or(requested, |floor| self.entries[floor].epoch);
        Some((found, next.start))
    }

    /// Returns the epoch of the record at `offset`.
    pub fn epoch_at(&self, offset: Offset) -> Option<i32> {
        let above = self.entries.partition_point(|e| e.start <= offset);
        above.checked_sub(1).map(|at| self.entries[at].epoch)
    }

    /// Removes the epochs entirely below `start` and moves the start of the epoch that spans it.
    /// Returns true if anything changed.
    pub fn truncate_from_start(&mut self, start: Offset) -> bool {
        let above = self.entries.partition_point(|e| e.start <= start);
        let Some(spanning) = above.checked_sub(1) else {
            return false;
        };
        if spanning == 0 && self.entries[0].start == start {
            return false;
        }
        self.entries.drain(..spanning);
        self.entries[0].start = start;
        true
    }

    pub(super) fn encode(&self, out: &mut BytesMut) {
        out.put_u8(VERSION);
        out.put_u32(encoded_count(self.entries.len()));
        for entry in &self.entries {
            out.put_i32(entry.epoch);
            out.put_i64(entry.start.0);
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<LeaderEpochs, DecodeError> {
        reader.version("leader epochs", VERSION)?;
        let count = reader.count("number of leader epochs", ENTRY_LEN)?;
        let mut entries: Vec<EpochStart> = Vec::with_capacity(count);
        for _ in 0..count {
            let epoch = reader.i32("leader epoch")?;
            let start = Offset(reader.i64("start of a leader epoch")?);
            if epoch < 0 || entries.last().is_some_and(|e| e.epoch >= epoch) {
                return Err(reader.invalid(
                    "leader epoch",
                    epoch.into(),
                    "epochs must be in ascending order",
                ));
            }
            if start.0 < 0 || entries.last().is_some_and(|e| e.start >= start) {
                return Err(reader.invalid(
                    "start of a leader epoch",
                    start.0,
                    "start offsets must be in ascending order",
                ));
            }
            entries.push(EpochStart { epoch, start });
        }
        Ok(LeaderEpochs { entries })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn epochs(starts: &[(i32, i64)]) -> LeaderEpochs {
        let mut epochs = LeaderEpochs::default();
        for (epoch, start) in starts {
            epochs.assign(*epoch, Offset(*start));
        }
        epochs
    }

    fn check(starts: &[(i32, i64)], requested: i32, expected: Option<(i32, i64)>) {
        let found = epochs(starts).end_offset_for(requested, Offset(100));
        assert_eq!(found, expected.map(|(epoch, end)| (epoch, Offset(end))));
    }

    #[test]
    fn the_first_leader_has_epoch_0_and_each_later_term_its_own() {
        assert_eq!(
            [0, 1, 2, 3, 9].map(Term).map(leader_epoch_of),
            [None, None, Some(0), Some(1), Some(7)]
        );
        let last = FIRST_LEADER_TERM + i32::MAX as u64;
        assert_eq!(leader_epoch_of(last), Some(i32::MAX));
        assert_eq!(leader_epoch_of(last + 1), None);
        assert_eq!(leader_epoch_of(Term(u64::MAX)), None);
    }

    #[test]
    fn the_latest_epoch_ends_at_the_log_end() {
        check(&[(2, 0), (5, 30)], 5, Some((5, 100)));
    }

    #[test]
    fn an_earlier_epoch_ends_where_the_next_one_starts() {
        check(&[(2, 0), (5, 30), (6, 40)], 2, Some((2, 30)));
    }

    #[test]
    fn skipped_epoch_resolves_to_the_previous_epoch() {
        check(&[(2, 0), (5, 30)], 4, Some((2, 30)));
    }

    #[test]
    fn epoch_below_the_first_known_ends_at_its_start() {
        check(&[(2, 10), (5, 30)], 1, Some((1, 10)));
    }

    #[test]
    fn future_and_undefined_epochs_are_unknown() {
        check(&[(2, 10), (5, 30)], 6, None);
        check(&[(2, 10), (5, 30)], -1, None);
        check(&[], 0, None);
    }

    #[test]
    fn an_epoch_without_records_is_replaced_by_the_next() {
        assert_eq!(epochs(&[(1, 0), (2, 7), (3, 7)]), epochs(&[(1, 0), (3, 7)]));
        assert_eq!(epochs(&[(1, 0), (2, 7), (2, 9)]), epochs(&[(1, 0), (2, 7)]));
    }

    #[test]
    fn the_epoch_that_spans_the_new_log_start_begins_there() {
        let mut cut = epochs(&[(1, 0), (2, 10), (3, 20)]);
        assert!(cut.truncate_from_start(Offset(15)));
        assert_eq!(cut, epochs(&[(2, 15), (3, 20)]));
        assert!(!cut.truncate_from_start(Offset(15)));
        assert!(!cut.truncate_from_start(Offset(3)));
        assert_eq!(cut.epoch_at(Offset(14)), None);
        assert_eq!(cut.epoch_at(Offset(19)), Some(2));
        assert_eq!(cut.epoch_at(Offset(20)), Some(3));
    }

    proptest! {
        #[test]
        fn encoding_round_trips(starts in prop::collection::vec((0..50, 0i64..500), 0..20)) {
            let before = epochs(&starts);
            let mut bytes = BytesMut::new();
            before.encode(&mut bytes);
            let mut reader = Reader::new(&bytes);
            prop_assert_eq!(LeaderEpochs::decode(&mut reader).unwrap(), before);
            reader.expect_end().unwrap();
        }

        #[test]
        fn corrupt_bytes_are_rejected_or_decode_to_ascending_epochs(
            bytes in prop::collection::vec(any::<u8>(), 0..80)
        ) {
            if let Ok(decoded) = LeaderEpochs::decode(&mut Reader::new(&bytes)) {
                prop_assert!(decoded.entries.windows(2).all(|w| w[0].epoch < w[1].epoch && w[0].start < w[1].start));
            }
        }
    }
}
