//! A restart must not hold a partition's whole unsealed log in memory. A broker in a small container
//! would otherwise run out of memory at every start.

use crate::support::multi_broker::{Brokers, create_topic};
use crate::support::server::peak_anonymous_bytes;
use bytes::Bytes;
use millrace_client::Client;
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use std::ops::Range;
use tokio::task::block_in_place;

const TOPIC: &str = "large";
const RECORDS: i64 = 400;
const RECORD_BYTES: usize = 512 << 10;

/// Produces one record for each of `offsets`, and checks that it is stored there.
async fn produce_at(client: Client, offsets: Range<i64>) {
    let producer = Producer::new(client, ProducerConfig::default()).expect("a producer");
    let value = Bytes::from(vec![0; RECORD_BYTES]);
    for offset in offsets {
        let record = ProducerRecord::new(TOPIC, value.clone());
        let delivery = producer.send(record).await.expect("the record is queued");
        let stored = delivery.wait().await.expect("the record is stored");
        assert_eq!(stored.offset, offset);
    }
    producer.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_needs_less_memory_than_the_unsealed_log() {
    let brokers = Brokers::new(1);
    let server = block_in_place(|| brokers.start(0));
    create_topic(&brokers.client_for(&[0]), TOPIC, &[&[0]], &[]).await;
    produce_at(brokers.client_for(&[0]), 0..RECORDS).await;

    drop(server);
    let server = block_in_place(|| brokers.start(0));
    produce_at(brokers.client_for(&[0]), RECORDS..RECORDS + 1).await;

    let log_bytes = RECORDS.unsigned_abs() * RECORD_BYTES as u64;
    let peak_bytes = peak_anonymous_bytes(&server);
    assert!(peak_bytes < log_bytes / 2, "peak: {peak_bytes} bytes");
}
