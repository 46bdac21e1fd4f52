//! Checks that a mirror has exactly its source's batches, and that its promotion is final.

use super::{CheckResult, GroupModel, Oracle, violation};
use millrace_common::entry::EntryKind;
use millrace_common::ports::RaftGroupId;
use millrace_wire::BatchHeader;
use millrace_wire::batch::headers;
use raft::eraftpb::Entry;

impl Oracle {
    pub fn expect_mirror(&mut self, group: RaftGroupId, source: Vec<BatchHeader>) {
        self.model_mut(group).source = Some(source);
    }
}

impl GroupModel {
    /// Returns whether the partition is a mirror whose promotion is not committed.
    pub fn is_mirror(&self) -> bool {
        self.source.is_some()
    }

    pub(super) fn check_writer(&self, group: RaftGroupId, kind: EntryKind) -> CheckResult {
        match kind {
            EntryKind::Batches if self.is_mirror() => {
                violation(format!("group {group}: a producer wrote to a mirror"))
            }
            EntryKind::Mirrored(_) | EntryKind::MirrorState | EntryKind::Promote { .. }
                if !self.is_mirror() =>
            {
                violation(format!("group {group}: {kind:?} after the promotion"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn commit_mirrored(
        &mut self,
        group: RaftGroupId,
        entry: &Entry,
        log_start: i64,
    ) -> CheckResult {
        let from = self.next_offset.max(log_start);
        if log_start > self.next_offset {
            self.history.forget_open_transactions(self.next_offset);
        }
        self.commit(group, entry)?;
        self.log_start = self.log_start.max(log_start);
        self.local_start = self.log_start;

        let is_in_range =
            |batch: &BatchHeader| (from..self.next_offset).contains(&batch.last_offset());
        let identity = |batch: BatchHeader| (batch.base_offset, batch.crc);
        let expected: Vec<_> = self
            .source
            .iter()
            .flatten()
            .copied()
            .filter(is_in_range)
            .map(identity)
            .collect();
        let found: Vec<_> = headers(&entry.data)
            .filter(is_in_range)
            .map(identity)
            .collect();
        if found != expected {
            return violation(format!(
                "group {group}: the mirror has the batches {found:?}, and its source {expected:?}"
            ));
        }
        Ok(())
    }

    pub(super) fn commit_promotion(&mut self, group: RaftGroupId, entry: &Entry) -> CheckResult {
        self.commit(group, entry)?;
        self.source = None;
        if self.history.has_open_transaction(|_| true) {
            return violation(format!(
                "group {group}: a transaction is open after the promotion"
            ));
        }
        Ok(())
    }
}
