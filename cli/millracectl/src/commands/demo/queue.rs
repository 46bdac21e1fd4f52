//! The shop's queue: a share group of two workers that write an invoice for each order.
//!
//! One worker often fails, so its orders are delivered again after a backoff. A few orders fail on
//! both workers, and end up in the dead-letter topic.

use super::events::ORDERS;
use anyhow::{Context as _, Result};
use millrace_client::Client;
use millrace_client::admin::{AlterConfig, ConfigResource};
use millrace_client::consumer::{AcknowledgeType, ShareConfig, ShareConsumer, ShareRecord};

const GROUP: &str = "invoicing";
pub const DEAD_LETTERS: &str = "dlq.invoicing";
const GROUP_SETTINGS: [(&str, &str); 5] = [
    ("share.auto.offset.reset", "earliest"),
    ("share.delivery.count.limit", "4"),
    ("millrace.share.retry.backoff.ms", "2000"),
    ("errors.deadletterqueue.topic.name", DEAD_LETTERS),
    ("errors.deadletterqueue.copy.record.enable", "true"),
];

/// The distance between the offsets of the orders that no worker can process.
const POISON_INTERVAL: i64 = 50;

/// Applies the group's settings. The dead-letter topic must exist.
pub async fn configure(kafka: &Client) -> Result<()> {
    let changes = GROUP_SETTINGS.map(|(name, value)| AlterConfig::Set(name.into(), value.into()));
    kafka
        .alter_configs(&ConfigResource::group(GROUP), &changes, false)
        .await
        .context(format!("cannot configure the group {GROUP}"))
}

pub struct InvoiceWorker {
    member: ShareConsumer,
    /// The probability that the first delivery of an order fails.
    failure_rate: f64,
}

impl InvoiceWorker {
    pub fn new(kafka: Client, failure_rate: f64) -> InvoiceWorker {
        let mut config = ShareConfig::new(GROUP, ORDERS);
        config.fetch.allow_auto_create = false;
        InvoiceWorker {
            member: ShareConsumer::new(kafka, config),
            failure_rate,
        }
    }

    pub async fn run(&mut self) -> Result<()> {
        let failure_rate = self.failure_rate;
        let outcome = |order: &ShareRecord| {
            let is_poison = order.record.offset % POISON_INTERVAL == 0;
            if is_poison || (order.delivery_count == 1 && rand::random_bool(failure_rate)) {
                AcknowledgeType::Release
            } else {
                AcknowledgeType::Accept
            }
        };

        loop {
            let orders = self.member.poll().await?;
            // If this fails, as in a failover, the orders are delivered again.
            let _ = self.member.acknowledge(&orders, outcome).await;
        }
    }

    pub async fn close(self) {
        self.member.close().await;
    }
}
