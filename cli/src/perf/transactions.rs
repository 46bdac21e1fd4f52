//! The producer of the producer test, which optionally sends its records in transactions.

use crate::args::Args;
use crate::failure::Failure;
use millrace_client::producer::{
    Delivery, Producer, ProducerConfig, ProducerRecord, TransactionalProducer,
};
use millrace_client::properties::Properties;
use millrace_client::{Client, uuid};
use std::time::{Duration, Instant};

const DEFAULT_TRANSACTION_DURATION: Duration = Duration::from_secs(3);

/// Applies the transaction options. Returns the duration of a transaction, or `None` if neither the
/// options nor `transactional.id` enable transactions.
pub fn apply_options(
    args: &Args,
    properties: &mut Properties,
) -> Result<Option<Duration>, Failure> {
    let duration = args
        .number("transaction-duration-ms")?
        .map(Duration::from_millis);
    if duration == Some(Duration::ZERO) {
        return Err(Failure::on_stderr(
            "--transaction-duration-ms must be at least 1",
        ));
    }
    if let Some(id) = args.value("transactional-id")? {
        properties.set("transactional.id", id);
    }
    if properties.get("transactional.id").is_some() {
        return Ok(duration.or(Some(DEFAULT_TRANSACTION_DURATION)));
    }
    if duration.is_some() {
        let suffix = uuid::to_text(uuid::random());
        properties.set("transactional.id", format!("performance-producer-{suffix}"));
    }
    Ok(duration)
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
