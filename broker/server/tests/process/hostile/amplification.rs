//! Small requests that used to make the broker allocate, retain or block a large amount of memory.

use super::client::Client;
use super::raw::{Connection, TARGET, commit, frame, prepare_target, text};
use super::{MEMORY_LIMIT_BYTES, SETTINGS, ServerProcess, peak_anonymous_bytes};
use bytes::{Bytes, BytesMut};
use millrace_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use millrace_wire::messages::join_group_request::JoinGroupRequestProtocol;
use millrace_wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use millrace_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_wire::messages::{
    DescribeGroupsRequest, FetchRequest, GroupId, JoinGroupRequest, OffsetFetchRequest,
    ProduceRequest, TopicName,
};
use millrace_wire::{BatchBuilder, BatchSettings, ErrorCode};
use std::time::Duration;
use tempfile::TempDir;

struct Harness {
    server: ServerProcess,
    client: Client,
    connection: Connection,
    _directory: TempDir,
}

impl Harness {
    async fn start(settings: &str) -> Harness {
        let directory = tempfile::tempdir().expect("create temporary directory");
        let settings = format!("{SETTINGS}group.initial.rebalance.delay.ms=0\n{settings}");
        let server = ServerProcess::start(directory.path(), &settings);
        let mut client = Client::new(server.address).await;
        prepare_target(&mut client, server.address).await;
        Harness {
            connection: Connection::open(server.address).await,
            server,
            client,
            _directory: directory,
        }
    }

    /// Checks that the broker serves a well-behaved client, and has never used much memory. The
    /// timeout is shorter than the wait of any hostile request.
    async fn check(&mut self) {
        self.client.check_round_trip(Duration::from_secs(20)).await;
        let peak = peak_anonymous_bytes(&self.server);
        assert!(peak < MEMORY_LIMIT_BYTES, "{} MiB", peak >> 20);
    }

    async fn commit_error(&mut self, group: &str) -> i16 {
        let request = commit(group, 0..1, &"m".repeat(32_000));
        let response = self.connection.call(8, &request).await;
        response.topics[0].partitions[0].error_code
    }
}

fn padded(frame: &[u8], length: usize) -> BytesMut {
    let mut padded = BytesMut::from(frame);
    padded.resize(4 + length, 0);
    padded[..4].copy_from_slice(&(length as u32).to_be_bytes());
    padded
}

fn join(group: &str, metadata_bytes: usize) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(text("range"))
        .with_metadata(Bytes::from(vec![0; metadata_bytes]));
    JoinGroupRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000)
        .with_protocol_type(text("other"))
        .with_protocols(vec![protocol])
}

#[tokio::test]
async fn waiting_padded_fetches_do_not_block_producers() {
    let mut harness = Harness::start("").await;
    let partition = FetchPartition::default()
        .with_fetch_offset(2)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(TopicName(text(TARGET)))
        .with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_max_wait_ms(60_000)
        .with_min_bytes(1)
        .with_topics(vec![topic]);
    let request = padded(&frame(11, &request), 2 << 20);
    let mut waiting = Vec::new();
    let send_all = async {
        // Together these would take more memory than the limit if their frames were kept.
        for _ in 0..200 {
            let mut connection = Connection::open(harness.server.address).await;
            connection.send(&request).await;
            waiting.push(connection);
        }
    };
    let sent = tokio::time::timeout(Duration::from_secs(20), send_all).await;
    sent.expect("the broker reads all fetches while the first ones wait");
    harness.check().await;
}

#[tokio::test]
async fn small_batches_do_not_pin_their_padded_frames() {
    let mut harness = Harness::start("").await;
    let mut builder = BatchBuilder::new(BatchSettings::default());
    builder.push(millrace_process::clock::now_ms(), None, Some(b"v"));
    let partition =
        PartitionProduceData::default().with_records(Some(builder.build().expect("a valid batch")));
    // Only a request that names its topic by ID has nothing else that refers to the frame.
    let topic_id = prepare_target(&mut harness.client, harness.server.address).await;
    let topic = TopicProduceData::default()
        .with_topic_id(topic_id)
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_acks(1)
        .with_topic_data(vec![topic]);
    let request = padded(&frame(13, &request), 2 << 20);
    for _ in 0..200 {
        harness.connection.send(&request).await;
        harness.connection.receive().await.expect("a response");
    }
    harness.check().await;
}

#[tokio::test]
async fn repeated_partition_is_committed_once() {
    let mut harness = Harness::start("").await;
    let mut request = commit(&"g".repeat(1024), std::iter::repeat_n(0, 40_000), "");
    request.topics[0].partitions[39_999].committed_offset = 7;
    let response = harness.connection.call(2, &request).await;
    let results = &response.topics[0].partitions;
    assert_eq!(results.len(), 40_000);
    assert!(results.iter().all(|result| result.error_code == 0));
    let fetch = OffsetFetchRequest::default()
        .with_group_id(request.group_id)
        .with_topics(None);
    let response = harness.connection.call(5, &fetch).await;
    assert_eq!(response.topics[0].partitions[0].committed_offset, 7);
    harness.check().await;
}

#[tokio::test]
async fn repeated_partition_is_fetched_once() {
    let mut harness = Harness::start("").await;
    let topic = OffsetFetchRequestTopic::default()
        .with_name(TopicName(text(TARGET)))
        .with_partition_indexes(vec![0; 300_000]);
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(text(TARGET)))
        .with_topics(Some(vec![topic]));
    let response = harness.connection.call(5, &request).await;
    let [offset] = &response.topics[0].partitions[..] else {
        panic!("expected one partition");
    };
    assert_eq!(offset.metadata.as_deref().map(str::len), Some(4096));
    harness.check().await;
}

#[tokio::test]
async fn oversized_request_or_response_closes_the_connection_with_a_reason() {
    let mut harness = Harness::start("").await;
    let mut member = join(TARGET, 0);
    member.group_instance_id = Some(text(&"i".repeat(1024)));
    assert_eq!(harness.connection.call(5, &member).await.error_code, 0);
    for (count, reason) in [
        (500_000, "send smaller requests"),
        (50_000, "request less at a time"),
    ] {
        let request =
            DescribeGroupsRequest::default().with_groups(vec![GroupId(text(TARGET)); count]);
        let mut connection = Connection::open(harness.server.address).await;
        connection.send(&frame(5, &request)).await;
        assert!(connection.receive().await.is_none());
        harness.check().await;
        assert!(harness.server.log().contains(reason), "{reason}");
    }
}

#[tokio::test]
async fn group_state_stops_growing_at_its_limit() {
    // Offsets get 8 MiB and members 4 MiB.
    let mut harness =
        Harness::start("millrace.memory.bytes=67108864\noffset.metadata.max.bytes=32000\n").await;
    let group = |number: usize| format!("{number}{}", "g".repeat(1000));
    let mut accepted = 0;
    while harness.commit_error(&group(accepted)).await == 0 {
        accepted += 1;
        assert!(accepted < 256, "the limit was not enforced");
    }
    assert!(accepted > 200, "only {accepted} groups were accepted");
    assert_eq!(
        harness.commit_error(&group(accepted)).await,
        ErrorCode::InvalidCommitOffsetSize.code()
    );
    assert_eq!(
        harness.commit_error(&group(0)).await,
        0,
        "existing offsets can still be updated"
    );

    let mut errors = Vec::new();
    for number in 0..5 {
        let request = join(&format!("members-{number}"), 1_000_000);
        errors.push(harness.connection.call(3, &request).await.error_code);
    }
    assert_eq!(errors, [0, 0, 0, 0, ErrorCode::GroupMaxSizeReached.code()]);
    harness.check().await;
}
