//! The producer of the producer test, which optionally sends its records in transactions.

use crate::failure::Failure;
use clap::{Args, value_parser};
use millrace_client::producer::{
    Delivery, Producer, ProducerConfig, ProducerRecord, TransactionalProducer,
};
use millrace_client::properties::Properties;
use millrace_client::{Client, uuid};
use std::time::{Duration, Instant};

const DEFAULT_TRANSACTION_DURATION: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
pub struct TransactionArgs {
    /// Send in transactions with this ID, overriding the transactional.id setting. (default with
    /// --transaction-duration-ms: performance-producer- and a random suffix)
    #[arg(long, value_name = "id")]
    transactional_id: Option<String>,
    /// Send in transactions, and commit each one after this time. (default with a transactional ID:
    /// 3000)
    #[arg(long, value_name = "ms", value_parser = value_parser!(u64).range(1..))]
    transaction_duration_ms: Option<u64>,
}

/// Applies the transaction options. Returns the duration of a transaction, or `None` if neither the
/// options nor `transactional.id` enable transactions.
pub fn apply_options(args: &TransactionArgs, properties: &mut Properties) -> Option<Duration> {
    let duration = args.transaction_duration_ms.map(Duration::from_millis);
    if let Some(id) = args.transactional_id.as_deref() {
        properties.set("transactional.id", id);
    }
    if properties.get("transactional.id").is_some() {
        return duration.or(Some(DEFAULT_TRANSACTION_DURATION));
    }
    if duration.is_some() {
        let suffix = uuid::to_text(uuid::random());
        properties.set("transactional.id", format!("performance-producer-{suffix}"));
    }
    duration
}

pub enum TestProducer {
    Plain(Producer),
    Transactional {
        producer: Box<TransactionalProducer>,
        duration: Duration,
        /// When the open transaction began, if there is one.
        began_at: Option<Instant>,
    },
}

impl TestProducer {
    pub async fn start(
        client: Client,
        config: ProducerConfig,
        transaction_duration: Option<Duration>,
    ) -> Result<TestProducer, Failure> {
        Ok(match transaction_duration {
            None => TestProducer::Plain(Producer::new(client, config)?),
            Some(duration) => TestProducer::Transactional {
                producer: Box::new(TransactionalProducer::init(client, config).await?),
                duration,
                began_at: None,
            },
        })
    }

    /// Queues the records, and then commits the transaction if it has reached its duration.
    pub async fn send_all(
        &mut self,
        records: Vec<ProducerRecord>,
        deliveries: &mut Vec<Delivery>,
    ) -> Result<(), Failure> {
        match self {
            TestProducer::Plain(producer) => producer.send_all(records, deliveries).await?,
            TestProducer::Transactional {
                producer,
                duration,
                began_at,
            } => {
                if began_at.is_none() {
                    producer.begin()?;
                    *began_at = Some(Instant::now());
                }
                producer.send_all(records, deliveries).await?;
                if began_at.take_if(|at| at.elapsed() >= *duration).is_some() {
                    producer.commit().await?;
                }
            }
        }
        Ok(())
    }

    /// Commits the last transaction, if one is open.
    pub async fn commit(&mut self) -> Result<(), Failure> {
        if let TestProducer::Transactional {
            producer, began_at, ..
        } = self
            && began_at.take().is_some()
        {
            producer.commit().await?;
        }
        Ok(())
    }

    /// Waits for pending records, or aborts the transaction if one is still open.
    pub async fn close(self) -> Result<(), Failure> {
        match self {
            TestProducer::Plain(producer) => producer.close().await,
            TestProducer::Transactional { producer, .. } => producer.close().await?,
        }
        Ok(())
    }
}
