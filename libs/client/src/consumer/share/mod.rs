//! A member of a share group (KIP-932), which takes records from partitions as from a queue.
//!
//! A leader *acquires* records for one member, which locks them for a limited time. The member then
//! *acknowledges* each record: it accepts or rejects it, or releases it for another delivery.
//!
//! - `membership`: the task that sends heartbeats and finds the leaders of the assigned partitions.
//! - `session`: the share session with one leader.
//! - `acquired`: picks the acquired records from a response, without I/O.
//!
//! **Invariant:** only the caller accepts a record. A record that it leaves unacknowledged is
//! delivered again when its lock expires or the consumer closes.

mod acquired;
mod membership;
mod session;

use super::{ConsumerConfig, ConsumerRecord};
use crate::properties::Properties;
use crate::wire::messages::Uuid;
use crate::{Client, Error, TopicPartition};
use membership::{Member, Routes};
use session::ShareSession;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use tracing::debug;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The group that a share consumer joins, the topics that it reads, and how it fetches.
#[derive(Clone, Debug)]
pub struct ShareConfig {
    pub group: String,
    pub topics: Vec<String>,
    /// Whether `max_poll_records` is exact, instead of being rounded up to a batch (KIP-1206).
    pub has_record_limit: bool,
    /// The isolation level and the reset policy are ignored, because they are group settings.
    pub fetch: ConsumerConfig,
}

impl ShareConfig {
    pub fn new(group: impl Into<String>, topic: impl Into<String>) -> ShareConfig {
        ShareConfig {
            group: group.into(),
            topics: vec![topic.into()],
            has_record_limit: false,
            fetch: ConsumerConfig::default(),
        }
    }

    /// Reads the settings under the names of Java's share consumer.
    pub fn apply(&mut self, properties: &Properties) -> Result<(), Error> {
        for name in ["auto.offset.reset", "isolation.level"] {
            if properties.get(name).is_some() {
                return Err(Error::Invalid(format!(
                    "{name} does not apply to a share consumer; set share.{name} on its group"
                )));
            }
        }

        if let Some(mode) = properties.get("share.acquire.mode") {
            self.has_record_limit = match mode.trim().to_ascii_lowercase().as_str() {
                "batch_optimized" => false,
                "record_limit" => true,
                _ => {
                    return Err(Error::Invalid(format!(
                        "share.acquire.mode={mode}: expected batch_optimized or record_limit"
                    )));
                }
            };
        }
        self.fetch.apply(properties)
    }
}

/// The outcome of processing a record, with its code in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    Accept = 1,
    /// The record is delivered again, unless it has reached the group's delivery limit.
    Release = 2,
    /// The record is not delivered again. It goes to the group's dead-letter topic, if any.
    Reject = 3,
    /// The lock starts again, and the record still needs an acknowledgement (KIP-1222).
    Renew = 4,
}

/// A record that is locked for this consumer.
#[derive(Clone, Debug)]
pub struct ShareRecord {
    pub record: ConsumerRecord,
    /// The number of deliveries, including this one.
    pub delivery_count: i16,
    topic_id: Uuid,
}

/// Values by topic ID and partition index, as the share APIs arrange them.
type ByPartition<T> = BTreeMap<Uuid, BTreeMap<i32, T>>;

/// A member of a share group, with at most one fetch in flight to each leader.
pub struct ShareConsumer {
    member: Arc<Member>,
    heartbeats: AbortOnDropHandle<()>,
    routes: watch::Receiver<Result<Routes, Error>>,
    /// Each fetch owns its session until it ends.
    fetches: JoinSet<(ShareSession, Result<Vec<ShareRecord>, Error>)>,
    /// The brokers of `fetches`.
    fetching_from: BTreeSet<i32>,
    /// The session of the last poll's records. It stays idle, so that an acknowledgement does not
    /// wait behind a fetch.
    polled_session: Option<ShareSession>,
}

impl ShareConsumer {
    /// Starts to join the group. This must be called within a Tokio runtime.
    pub fn new(client: Client, config: ShareConfig) -> ShareConsumer {
        let member = Arc::new(Member::new(client, config));
        let (sender, routes) = watch::channel(Ok(Routes::default()));
        let heartbeats = tokio::spawn(Arc::clone(&member).run(sender));
        ShareConsumer {
            member,
            heartbeats: AbortOnDropHandle::new(heartbeats),
            routes,
            fetches: JoinSet::new(),
            fetching_from: BTreeSet::new(),
            polled_session: None,
        }
    }

    /// Returns the assigned partitions, including those without a leader.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        match &*self.routes.borrow() {
            Ok(routes) => routes.assignment.clone(),
            Err(_) => Vec::new(),
        }
    }

    /// Waits for at least one record, and retries all retriable errors. Cancelling the call, as a
    /// timeout does, loses no records.
    pub async fn poll(&mut self) -> Result<Vec<ShareRecord>, Error> {
        loop {
            self.start_fetches()?;
            let finished = tokio::select! {
                Some(finished) = self.fetches.join_next() => finished,
                changed = self.routes.changed() => {
                    changed.map_err(|_| Error::Closed)?;
                    continue;
                }
            };

            let (session, result) = finished.map_err(|_| Error::Closed)?;
            self.fetching_from.remove(&session.broker);
            self.polled_session = Some(session);

            let records = result?;
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    /// Starts a fetch from each leader that has none in flight. A session that is no longer needed
    /// ends with its connection.
    fn start_fetches(&mut self) -> Result<(), Error> {
        let latest = self.routes.borrow_and_update();
        let routes = latest.as_ref().map_err(Error::clone)?;
        let mut idle = self.polled_session.take();

        for (&broker, partitions) in &routes.by_leader {
            if !self.fetching_from.insert(broker) {
                continue;
            }
            let mut session = idle
                .take_if(|session| session.broker == broker)
                .unwrap_or_else(|| ShareSession::new(Arc::clone(&self.member), broker));
            let partitions = partitions.clone();
            self.fetches.spawn(async move {
                let result = session.fetch(partitions).await;
                (session, result)
            });
        }
        Ok(())
    }

    /// Acknowledges records of the last poll, in the order of that poll, and waits for the commit.
    ///
    /// Errors are not retried, because locks do not survive their session or their leader. The
    /// consumer remains usable, and any of the records may be delivered again.
    pub async fn acknowledge(
        &mut self,
        records: &[ShareRecord],
        outcome: impl FnMut(&ShareRecord) -> AcknowledgeType,
    ) -> Result<(), Error> {
        let Some(session) = &mut self.polled_session else {
            return Err(Error::Invalid(
                "records must be acknowledged before the next poll".to_owned(),
            ));
        };
        session
            .acknowledge(acquired::acknowledgements(records, outcome))
            .await
    }

    /// Releases the unacknowledged records, and leaves the group. If that fails, the locks and the
    /// membership expire instead.
    pub async fn close(mut self) {
        self.heartbeats.abort();
        let _ = (&mut self.heartbeats).await;
        let member = Arc::clone(&self.member);

        let closing = async { tokio::join!(self.close_sessions(), member.leave()).1 };
        if let Ok(Err(error)) = timeout(CLOSE_TIMEOUT, closing).await {
            debug!(group = member.config.group, %error, "cannot leave the share group");
        }
    }

    async fn close_sessions(&mut self) {
        // Pending fetches end first, because they may still acquire records.
        while let Some(Ok((session, _))) = self.fetches.join_next().await {
            session.close().await;
        }
        if let Some(session) = self.polled_session.take() {
            session.close().await;
        }
    }
}
