//! Dead-letter topics (KIP-1191).

use super::member::{ACCEPT, REJECT, RELEASE};
use super::{EARLIEST, start};
use crate::configs::{SET, TOPIC, alter, change};
use crate::harness::{Client, batch};
use crate::transactions::eventually;
use millrace_config::{
    DEAD_LETTER_COPY_CONFIG, DEAD_LETTER_ENABLE_CONFIG, DEAD_LETTER_TOPIC_CONFIG,
};
use millrace_wire::Record;
use std::time::{Duration, Instant};

const TARGET: (&str, &str) = (DEAD_LETTER_TOPIC_CONFIG, "dlq.t");
const COPY: (&str, &str) = (DEAD_LETTER_COPY_CONFIG, "true");

async fn wait_for_dead_letters(client: &mut Client, count: i64) -> Vec<Record> {
    eventually!(
        "the dead letters",
        client.fetch("dlq.t", 0, 0).await.high_watermark == count
    );
    let records = client.fetch("dlq.t", 0, 0).await.records.unwrap();
    millrace_wire::batch::split(records)
        .flat_map(|batch| batch.unwrap().records(1 << 20).unwrap())
        .map(Result::unwrap)
        .collect()
}

/// Returns the topic, the partition, the offset, the group and the delivery count.
fn origin(letter: &Record) -> [String; 5] {
    ["topic", "partition", "offset", "group", "delivery.count"].map(|suffix| {
        let wanted = format!("__dlq.errors.{suffix}");
        let (_, value) = letter
            .headers
            .iter()
            .find(|(name, _)| *name == wanted)
            .unwrap();
        String::from_utf8(value.unwrap().to_vec()).unwrap()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_and_exhausted_records_become_dead_letters() {
    let settings = [
        "errors.deadletterqueue.auto.create.topics.enable=true",
        "group.share.delivery.count.limit=2",
    ];
    let (_broker, mut client, mut member) = start(&settings, &[EARLIEST, TARGET]).await;
    member.fetch().await;
    member.acknowledge(0..=2, &[ACCEPT, REJECT, RELEASE]).await;
    assert_eq!(member.fetch().await, "2-2 x2");
    member.acknowledge(2..=2, &[RELEASE]).await;

    let letters = wait_for_dead_letters(&mut client, 2).await;
    assert_eq!(origin(&letters[0]), ["t", "0", "1", "g", "1"]);
    assert_eq!(origin(&letters[1]), ["t", "0", "2", "g", "2"]);
    assert_eq!(letters[0].value, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_wait_for_their_topic_through_a_restart_without_members() {
    let (broker, mut client, mut member) = start(&[], &[EARLIEST, TARGET, COPY]).await;
    client.create_topic("dlq.t", 1, &[]).await;
    member.fetch().await;
    member.acknowledge(0..=2, &[ACCEPT, REJECT, ACCEPT]).await;
    eventually!(
        "a blocked dead letter",
        broker.server.broker.share.stats().blocked_dead_letters == 1
    );
    assert_eq!(member.poll().await, "");

    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    let enable = change(
        TOPIC,
        "dlq.t",
        &[(SET, DEAD_LETTER_ENABLE_CONFIG, Some("true"))],
    );
    alter(&mut client, vec![enable]).await;
    wait_for_dead_letters(&mut client, 1).await;
    assert_eq!(client.values("dlq.t", 0, 0).await, ["y"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_record_is_compressed_or_else_gets_only_the_headers() {
    let (_broker, mut client, mut member) = start(&[], &[EARLIEST, TARGET, COPY]).await;
    let configs = [
        (DEAD_LETTER_ENABLE_CONFIG, "true"),
        ("max.message.bytes", "500"),
    ];
    client.create_topic("dlq.t", 1, &configs).await;
    let incompressible: String = (0..500_u64).map(|n| n.pow(5).to_string()).collect();
    let large = batch(&[&"v".repeat(5000), &incompressible]);
    client.produce("t", 0, large).await;
    assert_eq!(member.fetch().await, "0-4 x1");
    member.acknowledge(0..=4, &[REJECT]).await;

    let letters = wait_for_dead_letters(&mut client, 5).await;
    let has_values: Vec<bool> = letters
        .iter()
        .map(|letter| letter.value.is_some())
        .collect();
    assert_eq!(has_values, [true, true, true, true, false]);
}
