//! Runs one task on its own thread, and reconnects it after outages.
//!
//! The thread has its own single-threaded runtime, so a connector that blocks does not stall other
//! tasks. After a retriable error, the task drops its source or sink and its Kafka clients, waits
//! with exponential backoff, and creates new ones. A fatal error or a panic marks the task as
//! failed until it is restarted.

use crate::connectors::PluginKind;
use crate::definition::ConnectorDefinition;
use crate::error::{Error, Result};
use crate::metrics::TaskMetrics;
use crate::problems::Problems;
use crate::sink::staged::{self, TopicStatus};
use crate::source;
use millrace_client::admin::NewTopic;
use millrace_client::producer::{Producer, ProducerConfig};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, TopicSelection};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const MIN_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(15);
/// How long a stopping task gets to finish its batch.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for one call to a connector. It is below `max.poll.interval.ms`.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);
/// The time limit for connecting to the external system, and for checking that connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// Without `errors.log.enable`, a task logs this many bad records, and then every thousandth.
const MAX_LOGGED_REJECTIONS: u64 = 100;
pub const MAX_REASON_CHARS: usize = 1000;
const PRODUCER_BUFFER_BYTES: usize = 8 << 20;

/// The topics that a connector has used (KIP-558).
pub type ActiveTopics = Arc<Mutex<BTreeSet<String>>>;

/// The state that a task's thread shares with the worker: its configuration, its stop signal, and
/// the metrics and status that it reports.
pub struct TaskContext {
    pub definition: Arc<ConnectorDefinition>,
    pub id: usize,
    pub metrics: TaskMetrics,
    pub stop: CancellationToken,
    /// The topics of a staged sink. Empty for other connectors.
    pub topic_statuses: Mutex<Vec<TopicStatus>>,
    topics: ActiveTopics,
    /// The causes of the failure or of the current outage.
    problems: Mutex<Problems>,
    /// Whether the task has ever reached its external system.
    has_connected: AtomicBool,
}

/// The worker's handle to a task's thread. Dropping it tells the task to stop.
pub struct TaskHandle {
    pub context: Arc<TaskContext>,
    ended: CancellationToken,
}

impl TaskHandle {
    pub fn spawn(
        definition: Arc<ConnectorDefinition>,
        id: usize,
        metrics: TaskMetrics,
        topics: ActiveTopics,
    ) -> TaskHandle {
        let stop = CancellationToken::new();
        let context = Arc::new(TaskContext {
            definition,
            id,
            metrics,
            stop,
            topic_statuses: Mutex::default(),
            topics,
            problems: Mutex::default(),
            has_connected: AtomicBool::new(false),
        });
        let ended = CancellationToken::new();
        let shared = context.clone();
        let guard = ended.clone().drop_guard();
        let thread = std::thread::Builder::new()
            .name(format!("task-{id}"))
            .spawn(move || {
                let _guard = guard;
                let run = std::panic::AssertUnwindSafe(|| shared.run_on_this_thread());
                let result = std::panic::catch_unwind(run)
                    .unwrap_or_else(|_| Err(Error::fatal("the task panicked; see the log")));
                result.unwrap_or_else(|error| shared.fail(&error));
            });
        if let Err(error) = thread {
            context.fail(&Error::fatal(error));
        }
        TaskHandle { context, ended }
    }

    /// Tells the task to stop, and waits until it has.
    pub async fn stop(&self) {
        self.context.stop.cancel();
        self.ended.cancelled().await;
    }
}

impl Drop for TaskHandle {
    fn drop(&mut self) {
        self.context.stop.cancel();
    }
}

impl TaskContext {
    pub fn has_failed(&self) -> bool {
        self.metrics.failed.get() == 1
    }

    pub fn problem(&self) -> Option<String> {
        let of_task = self.problems.lock().cause().cloned();
        let problem = of_task.or_else(|| staged::describe_problems(&self.topic_statuses.lock()))?;
        Some(self.definition.hide_secrets(problem))
    }

    /// Returns since when the task has been failing on Kafka, if it still is.
    pub fn kafka_outage_since(&self) -> Option<Instant> {
        self.problems.lock().kafka_outage_since()
    }

    pub fn has_connected(&self) -> bool {
        self.has_connected.load(Ordering::Relaxed)
    }

    /// Runs a call that connects to the external system, or that checks the connection.
    pub async fn connect(&self, call: impl Future<Output = Result<()>>) -> Result<()> {
        self.probe(within(CONNECT_TIMEOUT, "the external system", call))
            .await?;
        self.has_connected.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Runs a call whose error [`TaskContext::report_reachable`] may clear.
    pub async fn probe<T>(&self, call: impl Future<Output = Result<T>>) -> Result<T> {
        call.await
            .inspect_err(|_| self.problems.lock().note_failed_probe())
    }

    /// Records that the task works, which clears the status of an outage and resets the backoff.
    pub fn report_success(&self) {
        if self.problems.lock().clear() {
            self.log_recovery();
        }
    }

    /// Records that the connection works. An outage of anything else, such as writing, continues.
    pub fn report_reachable(&self) {
        if self.problems.lock().clear_probe() {
            self.log_recovery();
        }
    }

    fn log_recovery(&self) {
        tracing::info!(
            connector = self.definition.name,
            task = self.id,
            "the task has recovered"
        );
    }

    pub fn report_topic(&self, topic: &str) {
        let mut topics = self.topics.lock();
        if !topics.contains(topic) {
            topics.insert(topic.to_owned());
        }
    }

    /// Counts a bad record as skipped, or fails if the connector does not tolerate bad records.
    /// `record` identifies the record in the message.
    pub fn reject(&self, record: &str, reason: &str) -> Result<()> {
        let reason = String::from_iter(reason.chars().take(MAX_REASON_CHARS));
        if !self.definition.tolerates_errors() {
            let alternative = match self.definition.plugin.kind {
                // A staged sink commits the earlier records before it reports this error.
                PluginKind::Sink(_) if self.definition.is_staged => {
                    ". To skip the record, set the offset past it, or send it to a dead letter \
                     queue with errors.tolerance=all and errors.deadletterqueue.topic.name"
                }
                PluginKind::Sink(_) => {
                    ". With errors.tolerance=all and errors.deadletterqueue.topic.name, the record \
                     would go to a dead letter queue, and would be missing from the target. Do \
                     not move the offset past it: records before it may not be written yet"
                }
                // A source has no dead letter queue, so skipping would lose the record.
                PluginKind::Source(_) => "",
            };
            return Err(Error::fatal(format!(
                "bad record {record}: {reason}{alternative}"
            )));
        }
        let count = self.metrics.rejected.inc() + 1;
        let logs_all = self.definition.config.boolean("errors.log.enable");
        if logs_all || count <= MAX_LOGGED_REJECTIONS || count.is_multiple_of(1000) {
            tracing::warn!(
                connector = self.definition.name,
                task = self.id,
                reason,
                "skipped a bad record {record}"
            );
        }
        Ok(())
    }

    pub fn client(
        &self,
        role: &str,
        settings: &millrace_client::properties::Properties,
    ) -> Result<Client> {
        let id = format!("connector-{role}-{}-{}", self.definition.name, self.id);
        Ok(crate::worker_config::client(settings, &id)?)
    }

    pub fn producer(&self) -> Result<Producer> {
        let mut config = ProducerConfig {
            buffer_bytes: PRODUCER_BUFFER_BYTES,
            batch_bytes: 128 << 10,
            ..ProducerConfig::default()
        };
        config.apply(&self.definition.producer)?;
        Ok(Producer::new(
            self.client("producer", &self.definition.producer)?,
            config,
        )?)
    }

    fn run_on_this_thread(&self) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(Error::fatal)?;
        let result = runtime.block_on(async {
            tokio::select! {
                result = self.run() => result,
                () = async { self.stop.cancelled().await; tokio::time::sleep(STOP_TIMEOUT).await } => Ok(()),
            }
        });
        // A read from standard input cannot be canceled. Nothing else may run after the timeout
        // either: an AMQP source that was dropped without `close` would delete its subscription.
        runtime.shutdown_background();
        result
    }

    async fn run(&self) -> Result<()> {
        let mut backoff = MIN_BACKOFF;
        loop {
            let config = &self.definition.config;
            let files = &self.definition.files;
            let result = match self.definition.plugin.kind {
                PluginKind::Sink(new) => new(config, files).map_err(Error::fatal)?.run(self).await,
                PluginKind::Source(new) => {
                    source::run(self, new(config, files).map_err(Error::fatal)?).await
                }
            };
            let Err(outage @ (Error::Retriable(_) | Error::KafkaOutage(_))) = result else {
                return result;
            };
            if !self.back_off(&outage, &mut backoff).await {
                return Ok(());
            }
        }
    }

    /// Reports an outage and waits, for twice as long as last time if the outage continues. Returns
    /// false if the task is stopped meanwhile.
    pub async fn back_off(&self, outage: &Error, backoff: &mut Duration) -> bool {
        let continues_outage = self.problems.lock().record(outage, Instant::now());
        *backoff = if continues_outage {
            (*backoff * 2).clamp(MIN_BACKOFF, MAX_BACKOFF)
        } else {
            MIN_BACKOFF
        };
        self.metrics.retries.inc();
        tracing::warn!(
            connector = self.definition.name,
            task = self.id,
            ?backoff,
            cause = outage.to_string(),
            "the task will reconnect"
        );
        let wait = tokio::time::sleep(*backoff);
        self.stop.run_until_cancelled(wait).await.is_some()
    }

    fn fail(&self, error: &Error) {
        tracing::error!(connector = self.definition.name, task = self.id, %error, "the task failed");
        self.problems.lock().record(error, Instant::now());
        self.metrics.failed.set(1);
    }
}

/// Applies `CALL_TIMEOUT` to a call, because an external system may accept a request and never
/// respond.
pub async fn bounded<T>(call: impl Future<Output = Result<T>>) -> Result<T> {
    within(CALL_TIMEOUT, "the other system", call).await
}

/// Returns a retriable error that names `system` if the call does not end within `limit`.
pub async fn within<T>(
    limit: Duration,
    system: &str,
    call: impl Future<Output = Result<T>>,
) -> Result<T> {
    let timed_out = |_| Error::retriable(format!("no response from {system} within {limit:?}"));
    tokio::time::timeout(limit, call).await.map_err(timed_out)?
}

/// Creates a topic unless it exists. An existing one needs no permission to create it.
pub async fn ensure_topic(client: &Client, topic: NewTopic) -> Result<()> {
    client
        .refresh(TopicSelection::Named(&[&topic.name]), false)
        .await?;
    if client.last_topic_error(&topic.name).is_none() {
        return Ok(());
    }
    match client
        .create_topics(std::slice::from_ref(&topic), false)
        .await?
        .pop()
    {
        Some(Err(error)) if error.code() != Some(ErrorCode::TopicAlreadyExists) => {
            let message = format!("cannot create topic {}: {error}", topic.name);
            // Too few brokers may be up at the moment.
            let is_retriable =
                error.is_retriable() || error.code() == Some(ErrorCode::InvalidReplicationFactor);
            Err(if is_retriable {
                Error::Retriable(message)
            } else {
                Error::Fatal(message)
            })
        }
        _ => Ok(()),
    }
}

/// Returns a topic with the brokers' default settings.
pub fn default_topic(name: &str) -> NewTopic {
    NewTopic {
        name: name.to_owned(),
        partitions: None,
        replication_factor: None,
        assignment: Vec::new(),
        configs: Vec::new(),
    }
}
