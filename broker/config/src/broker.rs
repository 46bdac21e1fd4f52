//! The validated broker configuration, as a struct of typed fields.

use super::derived::{self, DerivedConfig};
use super::layers::Layers;
use super::listeners::{HostPort, Listener};
use super::per_listener::ListenerSettings;
use super::quorum::QuorumVoter;
use super::sources::{ConfigSources, ParsedSources};
use super::topic::{TopicConfig, TopicSettings};
use super::value::Value;
use super::{ConfigErrors, ConfigWarning, table};
use millrace_tls::{Password, TlsSettings};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Defines `BrokerConfig` from a list of fields, each with its type and setting name.
macro_rules! broker_config {
    ($($field:ident: $type:ty = $name:literal;)*) => {
        /// All supported broker settings. Field names and units follow Kafka's, with underscores
        /// for dots.
        ///
        /// The defaults for topics (`message.max.bytes`, `log.retention.ms`, ...) are resolved by
        /// [`TopicConfig::new`].
        #[derive(Clone, Debug, PartialEq)]
        pub struct BrokerConfig {
            /// `node.id`, or its older name `broker.id`.
            pub node_id: i32,
            /// The client listeners. Empty only on a dedicated controller.
            pub listeners: Vec<Listener>,
            /// The settings of each client listener, by name. This includes the controller listener
            /// if it may serve clients.
            pub listener_settings: BTreeMap<String, ListenerSettings>,
            /// The entries of `listeners` reserved for inter-broker traffic by
            /// `controller.listener.names`, in that setting's order.
            pub peer_listeners: Vec<Listener>,
            /// The advertised address of the first peer listener, if there is one. An empty host
            /// means this machine's hostname, and port 0 means the bound port.
            pub peer_advertised: Option<HostPort>,
            /// `millrace.peer.secret.files`: this broker presents the first secret and accepts
            /// both.
            pub peer_secret_files: Vec<PathBuf>,
            /// The keys and certificates for inter-broker TLS, if it is enabled.
            pub peer_tls: Option<TlsSettings>,
            /// Whether `process.roles` lets this broker vote in the metadata quorum. True if unset.
            pub is_controller: bool,
            /// Whether `process.roles` lacks `broker`.
            pub is_dedicated_controller: bool,
            /// `controller.quorum.voters`, or empty if unset. IDs are unique, and this node is
            /// listed if and only if it is a controller.
            pub quorum_voters: Vec<QuorumVoter>,
            /// `controller.quorum.bootstrap.servers`
            pub quorum_bootstrap: Vec<HostPort>,
            /// The client listeners as advertised to clients.
            pub advertised_listeners: Vec<Listener>,
            /// The name of the listener that other brokers use.
            pub inter_broker_listener: String,
            /// `log.dirs`, or `log.dir` if that is unset. Never empty.
            pub log_dirs: Vec<PathBuf>,
            /// `max.connections.per.ip.overrides`
            pub max_connections_by_address: BTreeMap<String, u32>,
            /// `millrace.metrics.listener`, or `None` if disabled.
            pub metrics_listener: Option<HostPort>,
            /// `millrace.control.listener`, or `None` if disabled.
            pub control_listener: Option<HostPort>,
            $(pub $field: $type,)*
            pub(super) layers: Layers,
        }

        #[cfg(test)]
        pub(super) const FIELDS: &[&str] = &[$($name),*];

        impl BrokerConfig {
            fn assemble(layers: Layers, derived: DerivedConfig) -> BrokerConfig {
                BrokerConfig {
                    node_id: derived.node_id,
                    listeners: derived.listeners,
                    listener_settings: derived.listener_settings,
                    peer_listeners: derived.peer_listeners,
                    peer_advertised: derived.peer_advertised,
                    peer_secret_files: derived.peer_secret_files,
                    peer_tls: derived.peer_tls,
                    is_controller: derived.is_controller,
                    is_dedicated_controller: derived.is_dedicated_controller,
                    quorum_voters: derived.quorum_voters,
                    quorum_bootstrap: derived.quorum_bootstrap,
                    advertised_listeners: derived.advertised_listeners,
                    inter_broker_listener: derived.inter_broker_listener,
                    log_dirs: derived.log_dirs,
                    max_connections_by_address: derived.max_connections_by_address,
                    metrics_listener: derived.metrics_listener,
                    control_listener: derived.control_listener,
                    $($field: Field::read(plain(&layers, $name))
                        .expect("a test checks that each setting's type and bounds fit its \
                             field"),)*
                    layers,
                }
            }
        }
    };
}

broker_config! {
    max_connections: i32 = "max.connections";
    max_connection_creation_rate: i32 = "max.connection.creation.rate";
    max_connections_per_ip: i32 = "max.connections.per.ip";
    connections_max_idle_ms: i64 = "connections.max.idle.ms";
    socket_request_max_bytes: i32 = "socket.request.max.bytes";
    queued_max_request_bytes: i64 = "queued.max.request.bytes";
    socket_listen_backlog_size: i32 = "socket.listen.backlog.size";
    authorizer_class_name: String = "authorizer.class.name";
    allow_everyone_if_no_acl_found: bool = "allow.everyone.if.no.acl.found";
    authentication_timeout_ms: u64 = "millrace.authentication.timeout.ms";
    audit_topic_access: bool = "millrace.audit.topic.access";
    connection_failed_authentication_delay_ms: u64 = "connection.failed.authentication.delay.ms";
    delegation_token_secret_key: Option<Password> = "delegation.token.secret.key";
    delegation_token_expiry_check_interval_ms: u64 = "delegation.token.expiry.check.interval.ms";
    delegation_token_expiry_time_ms: i64 = "delegation.token.expiry.time.ms";
    delegation_token_max_lifetime_ms: i64 = "delegation.token.max.lifetime.ms";
    quota_window_num: i32 = "quota.window.num";
    quota_window_size_seconds: i32 = "quota.window.size.seconds";
    controller_quota_window_num: i32 = "controller.quota.window.num";
    controller_quota_window_size_seconds: i32 = "controller.quota.window.size.seconds";
    request_timeout_ms: i32 = "request.timeout.ms";
    fetch_max_bytes: i32 = "fetch.max.bytes";
    max_incremental_fetch_session_cache_slots: i32 = "max.incremental.fetch.session.cache.slots";
    max_request_partition_size_limit: i32 = "max.request.partition.size.limit";
    broker_rack: Option<String> = "broker.rack";
    replica_selector_class: Option<String> = "replica.selector.class";
    auto_create_topics_enable: bool = "auto.create.topics.enable";
    delete_topic_enable: bool = "delete.topic.enable";
    num_partitions: i32 = "num.partitions";
    default_replication_factor: i32 = "default.replication.factor";
    log_initial_task_delay_ms: i64 = "log.initial.task.delay.ms";
    log_retention_check_interval_ms: i64 = "log.retention.check.interval.ms";
    log_cleaner_backoff_ms: i64 = "log.cleaner.backoff.ms";
    log_cleaner_io_buffer_load_factor: f64 = "log.cleaner.io.buffer.load.factor";
    log_cleaner_io_max_bytes_per_second: f64 = "log.cleaner.io.max.bytes.per.second";
    log_cleaner_dedupe_buffer_size: i64 = "log.cleaner.dedupe.buffer.size";
    auto_leader_rebalance_enable: bool = "auto.leader.rebalance.enable";
    leader_imbalance_check_interval_seconds: i64 = "leader.imbalance.check.interval.seconds";
    replica_lag_time_max_ms: i64 = "replica.lag.time.max.ms";
    leader_replication_throttled_rate: u64 = "leader.replication.throttled.rate";
    follower_replication_throttled_rate: u64 = "follower.replication.throttled.rate";
    offsets_retention_minutes: i32 = "offsets.retention.minutes";
    offsets_retention_check_interval_ms: i64 = "offsets.retention.check.interval.ms";
    offset_metadata_max_bytes: i32 = "offset.metadata.max.bytes";
    offsets_commit_timeout_ms: i32 = "offsets.commit.timeout.ms";
    offsets_topic_segment_bytes: i32 = "offsets.topic.segment.bytes";
    offsets_topic_num_partitions: i32 = "offsets.topic.num.partitions";
    offsets_topic_replication_factor: i16 = "offsets.topic.replication.factor";
    group_initial_rebalance_delay_ms: i32 = "group.initial.rebalance.delay.ms";
    group_min_session_timeout_ms: i32 = "group.min.session.timeout.ms";
    group_max_session_timeout_ms: i32 = "group.max.session.timeout.ms";
    group_max_size: i32 = "group.max.size";
    group_coordinator_rebalance_protocols: Vec<String> = "group.coordinator.rebalance.protocols";
    group_consumer_assignment_interval_ms: i32 = "group.consumer.assignment.interval.ms";
    group_consumer_assignors: Vec<String> = "group.consumer.assignors";
    group_consumer_heartbeat_interval_ms: i32 = "group.consumer.heartbeat.interval.ms";
    group_consumer_max_assignment_interval_ms: i32 = "group.consumer.max.assignment.interval.ms";
    group_consumer_max_heartbeat_interval_ms: i32 = "group.consumer.max.heartbeat.interval.ms";
    group_consumer_max_session_timeout_ms: i32 = "group.consumer.max.session.timeout.ms";
    group_consumer_max_size: i32 = "group.consumer.max.size";
    group_consumer_migration_policy: String = "group.consumer.migration.policy";
    group_consumer_min_assignment_interval_ms: i32 = "group.consumer.min.assignment.interval.ms";
    group_consumer_min_heartbeat_interval_ms: i32 = "group.consumer.min.heartbeat.interval.ms";
    group_consumer_min_session_timeout_ms: i32 = "group.consumer.min.session.timeout.ms";
    group_consumer_session_timeout_ms: i32 = "group.consumer.session.timeout.ms";
    errors_deadletterqueue_auto_create_topics_enable: bool = "errors.deadletterqueue.auto.create.topics.enable";
    errors_deadletterqueue_topic_name_prefix: String = "errors.deadletterqueue.topic.name.prefix";
    group_share_assignment_interval_ms: i32 = "group.share.assignment.interval.ms";
    group_share_assignors: Vec<String> = "group.share.assignors";
    group_share_delivery_count_limit: i32 = "group.share.delivery.count.limit";
    group_share_heartbeat_interval_ms: i32 = "group.share.heartbeat.interval.ms";
    group_share_max_assignment_interval_ms: i32 = "group.share.max.assignment.interval.ms";
    group_share_max_delivery_count_limit: i32 = "group.share.max.delivery.count.limit";
    group_share_max_heartbeat_interval_ms: i32 = "group.share.max.heartbeat.interval.ms";
    group_share_max_partition_max_record_locks: i32 = "group.share.max.partition.max.record.locks";
    group_share_max_record_lock_duration_ms: i32 = "group.share.max.record.lock.duration.ms";
    group_share_max_session_timeout_ms: i32 = "group.share.max.session.timeout.ms";
    group_share_max_share_sessions: i32 = "group.share.max.share.sessions";
    group_share_max_size: i32 = "group.share.max.size";
    group_share_min_assignment_interval_ms: i32 = "group.share.min.assignment.interval.ms";
    group_share_min_delivery_count_limit: i32 = "group.share.min.delivery.count.limit";
    group_share_min_heartbeat_interval_ms: i32 = "group.share.min.heartbeat.interval.ms";
    group_share_min_partition_max_record_locks: i32 = "group.share.min.partition.max.record.locks";
    group_share_min_record_lock_duration_ms: i32 = "group.share.min.record.lock.duration.ms";
    group_share_min_session_timeout_ms: i32 = "group.share.min.session.timeout.ms";
    group_share_partition_max_record_locks: i32 = "group.share.partition.max.record.locks";
    group_share_record_lock_duration_ms: i32 = "group.share.record.lock.duration.ms";
    group_share_session_timeout_ms: i32 = "group.share.session.timeout.ms";
    group_streams_assignment_interval_ms: i32 = "group.streams.assignment.interval.ms";
    group_streams_assignors: Vec<String> = "group.streams.assignors";
    group_streams_heartbeat_interval_ms: i32 = "group.streams.heartbeat.interval.ms";
    group_streams_initial_rebalance_delay_ms: i32 = "group.streams.initial.rebalance.delay.ms";
    group_streams_max_assignment_interval_ms: i32 = "group.streams.max.assignment.interval.ms";
    group_streams_max_heartbeat_interval_ms: i32 = "group.streams.max.heartbeat.interval.ms";
    group_streams_max_session_timeout_ms: i32 = "group.streams.max.session.timeout.ms";
    group_streams_max_size: i32 = "group.streams.max.size";
    group_streams_max_standby_replicas: i32 = "group.streams.max.standby.replicas";
    group_streams_min_assignment_interval_ms: i32 = "group.streams.min.assignment.interval.ms";
    group_streams_min_heartbeat_interval_ms: i32 = "group.streams.min.heartbeat.interval.ms";
    group_streams_min_session_timeout_ms: i32 = "group.streams.min.session.timeout.ms";
    group_streams_num_standby_replicas: i32 = "group.streams.num.standby.replicas";
    group_streams_session_timeout_ms: i32 = "group.streams.session.timeout.ms";
    transactional_id_expiration_ms: i32 = "transactional.id.expiration.ms";
    transaction_max_timeout_ms: i32 = "transaction.max.timeout.ms";
    transaction_abort_timed_out_transaction_cleanup_interval_ms: i32 = "transaction.abort.timed.out.transaction.cleanup.interval.ms";
    transaction_remove_expired_transaction_cleanup_interval_ms: i32 = "transaction.remove.expired.transaction.cleanup.interval.ms";
    transaction_state_log_segment_bytes: i32 = "transaction.state.log.segment.bytes";
    transaction_state_log_num_partitions: i32 = "transaction.state.log.num.partitions";
    transaction_state_log_replication_factor: i16 = "transaction.state.log.replication.factor";
    transaction_state_log_min_isr: i32 = "transaction.state.log.min.isr";
    producer_id_expiration_ms: i32 = "producer.id.expiration.ms";
    producer_id_expiration_check_interval_ms: i32 = "producer.id.expiration.check.interval.ms";
    telemetry_max_bytes: i32 = "telemetry.max.bytes";
    metrics_max_topics: usize = "millrace.metrics.max.topics";
    metrics_max_group_topics: usize = "millrace.metrics.max.group.topics";
    slow_request_ms: u64 = "millrace.slow.request.ms";
    log_budget_bytes: i64 = "millrace.log.budget.bytes";
    log_limit_bytes: i64 = "millrace.log.limit.bytes";
    log_replay_bytes: i64 = "millrace.log.replay.bytes";
    min_free_bytes: u64 = "millrace.min.free.bytes";
    memory_bytes: i64 = "millrace.memory.bytes";
    principal_allowance_percent: usize = "millrace.principal.allowance.percent";
    max_open_files: i32 = "millrace.max.open.files";
    sealed_run_bytes: u64 = "millrace.sealed.run.bytes";
    erase_delay_ms: i64 = "millrace.erase.delay.ms";
    deleted_topic_retention_ms: i64 = "millrace.deleted.topic.retention.ms";
    scrub_interval_ms: i64 = "millrace.scrub.interval.ms";
    metadata_max_bytes: i64 = "millrace.metadata.max.bytes";
    max_replicas_per_broker: i32 = "millrace.max.replicas.per.broker";
    ignore_dynamic_connection_limits: bool = "millrace.ignore.dynamic.connection.limits";
    raft_workers: usize = "millrace.raft.workers";
    raft_tick_ms: u64 = "millrace.raft.tick.ms";
    liveness_timeout_ms: u64 = "millrace.liveness.timeout.ms";
    peer_keepalive_ms: u64 = "millrace.peer.keepalive.ms";
    controller_admin_enabled: Option<bool> = "millrace.controller.admin.enabled";
    peer_allow_plaintext: bool = "millrace.peer.allow.plaintext";
    peer_allow_unauthenticated: bool = "millrace.peer.allow.unauthenticated";
    peer_timeout_ms: u64 = "millrace.peer.timeout.ms";
    catch_up_bytes_per_second: u64 = "millrace.catch.up.bytes.per.second";
    catch_up_backpressure_max_ms: u64 = "millrace.catch.up.backpressure.max.ms";
    reassignment_bytes_per_second: u64 = "millrace.reassignment.bytes.per.second";
    balancer_enabled: bool = "millrace.balancer.enabled";
    balancer_interval_ms: u64 = "millrace.balancer.interval.ms";
    balancer_tolerance_percent: u32 = "millrace.balancer.tolerance.percent";
    balancer_max_moves_per_broker: usize = "millrace.balancer.max.moves.per.broker";
    balancer_dead_broker_timeout_ms: i64 = "millrace.balancer.dead.broker.timeout.ms";
    cordoned_log_dirs: Vec<String> = "cordoned.log.dirs";
    remote_log_storage_system_enable: bool = "remote.log.storage.system.enable";
    remote_storage_url: Option<String> = "millrace.remote.storage.url";
    remote_storage_endpoint: Option<String> = "millrace.remote.storage.endpoint";
    remote_storage_region: Option<String> = "millrace.remote.storage.region";
    remote_storage_delete_delay_ms: u64 = "millrace.remote.storage.delete.delay.ms";
    remote_storage_backup_interval_ms: u64 = "millrace.remote.storage.backup.interval.ms";
    remote_storage_backup_topics: Vec<String> = "millrace.remote.storage.backup.topics";
    remote_storage_backup_window_ms: u64 = "millrace.remote.storage.backup.window.ms";
    remote_storage_schema_topics: Vec<String> = "millrace.remote.storage.schema.topics";
    remote_storage_restore_at: Option<String> = "millrace.remote.storage.restore.at";
    remote_storage_restore_cluster: Option<String> = "millrace.remote.storage.restore.cluster";
    remote_storage_restore_url: Option<String> = "millrace.remote.storage.restore.url";
    remote_storage_restore_take_over: bool = "millrace.remote.storage.restore.take.over";
    remote_log_manager_task_interval_ms: u64 = "remote.log.manager.task.interval.ms";
    remote_log_manager_copy_max_bytes_per_second: u64 = "remote.log.manager.copy.max.bytes.per.second";
    remote_log_manager_fetch_max_bytes_per_second: u64 = "remote.log.manager.fetch.max.bytes.per.second";
    remote_log_reader_max_pending_tasks: usize = "remote.log.reader.max.pending.tasks";
    remote_fetch_max_wait_ms: u64 = "remote.fetch.max.wait.ms";
    remote_list_offsets_request_timeout_ms: u64 = "remote.list.offsets.request.timeout.ms";
    follower_fetch_last_tiered_offset_enable: bool = "follower.fetch.last.tiered.offset.enable";
}

/// A field type that can be converted from a setting's value.
trait Field: Sized {
    fn read(value: Option<Value>) -> Option<Self>;
}

impl Field for bool {
    fn read(value: Option<Value>) -> Option<bool> {
        match value? {
            Value::Boolean(value) => Some(value),
            _ => None,
        }
    }
}

impl Field for f64 {
    fn read(value: Option<Value>) -> Option<f64> {
        match value? {
            Value::Double(value) => Some(value),
            _ => None,
        }
    }
}

macro_rules! number_fields {
    ($($type:ty),*) => {$(
        impl Field for $type {
            fn read(value: Option<Value>) -> Option<$type> {
                match value? {
                    Value::Number(value) => <$type>::try_from(value).ok(),
                    _ => None,
                }
            }
        }
    )*};
}
number_fields!(i16, i32, i64, u32, u64, usize);

impl Field for String {
    fn read(value: Option<Value>) -> Option<String> {
        match value? {
            Value::Text(value) => Some(value),
            _ => None,
        }
    }
}

impl Field for Password {
    fn read(value: Option<Value>) -> Option<Password> {
        String::read(value).map(Password)
    }
}

impl Field for Vec<String> {
    fn read(value: Option<Value>) -> Option<Vec<String>> {
        match value? {
            Value::List(items) => Some(items),
            _ => None,
        }
    }
}

/// `None` represents Kafka's null.
impl<T: Field> Field for Option<T> {
    fn read(value: Option<Value>) -> Option<Option<T>> {
        match value {
            None => Some(None),
            some => T::read(some).map(Some),
        }
    }
}

fn plain(layers: &Layers, name: &str) -> Option<Value> {
    layers.effective(table::broker_setting(name)?)
}

/// A loaded broker configuration and its warnings.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    pub config: BrokerConfig,
    /// Settings that were set but have no effect. The broker logs one line for each.
    pub warnings: Vec<ConfigWarning>,
}

impl BrokerConfig {
    /// Loads and validates the static configuration, reporting all errors at once.
    pub fn load(sources: &ConfigSources) -> Result<LoadedConfig, ConfigErrors> {
        BrokerConfig::from_parsed(ParsedSources::from(sources))
    }

    pub(super) fn from_parsed(parsed: ParsedSources) -> Result<LoadedConfig, ConfigErrors> {
        let ParsedSources {
            static_values,
            listener_values,
            mut errors,
            mut warnings,
        } = parsed;
        let mut layers = Layers {
            static_values,
            listener_values,
            ..Layers::default()
        };
        let derived = DerivedConfig::from(&mut layers, &mut errors, &mut warnings);
        if !errors.is_empty() {
            return Err(errors);
        }
        Ok(LoadedConfig {
            config: BrokerConfig::assemble(layers, derived),
            warnings,
        })
    }

    /// Returns a broker setting's effective value, or `None` if it is unknown, unset or a password.
    pub fn get(&self, name: &str) -> Option<String> {
        let row = table::broker_setting(name)?;
        let value = self.layers.effective(row)?;
        (!row.is_sensitive()).then(|| value.to_string())
    }

    /// Returns true if ACLs are enforced.
    pub fn has_authorizer(&self) -> bool {
        !self.authorizer_class_name.is_empty()
    }

    /// Returns true if the file, the environment or `--override` sets `name`.
    pub fn is_explicit(&self, name: &str) -> bool {
        self.layers.static_values.contains_key(name)
    }

    /// Returns how long a deleted topic is kept. That time counts toward a deadline for erasure that
    /// the user has chosen, whose second third passes before the erasure begins.
    pub fn kept_topic_lifetime_ms(&self) -> i64 {
        let step_ms = self.explicit_erase_step_ms().unwrap_or(i64::MAX);
        self.deleted_topic_retention_ms.min(step_ms)
    }

    /// Returns a third of the deadline for erasure, if the user has chosen one.
    pub fn explicit_erase_step_ms(&self) -> Option<i64> {
        let is_chosen = self.is_explicit("millrace.erase.delay.ms");
        is_chosen.then_some(self.erase_delay_ms / 3)
    }

    /// Returns the configuration of a topic without overrides.
    pub fn topic_defaults(&self) -> TopicConfig {
        TopicConfig::new(&TopicSettings::default(), self)
    }

    /// Rebuilds the configuration from new layers. Of the derived fields, only the per-address
    /// connection limits can change at runtime.
    pub(super) fn with_layers(&self, layers: Layers) -> BrokerConfig {
        let derived = DerivedConfig {
            node_id: self.node_id,
            listeners: self.listeners.clone(),
            listener_settings: self.listener_settings.clone(),
            peer_listeners: self.peer_listeners.clone(),
            peer_advertised: self.peer_advertised.clone(),
            peer_secret_files: self.peer_secret_files.clone(),
            peer_tls: self.peer_tls.clone(),
            is_controller: self.is_controller,
            is_dedicated_controller: self.is_dedicated_controller,
            quorum_voters: self.quorum_voters.clone(),
            quorum_bootstrap: self.quorum_bootstrap.clone(),
            advertised_listeners: self.advertised_listeners.clone(),
            inter_broker_listener: self.inter_broker_listener.clone(),
            log_dirs: self.log_dirs.clone(),
            metrics_listener: self.metrics_listener.clone(),
            control_listener: self.control_listener.clone(),
            max_connections_by_address: plain(&layers, derived::CONNECTION_OVERRIDES)
                .and_then(|value| derived::connections_by_address(&value.to_string()).ok())
                .unwrap_or_default(),
        };
        BrokerConfig::assemble(layers, derived)
    }

    pub(super) fn effective(&self, name: &str) -> Option<Value> {
        plain(&self.layers, name)
    }
}
