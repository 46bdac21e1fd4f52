//! Collects the current value of every metric in the metrics table.

use super::group_lag::RemoteRanges;
use super::process::ProcessStats;
use super::{Admin, Readiness};
use millrace_api::net::ConnectionLimits;
use millrace_api::{Broker, SERVED};
use millrace_cluster::LocalQuorumStatus;
use millrace_cluster::reconcile::{HostedTopic, HostedTopics};
use millrace_common::memory_plan::{MemoryHolder, MemoryUsage};
use millrace_common::metrics::table::{self, Metric};
use millrace_common::metrics::{HistogramSnapshot, ListenerCounters, TopicTraffic};
use millrace_partition::Role;
use millrace_replica::LogDirStatus;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

/// A metric with all of its labeled series.
#[derive(Debug)]
pub struct MetricFamily {
    pub metric: &'static Metric,
    pub series: Vec<Series>,
}

#[derive(Debug)]
pub struct Series {
    /// Label values, in the order of the metric's label names.
    pub labels: Vec<String>,
    pub value: MetricValue,
}

#[derive(Debug)]
pub enum MetricValue {
    Integer(u64),
    Float(f64),
    Histogram(Box<HistogramSnapshot>),
}

impl MetricFamily {
    pub fn new(
        metric: &'static Metric,
        series: impl IntoIterator<Item = (Vec<String>, MetricValue)>,
    ) -> MetricFamily {
        let series = series
            .into_iter()
            .map(|(labels, value)| Series { labels, value });
        MetricFamily {
            metric,
            series: series.collect(),
        }
    }

    pub fn single(metric: &'static Metric, value: u64) -> MetricFamily {
        MetricFamily::new(metric, [(Vec::new(), MetricValue::Integer(value))])
    }

    /// Creates a family with one unlabeled series, or with none if the value is unavailable.
    pub fn optional(metric: &'static Metric, value: Option<MetricValue>) -> MetricFamily {
        MetricFamily::new(metric, value.map(|value| (Vec::new(), value)))
    }
}

/// Collects all metrics in table order. Most are absent while the broker is starting.
pub fn all(
    admin: &Admin,
    quorum: Option<&LocalQuorumStatus>,
    remote: &RemoteRanges,
) -> Vec<MetricFamily> {
    let is_ready = admin.readiness() == Readiness::Serving;
    let version = vec![env!("CARGO_PKG_VERSION").to_owned()];
    let mut families = vec![
        MetricFamily::new(&table::BUILD_INFO, [(version, MetricValue::Integer(1))]),
        MetricFamily::single(&table::READY, is_ready.into()),
    ];
    if let Some((broker, limits)) = admin.serving.get()
        && let Some(broker) = broker.upgrade()
    {
        requests(&mut families, admin);
        connections(&mut families, admin, limits);
        security(&mut families, &broker);
        memory(&mut families, &broker);
        super::pools::pools(&mut families, &broker);
        super::pools::work(&mut families, &broker);
        topics(&mut families, &broker);
        traffic(&mut families, &admin.metrics.topics.read());
        super::groups::groups(&mut families, &broker, remote);
        super::groups::streams_groups(&mut families, &broker);
        super::groups::share_groups(&mut families, &broker);
        super::share_delivery::share_delivery(&mut families, &broker);
        super::mirrors::mirrors(&mut families, &broker);
        super::transactions::transactions(&mut families, &broker);
        super::clients::clients(&mut families, &broker);
        directories(&mut families, &broker);
        super::cluster::cluster(&mut families, &broker, quorum);
        super::racks::racks(&mut families, &broker);
        super::remote_storage::remote_storage(&mut families, &broker);
    }
    process(&mut families, admin);
    families
}

fn requests(families: &mut Vec<MetricFamily>, admin: &Admin) {
    let requests = &admin.metrics.requests;
    let served: Vec<_> = SERVED
        .iter()
        .filter_map(|api| Some((api.name(), requests.read(*api)?)))
        .collect();
    let by_api = |metric, value: fn(&millrace_common::metrics::ApiSnapshot) -> MetricValue| {
        let series = served
            .iter()
            .map(|(api, served)| (vec![(*api).to_owned()], value(served)));
        MetricFamily::new(metric, series)
    };
    let errors = requests.errors().into_iter().map(|((api, error), count)| {
        (
            vec![api.name().to_owned(), error.to_owned()],
            MetricValue::Integer(count),
        )
    });
    families.extend([
        by_api(&table::REQUESTS, |served| {
            MetricValue::Integer(served.latency.count())
        }),
        MetricFamily::new(&table::REQUEST_ERRORS, errors),
        by_api(&table::REQUEST_DURATION, |served| {
            MetricValue::Histogram(Box::new(served.latency))
        }),
        MetricFamily::single(&table::REQUESTS_IN_FLIGHT, requests.in_flight()),
        by_api(&table::REQUEST_BYTES, |served| {
            MetricValue::Integer(served.request_bytes)
        }),
        by_api(&table::RESPONSE_BYTES, |served| {
            MetricValue::Integer(served.response_bytes)
        }),
    ]);
}

fn connections(families: &mut Vec<MetricFamily>, admin: &Admin, limits: &ConnectionLimits) {
    let listeners = admin.metrics.connections.all();
    let by_listener = |metric, count: fn(&ListenerCounters) -> &AtomicU64| {
        let series = listeners.iter().map(|(name, counters)| {
            let count = count(counters).load(Ordering::Relaxed);
            (vec![name.to_string()], MetricValue::Integer(count))
        });
        MetricFamily::new(metric, series)
    };
    families.extend([
        MetricFamily::single(&table::CONNECTIONS, limits.open.count() as u64),
        by_listener(&table::CONNECTIONS_ACCEPTED, |counters| &counters.accepted),
        by_listener(&table::CONNECTIONS_REJECTED, |counters| &counters.rejected),
        by_listener(&table::CONNECTIONS_ABORTED, |counters| &counters.aborted),
        by_listener(&table::CONNECTIONS_DELAYED, |counters| &counters.delayed),
        MetricFamily::single(
            &table::CONNECTIONS_AUTHENTICATING,
            limits.open.authenticating() as u64,
        ),
        by_listener(&table::CONNECTIONS_EXPIRED, |counters| &counters.expired),
        by_listener(&table::CONNECTIONS_REVOKED, |counters| &counters.revoked),
        by_listener(&table::LOGINS, |counters| &counters.logins),
        by_listener(&table::LOGINS_FAILED, |counters| &counters.failed_logins),
        by_listener(&table::AUTHORIZATION_DENIALS, |counters| &counters.denials),
    ]);
    let throttles = &admin.metrics.throttles;
    let times = throttles.durations().map(|(quota, times)| {
        let label = vec![quota.to_owned()];
        (label, MetricValue::Histogram(Box::new(times)))
    });
    families.extend([
        MetricFamily::single(&table::CONNECTIONS_MUTED, throttles.muted()),
        MetricFamily::new(&table::THROTTLE_DURATION, times),
    ]);
}

fn security(families: &mut Vec<MetricFamily>, broker: &Broker) {
    // A controller listener loads its certificates once for brokers and once for clients.
    let expiry: BTreeMap<_, _> = broker
        .certificates()
        .map(|it| (vec![it.listener()], MetricValue::Integer(it.valid_until())))
        .collect();

    let mut loaded = Vec::new();
    let mut next_updates = Vec::new();
    for certificates in broker.certificates() {
        let Some(status) = certificates.revocation_status() else {
            continue;
        };
        let sample = |value| (vec![certificates.listener()], MetricValue::Integer(value));
        loaded.push(sample(status.is_current.into()));
        next_updates.extend(status.next_update.map(sample));
    }

    families.extend([
        MetricFamily::new(&table::REVOCATION_LIST_LOADED, loaded),
        MetricFamily::new(&table::REVOCATION_LIST_NEXT_UPDATE, next_updates),
        MetricFamily::single(&table::ACLS, broker.metadata.acls().len() as u64),
        MetricFamily::new(&table::CERTIFICATE_EXPIRY, expiry),
    ]);
}

fn memory(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let directories = broker.replicas.engine().directories();
    let tail_cache = directories.iter().map(|dir| dir.tail_cache_bytes).sum();
    let block_cache = directories.iter().map(|dir| dir.block_cache_bytes).sum();
    let others = [
        (MemoryHolder::FetchSessions, broker.sessions.used_bytes()),
        (MemoryHolder::GroupOffsets, broker.groups.offset_bytes()),
        (MemoryHolder::GroupMembers, broker.groups.membership_bytes()),
        (MemoryHolder::Transactions, broker.transactions.bytes()),
        (MemoryHolder::TailCache, tail_cache),
        (MemoryHolder::BlockCache, block_cache),
    ];
    let mut usage = broker.memory.usage();
    usage.extend(others.map(|(holder, bytes)| broker.memory.plan.usage(holder, bytes)));
    let remote = broker.remote_storage.iter().flat_map(|it| it.memory());
    usage.extend(remote.map(|(holder, ledger)| MemoryUsage {
        holder,
        used_bytes: ledger.holdings().total(),
        limit_bytes: ledger.capacity(),
    }));
    let by_holder = |bytes: fn(&MemoryUsage) -> usize| {
        usage.iter().map(move |usage| {
            (
                vec![usage.holder.label().to_owned()],
                MetricValue::Integer(bytes(usage) as u64),
            )
        })
    };
    families.extend([
        MetricFamily::new(&table::MEMORY_USED, by_holder(|usage| usage.used_bytes)),
        MetricFamily::new(&table::MEMORY_LIMIT, by_holder(|usage| usage.limit_bytes)),
        MetricFamily::single(&table::FETCH_SESSIONS, broker.sessions.count() as u64),
    ]);
}

/// The number of local replicas in each state.
#[derive(Default)]
struct ReplicaCounts {
    leader: u64,
    follower: u64,
    leaderless: u64,
    offline: u64,
}

impl ReplicaCounts {
    fn add(&mut self, topic: &HostedTopic, broker: i32) {
        for (partition, handle) in topic.topic.partitions.iter().zip(&topic.partitions) {
            match handle {
                None if !partition.replicas.contains(&broker) => {}
                None => self.offline += 1,
                Some(handle) if handle.is_offline() => self.offline += 1,
                Some(handle) => match handle.positions().role {
                    Role::Leader => self.leader += 1,
                    Role::Follower { .. } => self.follower += 1,
                    Role::Leaderless => self.leaderless += 1,
                },
            }
        }
    }
}

fn topics(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let hosting: Arc<HostedTopics> = broker.replicas.hosted();
    let mut states = ReplicaCounts::default();
    let mut by_label: BTreeMap<&str, u64> = BTreeMap::new();
    for topic in hosting.topics.values() {
        states.add(topic, broker.id());
        let hosted = topic.partitions.iter().flatten().count() as u64;
        *by_label.entry(&topic.counters.label).or_default() += hosted;
    }
    let by_state = [
        ("leader", states.leader),
        ("follower", states.follower),
        ("leaderless", states.leaderless),
        ("offline", states.offline),
    ];
    let series =
        |(label, count): (&str, u64)| (vec![label.to_owned()], MetricValue::Integer(count));
    let image = broker.metadata.image();
    let kept_sizes = image
        .topics
        .kept()
        .filter_map(|(_, deletion)| deletion.size);
    let kept_bytes = kept_sizes.map(|size| size.bytes).sum();
    families.extend([
        MetricFamily::single(&table::TOPICS, image.topics.len() as u64),
        MetricFamily::single(&table::DELETED_TOPICS, image.topics.kept_count() as u64),
        MetricFamily::single(&table::DELETED_TOPIC_BYTES, kept_bytes),
        MetricFamily::new(&table::PARTITIONS, by_state.map(series)),
        MetricFamily::new(&table::TOPIC_PARTITIONS, by_label.into_iter().map(series)),
    ]);
}

fn traffic(families: &mut Vec<MetricFamily>, topics: &[TopicTraffic]) {
    let by_topic = |metric, count: fn(&TopicTraffic) -> u64| {
        let series = topics.iter().map(|topic| {
            (
                vec![topic.label.to_string()],
                MetricValue::Integer(count(topic)),
            )
        });
        MetricFamily::new(metric, series)
    };
    families.extend([
        by_topic(&table::TOPIC_PRODUCED_BYTES, |topic| topic.produced_bytes),
        by_topic(&table::TOPIC_PRODUCED_BATCHES, |topic| {
            topic.produced_batches
        }),
        by_topic(&table::TOPIC_PRODUCED_RECORDS, |topic| {
            topic.produced_records
        }),
        by_topic(&table::TOPIC_FETCHED_BYTES, |topic| topic.fetched_bytes),
    ]);
}

fn directories(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let engine = broker.replicas.engine();
    let open = engine.directories();
    let moves = engine.moves();
    let transfers = broker.replicas.cluster().snapshot_stats();
    let erase_delay = MetricValue::Float(broker.static_config.erase_delay_ms as f64 / 1000.0);

    let online = broker.static_config.log_dirs.iter().map(|path| {
        let path = path.display().to_string();
        let is_online = open
            .iter()
            .any(|directory| directory.path == path && !directory.has_failed);
        (vec![path], MetricValue::Integer(is_online.into()))
    });

    let each = |metric, value: fn(&LogDirStatus) -> Option<MetricValue>| {
        let series = open
            .iter()
            .filter_map(|directory| Some((vec![directory.path.clone()], value(directory)?)));
        MetricFamily::new(metric, series)
    };
    let stalled = millrace_cluster::StallReason::ALL
        .into_iter()
        .zip(transfers.stalled)
        .map(|(reason, count)| (vec![reason.label().to_owned()], MetricValue::Integer(count)));
    let incoming_moves = open.iter().map(|directory| {
        let incoming = moves.iter().filter(|pending| pending.to == directory.path);
        (
            vec![directory.path.clone()],
            MetricValue::Integer(incoming.count() as u64),
        )
    });

    families.extend([
        MetricFamily::new(&table::DIRECTORY_ONLINE, online),
        each(&table::DIRECTORY_FREE, |directory| {
            directory.free_bytes.map(MetricValue::Integer)
        }),
        each(&table::DIRECTORY_RESERVE, |directory| {
            Some(MetricValue::Integer(directory.reserve_bytes))
        }),
        each(&table::DIRECTORY_HAS_FREE_SPACE, |directory| {
            Some(MetricValue::Integer(directory.has_free_space.into()))
        }),
        each(&table::DIRECTORY_OLDEST_WRITE, |directory| {
            Some(MetricValue::Float(directory.write_duration.as_secs_f64()))
        }),
        each(&table::DIRECTORY_OLDEST_READ, |directory| {
            Some(MetricValue::Float(directory.read_duration.as_secs_f64()))
        }),
        each(&table::DIRECTORY_PAUSED_REPLICAS, |directory| {
            Some(MetricValue::Integer(directory.paused_replicas as u64))
        }),
        each(&table::SCRUB_BYTES, |directory| {
            Some(MetricValue::Integer(directory.stats.scrubbed_bytes))
        }),
        each(&table::SCRUB_PROGRESS, |directory| {
            Some(MetricValue::Float(directory.scrub.progress_ratio))
        }),
        each(&table::SCRUB_AGE, |directory| {
            let age = directory.scrub.age(millrace_process::clock::now_ms())?;
            Some(MetricValue::Integer(age.as_secs()))
        }),
        each(&table::DAMAGED_RUNS, |directory| {
            Some(MetricValue::Integer(directory.damaged_runs as u64))
        }),
        each(&table::DAMAGED_RUNS_FOUND, |directory| {
            Some(MetricValue::Integer(directory.stats.found_damaged_runs))
        }),
        each(&table::DAMAGED_RUNS_REPAIRED, |directory| {
            Some(MetricValue::Integer(directory.stats.repaired_runs))
        }),
        each(&table::LOG_SIZE, |directory| {
            Some(MetricValue::Integer(directory.log_bytes))
        }),
        each(&table::LOG_BUDGET, |directory| {
            Some(MetricValue::Integer(directory.log_budget_bytes))
        }),
        each(&table::LOG_REPLAY_BUDGET, |directory| {
            Some(MetricValue::Integer(directory.replay_budget_bytes))
        }),
        each(&table::LOG_BACKLOG, |directory| {
            Some(MetricValue::Integer(directory.log_backlog_bytes))
        }),
        each(&table::WRITTEN_TWICE, |directory| {
            directory.share_written_twice.map(MetricValue::Float)
        }),
        each(&table::COLUMN_FAMILY_SIZE, |directory| {
            directory.column_family_bytes.map(MetricValue::Integer)
        }),
        each(&table::TRASH_SIZE, |directory| {
            Some(MetricValue::Integer(directory.trash_bytes))
        }),
        each(&table::LOG_WRITTEN, |directory| {
            Some(MetricValue::Integer(directory.stats.log_bytes))
        }),
        each(&table::LOG_SYNC_DURATION, |directory| {
            Some(MetricValue::Histogram(Box::new(directory.stats.sync_times)))
        }),
        each(&table::LOG_STALL_DURATION, |directory| {
            Some(MetricValue::Histogram(Box::new(
                directory.stats.stall_times,
            )))
        }),
        each(&table::LOG_RELOCATED, |directory| {
            Some(MetricValue::Integer(directory.stats.relocated_bytes))
        }),
        each(&table::INDEXED_BYTES, |directory| {
            Some(MetricValue::Integer(directory.stats.indexed_bytes))
        }),
        each(&table::COPIED_OUT_BYTES, |directory| {
            Some(MetricValue::Integer(directory.stats.copied_out_bytes))
        }),
        each(&table::SEALED_BYTES, |directory| {
            Some(MetricValue::Integer(directory.stats.sealed_bytes))
        }),
        each(&table::SEALED_RUNS, |directory| {
            Some(MetricValue::Integer(directory.stats.sealed_runs))
        }),
        each(&table::OPEN_RUNS, |directory| {
            Some(MetricValue::Integer(directory.run_files.open as u64))
        }),
        each(&table::CLOSED_RUNS, |directory| {
            Some(MetricValue::Integer(directory.run_files.closed as u64))
        }),
        each(&table::COLUMN_FAMILY_WRITTEN, |directory| {
            Some(MetricValue::Integer(directory.stats.column_family_bytes))
        }),
        each(&table::EXPIRED_BYTES, |directory| {
            Some(MetricValue::Integer(directory.stats.expired_bytes))
        }),
        MetricFamily::new(&table::ERASURE_DELAY, [(Vec::new(), erase_delay)]),
        each(&table::ERASURE_PENDING_AGE, |directory| {
            Some(MetricValue::Float(
                directory.erasure_pending_age.as_secs_f64(),
            ))
        }),
        each(&table::ERASURE_EXEMPT_REPLICAS, |directory| {
            Some(MetricValue::Integer(
                directory.erasure_exempt_replicas as u64,
            ))
        }),
        each(&table::ERASURE_EXEMPT_FILES, |directory| {
            directory.salvage_files.map(MetricValue::Integer)
        }),
        MetricFamily::new(&table::MOVES, incoming_moves),
        MetricFamily::single(&table::MOVED_BYTES, engine.moved_bytes()),
        MetricFamily::single(&table::CATCH_UPS, transfers.in_progress),
        MetricFamily::new(&table::CATCH_UPS_STALLED, stalled),
        MetricFamily::single(&table::CATCH_UP_BACKPRESSURE, transfers.backpressure_events),
        MetricFamily::single(&table::CATCH_UP_SENT, transfers.sent_bytes),
        MetricFamily::single(&table::CATCH_UP_RECEIVED, transfers.received_bytes),
        MetricFamily::single(
            &table::REPLICAS_REBUILT,
            broker.replicas.cluster().isr().rebuilt_replicas(),
        ),
        MetricFamily::single(
            &table::INVARIANT_VIOLATIONS,
            engine.invariant_violations() as u64,
        ),
        MetricFamily::single(
            &table::STRAY_REPLICAS,
            broker.replicas.hosted().strays.len() as u64,
        ),
        each(&table::RAFT_QUEUE, |directory| {
            Some(MetricValue::Integer(directory.queued_events as u64))
        }),
        each(&table::RAFT_REJECTED, |directory| {
            Some(MetricValue::Integer(directory.rejected_events))
        }),
        each(&table::RAFT_AWAKE, |directory| {
            Some(MetricValue::Integer(directory.raft.awake_groups as u64))
        }),
        each(&table::RAFT_WAITING_ELECTIONS, |directory| {
            Some(MetricValue::Integer(
                directory.raft.waiting_elections as u64,
            ))
        }),
        each(&table::RAFT_ELECTIONS, |directory| {
            Some(MetricValue::Integer(directory.raft.started_elections))
        }),
        each(&table::RAFT_STEP_DOWNS, |directory| {
            Some(MetricValue::Integer(directory.raft.step_downs))
        }),
    ]);
}

fn process(families: &mut Vec<MetricFamily>, admin: &Admin) {
    let process = ProcessStats::read();
    let started = admin.started.duration_since(UNIX_EPOCH).unwrap_or_default();
    families.extend([
        MetricFamily::optional(
            &table::PROCESS_START,
            Some(MetricValue::Float(started.as_secs_f64())),
        ),
        MetricFamily::optional(
            &table::PROCESS_CPU,
            process.cpu_seconds.map(MetricValue::Float),
        ),
        MetricFamily::optional(
            &table::PROCESS_RESIDENT,
            process.resident_bytes.map(MetricValue::Integer),
        ),
        MetricFamily::optional(
            &table::PROCESS_OPEN_FDS,
            process.open_fds.map(MetricValue::Integer),
        ),
        MetricFamily::optional(
            &table::PROCESS_MAX_FDS,
            process.max_fds.map(MetricValue::Integer),
        ),
    ]);
}
