//! The brokers: their settings, their volumes and their processes.

use crate::bucket;
use crate::os::{self, Host, ProcessId};
use crate::plan::{BrokerId, EngineLimits, Plan};
use crate::volume::{MountedVolumes, StoredRun, Volume};
use crate::workload::pipeline;
use jiff::Timestamp;
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_replica::EngineOptions;
use millrace_server::identity;
use millrace_server::server::{Server, StartOptions};
use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

pub const CLIENT_PORT: u16 = 9092;
pub const MIN_FREE_BYTES: u64 = 32 << 20;
const PEER_PORT: u16 = 9093;
const CLUSTER_ID: &str = "c2ltdWxhdGVkLWJyb2tlcg";

/// The brokers of a cluster that is restored from the bucket, and the ID of that cluster.
pub const RESTORED_BROKERS: RangeInclusive<BrokerId> = 101..=103;
const RESTORED_CLUSTER_ID: &str = "cmVzdG9yZWQtY2x1c3Rlcg";

const BACKUP_INTERVAL_MS: u64 = 3_000;

/// The real directory for the identity files. Its path has the same length in every run.
const ROOT: &str = "/proc/self/cwd";

/// How often a broker that has exited by itself is started again, as by a kubelet.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);

/// A shutdown that takes longer than Kubernetes' default grace period fails the run.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(30);

/// The settings that all runs share. They shorten the intervals that would outlast a run.
const COMMON_SETTINGS: &[&str] = &[
    "controller.listener.names=CONTROLLER",
    "millrace.metrics.listener=",
    "millrace.control.listener=",
    "millrace.memory.bytes=536870912",
    // Otherwise the default depends on the machine's limit on open files.
    "millrace.log.budget.bytes=1073741824",
    "millrace.balancer.interval.ms=3000",
    "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
    "auto.create.topics.enable=false",
    "log.initial.task.delay.ms=1000",
    "log.cleaner.backoff.ms=1000",
    "millrace.scrub.interval.ms=5000",
    "remote.log.manager.task.interval.ms=1000",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
    "group.initial.rebalance.delay.ms=0",
    "group.consumer.min.heartbeat.interval.ms=500",
    "group.consumer.heartbeat.interval.ms=500",
    "group.consumer.min.session.timeout.ms=6000",
    "group.consumer.session.timeout.ms=6000",
    "group.share.min.heartbeat.interval.ms=1000",
    "group.share.heartbeat.interval.ms=1000",
    "group.share.min.session.timeout.ms=6000",
    "group.share.session.timeout.ms=6000",
    "group.share.min.record.lock.duration.ms=5000",
    "group.share.record.lock.duration.ms=5000",
    "group.share.delivery.count.limit=10",
];

pub fn host_of(broker: BrokerId) -> Host {
    Host::new(10, 0, 0, broker as u8)
}

pub fn broker_on(host: Host) -> Option<BrokerId> {
    let broker = host.octets()[3].into();
    (host == host_of(broker)).then_some(broker)
}

/// Each broker has a rack of its own, so that a consumer can choose the replica that it reads.
pub fn rack_of(broker: BrokerId) -> String {
    format!("rack-{broker}")
}

#[derive(Clone)]
struct BrokerProcess {
    id: ProcessId,
    /// Takes the place of SIGTERM.
    shutdown: CancellationToken,
}

/// The machine of one broker.
struct Machine {
    volumes: BTreeMap<PathBuf, Volume>,
    process: Option<BrokerProcess>,
    /// False while a fault keeps the broker down.
    should_run: bool,
    /// The time of the restore point that the broker starts from, if any.
    restores_to: Option<Timestamp>,
}

impl Machine {
    fn live_process(&self) -> Option<BrokerProcess> {
        self.process
            .clone()
            .filter(|process| os::is_alive(process.id))
    }
}

pub struct Cluster {
    plan: &'static Plan,
    machines: RefCell<BTreeMap<BrokerId, Machine>>,
}

impl Cluster {
    pub fn new(plan: &'static Plan) -> Cluster {
        std::fs::write("peer.secret", "the secret of a simulation").expect("a writable directory");

        let new_machine = |broker| Machine {
            volumes: new_volumes(plan, broker),
            process: None,
            should_run: false,
            restores_to: None,
        };
        let machines = plan
            .brokers()
            .chain(RESTORED_BROKERS)
            .map(|broker| (broker, new_machine(broker)));
        Cluster {
            plan,
            machines: RefCell::new(machines.collect()),
        }
    }

    fn machine(&self, broker: BrokerId) -> RefMut<'_, Machine> {
        RefMut::map(self.machines.borrow_mut(), |machines| {
            machines.get_mut(&broker).expect("the broker exists")
        })
    }

    /// Restarts the brokers that have exited without being told to.
    pub async fn supervise(&self) {
        loop {
            tokio::time::sleep(RESTART_INTERVAL).await;
            for broker in self.plan.brokers() {
                if self.machine(broker).should_run {
                    self.start(broker);
                }
            }
        }
    }

    /// Starts the broker, unless it is running.
    pub fn start(&self, broker: BrokerId) {
        let mut machine = self.machine(broker);
        machine.should_run = true;
        if machine.live_process().is_some() {
            return;
        }

        machine.volumes.values_mut().for_each(Volume::reopen);
        let volumes = MountedVolumes(machine.volumes.clone());
        let config = load_config(self.plan, broker, &volumes, machine.restores_to);
        let shutdown = CancellationToken::new();

        let plan = self.plan;
        let signal = shutdown.clone();
        let id = os::spawn_process(host_of(broker), move || {
            let mut runtime = millrace_process::runtime_builder("clients");
            runtime.worker_threads(plan.runtime_threads).enable_all();
            let runtime = runtime.build().expect("a runtime");
            runtime.block_on(serve(config, plan.engine, volumes, signal));

            // A real process exits without waiting for its remaining threads.
            std::mem::forget(runtime);
        });
        machine.process = Some(BrokerProcess { id, shutdown });
    }

    /// Replaces the [`RESTORED_BROKERS`] with a cluster that restores the original one to `time`.
    pub fn start_restored(&self, time: Timestamp) {
        RESTORED_BROKERS.for_each(|broker| self.replace_volumes(broker));
        for broker in RESTORED_BROKERS {
            self.machine(broker).restores_to = Some(time);
            self.start(broker);
        }
    }

    /// Returns the broker's process, if it has one, and keeps the broker from being restarted.
    fn hold_down(&self, broker: BrokerId) -> Option<BrokerProcess> {
        let mut machine = self.machine(broker);
        machine.should_run = false;
        machine.live_process()
    }

    /// Asks the broker to shut down, and waits until it has.
    pub async fn stop(&self, broker: BrokerId) {
        let Some(process) = self.hold_down(broker) else {
            return;
        };
        process.shutdown.cancel();

        let deadline = os::now() + SHUTDOWN_LIMIT;
        while os::is_alive(process.id) {
            check!(os::now() < deadline, "broker {broker} does not shut down");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub fn kill(&self, broker: BrokerId) {
        if let Some(process) = self.hold_down(broker) {
            os::kill(process.id);
        }
    }

    pub fn cut_power(&self, broker: BrokerId) {
        if let Some(process) = self.hold_down(broker) {
            os::cut_power(process.id);
        }
        let mut machine = self.machine(broker);
        machine.volumes.values_mut().for_each(Volume::cut_power);
    }

    pub fn set_paused(&self, broker: BrokerId, is_paused: bool) {
        match self.machine(broker).live_process() {
            Some(process) if is_paused => os::pause(process.id),
            Some(process) => os::resume(process.id),
            None => {}
        }
    }

    /// Stops the broker, and gives it empty volumes.
    pub fn replace_volumes(&self, broker: BrokerId) {
        self.kill(broker);
        let mut machine = self.machine(broker);
        for path in machine.volumes.keys() {
            let _ = std::fs::remove_dir_all(path);
        }
        machine.volumes = new_volumes(self.plan, broker);
    }

    /// Returns the volume of the broker's log directory with this index.
    pub fn volume(&self, broker: BrokerId, index: usize) -> Volume {
        self.machine(broker).volumes[&log_dir(broker, index)].clone()
    }

    /// Returns the runs on all volumes of the broker.
    pub fn stored_runs(&self, broker: BrokerId) -> Vec<StoredRun> {
        let machine = self.machine(broker);
        machine
            .volumes
            .values()
            .flat_map(Volume::stored_runs)
            .collect()
    }

    /// Returns the process of each broker, or `None` for a broker that is down.
    pub fn process_ids(&self) -> Vec<Option<ProcessId>> {
        let live_process = |broker| self.machine(broker).live_process();
        self.plan
            .brokers()
            .map(|broker| live_process(broker).map(|process| process.id))
            .collect()
    }
}

pub fn log_dir(broker: BrokerId, index: usize) -> PathBuf {
    format!("{ROOT}/broker-{broker}-{index}").into()
}

fn new_volumes(plan: &Plan, broker: BrokerId) -> BTreeMap<PathBuf, Volume> {
    let new_volume = |index| (log_dir(broker, index), Volume::new(plan.max_sync_time));
    (0..plan.log_dir_count).map(new_volume).collect()
}

fn load_config(
    plan: &Plan,
    broker: BrokerId,
    volumes: &MountedVolumes,
    restores_to: Option<Timestamp>,
) -> BrokerConfig {
    let host = host_of(broker);
    let log_dirs = Vec::from_iter(volumes.0.keys().map(|path| path.display().to_string()));
    let voter = |id| format!("{id}@{}:{PEER_PORT}", host_of(id));
    let controllers = match restores_to {
        Some(_) => RESTORED_BROKERS,
        None => 1..=plan.controller_count,
    };
    let voters = Vec::from_iter(controllers.clone().map(voter));
    let roles = if controllers.contains(&broker) {
        "broker,controller"
    } else {
        "broker"
    };

    let mut overrides = vec![
        format!("node.id={broker}"),
        format!("process.roles={roles}"),
        format!("broker.rack={}", rack_of(broker)),
        format!("listeners=PLAINTEXT://{host}:{CLIENT_PORT},CONTROLLER://{host}:{PEER_PORT}"),
        format!("controller.quorum.voters={}", voters.join(",")),
        format!("millrace.min.free.bytes={MIN_FREE_BYTES}"),
        format!("log.dirs={}", log_dirs.join(",")),
        format!("millrace.peer.secret.files={ROOT}/peer.secret"),
    ];
    overrides.extend(COMMON_SETTINGS.iter().map(ToString::to_string));
    overrides.extend(plan.settings.clone());
    if plan.has_bucket() {
        overrides.extend(bucket::broker_settings());
    }

    let prefix = "millrace.remote.storage";
    match (restores_to, plan.restore_window) {
        (Some(time), _) => overrides.extend([
            format!("{prefix}.restore.cluster={CLUSTER_ID}"),
            format!("{prefix}.restore.at={time}"),
        ]),
        (None, Some(window)) => overrides.extend([
            format!("{prefix}.backup.topics={}", pipeline::TOPIC_PATTERN),
            format!("{prefix}.backup.interval.ms={BACKUP_INTERVAL_MS}"),
            format!("{prefix}.backup.window.ms={}", window.as_millis()),
        ]),
        (None, None) => {}
    }

    let sources = ConfigSources {
        overrides,
        ..ConfigSources::default()
    };
    match BrokerConfig::load(&sources) {
        Ok(loaded) => loaded.config,
        Err(errors) => fail!(
            "invalid settings: {}",
            errors.to_string().replace('\n', " ")
        ),
    }
}

/// Does what `millrace server` does after it has loaded its settings.
async fn serve(
    config: BrokerConfig,
    limits: EngineLimits,
    volumes: MountedVolumes,
    shutdown: CancellationToken,
) {
    let cluster_id = if RESTORED_BROKERS.contains(&config.node_id) {
        RESTORED_CLUSTER_ID
    } else {
        CLUSTER_ID
    };
    if let Err(error) = identity::format_if_new(&config, cluster_id, true) {
        return tracing::error!("cannot start: {error}");
    }

    let options = StartOptions {
        log_filter: None,
        adjust_engine: Some(Box::new(move |options| {
            options.backend = Arc::new(volumes);
            apply_limits(limits, options);
        })),
    };
    let started = Server::start_with(config, options);
    match shutdown.run_until_cancelled(started).await {
        // The server has logged its failure.
        Some(Ok(server)) => drop(server.run_until(shutdown.cancelled()).await),
        Some(Err(error)) => tracing::error!("cannot start: {error}"),
        None => {}
    }
}

fn apply_limits(limits: EngineLimits, options: &mut EngineOptions) {
    let log_dir = &mut options.log_dir;
    let budget_bytes = limits.segment_bytes * limits.log_budget_segments;
    log_dir.log.segment_bytes = limits.segment_bytes;
    log_dir.max_log_budget_bytes = 0;
    log_dir.set_log_bounds(budget_bytes, 4 * budget_bytes);
    log_dir.base_run_bytes = limits.run_bytes;
    log_dir.cache_bytes = limits.tail_cache_bytes;
    log_dir.seal_threads = limits.seal_threads;
    log_dir.seal_files = limits.seal_threads;
    log_dir.max_replay_growth_bytes = 0;

    options.raft.max_append_bytes = limits.max_append_bytes;
    options.raft.max_elections = limits.max_elections;
}
