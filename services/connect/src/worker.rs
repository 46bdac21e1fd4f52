//! The connectors of this process. They are kept only in memory, as in Kafka's standalone mode.
//!
//! Changes go through a [`ConnectorEditor`], one at a time. A change stops the affected tasks,
//! starts the tasks that the target state calls for, and then publishes the new [`Connector`].
//! Readers do not wait for it, so a task that is slow to stop does not delay status requests.

use crate::definition::ConnectorDefinition;
use crate::file_access::FileAccess;
use crate::metrics::TaskMetrics;
use crate::monitor::Monitor;
use crate::settings::{RawConfig, SettingError};
use crate::task::{ActiveTopics, TaskHandle};
use crate::worker_config::WorkerConfig;
use futures_util::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Bounds the threads and the memory that the REST API can claim.
pub const MAX_CONNECTORS: usize = 256;

/// The state that the user has requested for a connector, even if its tasks have failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum TargetState {
    #[default]
    #[serde(alias = "running")]
    Running,
    /// The tasks are listed, but have no threads or connections.
    #[serde(alias = "paused")]
    Paused,
    /// The connector has no tasks, and its offsets may be changed.
    #[serde(alias = "stopped")]
    Stopped,
}

/// A snapshot of a connector's configuration and tasks. Clones refer to the same running tasks.
#[derive(Clone)]
pub struct Connector {
    /// The settings as the user wrote them, with references to secrets unresolved.
    pub settings: RawConfig,
    pub definition: Arc<ConnectorDefinition>,
    pub state: TargetState,
    pub topics: ActiveTopics,
    pub tasks: Vec<Task>,
    /// `None` while the connector is stopped.
    monitor: Option<Arc<Monitor>>,
}

/// What a task is doing, as the REST API and the metrics report it.
pub enum TaskState {
    Paused,
    /// The task does not know yet whether it can reach both the external system and Kafka.
    Starting,
    Running,
    /// The external system, Kafka or a topic is unavailable, for the given cause.
    Retrying(String),
    Failed(String),
}

impl Connector {
    pub fn state_of(&self, task: &Task) -> TaskState {
        let Some(context) = task.handle.as_ref().map(|handle| &handle.context) else {
            return TaskState::Paused;
        };
        let kafka = self
            .monitor
            .as_ref()
            .and_then(|monitor| monitor.latest().availability);
        match (context.has_failed(), context.problem(), kafka) {
            (true, cause, _) => TaskState::Failed(cause.unwrap_or_default()),
            (_, Some(cause), _) | (_, _, Some(Err(cause))) => TaskState::Retrying(cause),
            (_, _, Some(Ok(()))) if context.has_connected() => TaskState::Running,
            _ => TaskState::Starting,
        }
    }

    /// Returns the lag of a sink's consumer group, if it is known.
    pub fn lag_records(&self) -> Option<u64> {
        let outage_since = self
            .tasks
            .iter()
            .filter_map(|task| task.handle.as_ref()?.context.kafka_outage_since())
            .max();
        self.monitor.as_ref()?.latest().current_lag(outage_since)
    }
}

/// One task of a connector. A restart replaces its thread, and keeps its metrics.
#[derive(Clone, Default)]
pub struct Task {
    pub metrics: TaskMetrics,
    /// `None` while the connector is paused.
    pub handle: Option<Arc<TaskHandle>>,
}

/// The settings of this process, and its connectors by name.
pub struct Worker {
    pub config: WorkerConfig,
    connectors: Mutex<BTreeMap<String, Connector>>,
    changing: tokio::sync::Mutex<()>,
}

/// The exclusive right to change connectors. Reading them does not wait for it.
pub struct ConnectorEditor<'a> {
    worker: &'a Worker,
    _guard: tokio::sync::MutexGuard<'a, ()>,
}

impl Worker {
    pub fn new(config: WorkerConfig) -> Worker {
        Worker {
            config,
            connectors: Mutex::default(),
            changing: Default::default(),
        }
    }

    pub fn connectors(&self) -> MutexGuard<'_, BTreeMap<String, Connector>> {
        self.connectors.lock()
    }

    pub fn get(&self, name: &str) -> Option<Connector> {
        self.connectors().get(name).cloned()
    }

    pub async fn edit(&self) -> ConnectorEditor<'_> {
        ConnectorEditor {
            worker: self,
            _guard: self.changing.lock().await,
        }
    }
}

impl ConnectorEditor<'_> {
    /// Creates or replaces a connector. Of its tasks, `restarts` selects those to restart.
    /// References to secrets are resolved again.
    pub async fn put(
        &self,
        settings: RawConfig,
        files: FileAccess,
        state: TargetState,
        restarts: impl Fn(usize, &Task) -> bool,
    ) -> Result<Connector, Vec<SettingError>> {
        let definition = Arc::new(ConnectorDefinition::new(
            &settings,
            &self.worker.config,
            files,
        )?);
        let before = self.worker.get(&definition.name);
        let monitor = before
            .as_ref()
            .filter(|before| before.definition.has_same_settings(&definition))
            .and_then(|before| before.monitor.clone());
        let (topics, tasks) = before
            .map(|before| (before.topics, before.tasks))
            .unwrap_or_default();
        let connector = Connector {
            settings,
            definition,
            state,
            topics,
            tasks,
            monitor,
        };
        Ok(self.apply(connector, restarts).await)
    }

    /// Applies a connector's settings again, with the same access to files.
    pub async fn restart(
        &self,
        connector: Connector,
        restarts: impl Fn(usize, &Task) -> bool,
    ) -> Result<Connector, Vec<SettingError>> {
        let files = connector.definition.files.clone();
        let definition = connector.definition;
        let restarted = self
            .put(connector.settings, files, connector.state, restarts)
            .await;
        let hide = |error: SettingError| {
            SettingError::new(&error.name, definition.hide_secrets(error.message))
        };
        restarted.map_err(|errors| errors.into_iter().map(hide).collect())
    }

    pub async fn set_state(&self, connector: Connector, state: TargetState) {
        if connector.state != state {
            self.apply(Connector { state, ..connector }, |_, _| true)
                .await;
        }
    }

    pub async fn delete(&self, connector: Connector) {
        let name = connector.definition.name.clone();
        self.set_state(connector, TargetState::Stopped).await;
        self.worker.connectors().remove(&name);
    }

    pub async fn stop_all(&self) {
        let all = Vec::from_iter(self.worker.connectors().values().cloned());
        join_all(
            all.into_iter()
                .map(|connector| self.set_state(connector, TargetState::Stopped)),
        )
        .await;
    }

    async fn apply(
        &self,
        mut connector: Connector,
        restarts: impl Fn(usize, &Task) -> bool,
    ) -> Connector {
        let selected = connector
            .tasks
            .iter_mut()
            .enumerate()
            .filter(|(id, task)| restarts(*id, task));
        let stopping = Vec::from_iter(selected.filter_map(|(_, task)| task.handle.take()));
        join_all(stopping.iter().map(|handle| handle.stop())).await;

        let Connector {
            definition,
            state,
            topics,
            tasks,
            monitor,
            ..
        } = &mut connector;
        if *state == TargetState::Stopped {
            *monitor = None;
        } else if monitor.is_none() {
            *monitor = Some(Arc::new(Monitor::spawn(definition.clone())));
        }

        tasks.resize_with(
            if *state == TargetState::Stopped {
                0
            } else {
                definition.tasks()
            },
            Task::default,
        );
        for (id, task) in tasks
            .iter_mut()
            .enumerate()
            .filter(|(_, task)| task.handle.is_none())
        {
            task.metrics.failed.set(0);
            if *state == TargetState::Running {
                task.handle = Some(Arc::new(TaskHandle::spawn(
                    definition.clone(),
                    id,
                    task.metrics.clone(),
                    topics.clone(),
                )));
            }
        }

        tracing::info!(
            connector = definition.name,
            ?state,
            tasks = tasks.len(),
            "applied the connector"
        );
        self.worker
            .connectors()
            .insert(definition.name.clone(), connector.clone());
        connector
    }
}
