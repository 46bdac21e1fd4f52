//! Compares a stray with the replicas that its adoption would replace.

use super::choice::choose_survivor;
use super::{Leadership, SKIPPED_TERMS, UncleanElectionError};
use millrace_common::ports::{RaftGroupId, Term};
use millrace_metadata::MetadataImage;
use millrace_partition::epochs::leader_epoch_of;
use millrace_replica::StoredLog;

impl Leadership {
    /// Returns the term in which the local stray of `group` would continue, and the reason why
    /// another replica may have records that the stray lacks, if there is one.
    pub(crate) async fn assess_adoption(
        &self,
        image: &MetadataImage,
        group: RaftGroupId,
        stray: StoredLog,
    ) -> Result<(Term, Option<String>), UncleanElectionError> {
        let mut terms = vec![stray.term, image.last_rewind.term];
        terms.extend(self.leaders.last_term(group));
        let mut risk = None;
        if let Some(partition) = image.partition_of(group) {
            // The survey skips these brokers, even if they return before it ends.
            let down = partition
                .replicas
                .iter()
                .copied()
                .find(|id| *id != self.context.me && !self.context.is_up(*id));
            let reports = self.survey(partition).await?;
            terms.extend(reports.iter().map(|report| report.term));
            terms.extend(partition.unclean_election.map(|election| election.term));
            let newer = reports.iter().find(|report| {
                (report.last_term, report.last_index) > (stray.last_term, stray.last_index)
            });
            let survivor = choose_survivor(&reports);
            risk = if matches!(survivor, Err(UncleanElectionError::NotNeeded)) {
                Some("the partition is available".to_owned())
            } else if let Some(newer) = newer {
                Some(format!("broker {} has a newer log", newer.broker))
            } else {
                down.map(|broker| format!("broker {broker} is down"))
            };
        }
        let highest = terms.into_iter().max().unwrap_or(Term::ZERO);
        let term = highest.saturating_add(SKIPPED_TERMS);
        leader_epoch_of(term.saturating_add(1)).ok_or(UncleanElectionError::EpochsExhausted)?;
        Ok((term, risk))
    }
}
