//! What all requests share.

use super::fetch::Sessions;
use super::init_producer_id::ProducerIds;
use super::produce::Inspection;
use super::push_telemetry;
use super::refusal::Refused;
use super::throttle::Quotas;
use millrace_common::budget::Budget;
use millrace_common::complaints::Complaints;
use millrace_config::BrokerConfig;
use millrace_coordinator::Groups;
use millrace_common::log_filter::LogFilter;
use millrace_metadata::{self as metadata, Command, NewTopic, Output, Placement};
use millrace_common::metrics::Metrics;
use millrace_quota::{Limiter, Windows};
use millrace_cluster::reconcile::{Effective, Replicas};
use millrace_quota::telemetry::Telemetry;
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a request waits at most for what other brokers have been told before it.
const NEWS_PATIENCE: Duration = Duration::from_secs(2);

pub struct BrokerParts {
    pub config: Arc<BrokerConfig>,
    /// `None` where the process's log is somebody else's.
    pub log_filter: Option<LogFilter>,
    pub cluster_id: String,
    pub metadata: metadata::Handle,
    pub replicas: Replicas,
    pub groups: Arc<Groups>,
    pub metrics: Arc<Metrics>,
    /// For records on their way to clients.
    pub reads: Budget,
    /// Ends what waits.
    pub stopping: CancellationToken,
}

pub struct Broker {
    /// As it was started; see [`Broker::config`].
    pub started_with: Arc<BrokerConfig>,
    pub log_filter: Option<LogFilter>,
    effective: Mutex<Effective>,
    pub cluster_id: String,
    pub metadata: metadata::Handle,
    pub replicas: Replicas,
    pub groups: Arc<Groups>,
    pub metrics: Arc<Metrics>,
    pub reads: Budget,
    pub quotas: Quotas,
    /// About slow requests.
    pub(super) complaints: Complaints,
    pub sessions: Sessions,
    pub(super) producer_ids: ProducerIds,
    /// Of records that clients send.
    pub(super) inspection: Inspection,
    /// Clients' own metrics.
    pub telemetry: Telemetry,
    pub(super) telemetry_turns: tokio::sync::Semaphore,
    /// Held by who changes settings: they are read, changed and written.
    pub(super) alterations: tokio::sync::Mutex<()>,
    pub stopping: CancellationToken,
}

impl Broker {
    pub fn new(parts: BrokerParts) -> Broker {
        let slots = parts.config.max_incremental_fetch_session_cache_slots;
        let config = &parts.config;
        let windows = Windows::new(config.quota_window_num, config.quota_window_size_seconds);
        let controller_windows = Windows::new(
            config.controller_quota_window_num,
            config.controller_quota_window_size_seconds,
        );
        Broker {
            quotas: Quotas::new(Limiter::new(windows, controller_windows)),
            effective: Mutex::new(Effective::new(parts.config.clone())),
            started_with: parts.config,
            log_filter: parts.log_filter,
            cluster_id: parts.cluster_id,
            metadata: parts.metadata,
            replicas: parts.replicas,
            groups: parts.groups,
            metrics: parts.metrics,
            reads: parts.reads,
            stopping: parts.stopping,
            complaints: Complaints::default(),
            sessions: Sessions::new(usize::try_from(slots).unwrap_or(0)),
            producer_ids: ProducerIds::default(),
            inspection: Inspection::default(),
            telemetry: Telemetry::default(),
            telemetry_turns: tokio::sync::Semaphore::new(push_telemetry::AT_ONCE),
            alterations: tokio::sync::Mutex::default(),
        }
    }

    pub fn id(&self) -> metadata::BrokerId {
        self.started_with.node_id
    }

    /// Changes the metadata for a client that waits until `deadline`. What was begun goes on without it.
    pub async fn change(&self, mut command: Command, deadline: Instant) -> Result<Output, Refused> {
        match &mut command {
            Command::CreateTopic(NewTopic { placement, .. })
            | Command::AddPartitions { placement, .. } => {
                self.check_placement(placement)?;
                self.pass_over_absent(placement);
            }
            _ => {}
        }
        match tokio::time::timeout_at(deadline, self.metadata.submit(command)).await {
            Ok(result) => Ok(result?),
            Err(_) => Err(ErrorCode::RequestTimedOut.into()),
        }
    }

    /// What other brokers have told their clients is known here, too, on return: each decides by its own image. When nobody answers for a while, it is left at
    /// that.
    pub async fn news(&self) {
        // Answered by who leads the metadata when all before it is committed, and then when this image is as new.
        let nothing = Command::ChangeConfigs {
            resource: metadata::Resource::AllBrokers,
            changes: BTreeMap::new(),
        };
        let _ = tokio::time::timeout(NEWS_PATIENCE, self.metadata.submit(nothing)).await;
    }

    /// Somebody must be there to make the replicas of a partition that a client has placed.
    fn check_placement(&self, placement: &Placement) -> Result<(), Refused> {
        let Placement::Manual(assignment) = placement else {
            return Ok(());
        };
        let cluster = self.replicas.cluster();
        let image = self.metadata.image();
        let is_away = |id: &i32| image.brokers.contains_key(id) && !cluster.may_be_up(*id);
        let lost = |brokers: &Vec<i32>| !brokers.is_empty() && brokers.iter().all(is_away);
        match assignment.iter().position(lost) {
            None => Ok(()),
            Some(partition) => Err(Refused::new(
                ErrorCode::InvalidReplicaAssignment,
                format!(
                    "All brokers specified in the manual partition assignment for partition {partition} are fenced or in controlled shutdown."
                ),
            )),
        }
    }

    /// New replicas are to be where somebody can make them, as far as this broker sees.
    fn pass_over_absent(&self, placement: &mut Placement) {
        if let Placement::Automatic { away, .. } = placement {
            let cluster = self.replicas.cluster();
            let image = self.metadata.image();
            let brokers = image.brokers.keys().copied();
            *away = brokers.filter(|id| !cluster.may_be_up(*id)).collect();
        }
    }

    /// Whether the cluster is at a level that has groups of the consumer protocol (KIP-848).
    pub fn has_consumer_groups(&self) -> Result<(), Refused> {
        let feature = metadata::features::GROUP_VERSION.name;
        match self.metadata.image().level(feature) {
            0 => {
                let why = format!("{feature} is 0, groups of the consumer protocol need 1");
                Err(Refused::new(ErrorCode::UnsupportedVersion, why))
            }
            _ => Ok(()),
        }
    }

    /// The configuration in effect, with what was set while the broker runs.
    pub fn config(&self) -> Arc<BrokerConfig> {
        let image = self.metadata.image();
        let mut effective = self
            .effective
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        effective.follow(&image);
        effective.now().clone()
    }
}
