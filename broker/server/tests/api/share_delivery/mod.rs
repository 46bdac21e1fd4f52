//! ShareFetch and ShareAcknowledge. The rules for single records are tested in `millrace-share`.

mod dead_letters;
mod keys;
pub mod member;

use crate::harness::{Broker, Client, batch, name, values};
use crate::transactions::eventually;
use member::{ACCEPT, Member, REJECT, RELEASE, RENEW, create_group, describe, set_config};
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use millrace_wire::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition};
use millrace_wire::messages::{DeleteRecordsRequest, ShareFetchRequest};
use std::time::{Duration, Instant};

pub const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");

/// Starts a broker whose topic has a batch of three records, with a client and the member `a`.
async fn start(settings: &[&str], configs: &[(&str, &str)]) -> (Broker, Client, Member) {
    let broker = Broker::start(&[settings, &["offsets.topic.num.partitions=1"]].concat()).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    client.produce("t", 0, batch(&["x", "y", "z"])).await;

    create_group(&mut client, configs).await;
    let member = Member::new(broker.connect().await, "a").await;
    (broker, client, member)
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledgements_and_delivery_counts_survive_a_restart() {
    let (broker, _, mut member) = start(&[], &[EARLIEST]).await;
    assert_eq!(member.fetch().await, "0-2 x1");
    member.acknowledge(0..=2, &[ACCEPT, RELEASE, REJECT]).await;

    let broker = broker.restart().await;
    let mut member = Member::new(broker.connect().await, "a").await;
    assert_eq!(member.fetch().await, "1-1 x2");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_a_batch_and_get_only_the_batches_of_their_records() {
    let (broker, mut client, mut first) = start(&[], &[EARLIEST]).await;
    let mut second = Member::new(broker.connect().await, "b").await;
    client.produce_records("t", 0, 2).await;

    let exactly_two = |request: &mut ShareFetchRequest| {
        request.max_records = 2;
        request.share_acquire_mode = 1;
    };
    assert_eq!(describe(&first.fetch_with(exactly_two).await), "0-1 x1");
    assert_eq!(describe(&second.fetch_with(exactly_two).await), "2-3 x1");
    assert_eq!(
        second.try_acknowledge(1..=2, &[ACCEPT]).await,
        ErrorCode::InvalidRecordState
    );

    // The acknowledgements of a fetch take effect before it acquires records.
    let release = AcknowledgementBatch::default().with_acknowledge_types(vec![RELEASE]);
    let fetched = first
        .fetch_with(|request| {
            request.topics[0].partitions[0]
                .acknowledgement_batches
                .push(release)
        })
        .await;
    assert_eq!(describe(&fetched), "0-0 x2, 4-4 x1");
    assert_eq!(values(fetched.records.unwrap()), ["x", "y", "z", "v"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_partition_does_not_starve_one_with_a_large_batch() {
    let broker = Broker::start(&["offsets.topic.num.partitions=1"]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    client.produce("t", 1, batch(&[&"v".repeat(1000)])).await;
    create_group(&mut client, &[EARLIEST]).await;
    let mut member = Member::new(broker.connect().await, "a").await;

    let mut served = Vec::new();
    for _ in 0..2 {
        client.produce_records("t", 0, 1).await;
        let mut request = member.request().with_max_bytes(500);
        let second = FetchPartition::default().with_partition_index(1);
        request.topics[0].partitions.push(second);

        let response = member.client.call(2, &request).await;
        for partition in &response.responses[0].partitions {
            if !partition.acquired_records.is_empty() {
                served.push(partition.partition_index);
            }
        }
    }
    assert_eq!(served, [0, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn poison_record_does_not_exhaust_the_records_of_other_partitions() {
    let broker = Broker::start(&["offsets.topic.num.partitions=1"]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    client.produce_records("t", 0, 1).await;
    client.produce_records("t", 1, 1).await;
    create_group(&mut client, &[EARLIEST]).await;
    let mut member = Member::new(broker.connect().await, "a").await;

    // The worker ends its session after each fetch, which fails all records of the response.
    let mut partitions_per_response = Vec::new();
    for _ in 0..7 {
        member.epoch = 0;
        let mut request = member.request();
        let second = FetchPartition::default().with_partition_index(1);
        request.topics[0].partitions.push(second);

        let response = member.client.call(2, &request).await;
        let served = response.responses[0]
            .partitions
            .iter()
            .filter(|partition| !partition.acquired_records.is_empty());
        partitions_per_response.push(served.count());

        member.epoch = -1;
        assert_eq!(member.fetch_error().await, ErrorCode::None);
    }
    assert_eq!(partitions_per_response, [2, 2, 2, 1, 1, 1, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_group_at_latest_keeps_its_first_offset() {
    let (broker, mut client, mut member) = start(&[], &[]).await;
    assert_eq!(member.poll().await, "");
    client.produce_records("t", 0, 1).await;

    let broker = broker.restart().await;
    let mut member = Member::new(broker.connect().await, "a").await;
    assert_eq!(member.fetch().await, "3-3 x1");
}

#[tokio::test(flavor = "multi_thread")]
async fn polled_partitions_without_records_take_no_memory() {
    let broker = Broker::start(&["offsets.topic.num.partitions=1"]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 20, &[]).await;
    create_group(&mut client, &[]).await;
    let mut member = Member::new(broker.connect().await, "a").await;

    let all_partitions = |request: &mut ShareFetchRequest| {
        let partition = |index| FetchPartition::default().with_partition_index(index);
        request.topics[0].partitions = (0..20).map(partition).collect();
        request.max_wait_ms = 100;
    };
    eventually!("only the session takes memory", {
        member.fetch_with(all_partitions).await;
        let [_, (_, memory), _] = broker.server.broker.share.pools();
        memory.holdings().total() < 4096
    });

    let (fetched, ()) = tokio::join!(member.fetch(), client.produce_records("t", 0, 1));
    assert_eq!(fetched, "0-0 x1");
}

#[tokio::test(flavor = "multi_thread")]
async fn disconnect_during_a_long_poll_releases_the_records() {
    let (broker, _, mut first) = start(&[], &[EARLIEST]).await;
    let mut second = Member::new(broker.connect().await, "b").await;
    assert_eq!(first.fetch().await, "0-2 x1");

    let long_poll = first.request().with_max_wait_ms(60_000);
    first.client.send(2, &long_poll).await;
    drop(first);
    assert_eq!(second.fetch().await, "0-2 x2");
}

#[tokio::test(flavor = "multi_thread")]
async fn session_limit_is_reported_before_a_long_poll_would_end() {
    let settings = ["group.share.max.share.sessions=1", "group.share.max.size=1"];
    let (broker, _, mut first) = start(&settings, &[EARLIEST]).await;
    let mut second = Member::new(broker.connect().await, "b").await;
    assert_eq!(first.fetch().await, "0-2 x1");

    let long_poll = second.fetch_with(|request| request.max_wait_ms = 60_000);
    let refused = tokio::time::timeout(Duration::from_secs(10), long_poll).await;
    let refused = refused.expect("timed out waiting for the refusal");
    assert_eq!(
        refused.error_code,
        ErrorCode::ShareSessionLimitReached.code()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn session_keeps_its_slot_and_locks_until_it_is_closed() {
    let settings = ["group.share.max.share.sessions=1", "group.share.max.size=1"];
    let (broker, _, mut first) = start(&settings, &[EARLIEST]).await;
    let mut second = Member::new(broker.connect().await, "b").await;
    assert_eq!(first.fetch().await, "0-2 x1");
    assert_eq!(
        second.fetch_error().await,
        ErrorCode::ShareSessionLimitReached
    );
    assert_eq!(second.fetch_error().await, ErrorCode::ShareSessionNotFound);

    first.epoch = 7;
    assert_eq!(
        first.fetch_error().await,
        ErrorCode::InvalidShareSessionEpoch
    );
    first.epoch = 0;
    assert_eq!(first.poll().await, "");

    first.epoch = -1;
    first.acknowledge(0..=0, &[ACCEPT]).await;
    second.epoch = 0;
    assert_eq!(second.fetch().await, "1-2 x2");
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_fetch_gets_records_after_their_lock_and_backoff() {
    let configs = [
        EARLIEST,
        ("share.record.lock.duration.ms", "1000"),
        ("millrace.share.retry.backoff.ms", "300"),
    ];
    let (_broker, _, mut member) =
        start(&["group.share.min.record.lock.duration.ms=1000"], &configs).await;

    let started = Instant::now();
    assert_eq!(member.fetch().await, "0-2 x1");
    assert_eq!(member.fetch().await, "0-2 x2");
    assert!(started.elapsed() > Duration::from_millis(1290));
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_group_config_applies_to_the_next_request() {
    let (_broker, mut client, mut member) = start(&[], &[EARLIEST]).await;
    member.fetch().await;
    member.acknowledge(0..=2, &[RENEW]).await;

    set_config(&mut client, "share.renew.acknowledge.enable", "false").await;
    assert_eq!(
        member.try_acknowledge(0..=2, &[RENEW]).await,
        ErrorCode::InvalidRecordState
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_unfinished_records_are_counted() {
    let (broker, mut client, mut member) = start(&[], &[EARLIEST]).await;
    member.fetch().await;
    member.acknowledge(0..=2, &[RELEASE, ACCEPT, RELEASE]).await;

    let topic = DeleteRecordsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![DeleteRecordsPartition::default().with_offset(2)]);
    let request = DeleteRecordsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(30_000);
    client.call(2, &request).await;

    assert_eq!(member.fetch().await, "2-2 x2");
    eventually!(
        "the count",
        broker.server.broker.share.stats().counts.deleted == 1
    );
}
