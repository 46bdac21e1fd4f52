//! Executes the commands that change the registry, one at a time. The writer catches up with the
//! topic, confirms a command's draft on that state, and commits its records in one transaction.
//!
//! All replicas use the same transactional id, so only the one that initialized it last can commit.
//! That replica is the writer. Any replica becomes the writer when it submits a draft, and so
//! fences the previous one.

use super::model::{Change, Draft, OWNER_HEADER, Outcome, SchemaCache, SchemaParser};
use super::store::{MAX_RECORD_BYTES, Store, unavailable};
use crate::error::{ErrorKind, RegistryError, Result};
use millrace_client::Client;
use millrace_client::producer::{
    ProducerConfig, ProducerRecord, TransactionError, TransactionalProducer,
};
use millrace_limits::{AllowanceRule, Holder, WorkBudget};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;

/// A change is retried for this long.
pub const RETRY_PERIOD: Duration = Duration::from_secs(20);

/// How long a replica that has lost its producer waits before it takes over again.
const TAKEOVER_PAUSE: Duration = Duration::from_millis(500);

/// A transaction of a writer that has died holds up readers for this long, unless another replica
/// takes over first.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);

/// This replica's role in writing. It has a producer while it considers itself the writer. A
/// replica finds out that another one has taken over only when its next write fails.
pub struct Writer {
    store: Arc<Store>,
    cache: Arc<SchemaCache>,
    rule: AllowanceRule,
    /// Locked from the decision on a change until its commit.
    producer: Arc<Mutex<Option<WriterProducer>>>,
    is_active: AtomicBool,
}

/// The writer's producer, which the brokers fence when another replica takes over.
struct WriterProducer {
    producer: TransactionalProducer,
    /// The offset after its last record. Unless it is fenced, no committed change follows.
    end_offset: i64,
}

/// Why an attempt to execute a command failed, which determines whether it is retried.
pub enum Failure<E = RegistryError> {
    /// Nothing was changed, and the error goes to the client without a retry.
    Rejected(E),
    /// Nothing was changed, and another attempt may succeed.
    NotCommitted(E),
    /// The change may have been committed, so only an idempotent command can be retried.
    OutcomeUnknown(E),
}

impl Failure {
    /// Converts the error to the type that the caller reports, and keeps the kind of failure.
    pub fn convert<E: From<RegistryError>>(self) -> Failure<E> {
        match self {
            Failure::Rejected(error) => Failure::Rejected(error.into()),
            Failure::NotCommitted(error) => Failure::NotCommitted(error.into()),
            Failure::OutcomeUnknown(error) => Failure::OutcomeUnknown(error.into()),
        }
    }
}

impl<E: From<RegistryError>> Failure<E> {
    /// Returns the failure of a change that has waited too long for its turn.
    pub fn busy() -> Failure<E> {
        Failure::NotCommitted(unavailable("too many changes are waiting").into())
    }
}

impl Writer {
    pub fn new(store: Arc<Store>, cache: Arc<SchemaCache>, rule: AllowanceRule) -> Writer {
        Writer {
            store,
            cache,
            rule,
            producer: Arc::default(),
            is_active: AtomicBool::new(false),
        }
    }

    /// Returns whether this replica considers itself the writer.
    pub fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed) && !self.store.is_topic_lost()
    }

    /// Commits a draft, or returns `None` if it is out of date. The work runs in its own task, so
    /// that a client's disconnect cannot leave a transaction open.
    pub async fn submit(
        self: &Arc<Self>,
        holder: Holder,
        draft: Draft,
    ) -> Result<Option<Outcome>, Failure> {
        let producer = tokio::time::timeout(RETRY_PERIOD, self.producer.clone().lock_owned());
        let mut producer = producer.await.map_err(|_| Failure::busy())?;
        let writer = self.clone();
        let task = tokio::spawn(async move {
            let result = writer
                .decide_and_commit(&mut producer, &holder, draft)
                .await;
            if let Err(Failure::NotCommitted(_) | Failure::OutcomeUnknown(_)) = result {
                // The next initialization, here or elsewhere, completes an open transaction.
                *producer = None;
                writer.is_active.store(false, Ordering::Relaxed);
                // Waiting changes would otherwise fence the new writer before it commits anything.
                tokio::time::sleep(TAKEOVER_PAUSE).await;
            }
            result
        });
        task.await.map_err(|error| {
            Failure::OutcomeUnknown(ErrorKind::Internal.error(error.to_string()))
        })?
    }

    async fn decide_and_commit(
        &self,
        producer: &mut Option<WriterProducer>,
        holder: &Holder,
        draft: Draft,
    ) -> Result<Option<Outcome>, Failure> {
        self.store.state().map_err(Failure::Rejected)?;
        let producer = match producer {
            Some(producer) => producer,
            None => producer.insert(self.take_over().await?),
        };

        let state = self.store.catch_up(producer.end_offset).await;
        let state = state.map_err(Failure::NotCommitted)?;
        let parser = SchemaParser::new(self.cache.clone(), holder.clone(), WorkBudget::new(0));
        let plan = draft.confirm(&state, &parser);
        let Some(plan) = plan.map_err(Failure::Rejected)? else {
            return Ok(None);
        };

        let config = &self.store.config;
        state
            .usage
            .check(&plan.changes, holder, config.max_bytes, self.rule)
            .map_err(Failure::Rejected)?;

        if !plan.changes.is_empty() {
            let owner = |change: &Change| {
                Some(
                    state
                        .usage
                        .owner(change)
                        .unwrap_or(holder.name())
                        .to_string(),
                )
            };
            producer.end_offset =
                commit(&mut producer.producer, &self.store, &plan.changes, owner).await?;
        }
        Ok(Some(plan.outcome))
    }

    /// Fences the previous writer and commits a barrier record. A state that has reached the
    /// barrier includes every change of the earlier writers.
    async fn take_over(&self) -> Result<WriterProducer, Failure> {
        self.store
            .reject_mirror()
            .await
            .map_err(Failure::Rejected)?;

        let store = &self.store.config;
        let config = ProducerConfig {
            transactional_id: Some(format!("millrace-schema-registry-{}", store.topic)),
            transaction_timeout: TRANSACTION_TIMEOUT,
            linger: Duration::ZERO,
            max_request_bytes: MAX_RECORD_BYTES,
            max_block: TRANSACTION_TIMEOUT,
            delivery_timeout: TRANSACTION_TIMEOUT,
            ack_timeout: TRANSACTION_TIMEOUT / 2,
            allow_auto_create: false,
            ..ProducerConfig::default()
        };
        let mut producer = TransactionalProducer::init(Client::new(store.kafka.clone()), config)
            .await
            .map_err(|error| Failure::NotCommitted(unavailable(error)))?;
        let end_offset =
            match commit(&mut producer, &self.store, &[Change::Barrier], |_| None).await {
                Err(Failure::OutcomeUnknown(error)) => return Err(Failure::NotCommitted(error)),
                result => result?,
            };
        self.is_active.store(true, Ordering::Relaxed);
        tracing::info!("this replica is now the schema registry's writer");
        Ok(WriterProducer {
            producer,
            end_offset,
        })
    }
}

/// Writes the changes in one transaction, and returns the offset after the last record.
async fn commit(
    producer: &mut TransactionalProducer,
    store: &Store,
    changes: &[Change],
    owner: impl Fn(&Change) -> Option<String>,
) -> Result<i64, Failure> {
    let mut records = Vec::new();
    for change in changes {
        let (key, value) = change
            .encode()
            .map_err(|error| Failure::Rejected(ErrorKind::Internal.error(error.to_string())))?;
        if value
            .as_ref()
            .is_some_and(|value| value.len() > MAX_RECORD_BYTES / 2)
        {
            return Err(Failure::Rejected(
                ErrorKind::InvalidSchema.error("invalid schema: it is too large".into()),
            ));
        }
        let record = ProducerRecord::new(&*store.config.topic, "").with_key(key);
        let header = owner(change).map(|owner| (OWNER_HEADER.into(), Some(owner.into())));
        records.push(ProducerRecord {
            headers: header.into_iter().collect(),
            partition: Some(0),
            value: value.map(Into::into),
            ..record
        });
    }

    let written = async {
        producer.begin()?;
        let mut deliveries = Vec::new();
        let mut end_offset = 0;
        producer.send_all(records, &mut deliveries).await?;
        for delivery in deliveries {
            end_offset = delivery
                .wait()
                .await
                .map_err(TransactionError::Abortable)?
                .offset
                + 1;
        }
        Ok(end_offset)
    };
    let end_offset = written.await.map_err(transaction_failure)?;

    // A Produce request names its topic, so it may have reached a new topic of the same name.
    store.check_topic().await.map_err(Failure::NotCommitted)?;
    producer.commit().await.map_err(transaction_failure)?;
    Ok(end_offset)
}

fn transaction_failure(error: TransactionError) -> Failure {
    match error {
        TransactionError::OutcomeUnknown { .. } => Failure::OutcomeUnknown(unavailable(error)),
        _ => Failure::NotCommitted(unavailable(error)),
    }
}
