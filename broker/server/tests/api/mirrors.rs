//! DescribeMirrors, AlterMirrors and MirrorAppend.

use super::harness::{Broker, Client, TIMESTAMP_MS, batch, batch_with, error, text};
use super::producers;
use bytes::Bytes;
use millrace_common::clock_ids::FIRST_UNIQUE_PRODUCER_ID;
use millrace_wire::messages::alter_mirrors_request::AlterMirrorsPartition;
use millrace_wire::messages::describe_mirrors_request::DescribeMirrorsPartition;
use millrace_wire::messages::describe_mirrors_response::DescribeMirrorsResult;
use millrace_wire::messages::mirror_append_request::MirrorAppendPartition;
use millrace_wire::messages::{AlterMirrorsRequest, DescribeMirrorsRequest, MirrorAppendRequest};
use millrace_wire::mirror::{MIRROR_SETTING, MirrorAction, MirrorMode};
use millrace_wire::{BatchSettings, ErrorCode};

const SOURCE_EPOCH: i32 = 9;
const SOURCE_END: i64 = 1 << 40;

pub async fn describe(client: &mut Client) -> DescribeMirrorsResult {
    let partition = DescribeMirrorsPartition::default().with_topic(text("t"));
    let request = DescribeMirrorsRequest::default().with_partitions(vec![partition]);
    client.call(0, &request).await.partitions.remove(0)
}

pub async fn alter(client: &mut Client, action: MirrorAction, expected_end: i64) -> ErrorCode {
    let partition = AlterMirrorsPartition::default()
        .with_topic(text("t"))
        .with_action(action as i8)
        .with_expected_end_offset(expected_end);
    let request = AlterMirrorsRequest::default().with_partitions(vec![partition]);
    error(client.call(0, &request).await.partitions[0].error_code)
}

pub async fn append(client: &mut Client, expected_end: i64, batches: &[Bytes]) -> ErrorCode {
    let partition = MirrorAppendPartition::default()
        .with_topic(text("t"))
        .with_expected_end_offset(expected_end)
        .with_source_end_offset(SOURCE_END)
        .with_records(Some(Bytes::from(batches.concat())));
    let request = MirrorAppendRequest::default().with_partitions(vec![partition]);
    error(client.call(0, &request).await.partitions[0].error_code)
}

fn batch_at(base_offset: i64, value: &str) -> Bytes {
    let settings = BatchSettings {
        base_offset,
        leader_epoch: SOURCE_EPOCH,
        ..BatchSettings::default()
    };
    batch_with(settings, &[value])
}

async fn start_mirror() -> (Broker, Client) {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let settings = [(MIRROR_SETTING, "true"), ("retention.ms", "-1")];
    client.create_topic("t", 1, &settings).await;

    assert_eq!(describe(&mut client).await.mode, MirrorMode::Pending as i8);
    let produced = client.produce("t", 0, batch(&["early"])).await;
    assert_eq!(error(produced.error_code), ErrorCode::PolicyViolation);

    let followed = alter(&mut client, MirrorAction::Follow, -1).await;
    assert_eq!(followed, ErrorCode::None);
    (broker, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_keeps_its_offsets_through_a_restart_and_a_promotion() {
    let (broker, mut client) = start_mirror().await;
    let batches = [batch_at(5, "a"), batch_at(SOURCE_END - 1, "b")];
    assert_eq!(append(&mut client, 0, &batches).await, ErrorCode::None);
    assert_eq!(describe(&mut client).await.source_end_offset, SOURCE_END);

    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    client.wait_for_leaders("t").await;
    let described = describe(&mut client).await;
    assert_eq!(described.mode, MirrorMode::Following as i8);
    assert_eq!(described.end_offset, SOURCE_END);
    assert_eq!(described.source_leader_epoch, SOURCE_EPOCH);
    assert_eq!(client.values("t", 0, 0).await, ["a", "b"]);
    assert_eq!(client.values("t", 0, 6).await, ["b"]);
    assert_eq!(client.list_offset("t", 0, TIMESTAMP_MS).await.offset, 5);

    let lagging = alter(&mut client, MirrorAction::Promote, SOURCE_END + 1).await;
    assert_eq!(lagging, ErrorCode::OffsetOutOfRange);
    let promoted = alter(&mut client, MirrorAction::Promote, SOURCE_END).await;
    assert_eq!(promoted, ErrorCode::None);
    let produced = client.produce("t", 0, batch(&["c"])).await;
    assert_eq!(produced.base_offset, SOURCE_END);
    assert_eq!(describe(&mut client).await.promoted_at_offset, SOURCE_END);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_batches_append_nothing() {
    let (_broker, mut client) = start_mirror().await;
    let mut corrupt = batch_at(6, "b").to_vec();
    *corrupt.last_mut().unwrap() ^= 1;

    for (second, expected) in [
        (batch_at(5, "b"), ErrorCode::InvalidRecord),
        (batch_at(i64::MAX - 1, "b"), ErrorCode::InvalidRecord),
        (batch_at(6, "b").slice(..30), ErrorCode::CorruptMessage),
        (Bytes::from(corrupt), ErrorCode::CorruptMessage),
    ] {
        let batches = [batch_at(5, "a"), second];
        assert_eq!(append(&mut client, 0, &batches).await, expected);
    }
    assert_eq!(describe(&mut client).await.end_offset, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_that_is_ahead_of_the_mirror_waits_until_the_promotion() {
    let (_broker, mut client) = start_mirror().await;
    let following_epoch = client.topic_metadata("t").await.partitions[0].leader_epoch;
    assert!(following_epoch > 1_000_000);

    let appended = append(&mut client, 0, &[batch_at(0, "a")]).await;
    assert_eq!(appended, ErrorCode::None);
    let fetched = client.fetch("t", 0, 5).await;
    assert_eq!(error(fetched.error_code), ErrorCode::OffsetNotAvailable);

    let promoted = alter(&mut client, MirrorAction::Promote, -1).await;
    assert_eq!(promoted, ErrorCode::None);
    assert!(client.topic_metadata("t").await.partitions[0].leader_epoch > following_epoch);
    let fetched = client.fetch("t", 0, 5).await;
    assert_eq!(error(fetched.error_code), ErrorCode::OffsetOutOfRange);
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_ids_skip_once_when_the_cluster_gets_a_mirror() {
    for action in [MirrorAction::Follow, MirrorAction::Reverse] {
        let broker = Broker::start(&[]).await;
        let mut client = broker.connect().await;
        client.create_topic("t", 1, &[]).await;
        assert_eq!(producers::init(&mut client, 4).await, 0);

        assert_eq!(alter(&mut client, action, 0).await, ErrorCode::None);
        let first = producers::init(&mut client, 4).await;
        assert!(first >= FIRST_UNIQUE_PRODUCER_ID);

        assert_eq!(alter(&mut client, action, 0).await, ErrorCode::None);
        assert_eq!(producers::init(&mut client, 4).await, first + 1);
    }
}
