//! Commits offsets and reads them back. A read must return the last acknowledged commit, or a
//! commit without a response, which may still take effect at any time.

use super::think;
use crate::clients::{CoordinatorKind, RECOVERY_LIMIT, connect_to_coordinator, eventually, text};
use crate::plan::MAIN_TOPIC;
use crate::run::World;
use millrace_client::connection::Connection;
use millrace_client::{Client, Error, TopicPartition};
use millrace_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use millrace_wire::messages::{GroupId, OffsetCommitRequest, TopicName};
use std::collections::BTreeSet;

const GROUP: &str = "committer";

/// The last version that names topics instead of giving their IDs.
const COMMIT_VERSION: i16 = 9;

#[derive(Default)]
struct CommitHistory {
    acknowledged: Option<i64>,
    in_doubt: BTreeSet<i64>,
}

pub async fn run(world: &World) {
    let client = world.new_client();
    let mut history = CommitHistory::default();
    let mut offset = 0;

    // The last commit must succeed.
    while !world.writes_ended.is_cancelled() || history.acknowledged != Some(offset) {
        let broker = rand::random_range(world.plan.brokers());
        if let Ok(coordinator) = connect_to_coordinator(broker, CoordinatorKind::Group, GROUP).await
        {
            // Each commit is sent only once, because a repeated one could overtake the next.
            offset += 1;
            match commit(&coordinator, GROUP, offset).await {
                Ok(()) => history.acknowledged = Some(offset),
                Err(_) => drop(history.in_doubt.insert(offset)),
            }
        }

        think(600).await;
        let _ = history.check(&client).await;
    }

    eventually("the offset can be read", RECOVERY_LIMIT, async || {
        history.check(&client).await
    })
    .await;
}

impl CommitHistory {
    async fn check(&self, client: &Client) -> Result<(), Error> {
        let offsets = client.list_group_offsets(GROUP, None).await?;
        let committed = offsets.get(&TopicPartition::new(MAIN_TOPIC, 0));
        let found = committed.map(|committed| committed.offset);

        check!(
            found == self.acknowledged || found.is_some_and(|found| self.in_doubt.contains(&found)),
            "the group {GROUP} has the offset {found:?}, but {:?} was acknowledged",
            self.acknowledged
        );
        Ok(())
    }
}

/// Commits an offset of the main topic's first partition, from outside the group.
pub async fn commit(coordinator: &Connection, group: &str, offset: i64) -> Result<(), Error> {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text(MAIN_TOPIC)))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);

    let response = coordinator.send_version(COMMIT_VERSION, &request).await?;
    Error::check(response.topics[0].partitions[0].error_code, None)
}
