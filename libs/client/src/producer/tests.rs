//! Tests of a producer's metadata refreshes against a fake broker.

use super::*;
use crate::fake_broker::{FakeBroker, wait_until};

/// Returns a producer without retries that has the metadata of `orders`, although that topic has
/// since been deleted. It sends only when it is flushed, and the broker then disconnects.
async fn producer_with_stale_metadata(metadata_max_age: Duration) -> Producer {
    let broker = FakeBroker::start(|_| None).await;
    let mut client_config = broker.config();
    client_config.metadata_max_age = metadata_max_age;
    let config = ProducerConfig {
        retries: 0,
        idempotence: false,
        linger: Duration::from_secs(60),
        max_block: Duration::from_secs(2),
        ..ProducerConfig::default()
    };
    let producer = Producer::new(Client::new(client_config), config).expect("a producer");
    let sent = producer.send(ProducerRecord::new("orders", "first")).await;
    sent.expect("queued");
    broker.topics.lock().clear();
    producer
}

async fn wait_for_refresh(producer: &Producer) {
    let has_noticed = || producer.shared.client.metadata().topics.is_empty();
    wait_until("the producer has refreshed its metadata", has_noticed).await;
}

#[tokio::test]
async fn failure_without_a_retry_refreshes_the_metadata() {
    let producer = producer_with_stale_metadata(Duration::from_secs(3600)).await;
    producer.flush().await;
    wait_for_refresh(&producer).await;
}

#[tokio::test]
async fn send_refreshes_metadata_that_has_reached_its_maximum_age() {
    let max_age = Duration::from_millis(200);
    let producer = producer_with_stale_metadata(max_age).await;
    tokio::time::sleep(max_age).await;
    let _ = producer.send(ProducerRecord::new("orders", "second")).await;
    wait_for_refresh(&producer).await;
}
