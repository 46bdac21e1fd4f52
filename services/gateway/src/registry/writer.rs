//! Executes the commands that change the registry, one at a time. The writer catches up with the
//! topic, confirms a command's draft on that state, and commits its records in one transaction.
//!
//! All replicas use the same transactional id, so only the one that initialized it last can commit.
//! That replica is the writer. Another replica forwards a change to it, and takes the id over only
//! if no peer claims to be the writer. Correctness depends on the fencing alone; forwarding just
//! keeps the replicas from fencing each other on every change.

use super::model::{Change, Command, Draft, OWNER_HEADER, Outcome};
use super::store::{MAX_RECORD_BYTES, Store, unavailable};
use super::{Registry, access};
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Body, read_response};
use crate::peers;
use axum::Json;
use axum::http::Method;
use axum::http::header::CONTENT_TYPE;
use millrace_client::Client;
use millrace_client::producer::{
    ProducerConfig, ProducerRecord, TransactionError, TransactionalProducer,
};
use millrace_limits::WorkBudget;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// A change is retried for this long.
const RETRY_PERIOD: Duration = Duration::from_secs(20);
const MAX_BACKOFF_MS: u64 = 200;

/// How long a replica that has lost its producer waits before it takes over again.
const TAKEOVER_PAUSE: Duration = Duration::from_millis(500);

/// A transaction of a writer that has died holds up readers for this long, unless another replica
/// takes over first.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);

const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// This replica's role in writing. It has a producer while it considers itself the writer. A
/// replica finds out that another one has taken over only when its next write fails.
#[derive(Default)]
pub struct Writer {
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
enum Failure {
    /// Nothing was changed, and the error goes to the client without a retry.
    Rejected(ApiError),
    /// Nothing was changed, and another attempt may succeed.
    NotCommitted(ApiError),
    /// The change may have been committed, so only an idempotent command can be retried.
    OutcomeUnknown(ApiError),
}

impl Registry {
    pub fn is_writer(&self) -> bool {
        self.writer.is_active.load(Ordering::Relaxed) && !self.store.is_topic_lost()
    }

    /// Authorizes a command and executes it on the writer, retrying if the writer changes.
    pub(super) async fn execute(
        self: &Arc<Self>,
        caller: &Caller,
        command: Command,
    ) -> Result<Outcome> {
        caller.check_writable()?;
        let command = Arc::new(command);

        // Serializers register their schema at every start. That needs neither the writer nor the
        // permission to change anything.
        if let Command::Register(registration) = &*command {
            access::require_read(caller, &registration.subject).await?;
            access::require_references(caller, registration).await?;
            if let Some(outcome) = self.find_registered(caller, &command).await {
                return Ok(outcome);
            }
        }

        access::require_write(caller, &command).await?;
        let deadline = Instant::now() + RETRY_PERIOD;
        // A replica that has lost its topic must neither forward a change nor fence the writer.
        // Other failures of this check are left to the retries.
        let _ = self.store.check_topic().await;

        loop {
            self.store.require_topic()?;
            let owner = if self.is_writer() {
                None
            } else {
                peers::find_owner(&caller.gateway, peers::REGISTRY_WRITER).await
            };
            let attempt = match owner {
                Some(owner) => forward(caller, &owner, &command).await,
                None => self.execute_here(caller, command.clone()).await,
            };
            let error = match attempt {
                Ok(outcome) => return Ok(outcome),
                Err(Failure::Rejected(error)) => return Err(error),
                // Repeating a deletion would report an error, or delete another "latest" version.
                Err(Failure::OutcomeUnknown(error))
                    if matches!(*command, Command::Delete { .. } | Command::DeleteContext(_)) =>
                {
                    return Err(error);
                }
                Err(Failure::NotCommitted(error) | Failure::OutcomeUnknown(error)) => error,
            };

            if Instant::now() >= deadline {
                return Err(unavailable(error));
            }
            tracing::debug!("retrying a change to the registry: {error}");
            // Jitter ends a series of takeovers between two replicas.
            let backoff_ms = rand::random_range(10..MAX_BACKOFF_MS);
            tokio::time::sleep(Duration::from_millis(backoff_ms)).await;
        }
    }

    async fn find_registered(&self, caller: &Caller, command: &Arc<Command>) -> Option<Outcome> {
        let state = self.read(|state| Ok(state.clone())).await.ok()?;
        let command = command.clone();
        let find = self.analyze(caller, state, move |state, parser| match &*command {
            Command::Register(registration) => {
                registration.existing(state, parser, &registration.candidate(state, parser).ok()?)
            }
            _ => None,
        });
        find.await
    }

    /// Executes a command on this replica, which becomes the writer if necessary.
    async fn execute_here(
        self: &Arc<Self>,
        caller: &Caller,
        command: Arc<Command>,
    ) -> Result<Outcome, Failure> {
        let deadline = Instant::now() + RETRY_PERIOD;
        let slot = self.pending_changes.reserve(caller.holder(), 1);
        let _slot = tokio::time::timeout(RETRY_PERIOD, slot)
            .await
            .map_err(|_| busy())?;
        while Instant::now() < deadline {
            let state = self.local_state().map_err(Failure::Rejected)?;
            let command = command.clone();
            let draft = self.analyze(caller, state, |state, parser| {
                Draft::new(command, state, parser)
            });
            if let Some(outcome) = self.submit(caller.clone(), draft.await).await? {
                return Ok(outcome);
            }
        }
        Err(busy())
    }

    /// Commits a draft, or returns `None` if it is out of date. The work runs in its own task, so
    /// that a client's disconnect cannot leave a transaction open.
    async fn submit(
        self: &Arc<Self>,
        caller: Caller,
        draft: Draft,
    ) -> Result<Option<Outcome>, Failure> {
        let producer =
            tokio::time::timeout(RETRY_PERIOD, self.writer.producer.clone().lock_owned());
        let mut producer = producer.await.map_err(|_| busy())?;
        let registry = self.clone();
        let task = tokio::spawn(async move {
            let result = registry
                .decide_and_commit(&mut producer, &caller, draft)
                .await;
            if let Err(Failure::NotCommitted(_) | Failure::OutcomeUnknown(_)) = result {
                // The next initialization, here or elsewhere, completes an open transaction.
                *producer = None;
                registry.writer.is_active.store(false, Ordering::Relaxed);
                // Waiting changes would otherwise fence the new writer before it commits anything.
                tokio::time::sleep(TAKEOVER_PAUSE).await;
            }
            result
        });
        task.await
            .map_err(|error| Failure::OutcomeUnknown(error.into()))?
    }

    async fn decide_and_commit(
        &self,
        producer: &mut Option<WriterProducer>,
        caller: &Caller,
        draft: Draft,
    ) -> Result<Option<Outcome>, Failure> {
        self.local_state().map_err(Failure::Rejected)?;
        let producer = match producer {
            Some(producer) => producer,
            None => producer.insert(self.take_over().await?),
        };

        let state = self.store.catch_up(producer.end_offset).await;
        let state = state.map_err(Failure::NotCommitted)?;
        let plan = draft.confirm(&state, &self.parser(caller, WorkBudget::new(0)));
        let Some(plan) = plan.map_err(Failure::Rejected)? else {
            return Ok(None);
        };

        let config = &self.store.config;
        let holder = caller.holder();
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
        self.writer.is_active.store(true, Ordering::Relaxed);
        tracing::info!("this replica is now the schema registry's writer");
        Ok(WriterProducer {
            producer,
            end_offset,
        })
    }
}

fn busy() -> Failure {
    Failure::NotCommitted(unavailable("too many changes are waiting"))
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
            .map_err(|error| Failure::Rejected(ApiError::Internal(error.to_string())))?;
        if value
            .as_ref()
            .is_some_and(|value| value.len() > MAX_RECORD_BYTES / 2)
        {
            return Err(Failure::Rejected(ApiError::InvalidSchema(
                "invalid schema: it is too large".into(),
            )));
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

async fn forward(
    caller: &Caller,
    owner: &crate::http::Endpoint,
    command: &Command,
) -> Result<Outcome, Failure> {
    let exchange = async {
        let request = peers::forward(caller, owner, Method::POST, peers::REGISTRY_PATH)
            .header(CONTENT_TYPE, "application/json");
        let response = request.body(serde_json::to_vec(command)?).send().await?;
        let is_success = response.status().is_success();
        let body = read_response(response, MAX_RESPONSE_BYTES).await?;
        anyhow::Ok(if is_success {
            Ok(serde_json::from_slice(&body)?)
        } else {
            Err(ApiError::from_registry(serde_json::from_slice(&body)?))
        })
    };
    let failure =
        |error| Failure::OutcomeUnknown(unavailable(format!("its writer failed: {error:#}")));
    exchange
        .await
        .map_err(failure)?
        .map_err(|error| match error {
            ApiError::NotCommitted(_) => Failure::NotCommitted(error),
            _ if error.status().is_server_error() => Failure::OutcomeUnknown(error),
            _ => Failure::Rejected(error),
        })
}

/// Handles a change from another replica, which does the retrying.
pub async fn execute_forwarded(
    caller: Caller,
    Body(command): Body<Command>,
) -> Result<Json<Outcome>> {
    let registry = Registry::of(&caller)?;
    access::require_write(&caller, &command).await?;
    if !registry.is_writer() {
        return Err(ApiError::NotCommitted("the writer has changed".into()));
    }
    match registry.execute_here(&caller, Arc::new(command)).await {
        Ok(outcome) => Ok(Json(outcome)),
        Err(Failure::NotCommitted(error)) => Err(ApiError::NotCommitted(error.to_string())),
        Err(Failure::Rejected(error) | Failure::OutcomeUnknown(error)) => Err(error),
    }
}
