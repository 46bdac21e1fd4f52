//! OffsetCommit, OffsetFetch, OffsetDelete.

use super::{Group, GroupStateMachine, OffsetChange};
use crate::classic::{ClassicGroup, MemberIdentity};
use crate::effects::Effects;
use crate::offsets::{CommittedOffset, ConnectionId, OffsetsByTopic, tombstone};
use crate::saves::SaveCause;
use crate::{Name, Now};
use millrace_common::ports::Term;
use millrace_wire::ErrorCode;
use millrace_wire::messages::StrBytes;
use uuid::Uuid;

/// An OffsetCommit request.
#[derive(Clone, Debug)]
pub struct CommitParams<'a> {
    pub identity: MemberIdentity<'a>,
    /// The principal that is charged for the offsets.
    pub owner: Name,
    /// The client's connection. Without it, the commit never counts as a reset.
    pub connection: Option<ConnectionId>,
    /// The request's API version.
    pub version: i16,
    /// The retention time chosen by the client, or -1 for the broker's default.
    pub retention_ms: i64,
    pub partitions: Vec<CommitPartition>,
}

#[derive(Clone, Debug)]
pub struct CommitPartition {
    pub topic: Name,
    pub topic_id: Uuid,
    pub partition: i32,
    pub offset: i64,
    pub leader_epoch: i32,
    pub metadata: Option<StrBytes>,
}

/// The first OffsetCommit version that reports a missing group as `GROUP_ID_NOT_FOUND`.
const MIN_VERSION_WITH_GROUP_NOT_FOUND: i16 = 9;

/// The largest difference between coordinators' clocks for which commit times are kept in order.
/// A time further ahead comes from a wrong clock, and continuing from it would delay expiry.
const MAX_CLOCK_SKEW_MS: i64 = 300_000;

impl GroupStateMachine {
    /// Commits offsets and returns one result per partition, in request order. Returns an error if
    /// the group rejects the whole request.
    pub fn commit(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        commit: CommitParams<'_>,
    ) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
        self.commit_for(now, effects, group, commit, None)
    }

    /// Commits offsets, inside the transaction of `producer_id` if there is one.
    pub(super) fn commit_for(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        commit: CommitParams<'_>,
        producer_id: Option<i64>,
    ) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
        let creator = self.creator_or(group, &commit.owner);
        let id = match self.groups.get_key_value(group) {
            Some((id, _)) => id.clone(),
            // A client that is not a member commits under this group ID, so create an empty group.
            None if commit.identity.generation < 0 => {
                let id = Name::from(group);
                let group = ClassicGroup::new(id.clone(), creator.clone(), -1);
                self.groups.insert(id.clone(), Group::Classic(group));
                id
            }
            None if commit.version >= MIN_VERSION_WITH_GROUP_NOT_FOUND => {
                return Err(ErrorCode::GroupIdNotFound);
            }
            None => return Err(ErrorCode::IllegalGeneration),
        };
        if let Some(group) = self.groups.get_mut(&id) {
            group.note_commit();
        }

        let catalog = self.catalog.clone();
        let is_transactional = producer_id.is_some();
        let rejection: Vec<Option<ErrorCode>> = match self.group_with_context(now, effects, &id) {
            None => return Err(ErrorCode::UnknownServerError),
            Some((Group::Share(_), _)) => return Err(ErrorCode::GroupIdNotFound),
            Some((Group::Classic(group), mut ctx)) => {
                group.check_commit(&mut ctx, commit.identity, is_transactional)?;
                vec![None; commit.partitions.len()]
            }
            Some((Group::Consumer(group), _)) => {
                let validator =
                    group.check_commit(commit.identity, commit.version, is_transactional)?;
                let check = |entry: &CommitPartition| {
                    let topic = catalog
                        .topic_by_name(&entry.topic)
                        .map_or(entry.topic_id, |topic| topic.id);
                    validator.check(&topic, entry.partition).err()
                };
                commit.partitions.iter().map(check).collect()
            }
            Some((Group::Streams(group), _)) => {
                let validator =
                    group.check_commit(commit.identity, commit.version, is_transactional)?;
                let check = |entry: &CommitPartition| {
                    let key = group.topology().active_key(&entry.topic);
                    validator.check(&key, entry.partition).err()
                };
                commit.partitions.iter().map(check).collect()
            }
        };

        // Whatever a non-member overwrites may be the victim of a wrong reset.
        let connection = commit.connection.filter(|_| commit.identity.generation < 0);
        if let Some(connection) = connection {
            let accepted = commit
                .partitions
                .iter()
                .zip(&rejection)
                .filter(|(_, error)| error.is_none());
            let replaced = accepted.filter_map(|(entry, _)| {
                Some((entry.partition, self.replaced_by(&id, entry, connection)?))
            });
            let change = OffsetChange::new(SaveCause::Reset, &commit.owner);
            self.save(now, effects, &id, change, replaced.collect());
        }

        let expire_ms =
            (commit.retention_ms >= 0).then(|| now.wall_ms.saturating_add(commit.retention_ms));
        let mut results = Vec::with_capacity(commit.partitions.len());
        for (entry, rejection) in commit.partitions.into_iter().zip(rejection) {
            if rejection.is_some() {
                results.push(rejection);
                continue;
            }
            let commit_ms = self.commit_time(now, &id, &entry);
            let metadata = entry.metadata.unwrap_or_default();
            if metadata.len() > self.settings.max_offset_metadata_bytes {
                results.push(Some(ErrorCode::OffsetMetadataTooLarge));
                continue;
            }

            let mut committed = CommittedOffset {
                offset: entry.offset,
                leader_epoch: entry.leader_epoch,
                metadata,
                commit_ms,
                expire_ms,
                topic_id: entry.topic_id,
                owner: commit.owner.clone(),
                election_term: Term::ZERO,
                connection: self.committer(
                    &id,
                    &entry.topic,
                    entry.partition,
                    entry.offset,
                    connection,
                ),
            };
            committed.election_term =
                catalog
                    .losses
                    .known_to(&entry.topic, entry.partition, &committed);

            let record = committed.record(&id, &creator, &entry.topic, entry.partition);
            effects.records.push(record);
            self.note_offset(&entry.topic, &entry.topic_id);
            let topic = entry.topic;
            let partition = entry.partition;
            match producer_id {
                Some(producer_id) => {
                    self.pending
                        .add(producer_id, &id, (topic, partition), committed)
                }
                None => {
                    self.pending.supersede(&id, &topic, partition);
                    self.offsets.set(&id, &topic, partition, committed);
                }
            }
            results.push(None);
        }
        Ok(results)
    }

    /// Returns the timestamp for a new commit. It is later than the partition's previous one, even
    /// if an earlier coordinator's clock was ahead, because an undeletion compares these timestamps
    /// to find the latest offset.
    fn commit_time(&self, now: Now, group: &str, entry: &CommitPartition) -> i64 {
        let previous = self.offsets.get(group, &entry.topic, entry.partition);
        let not_earlier = now.wall_ms..now.wall_ms.saturating_add(MAX_CLOCK_SKEW_MS);
        match previous {
            Some(previous) if not_earlier.contains(&previous.commit_ms) => previous.commit_ms + 1,
            _ => now.wall_ms,
        }
    }

    /// Returns the connection to remember for a commit. Repeating another client's offset saves
    /// nothing, so the offset must not count as this connection's own either.
    fn committer(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
        offset: i64,
        connection: Option<ConnectionId>,
    ) -> Option<ConnectionId> {
        connection?;
        match self.offsets.get(group, topic, partition) {
            Some(current) if current.offset == offset => current.connection,
            _ => connection,
        }
    }

    /// Returns a group's committed offsets, or `None` if it has none. For a consumer or streams
    /// group, the member ID and epoch are validated if given.
    pub fn fetch(
        &self,
        group: &str,
        member_id: Option<&str>,
        epoch: i32,
    ) -> Result<Option<&OffsetsByTopic>, ErrorCode> {
        match self.groups.get(group) {
            Some(Group::Consumer(group)) => group.check_fetch(member_id, epoch)?,
            Some(Group::Streams(group)) => group.check_fetch(member_id, epoch)?,
            _ => {}
        }
        Ok(self.offsets.for_group(group))
    }

    /// Deletes offsets and returns one result per partition, in request order.
    pub fn delete_offsets(
        &mut self,
        effects: &mut Effects,
        group: &str,
        partitions: &[(Name, i32)],
    ) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
        let (id, group) = self
            .groups
            .get_key_value(group)
            .filter(|(_, group)| group.as_share().is_none())
            .ok_or(ErrorCode::GroupIdNotFound)?;
        let uses_consumer_protocol = group.uses_consumer_protocol();
        if group.member_count() > 0 && !uses_consumer_protocol {
            return Err(ErrorCode::NonEmptyGroup);
        }
        let topics = group.subscribed_topics();
        let is_subscribed = |topic: &Name| match &topics {
            Some(topics) => topics.contains(topic),
            None => uses_consumer_protocol,
        };
        let id = id.clone();
        let mut results = Vec::with_capacity(partitions.len());
        for (topic, partition) in partitions {
            if is_subscribed(topic) {
                results.push(Some(ErrorCode::GroupSubscribedToTopic));
                continue;
            }
            self.delete_pending(effects, &id, [(topic.clone(), *partition)]);
            if self.offsets.remove(&id, topic, *partition).is_some() {
                effects.records.push(tombstone(&id, topic, *partition));
            }
            results.push(None);
        }
        Ok(results)
    }
}
