//! Lowers the committed offsets that an unclean election has made too high.
//!
//! After an election, new records reuse the offsets from the surviving log's end on. A group that
//! had committed a later offset would skip them. Each committed offset therefore stores the term of
//! the latest election that preceded it, and is lowered to the log end of every later election.
//!
//! The lowered value is not written to `__consumer_offsets`. A coordinator computes it again from
//! the metadata whenever it loads the offset.

use crate::Name;
use crate::offsets::CommittedOffset;
use millrace_common::ports::Term;
use millrace_metadata::{Topic, UncleanElection, shared_end};
use millrace_partition::epochs::leader_epoch_of;
use rpds::RedBlackTreeMapSync;
use std::collections::BTreeMap;
use uuid::Uuid;

/// A consumer that kept running may commit its old position after an election, which the commit's
/// leader epoch reveals. That is believed only for this long, since some clients always send epoch
/// 0.
const STALE_COMMIT_PERIOD_MS: i64 = 60 * 60 * 1_000;

/// The unclean elections of all partitions, by topic name. It is cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Losses {
    topics: RedBlackTreeMapSync<Name, TopicLosses>,
}

#[derive(Debug)]
struct TopicLosses {
    id: Uuid,
    partitions: BTreeMap<i32, Vec<UncleanElection>>,
}

/// Returns true if a record of `leader_epoch` was written after the election.
fn is_after(leader_epoch: i32, election: &UncleanElection) -> bool {
    leader_epoch_of(election.term).is_some_and(|last_old_epoch| leader_epoch > last_old_epoch)
}

/// Returns the highest value that `offset` may have after `election`, if that applies to it.
fn limit(
    offset: &CommittedOffset,
    election: &UncleanElection,
    earlier: &[UncleanElection],
) -> Option<i64> {
    if election.term <= offset.election_term || is_after(offset.leader_epoch, election) {
        return None;
    }

    let end = election.end_offset?;
    let last_epoch = leader_epoch_of(election.source_term).unwrap_or_default();
    if (0..=last_epoch).contains(&offset.leader_epoch) {
        // The group's last record is from the surviving log's own history.
        Some(end)
    } else {
        Some(shared_end(earlier, election.source_term, end))
    }
}

impl Losses {
    pub(crate) fn insert(&mut self, topic: &Topic) {
        let partitions: BTreeMap<i32, Vec<UncleanElection>> = (0..)
            .zip(&topic.partitions)
            .filter(|(_, partition)| partition.last_loss().is_some())
            .map(|(index, partition)| (index, partition.unclean_elections.clone()))
            .collect();
        if !partitions.is_empty() {
            let id = topic.id;
            let name = Name::from(&*topic.name);
            self.topics.insert_mut(name, TopicLosses { id, partitions });
        }
    }

    pub(crate) fn remove(&mut self, topic: &str) {
        if self.topics.contains_key(topic) {
            self.topics.remove_mut(topic);
        }
    }

    /// Returns whether neither has changed since one was cloned from the other.
    pub(crate) fn is_same(&self, other: &Losses) -> bool {
        self.topics.ptr_eq(&other.topics)
    }

    fn elections(
        &self,
        topic: &str,
        partition: i32,
        offset: &CommittedOffset,
    ) -> &[UncleanElection] {
        self.topics
            .get(topic)
            .filter(|losses| offset.belongs_to(&losses.id))
            .and_then(|losses| losses.partitions.get(&partition))
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the [`CommittedOffset::election_term`] of an offset that is being committed.
    pub(crate) fn known_to(&self, topic: &str, partition: i32, offset: &CommittedOffset) -> Term {
        let is_missed = |election: &&UncleanElection| {
            offset.leader_epoch >= 0
                && !is_after(offset.leader_epoch, election)
                && offset.commit_ms - election.at_ms < STALE_COMMIT_PERIOD_MS
        };
        let elections = self.elections(topic, partition, offset).iter();
        let known = elections.take_while(|election| !is_missed(election));
        known.last().map_or(Term::ZERO, |election| election.term)
    }

    pub(crate) fn lower(&self, topic: &str, partition: i32, offset: &mut CommittedOffset) {
        let elections = self.elections(topic, partition, offset);
        let end = (0..elections.len())
            .filter_map(|index| limit(offset, &elections[index], &elections[..index]))
            .min();
        if let Some(end) = end.filter(|end| *end < offset.offset) {
            offset.offset = end;
            offset.leader_epoch = -1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the losses of `t-0`, whose elections have these terms and end offsets. Each
    /// survivor's log ends in the term before its election.
    fn losses(elections: &[(u64, i64)]) -> Losses {
        let election = |(term, end_offset): &(u64, i64)| UncleanElection {
            term: Term(*term),
            end_offset: Some(*end_offset),
            source_term: Term(*term - 1),
            ..UncleanElection::default()
        };
        let topic = TopicLosses {
            id: Uuid::from_u128(1),
            partitions: [(0, elections.iter().map(election).collect())].into(),
        };
        let mut losses = Losses::default();
        losses.topics.insert_mut("t".into(), topic);
        losses
    }

    fn commit(losses: &Losses, offset: i64, leader_epoch: i32, commit_ms: i64) -> CommittedOffset {
        let mut committed = CommittedOffset {
            connection: None,
            offset,
            leader_epoch,
            metadata: "".into(),
            commit_ms,
            expire_ms: None,
            topic_id: Uuid::from_u128(1),
            owner: Name::default(),
            election_term: Term::ZERO,
        };
        committed.election_term = losses.known_to("t", 0, &committed);
        committed
    }

    fn fetch(losses: &Losses, mut committed: CommittedOffset) -> i64 {
        losses.lower("t", 0, &mut committed);
        committed.offset
    }

    #[test]
    fn offset_is_lowered_to_the_lowest_end_of_the_later_elections() {
        let first = losses(&[(100, 10)]);
        let both = losses(&[(100, 10), (200, 50)]);

        assert_eq!(fetch(&both, commit(&losses(&[]), 80, -1, 0)), 10);
        assert_eq!(fetch(&both, commit(&losses(&[]), 5, -1, 0)), 5);
        assert_eq!(fetch(&both, commit(&first, 80, -1, 0)), 50);
        assert_eq!(fetch(&both, commit(&both, 80, -1, 0)), 80);
    }

    #[test]
    fn commit_with_an_epoch_from_before_the_election_is_lowered_for_an_hour() {
        let losses = losses(&[(100, 10)]);
        let fetched = |epoch, commit_ms| fetch(&losses, commit(&losses, 80, epoch, commit_ms));

        assert_eq!(fetched(3, 1_000), 10);
        assert_eq!(fetched(101, 1_000), 80);
        assert_eq!(fetched(3, STALE_COMMIT_PERIOD_MS), 80);
    }
}
