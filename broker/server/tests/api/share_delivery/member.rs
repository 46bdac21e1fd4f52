//! A member of the share group `g` that consumes partition 0 of the topic `t`.

use crate::configs::{GROUP, SET, alter, change};
use crate::harness::{Client, error, name, text, wait_for_coordinator};
use crate::transactions::eventually;
use millrace_wire::ErrorCode;
use millrace_wire::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use millrace_wire::messages::share_fetch_request::{FetchPartition, FetchTopic};
use millrace_wire::messages::share_fetch_response::PartitionData;
use millrace_wire::messages::{
    GroupId, ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupHeartbeatRequest, Uuid,
};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

pub const ACCEPT: i8 = 1;
pub const RELEASE: i8 = 2;
pub const REJECT: i8 = 3;
pub const RENEW: i8 = 4;

pub async fn set_config(client: &mut Client, config: &str, value: &str) -> ErrorCode {
    let resource = change(GROUP, "g", &[(SET, config, Some(value))]);
    alter(client, vec![resource]).await.0
}

/// Creates the group, and waits until it has state in the topic.
pub async fn create_group(client: &mut Client, configs: &[(&str, &str)]) {
    for (config, value) in configs {
        assert_eq!(set_config(client, config, value).await, ErrorCode::None);
    }

    wait_for_coordinator(client, "g").await;
    let join = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text("a"))
        .with_subscribed_topic_names(Some(vec![name("t")]));
    eventually!("an assignment", {
        let assignment = client.call(1, &join).await.assignment;
        assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty())
    });
}

pub struct Member {
    pub client: Client,
    /// The session epoch of the next request.
    pub epoch: i32,
    id: &'static str,
    topic: Uuid,
}

impl Member {
    pub async fn new(mut client: Client, id: &'static str) -> Member {
        let topic = client.wait_for_leaders("t").await.topic_id;
        Member {
            client,
            epoch: 0,
            id,
            topic,
        }
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch - 1
    }

    pub fn request(&mut self) -> ShareFetchRequest {
        let topic = FetchTopic::default()
            .with_topic_id(self.topic)
            .with_partitions(vec![FetchPartition::default()]);
        ShareFetchRequest::default()
            .with_group_id(Some(GroupId(text("g"))))
            .with_member_id(Some(text(self.id)))
            .with_share_session_epoch(self.next_epoch())
            .with_max_wait_ms(15_000)
            .with_max_records(500)
            .with_batch_size(500)
            .with_topics(vec![topic])
    }

    /// Returns the partition's result, with the error of the whole request if there is one.
    pub async fn fetch_with(&mut self, edit: impl FnOnce(&mut ShareFetchRequest)) -> PartitionData {
        let mut request = self.request();
        edit(&mut request);
        let mut response = self.client.call(2, &request).await;
        match response.responses.pop() {
            Some(mut topic) => topic.partitions.remove(0),
            None => PartitionData::default().with_error_code(response.error_code),
        }
    }

    /// Waits for records, and returns them as [`describe`] does.
    pub async fn fetch(&mut self) -> String {
        describe(&self.fetch_with(|_| {}).await)
    }

    /// Like [`Member::fetch`], without waiting.
    pub async fn poll(&mut self) -> String {
        describe(&self.fetch_with(|request| request.max_wait_ms = 0).await)
    }

    pub async fn fetch_error(&mut self) -> ErrorCode {
        error(
            self.fetch_with(|request| request.max_wait_ms = 0)
                .await
                .error_code,
        )
    }

    pub async fn acknowledge(&mut self, offsets: RangeInclusive<i64>, types: &[i8]) {
        assert_eq!(self.try_acknowledge(offsets, types).await, ErrorCode::None);
    }

    pub async fn try_acknowledge(
        &mut self,
        offsets: RangeInclusive<i64>,
        types: &[i8],
    ) -> ErrorCode {
        let batch = AcknowledgementBatch::default()
            .with_first_offset(*offsets.start())
            .with_last_offset(*offsets.end())
            .with_acknowledge_types(types.to_vec());
        let partition = AcknowledgePartition::default().with_acknowledgement_batches(vec![batch]);
        let topic = AcknowledgeTopic::default()
            .with_topic_id(self.topic)
            .with_partitions(vec![partition]);
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(GroupId(text("g"))))
            .with_member_id(Some(text(self.id)))
            .with_share_session_epoch(self.next_epoch())
            .with_is_renew_ack(types.contains(&RENEW))
            .with_topics(vec![topic]);

        let response = self.client.call(2, &request).await;
        match response.responses.first() {
            Some(topic) => error(topic.partitions[0].error_code),
            None => error(response.error_code),
        }
    }
}

/// Formats the acquired offsets with their delivery counts, as in `0-2 x1, 5-5 x2`.
pub fn describe(data: &PartitionData) -> String {
    assert_eq!(
        (data.error_code, data.acknowledge_error_code),
        (0, 0),
        "{data:?}"
    );
    let ranges: Vec<String> = data
        .acquired_records
        .iter()
        .map(|range| {
            format!(
                "{}-{} x{}",
                range.first_offset, range.last_offset, range.delivery_count
            )
        })
        .collect();
    ranges.join(", ")
}
