//! Copies promoted topics from Millrace back to Apache Kafka, with the same offsets.
//!
//! Kafka's log ends where the partition was promoted. From there on, the copier produces each
//! committed record, and writes an abort marker for each offset that has none. Kafka remains the
//! *source* in errors, and Millrace the *target*, as on the way in.
//!
//! - `survey` compares the topics of both clusters, and decides which partitions are copied.
//! - `records` copies them, and `cursor` decides without I/O what to write next.
//! - `foreign` tells the copier's own batches on Kafka from *foreign* ones.
//! - `sync` adds partitions, copies group offsets with `offsets`, and publishes the lag.
//! - `caught_up` decides whether the clients can restart on Kafka.
//!
//! **Invariant:** each write begins at an end offset that Kafka has just confirmed, and a partition
//! gets no further write once Kafka has a foreign batch. Kafka cannot be truncated, so a batch at
//! the wrong offset could never be corrected.

mod caught_up;
mod cursor;
mod foreign;
mod offsets;
mod records;
mod survey;
mod sync;

pub(crate) use foreign::{Depth, first_foreign_offset};

use crate::{Error, Monitor, Selection, cluster};
use millrace_client::{Client, ClientConfig, TopicPartition};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The producer IDs of the copier's batches and markers on Kafka, which counts its own from zero.
/// They are fixed, so that a restarted copier recognizes its work and continues its sequence.
const RECORD_PRODUCER_ID: i64 = 1 << 62;
const MARKER_PRODUCER_ID: i64 = RECORD_PRODUCER_ID + 1;

/// The most markers in one write to a partition.
const MAX_MARKERS: i64 = 256;

/// Limits the retries of one request, so that an unavailable partition delays the others little.
const API_TIMEOUT: Duration = Duration::from_secs(15);

/// The delay after a failure.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The settings of a [`BackCopier`].
#[derive(Clone, Debug)]
pub struct BackConfig {
    pub topics: Selection,
    pub groups: Selection,
    /// Whether a compacted partition continues although it may have missed tombstones.
    pub accepts_missed_tombstones: bool,
    /// The time between two comparisons of topics and group offsets.
    pub sync_interval: Duration,
}

impl BackConfig {
    pub fn new(topics: Selection) -> BackConfig {
        BackConfig {
            topics,
            groups: Selection::all(),
            accepts_missed_tombstones: false,
            sync_interval: Duration::from_secs(5),
        }
    }
}

/// The result of this process's work on one partition.
#[derive(Clone, Debug)]
enum Position {
    /// Kafka has Millrace's records below this offset.
    CopiedUpTo(i64),
    Stopped(String),
}

/// Copies the selected topics and the offsets of moved groups to Kafka. It stores nothing itself.
pub struct BackCopier {
    kafka: ClientConfig,
    millrace: ClientConfig,
    config: BackConfig,
    monitor: Monitor,
    /// The partitions that this process owns and has examined.
    positions: Mutex<BTreeMap<TopicPartition, Position>>,
}

impl BackCopier {
    pub fn new(
        mut kafka: ClientConfig,
        mut millrace: ClientConfig,
        config: BackConfig,
    ) -> BackCopier {
        kafka.api_timeout = API_TIMEOUT;
        millrace.api_timeout = API_TIMEOUT;
        BackCopier {
            kafka,
            millrace,
            config,
            monitor: Monitor::default(),
            positions: Mutex::default(),
        }
    }

    pub fn monitor(&self) -> Monitor {
        self.monitor.clone()
    }

    /// Copies until the future is dropped. Fails only at the start, if a cluster rejects the login
    /// or the clusters are the wrong ones. All later failures are logged and retried.
    pub async fn run(&self) -> Result<!, Error> {
        let kafka_id = self.connect().await?;
        self.copy(&kafka_id).await
    }

    /// Copies until Kafka has every record and group offset, and Millrace gets no new ones. Fails
    /// after `limit`, or as soon as waiting cannot help.
    pub async fn run_until_caught_up(&self, limit: Duration) -> Result<(), Error> {
        let mut obstacle = "the clusters were not compared yet".to_owned();
        let copying = async {
            let kafka_id = self.connect().await?;
            tokio::select! {
                never = self.copy(&kafka_id) => never,
                result = Box::pin(caught_up::wait(self, &mut obstacle)) => result,
            }
        };

        timeout(limit, copying).await.unwrap_or_else(|_| {
            Err(Error::Refused(format!(
                "Kafka has not caught up in time: {obstacle}"
            )))
        })
    }

    /// Waits until both clusters respond, and returns Kafka's cluster ID.
    async fn connect(&self) -> Result<String, Error> {
        loop {
            match self.check_clusters().await {
                Err(error) if error.is_retriable() => self.monitor.report("topics", &error),
                result => return result,
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    async fn check_clusters(&self) -> Result<String, Error> {
        let (kafka, millrace) = self.clients();
        cluster::require_millrace(&millrace).await?;

        let kafka = cluster::metadata(&kafka).await.map_err(Error::Source)?;
        let millrace = cluster::metadata(&millrace).await.map_err(Error::Target)?;
        if kafka.cluster_id == millrace.cluster_id && kafka.brokers == millrace.brokers {
            return Err(Error::Refused(
                "the source and the target are the same cluster".to_owned(),
            ));
        }
        Ok(kafka.cluster_id.clone().unwrap_or_default())
    }

    async fn copy(&self, kafka_id: &str) -> ! {
        // The loops are boxed, because their futures are large.
        let (publisher, surveys) = watch::channel(Arc::default());
        let records = records::RecordCopier::new(self, kafka_id);
        tokio::select! {
            never = Box::pin(sync::run(self, &publisher)) => never,
            never = Box::pin(records.run(surveys)) => never,
        }
    }

    /// Returns new clients of Kafka and Millrace. Each loop has its own, because a broker answers
    /// the requests of a connection in order.
    fn clients(&self) -> (Client, Client) {
        let kafka = Client::new(self.kafka.clone());
        let millrace = Client::new(self.millrace.clone());
        (kafka, millrace)
    }
}

fn client_without_retries(config: &ClientConfig) -> Client {
    Client::new(ClientConfig {
        api_timeout: Duration::ZERO,
        ..config.clone()
    })
}

/// Explains why this login could not write the markers that fill gaps, if it could not.
pub(crate) async fn marker_problem(kafka: &Client) -> Option<String> {
    // The way back to another Millrace cluster is a mirror.
    if matches!(kafka.is_millrace().await, Ok(true)) {
        return None;
    }
    let error = kafka.check_marker_permission().await.err()?;
    Some(format!(
        "this login cannot write transaction markers ({error}), which `mirror copy-back` needs \
         for topics with transactions or compaction; grant it ClusterAction on the cluster"
    ))
}
