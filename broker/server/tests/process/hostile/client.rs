//! A well-behaved client, which hostile clients must not affect.

use bytes::Bytes;
use millrace_client::address::Address;
use millrace_client::admin::{NewTopic, OffsetSpec};
use millrace_client::consumer::{Consumer, ConsumerConfig, Isolation, StartPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{ClientConfig, TopicPartition};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const TOPIC: &str = "others";

/// The record sizes in one round trip. Some fit in the first packet and others do not.
const RECORD_SIZES: [usize; 3] = [10, 20_000, 300_000];

pub struct Client {
    client: millrace_client::Client,
    producer: Producer,
    consumer: Consumer,
}

impl Client {
    pub async fn new(address: SocketAddr) -> Client {
        let address = Address::new(address.ip().to_string(), address.port());
        let config = ClientConfig::new(vec![address]);
        let client = millrace_client::Client::new(config);
        let mut client = Client {
            producer: Producer::new(client.clone(), ProducerConfig::default())
                .expect("create producer"),
            consumer: Consumer::new(client.clone(), ConsumerConfig::default()),
            client,
        };
        client.create_topic(TOPIC).await;
        let partition = TopicPartition::new(TOPIC, 0);
        // Resolve the start offset now, before there is anything to read. A new topic may take a
        // moment to become available.
        let requested = [(partition.clone(), OffsetSpec::Latest)];
        let found = client
            .client
            .list_offsets(&requested, Isolation::ReadUncommitted);
        let mut found = found.await.expect("ListOffsets response");
        let end = found
            .remove(&partition)
            .expect("the response includes the partition");
        let end = StartPosition::Offset(end.expect("the partition has a leader").offset);
        client.consumer.assign([(partition, end)]);
        client
    }

    /// Creates a single-partition topic, unless it already exists.
    pub async fn create_topic(&mut self, name: &str) {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: Some(1),
            assignment: Vec::new(),
            configs: Vec::new(),
        };
        let results = self.client.create_topics(&[topic], false).await;
        match results.expect("CreateTopics response").remove(0) {
            Ok(_) => {}
            Err(error) => assert!(error.to_string().contains("exists"), "{error}"),
        }
    }

    /// Produces `count` records of `size` bytes, each in its own batch.
    pub async fn append(&mut self, topic: &str, size: usize, count: usize) {
        for _ in 0..count {
            let record = ProducerRecord::new(topic, vec![b'v'; size]);
            let sent = self
                .producer
                .send(record)
                .await
                .expect("producer accepts the record");
            sent.wait().await.expect("record is acknowledged");
        }
    }

    /// Produces records, checks that they are consumed unchanged, and returns the elapsed time.
    /// Panics if that takes longer than `timeout`.
    pub async fn check_round_trip(&mut self, timeout: Duration) -> Duration {
        let started = Instant::now();
        let result = tokio::time::timeout(timeout, self.round_trip()).await;
        result
            .unwrap_or_else(|_| panic!("a well-behaved client was not served within {timeout:?}"));
        started.elapsed()
    }

    async fn round_trip(&mut self) {
        for size in RECORD_SIZES {
            let value = Bytes::from(vec![size as u8; size]);
            let record = ProducerRecord::new(TOPIC, value.clone());
            let sent = self
                .producer
                .send(record)
                .await
                .expect("producer accepts the record");
            let offset = sent.wait().await.expect("record is acknowledged").offset;
            let mut read = Vec::new();
            while read.is_empty() {
                let records = self.consumer.poll(Duration::from_millis(100)).await;
                read = records.expect("poll consumer");
                read.retain(|record| record.offset >= offset);
            }
            assert_eq!(read[0].offset, offset);
            assert_eq!(read[0].value, Some(value));
        }
    }
}
