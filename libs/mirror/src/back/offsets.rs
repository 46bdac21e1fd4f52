//! Reads a group's offsets on both clusters, and moves those on Kafka forward.
//!
//! For a share group, the offsets are its start offsets.

use super::survey::Survey;
use crate::groups::{self, MAX_CONCURRENT_GROUPS, Offsets, is_share_group};
use crate::{Error, Selection, settings};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use millrace_client::admin::{CommittedOffset, GroupState, ListedGroup};
use millrace_client::{Client, Error as ClientError, TopicPartition};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;

/// One of Millrace's groups, with its offsets in the selected topics.
pub(super) struct GroupOffsets {
    pub listed: ListedGroup,
    pub is_moved: bool,
    pub on_millrace: Offsets,
    pub on_kafka: Offsets,
    /// A partition that the group also reads on Millrace, although its topic is not selected.
    pub unselected: Option<TopicPartition>,
}

/// The groups to read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Moved,
    /// All groups, each after the transactions with its pending offsets have ended.
    AllStable,
}

/// Returns the offsets of each group by its name, or the reason why they are unknown.
pub(super) async fn read_groups(
    kafka: &Client,
    millrace: &Client,
    selection: &Selection,
    survey: &Survey,
    scope: Scope,
) -> Result<BTreeMap<String, Result<GroupOffsets, Error>>, Error> {
    let selected = groups::list(millrace, |name| selection.matches(name)).boxed();
    let selected = selected.await.map_err(Error::Target)?;
    let names = Vec::from_iter(selected.keys().cloned());
    let moved = settings::moved_groups(millrace, names)
        .await
        .map_err(Error::Target)?;

    let mut reads = Vec::new();
    for listed in selected.into_values() {
        let mut group = GroupOffsets {
            is_moved: moved.contains(&listed.name),
            listed,
            on_millrace: Offsets::new(),
            on_kafka: Offsets::new(),
            unselected: None,
        };
        if group.is_moved || scope == Scope::AllStable {
            let read = async move {
                let result = group.read(kafka, millrace, survey, scope).await;
                (group.listed.name.clone(), result.map(|()| group))
            };
            reads.push(read.boxed());
        }
    }
    Ok(stream::iter(reads)
        .buffer_unordered(MAX_CONCURRENT_GROUPS)
        .collect()
        .await)
}

impl GroupOffsets {
    /// Millrace is read first, so that an offset which is copied from Kafka never seems ahead.
    async fn read(
        &mut self,
        kafka: &Client,
        millrace: &Client,
        survey: &Survey,
        scope: Scope,
    ) -> Result<(), Error> {
        self.on_millrace = self.read_on(millrace, scope).await.map_err(Error::Target)?;
        let mut partitions = self.on_millrace.keys();
        self.unselected = partitions.find(|tp| !survey.contains_key(tp)).cloned();
        self.on_millrace.retain(|tp, _| survey.contains_key(tp));

        if !self.on_millrace.is_empty() {
            self.on_kafka = self
                .read_on(kafka, Scope::Moved)
                .await
                .map_err(Error::Source)?;
        }
        Ok(())
    }

    async fn read_on(&self, client: &Client, scope: Scope) -> Result<Offsets, ClientError> {
        // Only a consumer group can have offsets that are pending in a transaction.
        if scope == Scope::Moved || is_share_group(&self.listed) {
            return Ok(groups::read(client, &self.listed).boxed().await?.offsets);
        }

        let stable = client.list_stable_group_offsets(&self.listed.name, None);
        match stable.boxed().await {
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(Offsets::new()),
            result => result,
        }
    }

    /// Moves Kafka's offsets forward to Millrace's, but not above `limits`. Kafka itself rejects
    /// the request if the group has members there.
    pub async fn copy(
        &self,
        kafka: &Client,
        limits: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), Error> {
        let mut changes = Offsets::new();
        for (tp, committed) in &self.on_millrace {
            let Some(&limit) = limits.get(tp) else {
                continue;
            };
            // Millrace's leader epoch means nothing on Kafka.
            let change = CommittedOffset {
                offset: committed.offset.min(limit),
                leader_epoch: None,
                metadata: committed.metadata.clone(),
            };
            if Some(change.offset) > self.kafka_offset(tp) {
                changes.insert(tp.clone(), change);
            }
        }
        if changes.is_empty() {
            return Ok(());
        }

        let name = &self.listed.name;
        let result = self.write(kafka, changes).boxed().await;
        result.map_err(|error| match error.code() {
            Some(ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) => Error::Refused(format!(
                "group {name} has members on Kafka, and older offsets than on Millrace"
            )),
            _ => Error::Source(error),
        })
    }

    async fn write(&self, kafka: &Client, offsets: Offsets) -> Result<(), ClientError> {
        let name = &self.listed.name;
        if is_share_group(&self.listed) {
            let starts = offsets.into_iter().map(|(tp, start)| (tp, start.offset));
            let starts = BTreeMap::from_iter(starts);
            return kafka.alter_share_offsets(name, &starts).await;
        }
        let results = kafka.alter_group_offsets(name, &offsets).await?;
        results.into_values().collect()
    }

    pub fn kafka_offset(&self, tp: &TopicPartition) -> Option<i64> {
        self.on_kafka.get(tp).map(|committed| committed.offset)
    }

    pub fn has_members_on_millrace(&self) -> bool {
        !matches!(
            self.listed.state,
            Some(GroupState::Empty | GroupState::Dead)
        )
    }
}
