//! The table of all metrics: name, type, labels, help text, and the corresponding Kafka metric if
//! there is one.
//!
//! `docs/reference/metrics.md` is generated from this table. Released names must not change,
//! because dashboards and alerts depend on them.

use std::fmt::Write as _;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    Counter,
    Gauge,
    Histogram,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Metric {
    /// The name without the `_total` suffix of counter series.
    pub name: &'static str,
    pub kind: MetricKind,
    pub labels: &'static [&'static str],
    pub help: &'static str,
    /// The corresponding Kafka JMX metric, or empty.
    pub kafka: &'static str,
}

macro_rules! metrics {
    ($($id:ident: $kind:ident $name:literal [$($label:literal),*] $help:literal $(; $kafka:literal)?,)*) => {
        $(pub static $id: Metric = Metric {
            name: $name,
            kind: MetricKind::$kind,
            labels: &[$($label),*],
            help: $help,
            kafka: concat!($($kafka)?),
        };)*

        /// All metrics, in the order of the reference page.
        pub static ALL: &[&Metric] = &[$(&$id),*];
    };
}

metrics! {
    BUILD_INFO: Gauge "millrace_build_info" ["version"]
        "Always 1. The label is the running version.",
    READY: Gauge "millrace_ready" []
        "1 while the broker serves clients, and 0 during startup and shutdown (the same as \
         /readyz)."
        ; "kafka.server:type=KafkaServer,name=BrokerState",
    REQUESTS: Counter "millrace_requests" ["api"]
        "Requests handled, including those that have no response."
        ; "kafka.network:type=RequestMetrics,name=RequestsPerSec",
    REQUEST_ERRORS: Counter "millrace_request_errors" ["api", "error"]
        "Error codes in responses, counted once per failed partition or topic. CONNECTION_CLOSED \
         means that the connection was closed instead."
        ; "kafka.network:type=RequestMetrics,name=ErrorsPerSec",
    REQUEST_DURATION: Histogram "millrace_request_duration_seconds" ["api"]
        "Time from receiving a complete request to its response, excluding the time that a fetch \
         waits for new records."
        ; "kafka.network:type=RequestMetrics,name=TotalTimeMs",
    REQUESTS_IN_FLIGHT: Gauge "millrace_requests_in_flight" []
        "Requests awaiting a response, including fetches that are waiting for records."
        ; "kafka.network:type=RequestChannel,name=RequestQueueSize",
    REQUEST_BYTES: Counter "millrace_request_bytes" ["api"]
        "Request bytes received, excluding headers."
        ; "kafka.network:type=RequestMetrics,name=RequestBytes",
    RESPONSE_BYTES: Counter "millrace_response_bytes" ["api"]
        "Response bytes sent."
        ; "kafka.network:type=RequestMetrics,name=ResponseBytes",
    CONNECTIONS: Gauge "millrace_connections" []
        "Open client connections."
        ; "kafka.server:type=socket-server-metrics,name=connection-count",
    CONNECTIONS_ACCEPTED: Counter "millrace_connections_accepted" ["listener"]
        "Client connections accepted."
        ; "kafka.server:type=socket-server-metrics,name=connection-creation-total",
    CONNECTIONS_REJECTED: Counter "millrace_connections_rejected" ["listener"]
        "Client connections rejected by a connection limit (max.connections, \
         max.connections.per.ip).",
    CONNECTIONS_ABORTED: Counter "millrace_connections_aborted" ["listener"]
        "Client connections closed by the broker because the client sent invalid data or stopped \
         reading.",
    CONNECTIONS_DELAYED: Counter "millrace_connections_delayed" ["listener"]
        "Client connections that exceeded a rate limit. They are closed for the per-IP limit \
         (connection_creation_rate) and delayed for the broker-wide limit \
         (max.connection.creation.rate)."
        ; "kafka.server:type=socket-server-metrics,name=connection-accept-throttle-time and \
             ip-connection-accept-throttle-time",
    CONNECTIONS_AUTHENTICATING: Gauge "millrace_connections_authenticating" []
        "Client connections that have not completed their TLS and SASL handshakes yet.",
    CONNECTIONS_EXPIRED: Counter "millrace_connections_expired" ["listener"]
        "Client connections closed because they sent a request after their SASL session expired."
        ; "kafka.server:type=socket-server-metrics,name=expired-connections-killed-count",
    CONNECTIONS_REVOKED: Counter "millrace_connections_revoked" ["listener"]
        "Client connections closed because their SCRAM user was deleted, their certificate or \
         delegation token was revoked, or their CA was removed.",
    LOGINS: Counter "millrace_logins" ["listener"]
        "Successful authentications by certificate or SASL, including re-authentications."
        ; "kafka.server:type=socket-server-metrics,name=successful-authentication-total",
    LOGINS_FAILED: Counter "millrace_logins_failed" ["listener"]
        "TLS and SASL handshakes that failed or timed out."
        ; "kafka.server:type=socket-server-metrics,name=failed-authentication-total",
    AUTHORIZATION_DENIALS: Counter "millrace_authorization_denials" ["listener"]
        "Operations that the ACLs denied."
        ; "kafka.server:type=authorizer-metrics,name=authorization-denied-rate-per-minute",
    ACLS: Gauge "millrace_acls" []
        "ACLs in the cluster metadata."
        ; "kafka.server:type=authorizer-metrics,name=acls-total-count",
    CONNECTIONS_MUTED: Gauge "millrace_connections_muted" []
        "Connections that the broker has paused reading from because the client exceeded a quota.",
    THROTTLE_DURATION: Histogram "millrace_throttle_duration_seconds" ["quota"]
        "Throttle time imposed on clients, by quota: produce, fetch, request (time) or \
         controller_mutation."
        ; "kafka.server:type=Produce, Fetch, Request and ControllerMutation,name=throttle-time",
    MEMORY_USED: Gauge "millrace_memory_used_bytes" ["holder"]
        "Memory in use, by holder: request frames, responses, caches, group state and others.",
    MEMORY_LIMIT: Gauge "millrace_memory_limit_bytes" ["holder"]
        "Each holder's share of millrace.memory.bytes.",
    FETCH_SESSIONS: Gauge "millrace_fetch_sessions" []
        "Incremental fetch sessions."
        ; "kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions",
    POOL_HELD: Gauge "millrace_pool_held" ["pool", "principal"]
        "The amount of a shared pool that each of its five largest holders holds, in the pool's \
         unit.",
    POOL_ALLOWANCE: Gauge "millrace_pool_allowance" ["pool", "principal"]
        "The most that each of these holders may hold at present, unless it is an administrator.",
    POOL_USED: Gauge "millrace_pool_used" ["pool"]
        "The amount of a shared pool that all of its holders hold together.",
    POOL_CAPACITY: Gauge "millrace_pool_capacity" ["pool"]
        "The size of a shared pool: bytes for memory, and otherwise a count.",
    LIMIT_REFUSALS: Counter "millrace_limit_refusals" ["limit"]
        "Connections and requests that were refused because a limit was reached.",
    PRODUCER_STATES: Gauge "millrace_producer_states" []
        "Idempotent producers that this broker remembers, counted once for each of its replicas.",
    PRODUCER_STATES_EVICTED: Counter "millrace_producer_states_evicted" []
        "Idle producers that a replica forgot before they expired, to make room for others.",
    WORK_JOBS: Gauge "millrace_work_jobs" ["pool", "principal"]
        "Running and queued jobs in a work pool, for the five principals that have the most.",
    WORK_QUEUED: Gauge "millrace_work_queued_jobs" ["pool"]
        "Jobs that wait for a thread of a work pool.",
    WORK_SECONDS: Counter "millrace_work_seconds" ["pool"]
        "Time that the threads of a work pool have spent on jobs.",
    TOPICS: Gauge "millrace_topics" []
        "Topics in the cluster."
        ; "kafka.controller:type=KafkaController,name=GlobalTopicCount",
    DELETED_TOPICS: Gauge "millrace_deleted_topics" []
        "Deleted topics in the cluster that are kept, so that they can be undeleted.",
    DELETED_TOPIC_BYTES: Gauge "millrace_deleted_topic_bytes" []
        "The size of one copy of those deleted topics, as it was at their deletion.",
    PARTITIONS: Gauge "millrace_partitions" ["state"]
        "Replicas on this broker by state: leader, follower, leaderless or offline."
        ; "kafka.server:type=ReplicaManager,name=PartitionCount, LeaderCount and \
             OfflineReplicaCount",
    TOPIC_PARTITIONS: Gauge "millrace_topic_partitions" ["topic"]
        "Replicas on this broker by topic.",
    TOPIC_PRODUCED_BYTES: Counter "millrace_topic_produced_bytes" ["topic"]
        "Bytes of record batches appended by producers."
        ; "kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec",
    TOPIC_PRODUCED_BATCHES: Counter "millrace_topic_produced_batches" ["topic"]
        "Record batches appended by producers.",
    TOPIC_PRODUCED_RECORDS: Counter "millrace_topic_produced_records" ["topic"]
        "Records appended by producers."
        ; "kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec",
    TOPIC_FETCHED_BYTES: Counter "millrace_topic_fetched_bytes" ["topic"]
        "Bytes of record batches fetched by consumers."
        ; "kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec",
    GROUPS: Gauge "millrace_groups" ["state"]
        "Consumer groups coordinated by this broker, by state."
        ; "kafka.server:type=group-coordinator-metrics,name=group-count",
    GROUP_MEMBERS: Gauge "millrace_group_members" []
        "Members of the consumer groups that this broker coordinates.",
    GROUP_LAG: Gauge "millrace_group_lag_records" ["group", "topic"]
        "Consumer lag: records between a group's committed offsets and the end of the topic's \
         partitions. The group's coordinator reports it.",
    GROUP_LAG_UNKNOWN: Gauge "millrace_group_lag_unknown_offsets" ["group", "topic"]
        "Committed offsets that millrace_group_lag_records leaves out, because the coordinator has \
         no in-sync replica of the partition and cannot reach a leader.",
    GROUP_LAG_SECONDS: Gauge "millrace_group_lag_seconds" ["group", "topic"]
        "The age of the oldest record that a group of any type has not finished, by the record's \
         timestamp. The coordinator estimates it every ten seconds. It is absent while unknown.",
    GROUP_LAG_SECONDS_UNKNOWN: Gauge "millrace_group_lag_seconds_unknown_partitions" ["group", "topic"]
        "Partitions that millrace_group_lag_seconds leaves out: the next record has no timestamp \
         or one in the future, the group has no offset there, the leader does not answer, or the \
         estimate is still to be made.",
    GROUP_RETENTION_USED: Gauge "millrace_group_retention_used_ratio" ["group", "topic"]
        "The largest fraction of retention.ms or retention.bytes that a group's unread records \
         take in a partition. From 1 on, retention may delete records that the group has not read.",
    GROUP_REBALANCES: Counter "millrace_group_rebalances" ["group"]
        "Rebalances of a group of any type since this broker became its coordinator.",
    STREAMS_GROUPS: Gauge "millrace_streams_groups" ["state"]
        "Streams groups coordinated by this broker, by state. Their lag counts as consumer lag."
        ; "kafka.server:type=group-coordinator-metrics,name=streams-group-count",
    STREAMS_GROUP_MEMBERS: Gauge "millrace_streams_group_members" []
        "Members of the streams groups that this broker coordinates.",
    SHARE_GROUPS: Gauge "millrace_share_groups" ["state"]
        "Share groups coordinated by this broker, by state."
        ; "kafka.server:type=group-coordinator-metrics,name=share-group-count",
    SHARE_GROUP_MEMBERS: Gauge "millrace_share_group_members" []
        "Members of the share groups that this broker coordinates.",
    SHARE_GROUP_LAG: Gauge "millrace_share_group_lag_records" ["group", "topic"]
        "Records that a share group has not finished. The group's coordinator asks the partitions' \
         leaders every five seconds.",
    SHARE_GROUP_LAG_UNKNOWN: Gauge "millrace_share_group_lag_unknown_partitions" ["group", "topic"]
        "Partitions that millrace_share_group_lag_records leaves out, because their leader does \
         not answer, has yet to create, reset or delete the group's state, or has had no worker.",
    SHARE_SESSIONS: Gauge "millrace_share_sessions" []
        "Open sessions of share consumers."
        ; "kafka.server:type=ShareSessionCache,name=ShareSessionsCount",
    SHARE_RECORDS: Counter "millrace_share_records" ["event"]
        "Records of share groups that were delivered, redelivered (a part of delivered), accepted, \
         released, rejected, renewed, expired (their lock ran out), exhausted (they reached the \
         delivery limit) or dead_lettered."
        ; "kafka.server:type=ShareGroupMetrics,name=RecordAcknowledgementsPerSec",
    SHARE_LOCKED: Gauge "millrace_share_locked_records" []
        "Records that share consumers have acquired and not yet acknowledged.",
    SHARE_KEY_BLOCKED: Gauge "millrace_share_key_blocked_records" []
        "Records of share groups with millrace.share.ordering=key that wait for an earlier record \
         with their key. It counts only those within share.partition.max.record.locks.",
    SHARE_DELETED: Counter "millrace_share_deleted_records" []
        "Offsets that retention or DeleteRecords removed before a share group had finished them.",
    SHARE_BLOCKED_DEAD_LETTERS: Gauge "millrace_share_blocked_dead_letters" []
        "Records that wait because their share group's dead-letter topic cannot be written.",
    MIRROR_PARTITIONS: Gauge "millrace_mirror_partitions" ["state"]
        "Mirror partitions that this broker leads, by state: pending, following or stopped.",
    MIRROR_LAG: Gauge "millrace_mirror_lag_offsets" []
        "Offsets that the following mirrors have yet to copy, as of their copiers' last reports.",
    MIRROR_BEHIND: Gauge "millrace_mirror_behind_seconds" []
        "The longest time since a following mirror had all of its source's records. It also grows \
         while no copier runs.",
    MIRROR_LOST: Gauge "millrace_mirror_lost_offsets" []
        "Offsets that the sources of this broker's mirrors deleted before they were copied.",
    TRANSACTIONS: Gauge "millrace_transactions" ["state"]
        "Transactional IDs coordinated by this broker, by the state of their latest transaction. \
         Open transactions have the state Ongoing.",
    OLDEST_TRANSACTION_AGE: Gauge "millrace_oldest_transaction_age_seconds" []
        "The age of the oldest unfinished transaction that this broker coordinates, or 0.",
    LAST_STABLE_OFFSET_LAG: Gauge "millrace_last_stable_offset_lag_records" []
        "The most records that an open transaction hides from read_committed consumers in any \
         partition that this broker leads."
        ; "kafka.cluster:type=Partition,name=LastStableOffsetLag",
    CLIENT_INSTANCES: Gauge "millrace_client_instances" []
        "Active clients that have requested their telemetry subscriptions (KIP-714)."
        ; "kafka.server:type=client-metrics,name=ClientMetricsInstanceCount",
    CLIENT_GAUGES: Gauge "millrace_client_gauge" ["metric", "client_id", "client_instance_id", "attributes"]
        "The latest gauge values pushed by clients, labeled with the client's metric name. Limited \
         to 1000 series per client and 10000 in total, including counters.",
    CLIENT_COUNTERS: Counter "millrace_client_counter" ["metric", "client_id", "client_instance_id", "attributes"]
        "Counters pushed by clients, with deltas accumulated since the client first pushed to this \
         broker.",
    CLIENT_SERIES_DROPPED: Counter "millrace_client_values_dropped" []
        "Values pushed by clients that were dropped because of the series limits, or because their \
         name or attributes were too long."
        ; "kafka.server:type=client-metrics,name=ClientMetricsPluginErrorCount",
    DIRECTORY_ONLINE: Gauge "millrace_directory_online" ["directory"]
        "1 while the log directory is online, and 0 if it could not be opened or a write to it \
         failed."
        ; "kafka.log:type=LogManager,name=OfflineLogDirectoryCount",
    DIRECTORY_FREE: Gauge "millrace_directory_free_bytes" ["directory"]
        "Free space on the log directory's disk. Below millrace.min.free.bytes, new records are \
         rejected.",
    DIRECTORY_RESERVE: Gauge "millrace_directory_reserve_bytes" ["directory"]
        "Space that the log directory holds in reserve for starting and deleting on a full disk. \
         It falls while the reserve is in use.",
    DIRECTORY_HAS_FREE_SPACE: Gauge "millrace_directory_has_free_space" ["directory"]
        "0 while new records are rejected because the disk is nearly full, and 1 otherwise.",
    DIRECTORY_OLDEST_WRITE: Gauge "millrace_directory_oldest_write_seconds" ["directory"]
        "How long the oldest write to the shared log has been in progress, or 0.",
    DIRECTORY_OLDEST_READ: Gauge "millrace_directory_oldest_read_seconds" ["directory"]
        "How long the oldest read of records has been in progress, without its wait for earlier \
         reads, or 0.",
    DIRECTORY_PAUSED_REPLICAS: Gauge "millrace_directory_paused_replicas" ["directory"]
        "Followers that take no records until the disk has room for all that they lack.",
    SCRUB_BYTES: Counter "millrace_scrub_bytes" ["directory"]
        "Bytes of sealed records that the scrub has read and verified.",
    SCRUB_PROGRESS: Gauge "millrace_scrub_progress_ratio" ["directory"]
        "The part of the scrub's current pass that is done. It is 1 between two passes.",
    SCRUB_AGE: Gauge "millrace_scrub_age_seconds" ["directory"]
        "Time since the scrub last completed a pass, or since its first pass began (see \
         millrace.scrub.interval.ms).",
    DAMAGED_RUNS: Gauge "millrace_damaged_runs" ["directory"]
        "Sealed runs that have an unreadable part, and have not been repaired yet.",
    DAMAGED_RUNS_FOUND: Counter "millrace_damaged_runs_found" ["directory"]
        "Sealed runs in which a read, the scrub or the start has found damage.",
    DAMAGED_RUNS_REPAIRED: Counter "millrace_damaged_runs_repaired" ["directory"]
        "Damaged runs that were replaced, with records from other replicas or after a discard.",
    LOG_SIZE: Gauge "millrace_log_size_bytes" ["directory"]
        "Bytes in use in the shared log (see millrace.log.budget.bytes).",
    LOG_BUDGET: Gauge "millrace_log_budget_bytes" ["directory"]
        "The size to which the shared log may grow now. By default it follows the free space \
         and the size of the indexed runs.",
    LOG_REPLAY_BUDGET: Gauge "millrace_log_replay_budget_bytes" ["directory"]
        "The size of the log's newest part, from which followers catch up without a snapshot \
         transfer, and which a restart replays (see millrace.log.replay.bytes).",
    LOG_BACKLOG: Gauge "millrace_log_backlog_bytes" ["directory"]
        "Bytes by which writes are further ahead of sealing than they may be. While it is above \
         0, the busiest producers are slowed down.",
    WRITTEN_TWICE: Gauge "millrace_written_twice_ratio" ["directory"]
        "The share of recent writes that sealing has written to the disk a second time. It covers \
         ten minutes, or up to two hours at a low rate, and is absent if those writes all fit in \
         the replayed log.",
    COLUMN_FAMILY_SIZE: Gauge "millrace_column_family_size_bytes" ["directory"]
        "Size of the RocksDB column family files."
        ; "kafka.log:type=Log,name=Size",
    TRASH_SIZE: Gauge "millrace_trash_size_bytes" ["directory"]
        "Bytes of deleted records whose disk space is being released gradually.",
    LOG_WRITTEN: Counter "millrace_log_written_bytes" ["directory"]
        "Bytes written to the shared log.",
    LOG_SYNC_DURATION: Histogram "millrace_log_sync_duration_seconds" ["directory"]
        "Duration of shared log syncs. Each sync makes one group of appends durable."
        ; "kafka.log:type=LogFlushStats,name=LogFlushRateAndTimeMs",
    LOG_STALL_DURATION: Histogram "millrace_log_stall_duration_seconds" ["directory"]
        "Time that writes waited for older records to be moved out of the shared log. Stalls mean \
         that more data arrives than the disk can sustain, although producers are slowed down.",
    LOG_RELOCATED: Counter "millrace_log_relocated_bytes" ["directory"]
        "Bytes copied to the head of the shared log because they cannot be sealed. If this \
         increases, a partition has no quorum or a replica is offline.",
    INDEXED_BYTES: Counter "millrace_indexed_bytes" ["directory"]
        "Bytes of records left in the shared log as indexed runs. Those that do not expire there \
         are sealed later.",
    COPIED_OUT_BYTES: Counter "millrace_copied_out_bytes" ["directory"]
        "Bytes of indexed runs that did not expire in time, and were read back to be sealed. A \
         raised retention or an outage of the bucket causes this.",
    SEALED_BYTES: Counter "millrace_sealed_bytes" ["directory"]
        "Bytes of records sealed, that is, moved from the shared log into the files of runs.",
    SEALED_RUNS: Counter "millrace_sealed_runs" ["directory"]
        "Appends to sealed runs. Sealing makes one for each active partition in each round, and \
         each costs about two disk operations.",
    OPEN_RUNS: Gauge "millrace_open_runs" ["directory"]
        "Files of sealed runs that can still grow, usually one for each partition.",
    CLOSED_RUNS: Gauge "millrace_closed_runs" ["directory"]
        "Files of sealed runs that are complete and in a column family. Memory and the time of a \
         restart grow with this number.",
    COLUMN_FAMILY_WRITTEN: Counter "millrace_column_family_written_bytes" ["directory"]
        "Bytes written to column families by sealing, compaction and replica copies, with indexes.",
    EXPIRED_BYTES: Counter "millrace_expired_bytes" ["directory"]
        "Bytes of records deleted from column families by retention.",
    ERASURE_DELAY: Gauge "millrace_erasure_delay_seconds" []
        "The longest time that a removed record may stay in a file: millrace.erase.delay.ms.",
    ERASURE_PENDING_AGE: Gauge "millrace_erasure_pending_age_seconds" ["directory"]
        "Time since the oldest removal of records that may still be in a file, or 0 if no erasure \
         is due. Expired records that wait for the rest of their run count from the end of that \
         wait. Above millrace.erase.delay.ms, erasure is failing or too slow.",
    ERASURE_EXEMPT_REPLICAS: Gauge "millrace_erasure_exempt_replicas" ["directory"]
        "Replicas that are stored but not running, such as strays and corrupt replicas. Their \
         records are not erased.",
    ERASURE_EXEMPT_FILES: Gauge "millrace_erasure_exempt_salvage_files" ["directory"]
        "Files with records salvaged from corrupt replicas. These records are not erased.",
    MOVES: Gauge "millrace_replica_moves" ["directory"]
        "Replicas being moved into this log directory from another one on the same broker.",
    MOVED_BYTES: Counter "millrace_replica_moved_bytes" []
        "Bytes of records copied between this broker's log directories.",
    CATCH_UPS: Gauge "millrace_catch_ups" []
        "Snapshot transfers in progress from this broker, to replicas that are too far behind to \
         catch up from the raft log.",
    CATCH_UPS_STALLED: Gauge "millrace_catch_ups_stalled" ["reason"]
        "Followers of this broker's partitions that repeated snapshot transfers bring no closer. \
         The reason is failing, retention, throttled or too_slow.",
    CATCH_UP_BACKPRESSURE: Counter "millrace_catch_up_backpressure_events" []
        "Times that this broker set or renewed a limit on a partition's producers, so that a \
         follower can catch up.",
    CATCH_UP_SENT: Counter "millrace_catch_up_sent_bytes" []
        "Bytes of records sent to other brokers in snapshot transfers.",
    CATCH_UP_RECEIVED: Counter "millrace_catch_up_received_bytes" []
        "Bytes of records received from other brokers in snapshot transfers.",
    REPLICAS_REBUILT: Counter "millrace_replicas_rebuilt" []
        "Corrupt replicas on this broker that were abandoned and rebuilt from the other replicas. \
         If this increases, check the disk.",
    INVARIANT_VIOLATIONS: Gauge "millrace_invariant_violations" []
        "Replicas on this broker that are offline because they violated an invariant. \
         They keep their data, and are not rebuilt.",
    STRAY_REPLICAS: Gauge "millrace_stray_replicas" []
        "Replicas that this broker keeps but does not run, because the metadata does not account \
         for them. Adopt or delete them with millrace strays.",
    RAFT_QUEUE: Gauge "millrace_raft_queued_events" ["directory"]
        "Events queued for the raft worker threads. When a queue is full, produce requests are \
         rejected as overloaded.",
    RAFT_REJECTED: Counter "millrace_raft_rejected_events" ["directory"]
        "Writes and raft messages that a worker dropped because its queue was full.",
    RAFT_AWAKE: Gauge "millrace_raft_awake_groups" ["directory"]
        "Replicas that are not quiesced. Only these use CPU while no requests arrive.",
    RAFT_WAITING_ELECTIONS: Gauge "millrace_raft_waiting_elections" ["directory"]
        "Elections and leader transfers that are waiting for others to end.",
    RAFT_ELECTIONS: Counter "millrace_raft_started_elections" ["directory"]
        "Elections and leader transfers that replicas on this broker have started.",
    RAFT_STEP_DOWNS: Counter "millrace_raft_step_downs" ["directory"]
        "Leaders on this broker that stepped down because a majority did not respond.",
    BROKERS: Gauge "millrace_brokers" ["state"]
        "Brokers in the cluster as seen by this broker, including itself, by state: up or down."
        ; "kafka.controller:type=KafkaController,name=ActiveBrokerCount and FencedBrokerCount",
    UNDER_REPLICATED: Gauge "millrace_under_replicated_partitions" []
        "Partitions led by this broker that have replicas out of sync. Sum over all brokers for \
         the cluster total."
        ; "kafka.server:type=ReplicaManager,name=UnderReplicatedPartitions",
    UNDER_MIN_ISR: Gauge "millrace_under_min_isr_partitions" []
        "Partitions led by this broker that have fewer in-sync replicas than min.insync.replicas, \
         and so reject acks=all writes."
        ; "kafka.server:type=ReplicaManager,name=UnderMinIsrPartitionCount",
    OFFLINE_PARTITIONS: Gauge "millrace_offline_partitions" []
        "Partitions in the whole cluster for which this broker knows no live leader. Every broker \
         counts all partitions, so aggregate with max, not sum."
        ; "kafka.controller:type=KafkaController,name=OfflinePartitionsCount",
    BROKER_SYMPTOM: Gauge "millrace_broker_symptom" ["symptom"]
        "1 while this broker has the symptom, or is still demoted for it: slow_syncs, starved, \
         repeated_stalls, hung_writes, hung_reads, stale_metadata, slow_links or wrong_clock.",
    BROKER_DEMOTED: Gauge "millrace_broker_demoted" ["by"]
        "1 while this broker leads only where no other replica can, by who has demoted it: \
         administrator or itself.",
    SELF_DEMOTIONS: Counter "millrace_self_demotions" []
        "Times that this broker has demoted itself for being much slower than the others.",
    STALE_CONNECTIONS_CLOSED: Counter "millrace_stale_connections_closed" []
        "Client connections that this broker has closed because its metadata was stale.",
    CLOCK_OFFSET: Gauge "millrace_clock_offset_seconds" []
        "How far this broker's clock is ahead of the time on which most nodes agree. Absent while \
         that time is unknown, and on a single node.",
    IMBALANCED: Gauge "millrace_preferred_replica_imbalance_partitions" []
        "Partitions led by this broker whose preferred leader is another broker that is up and not \
         demoted. Sum over all brokers for the cluster total."
        ; "kafka.controller:type=KafkaController,name=PreferredReplicaImbalanceCount",
    LEADER_SKEW: Gauge "millrace_leader_skew_ratio" []
        "Partitions led by this broker, divided by the number it would lead if leadership were \
         spread evenly over each partition's replicas. 1 is balanced. Absent if the broker has no \
         replicas.",
    LEADER_ELECTIONS: Counter "millrace_leader_elections" []
        "Times that a replica on this broker became its partition's leader."
        ; "kafka.controller:type=ControllerStats,name=LeaderElectionRateAndTimeMs",
    UNCLEAN_LEADER_ELECTIONS: Counter "millrace_unclean_leader_elections" []
        "Unclean elections that an administrator ran through this broker. Each may have lost \
         records."
        ; "kafka.controller:type=ControllerStats,name=UncleanLeaderElectionsPerSec",
    METADATA_LEADER: Gauge "millrace_metadata_leader" []
        "1 on the active controller and 0 on other brokers. The sum over all brokers should be 1."
        ; "kafka.controller:type=KafkaController,name=ActiveControllerCount",
    METADATA_TERM: Gauge "millrace_metadata_term" []
        "Current raft term of the metadata quorum. Each election starts a new term."
        ; "kafka.server:type=raft-metrics,name=current-epoch",
    METADATA_COMMITTED: Gauge "millrace_metadata_committed_index" []
        "Commit index of the metadata log on this broker. If it stays behind the other brokers, \
         this broker is not receiving updates."
        ; "kafka.server:type=raft-metrics,name=high-watermark",
    METADATA_APPLIED: Gauge "millrace_metadata_applied_index" []
        "Index of the last metadata log entry applied on this broker."
        ; "kafka.server:type=broker-metadata-metrics,name=last-applied-record-offset",
    METADATA_IMAGE_BYTES: Gauge "millrace_metadata_image_bytes" []
        "Estimated memory for topics, configs and quotas. At `millrace.metadata.max.bytes`, changes \
         that grow them are rejected.",
    METADATA_VOTERS: Gauge "millrace_metadata_voters" ["state"]
        "Voters in the metadata quorum as seen by this broker, by state: up or down. With a \
         majority down, the metadata cannot be changed."
        ; "kafka.server:type=raft-metrics,name=number-of-voters",
    BOOTSTRAP_SERVERS: Gauge "millrace_bootstrap_servers" ["state"]
        "Other brokers' addresses in `controller.quorum.bootstrap.servers`, by whether the last \
         probe found a broker of this cluster there. They are probed at startup and while no other \
         broker is up.",
    REASSIGNMENTS: Gauge "millrace_reassignments" []
        "Partitions in the cluster that are being reassigned.",
    BALANCER_MOVES: Counter "millrace_balancer_moves" []
        "Moves of replicas or preferred leaders that this node started as the active controller.",
    BALANCER_QUEUED: Gauge "millrace_balancer_queued_moves" []
        "Planned moves that have not started yet. 0 unless this node is the active controller.",
    BLOCKED_REASSIGNMENTS: Gauge "millrace_balancer_blocked_reassignments" []
        "Reassignments, including manual ones, that wait for a leader or for a broker that is \
         down or unhealthy. 0 unless this node is the active controller.",
    BALANCER_BLOCKED: Gauge "millrace_balancer_blocked_replicas" []
        "Replicas on draining or dead brokers that cannot be moved. 0 unless this node is the \
         active controller.",
    PEER_UP: Gauge "millrace_peer_up" ["broker"]
        "1 while this broker is connected to the other broker in both directions.",
    PEER_SENT_BYTES: Counter "millrace_peer_sent_bytes" ["broker"]
        "Bytes sent to another broker.",
    PEER_SENT_FRAMES: Counter "millrace_peer_sent_frames" ["broker"]
        "Frames sent to another broker.",
    PEER_RECEIVED_BYTES: Counter "millrace_peer_received_bytes" ["broker"]
        "Bytes received from another broker.",
    PEER_RECEIVED_FRAMES: Counter "millrace_peer_received_frames" ["broker"]
        "Frames received from another broker.",
    PEER_QUEUED: Gauge "millrace_peer_queued_bytes" ["broker", "lane"]
        "Bytes queued for another broker, by lane: urgent, or bulk (mostly records).",
    PEER_DROPPED: Counter "millrace_peer_dropped_messages" ["broker"]
        "Raft messages to another broker that were dropped because it was unreachable or its queue \
         was full. Raft retransmits them.",
    PEER_ROUND_TRIP: Gauge "millrace_peer_round_trip_seconds" ["broker"]
        "Round-trip time of the latest keepalive to another broker. Absent while that broker is \
         down.",
    RACK_SENT_BYTES: Counter "millrace_rack_sent_bytes" ["traffic", "destination"]
        "Bytes sent to other brokers (replication) and to consumers (fetch), by destination: \
         same_rack, other_rack, or unknown if either side has no rack. A broker without \
         broker.rack reports only unknown.",
    CERTIFICATE_EXPIRY: Gauge "millrace_certificate_expiry_timestamp_seconds" ["listener"]
        "Earliest expiry time in a listener's certificate chain, in seconds since the Unix epoch. \
         Absent without TLS.",
    REVOCATION_LIST_LOADED: Gauge "millrace_revocation_list_loaded" ["listener"]
        "1 if a listener's file of certificate revocation lists is in force, and 0 while that file \
         is unusable and the previous lists apply. Absent without such a file.",
    REVOCATION_LIST_NEXT_UPDATE: Gauge "millrace_revocation_list_next_update_timestamp_seconds" ["listener"]
        "When the first of a listener's certificate revocation lists becomes outdated, in seconds \
         since the Unix epoch. Absent without such a list.",
    REMOTE_UP: Gauge "millrace_remote_storage_up" []
        "1 if the last check could write, read, list and delete in the bucket for tiered storage, \
         and 0 otherwise. This and the following metrics exist only with tiered storage.",
    REMOTE_UPLOADED_BYTES: Counter "millrace_remote_uploaded_bytes" []
        "Record bytes uploaded to the bucket."
        ; "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyBytesPerSec",
    REMOTE_UPLOADED_OBJECTS: Counter "millrace_remote_uploaded_objects" []
        "Objects with records or committed offsets that were uploaded to the bucket."
        ; "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyRequestsPerSec",
    REMOTE_DOWNLOADED_BYTES: Counter "millrace_remote_downloaded_bytes" []
        "Record bytes downloaded from the bucket for clients."
        ; "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchBytesPerSec",
    REMOTE_UNREAD_BLOCKS: Counter "millrace_remote_unread_blocks" []
        "Downloaded blocks that left the cache before a consumer had read them to the end. A \
         steady rate means that slow consumers need more memory, and repeat downloads.",
    REMOTE_DELETED_OBJECTS: Counter "millrace_remote_deleted_objects" []
        "Objects deleted because they had expired, were never committed, or belonged to a \
         deleted topic."
        ; "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteRequestsPerSec",
    REMOTE_ERRORS: Counter "millrace_remote_errors" ["operation", "reason"]
        "Operations on the bucket that failed after their retries. The reason is missing, \
         corrupt, denied or unavailable."
        ; "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchErrorsPerSec",
    REMOTE_UPLOAD_LAG: Gauge "millrace_remote_upload_lag_bytes" []
        "Committed bytes that are not in the bucket yet, in the tiered partitions that this \
         broker leads. Each partition normally collects up to 64 MiB."
        ; "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagBytes",
    REMOTE_UPLOAD_DELAY: Gauge "millrace_remote_upload_delay_seconds" []
        "How long the most delayed partition has been due for an upload without catching up. An \
         open transaction also delays uploads.",
    REMOTE_STORED_BYTES: Gauge "millrace_remote_stored_bytes" []
        "Record bytes in the bucket, of the partitions that this broker leads."
        ; "kafka.server:type=BrokerTopicMetrics,name=RemoteLogSizeBytes",
    REMOTE_RESTORING: Gauge "millrace_remote_restoring_partitions" []
        "Partitions that this broker leads and is still restoring from the bucket.",
    REMOTE_DIVERGED: Gauge "millrace_remote_diverged_offsets" []
        "Offsets that a recovery or an unclean election left behind in the bucket, in the \
         partitions that this broker leads. The broker's log says how to restore them.",
    RESTORE_POINT_AGE: Gauge "millrace_restore_point_age_seconds" []
        "The age of the newest complete restore point, or the time for which there has been none. \
         Only the active controller has this series.",
    RESTORE_POINT_MAX_AGE: Gauge "millrace_restore_point_max_age_seconds" []
        "The age at which the newest complete restore point is overdue: three times \
         millrace.remote.storage.backup.interval.ms, and a minute.",
    RESTORE_POINT_PAUSE: Gauge "millrace_restore_point_commit_pause_seconds" []
        "How long the last attempt to take a restore point asked the coordinators to pause the \
         commits of transactions. They resume by themselves after a second.",
    RESTORE_POINTS_ABANDONED: Counter "millrace_restore_points_abandoned" []
        "Attempts of this node to take a restore point that have written none, for example because \
         a leader changed.",
    PROCESS_START: Gauge "process_start_time_seconds" []
        "When the process started, in seconds since the Unix epoch.",
    PROCESS_CPU: Counter "process_cpu_seconds" []
        "CPU time used by the process, in user and kernel mode.",
    PROCESS_RESIDENT: Gauge "process_resident_memory_bytes" []
        "Resident memory of the process.",
    PROCESS_OPEN_FDS: Gauge "process_open_fds" []
        "File descriptors that the process has open.",
    PROCESS_MAX_FDS: Gauge "process_max_fds" []
        "The process's limit on open file descriptors.",
}

impl Metric {
    /// Returns the name to use in a query. Histograms add `_bucket`, `_count` or `_sum` to it.
    pub fn series(&self) -> String {
        match self.kind {
            MetricKind::Counter => format!("{}_total", self.name),
            MetricKind::Gauge | MetricKind::Histogram => self.name.to_owned(),
        }
    }
}

/// Renders the metrics reference page.
pub fn page() -> String {
    let mut page = String::from(
        "# Metrics\n\n<!-- Generated from the metrics table by `make generate`. -->\n\n`/metrics` \
         exposes these metrics in the OpenMetrics format, which Prometheus reads. See \
         [Observability](../operations/observability.md) for how to scrape it.\n\nAt most \
         `millrace.metrics.max.topics` topics get their own label, and the rest are aggregated \
         under `topic=\"_other\"`. Likewise, at most `millrace.metrics.max.group.topics` group and \
         topic pairs get their own lag series, and the rest are summed under `group=\"_other\"`. A \
         topic's counters are removed when it is deleted. Histograms have `_bucket`, `_sum` and \
         `_count` series. The last column names the closest Kafka metric, if there is one. Kafka \
         often reports rates where Millrace has counters, so apply `rate()` to them.\n\n| Name | \
         Type | Labels | Meaning | In Kafka |\n|---|---|---|---|---|\n",
    );
    for metric in ALL {
        let labels: Vec<String> = metric
            .labels
            .iter()
            .map(|label| format!("`{label}`"))
            .collect();
        let kafka = match metric.kafka {
            "" => String::new(),
            name => format!("`{name}`"),
        };
        let kind = format!("{:?}", metric.kind).to_lowercase();
        let series = metric.series();
        let labels = labels.join(", ");
        let help = metric.help;
        // Writing to a `String` cannot fail.
        let _ = writeln!(
            page,
            "| `{series}` | {kind} | {labels} | {help} | {kafka} |"
        );
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_follow_the_conventions() {
        let mut names = BTreeSet::new();
        for metric in ALL {
            assert!(
                names.insert(metric.name),
                "{} is declared twice",
                metric.name
            );
            let is_ours =
                metric.name.starts_with("millrace_") || metric.name.starts_with("process_");
            assert!(is_ours, "{}", metric.name);
            let is_plain = |c: char| c.is_ascii_lowercase() || c == '_';
            assert!(metric.name.chars().all(is_plain), "{}", metric.name);
            assert!(
                !metric.name.ends_with("_total"),
                "{}: the _total suffix is added automatically",
                metric.name
            );
            assert!(metric.help.ends_with('.'), "{}", metric.name);
            assert!(
                !metric.help.contains(['|', '\n', '\\']),
                "the help text of {} would break the Markdown table",
                metric.name
            );
            if metric.kind == MetricKind::Histogram {
                assert!(metric.name.ends_with("_seconds"), "{}", metric.name);
            }
        }
    }

    #[test]
    fn generated_reference_is_up_to_date() {
        expect_test::expect_file!["../../../../docs/reference/metrics.md"].assert_eq(&page());
    }
}
