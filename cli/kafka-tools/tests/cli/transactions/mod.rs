//! Tests of the transactional producer, `read_committed` consumers and the tools for transactions.

mod client;
mod tools;

use millrace_client::address::Address;
use millrace_client::admin::{NewTopic, OffsetSpec, UpgradeType};
use millrace_client::consumer::{Consumer, ConsumerConfig, Isolation, StartPosition};
use millrace_client::producer::{
    ProducerConfig, ProducerRecord, TransactionProtocol, TransactionalProducer,
};
use millrace_client::{Client, ClientConfig, TopicPartition};
use millrace_server::test_util::BackgroundBroker;
use std::time::Duration;

/// The time limit for each test.
const DEADLINE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The topics of every test, each with one partition.
const TOPICS: [&str; 2] = ["a", "b"];

struct Cluster {
    bootstrap: String,
    protocol: TransactionProtocol,
}

/// Runs `test` against a new broker whose `transaction.version` selects `protocol`.
fn with_cluster(protocol: TransactionProtocol, test: impl AsyncFnOnce(&Cluster)) {
    let broker = BackgroundBroker::start();
    let cluster = Cluster {
        bootstrap: broker.bootstrap.clone(),
        protocol,
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        within_deadline("the cluster's setup", cluster.prepare()).await;
        within_deadline("the test", test(&cluster)).await;
    });
}

async fn within_deadline<T>(what: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(DEADLINE, future).await;
    result.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

fn partition(topic: &str) -> TopicPartition {
    TopicPartition::new(topic, 0)
}

fn record(topic: &str, value: &str) -> ProducerRecord {
    ProducerRecord::new(topic, value.to_owned())
}

/// Begins a transaction and writes `value` to each topic.
async fn write(producer: &mut TransactionalProducer, topics: &[&str], value: &str) {
    producer.begin().expect("the transaction begins");
    for topic in topics {
        producer
            .send(record(topic, value))
            .await
            .expect("the record is queued");
    }
    producer.flush().await.expect("the records are written");
}

fn consumer_config(isolation: Isolation) -> ConsumerConfig {
    ConsumerConfig {
        isolation,
        fetch_max_wait: POLL_INTERVAL,
        ..ConsumerConfig::default()
    }
}

impl Cluster {
    async fn prepare(&self) {
        let client = self.client();
        let topics = TOPICS.map(|name| NewTopic {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: Some(1),
            ..NewTopic::default()
        });
        for created in client
            .create_topics(&topics, false)
            .await
            .expect("a response")
        {
            created.expect("the topic is created");
        }
        let level = match self.protocol {
            TransactionProtocol::V1 => 1,
            TransactionProtocol::V2 => 2,
        };
        if self.protocol == TransactionProtocol::V1 {
            let levels = [("transaction.version".to_owned(), level)].into();
            let updated = client
                .update_features(&levels, UpgradeType::SafeDowngrade, false)
                .await;
            for (_, result) in updated.expect("a response") {
                result.expect("the feature is downgraded");
            }
        }
        // The broker may apply the change shortly after the controller has responded.
        loop {
            let connection = self.client().any_broker().await.expect("a connection");
            if connection.versions().features.get("transaction.version") == Some(&level) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn client(&self) -> Client {
        let bootstrap = Address::parse_list(&self.bootstrap).expect("an address");
        let mut config = ClientConfig::new(bootstrap);
        config.retry_backoff = POLL_INTERVAL;
        config.retry_backoff_max = 10 * POLL_INTERVAL;
        Client::new(config)
    }

    async fn producer(&self, id: &str) -> TransactionalProducer {
        let config = ProducerConfig {
            transactional_id: Some(id.to_owned()),
            // Larger than the broker's limit, so that a test can have a batch rejected.
            max_request_bytes: 4 << 20,
            ..ProducerConfig::default()
        };
        let producer = TransactionalProducer::init(self.client(), config)
            .await
            .expect("the producer is initialized");
        assert_eq!(producer.protocol(), self.protocol);
        producer
    }

    async fn end_offset(&self, topic: &str, isolation: Isolation) -> i64 {
        let query = [(partition(topic), OffsetSpec::Latest)];
        let found = self
            .client()
            .list_offsets(&query, isolation)
            .await
            .expect("a response")
            .remove(&partition(topic));
        found.expect("a result").expect("an offset").offset
    }

    /// Reads the topic to its current end. With `read_committed`, this waits for open transactions.
    async fn read(&self, topic: &str, isolation: Isolation) -> Vec<String> {
        let end = self.end_offset(topic, Isolation::ReadUncommitted).await;
        let mut consumer = Consumer::new(self.client(), consumer_config(isolation));
        consumer.assign([(partition(topic), StartPosition::Earliest)]);
        let mut values = Vec::new();
        while consumer
            .consumed_offsets()
            .get(&partition(topic))
            .is_none_or(|&next| next < end)
        {
            for record in consumer.poll(10 * POLL_INTERVAL).await.expect("records") {
                let value = record.value.expect("a value");
                values.push(String::from_utf8_lossy(&value).into_owned());
            }
        }
        values
    }
}
