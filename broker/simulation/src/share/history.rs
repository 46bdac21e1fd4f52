//! The events that the consumers of one share group have seen, and the checks on them.

use crate::oracle::{CheckResult, Oracle, violation};
use millrace_common::ids::Offset;
use millrace_common::ports::{RaftGroupId, Term};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct DeliveryHistory {
    /// The offset after the highest one that was delivered.
    pub delivered_end: Offset,
    /// The records that a consumer has accepted, or that have a dead letter.
    pub handled: BTreeSet<Offset>,
    /// The records that must not be delivered again, with the term of the leader that said so.
    confirmed: BTreeMap<Offset, Term>,
}

impl DeliveryHistory {
    pub fn confirm(&mut self, offset: Offset, term: Term) {
        self.confirmed.entry(offset).or_insert(term);
    }

    /// A deposed leader may deliver what its successor has confirmed, as long as it is cut off.
    pub fn check_delivery(&mut self, offset: Offset, term: Term) -> CheckResult {
        self.delivered_end = self.delivered_end.max(offset + 1);
        match self.confirmed.get(&offset) {
            Some(confirmed) if *confirmed <= term => violation(format!(
                "offset {offset} was confirmed in term {confirmed}, and delivered in term {term}"
            )),
            _ => Ok(()),
        }
    }

    /// Checks that every retained record below `end` was accepted or has a dead letter.
    pub fn check_complete(
        &self,
        oracle: &Oracle,
        group: RaftGroupId,
        end: Offset,
        now_ms: i64,
    ) -> CheckResult {
        let model = oracle.model(group);
        let skipped = (model.log_start..end.0)
            .filter(|offset| model.history.is_visible_to_read_committed(*offset))
            .filter(|offset| !self.handled.contains(&Offset(*offset)));

        for offset in skipped {
            let Some(retention_ms) = oracle.compacted.get(&group) else {
                return violation(format!(
                    "group {group}: the share group skipped offset {offset}"
                ));
            };
            model
                .history
                .check_may_be_compacted(offset, offset + 1, now_ms, *retention_ms)?;
        }
        Ok(())
    }
}
