//! Fetch: what comes back, sessions, long polls, epochs; and that a restart keeps all of it.

use crate::rig::{Broker, Client, batch, error, fetch_request, name, values};
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use millrace_wire::messages::fetch_request::ForgottenTopic;
use millrace_wire::messages::{
    DeleteRecordsRequest, DeleteTopicsRequest, FetchRequest, FetchResponse,
};
use std::time::{Duration, Instant};

/// The values of each partition that an answer has.
fn told(response: &FetchResponse) -> Vec<(i32, Vec<String>)> {
    let partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    let told = partitions.map(|partition| {
        let records = partition.records.clone().unwrap_or_default();
        (partition.partition_index, values(records))
    });
    told.collect()
}

fn of_two(first: i64, second: i64) -> FetchRequest {
    let mut request = fetch_request("t", 0, first);
    let mut other = request.topics[0].partitions[0].clone();
    other.partition = 1;
    other.fetch_offset = second;
    request.topics[0].partitions.push(other);
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_fetched_in_every_version() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 1, &[]).await;
    client.fill("t", 0, 2).await;
    let id = client.describe("t").await.topic_id;
    for version in 4..=18 {
        let mut request = fetch_request("t", 0, 1);
        if version < 7 {
            request.session_epoch = -1;
        }
        if version >= 13 {
            request.topics[0].topic = name("");
            request.topics[0].topic_id = id;
        }
        let response = client.ask(version, &request).await;
        assert_eq!(response.error_code, 0);
        let partition = &response.responses[0].partitions[0];
        assert_eq!(
            error(partition.error_code),
            ErrorCode::None,
            "version {version}"
        );
        assert_eq!(partition.high_watermark, 2);
        assert_eq!(told(&response), [(0, vec!["v".to_owned()])]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_repeats_nothing() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 2, &[]).await;
    client.fill("t", 0, 1).await;
    let mut request = of_two(0, 0).with_session_epoch(0);
    let first = client.ask(11, &request).await;
    assert_eq!(first.error_code, 0);
    assert_ne!(first.session_id, 0);
    assert_eq!(told(&first).len(), 2, "the first answer has all partitions");

    request = of_two(1, 0)
        .with_session_epoch(1)
        .with_session_id(first.session_id);
    request.topics[0].partitions.truncate(1);
    let nothing = client.ask(11, &request).await;
    assert_eq!((nothing.error_code, told(&nothing)), (0, Vec::new()));

    client.fill("t", 1, 1).await;
    request = request.with_session_epoch(2).with_topics(Vec::new());
    let news = client.ask(11, &request).await;
    assert_eq!(told(&news), [(1, vec!["v".to_owned()])]);

    let forgotten = ForgottenTopic::default()
        .with_topic(name("t"))
        .with_partitions(vec![1]);
    request = request
        .with_session_epoch(3)
        .with_forgotten_topics_data(vec![forgotten]);
    let nothing = client.ask(11, &request).await;
    assert_eq!((nothing.error_code, told(&nothing)), (0, Vec::new()));

    let wrong = request.clone().with_session_epoch(9);
    let code = client.ask(11, &wrong).await.error_code;
    assert_eq!(error(code), ErrorCode::InvalidFetchSessionEpoch);
    let unknown = request
        .with_session_epoch(4)
        .with_session_id(first.session_id ^ 1);
    let code = client.ask(11, &unknown).await.error_code;
    assert_eq!(error(code), ErrorCode::FetchSessionIdNotFound);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_poll_ends_with_the_first_record() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 1, &[]).await;
    let short = fetch_request("t", 0, 0).with_max_wait_ms(200);
    let began = Instant::now();
    assert_eq!(told(&client.ask(11, &short).await), [(0, Vec::new())]);
    assert!(began.elapsed() >= Duration::from_millis(200), "it waited");

    let long = fetch_request("t", 0, 0).with_max_wait_ms(50_000);
    let began = Instant::now();
    client.send(11, &long).await;
    let mut producer = broker.connect().await;
    producer.fill("t", 0, 1).await;
    let answer = client.answer::<FetchRequest>(11).await;
    assert_eq!(told(&answer), [(0, vec!["v".to_owned()])]);
    assert!(
        began.elapsed() < Duration::from_secs(50),
        "it did not wait to its end"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn those_who_wait_at_a_topic_that_is_deleted_keep_nobody_from_working() {
    let broker = Broker::start(&[]).await;
    let mut admin = broker.connect().await;
    admin.topic("t", 1, &[]).await;
    let mut waiting = Vec::new();
    // More than there are threads.
    for _ in 0..16 {
        let mut client = broker.connect().await;
        let request = fetch_request("t", 0, 0).with_max_wait_ms(50_000);
        client.send(11, &request).await;
        waiting.push(client);
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    let began = Instant::now();
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    admin.ask(4, &deletion).await;
    for mut client in waiting {
        let answer = client.answer::<FetchRequest>(11).await;
        let code = answer.responses[0].partitions[0].error_code;
        assert_eq!(error(code), ErrorCode::UnknownTopicOrPartition);
    }
    assert!(began.elapsed() < Duration::from_secs(50));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_comes_whole_even_if_it_is_larger_than_asked_for() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 1, &[]).await;
    let large = "v".repeat(10_000);
    for _ in 0..2 {
        client.produce("t", 0, batch(&[&large])).await;
    }
    let mut request = fetch_request("t", 0, 0).with_max_bytes(1);
    request.topics[0].partitions[0].partition_max_bytes = 1;
    let answer = client.ask(11, &request).await;
    assert_eq!(told(&answer), [(0, vec![large])], "one, and no more");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_knows_another_leader_is_told_so() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 1, &[]).await;
    client.fill("t", 0, 1).await;
    assert_eq!(client.led("t").await.partitions[0].leader_epoch, 0);
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    let epoch = client.led("t").await.partitions[0].leader_epoch;
    assert_eq!(epoch, 1);
    for (known, code) in [
        (epoch, ErrorCode::None),
        (-1, ErrorCode::None),
        (epoch + 1, ErrorCode::UnknownLeaderEpoch),
        (epoch - 1, ErrorCode::FencedLeaderEpoch),
    ] {
        let mut request = fetch_request("t", 0, 0);
        request.topics[0].partitions[0].current_leader_epoch = known;
        let answer = client.ask(11, &request).await;
        assert_eq!(
            error(answer.responses[0].partitions[0].error_code),
            code,
            "{known} of {epoch}"
        );
    }
    let beyond = client.fetch("t", 0, 7).await;
    assert_eq!(error(beyond.error_code), ErrorCode::OffsetOutOfRange);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_keeps_topics_settings_and_records() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 3, &[("retention.ms", "-1")]).await;
    client.topic("deleted", 1, &[]).await;
    for partition in 0..3 {
        client.produce("t", partition, batch(&["a", "b"])).await;
    }
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name("deleted")]);
    assert_eq!(client.ask(5, &deletion).await.responses[0].error_code, 0);
    let before = client.describe("t").await;

    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    let after = client.led("t").await;
    assert_eq!(after.topic_id, before.topic_id);
    for partition in 0..3 {
        assert_eq!(client.values("t", partition, 0).await, ["a", "b"]);
        let next = client.produce("t", partition, batch(&["c"])).await;
        assert_eq!((next.error_code, next.base_offset), (0, 2));
    }
    let code = client.describe("deleted").await.error_code;
    assert_eq!(error(code), ErrorCode::UnknownTopicOrPartition);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_tells_no_consumer_that_its_offset_is_out_of_range() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 9, &[]).await;
    for partition in 0..9 {
        client.fill("t", partition, 3).await;
    }
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    for partition in 0..9 {
        for offset in [3, 2] {
            let fetched = client.fetch("t", partition, offset).await;
            assert_eq!(error(fetched.error_code), ErrorCode::None, "{fetched:?}");
            assert_eq!(fetched.high_watermark, 3);
        }
        assert_eq!(client.offset("t", partition, -1).await.offset, 3);
    }
}

/// What comes next is read before the client asks for it, and the client may want something else.
#[tokio::test(flavor = "multi_thread")]
async fn who_reads_a_lot_gets_what_was_asked_for() {
    const BATCHES: i64 = 40;
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.topic("t", 1, &[]).await;
    let value = |offset: i64| format!("{offset:030000}");
    for offset in 0..BATCHES {
        client.produce("t", 0, batch(&[&value(offset)])).await;
    }
    let request = |offset| {
        let mut request = fetch_request("t", 0, offset);
        request.topics[0].partitions[0].partition_max_bytes = 200_000;
        request
    };
    for begin in [0, 12, 20, 4] {
        let mut at = begin;
        while at < begin + 18 {
            let answer = client.ask(11, &request(at)).await;
            let (_, found) = told(&answer).remove(0);
            assert_eq!(found.len(), 6, "as many as fit");
            let expected: Vec<String> = (at..at + 6).map(value).collect();
            assert!(found == expected, "other records at offset {at}");
            at += 6;
        }
    }

    // What was read ahead is deleted before the client asks for it.
    client.ask(11, &request(0)).await;
    let topic = DeleteRecordsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![DeleteRecordsPartition::default().with_offset(7)]);
    let request = DeleteRecordsRequest::default()
        .with_timeout_ms(30_000)
        .with_topics(vec![topic]);
    client.ask(2, &request).await;
    let gone = client.fetch("t", 0, 6).await;
    assert_eq!(error(gone.error_code), ErrorCode::OffsetOutOfRange);
}

const BACKLOG_PARTITIONS: i32 = 12;
const BACKLOG_BATCHES: usize = 7;

fn of_backlog(partition: i32, offset: usize) -> String {
    format!("{partition:02}{offset:02}").repeat(75_000)
}

/// Of 25 MB, and a request for all of it.
async fn backlog(client: &mut Client) -> FetchRequest {
    client.topic("t", BACKLOG_PARTITIONS, &[]).await;
    let mut request = fetch_request("t", 0, 0);
    let first = request.topics[0].partitions.remove(0);
    for partition in 0..BACKLOG_PARTITIONS {
        for offset in 0..BACKLOG_BATCHES {
            let records = batch(&[&of_backlog(partition, offset)]);
            client.produce("t", partition, records).await;
        }
        let wanted = first.clone().with_partition(partition);
        request.topics[0].partitions.push(wanted);
    }
    request
}

fn bytes_of(told: &[(i32, Vec<String>)]) -> usize {
    let values = told.iter().flat_map(|(_, values)| values);
    values.map(String::len).sum()
}

/// Those that got nothing are read ahead, whether the client asks for them first or not.
#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_of_many_partitions_comes_whole_in_modest_answers() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let from_the_start = backlog(&mut client).await;
    for takes_turns in [true, false] {
        let mut request = from_the_start.clone();
        let mut left = BACKLOG_PARTITIONS as usize * BACKLOG_BATCHES;
        while left > 0 {
            let answer = told(&client.ask(11, &request).await);
            assert!((1..=8 << 20).contains(&bytes_of(&answer)));
            let wanted = &mut request.topics[0].partitions;
            for (wanted, (partition, values)) in wanted.iter_mut().zip(answer) {
                for value in values {
                    assert!(value == of_backlog(partition, wanted.fetch_offset as usize));
                    wanted.fetch_offset += 1;
                    left -= 1;
                }
            }
            if takes_turns {
                wanted.sort_by_key(|wanted| wanted.fetch_offset);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_asks_for_much_at_least_or_of_one_partition_gets_it() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let mut of_one = backlog(&mut client).await;
    let at_least = of_one.clone().with_min_bytes(10_000_000);
    of_one.topics[0].partitions[0].partition_max_bytes = 11_000_000;
    for request in [at_least, of_one] {
        assert!(bytes_of(&told(&client.ask(11, &request).await)) >= 10_000_000);
    }
}
