//! Tests of a producer's metadata refreshes against a fake broker.

use super::*;
use crate::ClientConfig;
use crate::fake_broker::{FakeBroker, wait_until};

/// Returns a producer without retries that has queued a record for `orders`. It sends only when it
/// is flushed, and the broker then disconnects.
async fn start(configure: impl FnOnce(&mut ClientConfig)) -> (Arc<FakeBroker>, Producer) {
    let broker = FakeBroker::start(|_| None).await;
    let mut client_config = broker.config();
    configure(&mut client_config);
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
    (broker, producer)
}

/// Returns a producer that has the metadata of `orders`, although that topic has been deleted.
async fn producer_with_stale_metadata(max_age: Duration) -> Producer {
    let (broker, producer) = start(|config| config.metadata_max_age = max_age).await;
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

#[tokio::test]
async fn second_failure_within_the_backoff_defers_its_refresh() {
    let (_, producer) = start(|config| config.retry_backoff = Duration::from_secs(3600)).await;
    let is_deferred = || !producer.shared.queues.lock().stale_topics.is_empty();
    producer.flush().await;
    wait_until("the first refresh has started", || !is_deferred()).await;
    let sent = producer.send(ProducerRecord::new("orders", "second")).await;
    sent.expect("queued");
    producer.flush().await;
    tokio::task::yield_now().await;
    assert!(is_deferred());
}

#[tokio::test]
async fn refreshes_by_age_respect_the_backoff_and_run_one_at_a_time() {
    let backoff = REFRESH_WAIT_AGE / 5;
    let (_, producer) = start(|config| {
        config.metadata_max_age = Duration::ZERO;
        config.retry_backoff = backoff;
    })
    .await;
    let now = Instant::now();
    let must_wait_after = |elapsed| {
        producer
            .refresh_if_old(&"orders".into(), now + elapsed)
            .is_some()
    };
    let latest_refresh = || producer.shared.queues.lock().periodic_refresh.clone();

    assert!(!must_wait_after(Duration::ZERO));
    assert!(latest_refresh().is_none(), "refreshed within the backoff");
    assert!(!must_wait_after(backoff), "waited for recent metadata");
    let refresh = latest_refresh().expect("a refresh");
    assert!(
        !must_wait_after(2 * REFRESH_WAIT_AGE),
        "started a second refresh"
    );
    wait_until("the refresh has finished", || refresh.is_finished()).await;
    assert!(must_wait_after(2 * REFRESH_WAIT_AGE));
}
