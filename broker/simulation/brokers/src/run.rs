//! The phases of a run:
//!
//! 1. The brokers form a cluster, and the topics are created.
//! 2. The clients work while random faults come and go.
//! 3. Before the cluster has recovered, one broker breaks for good. The others must carry on.
//! 4. That broker is healed too. The cluster must repair its damaged runs, and settle.
//! 5. A broker is restarted and the leaders are moved, as planned maintenance.
//! 6. In some runs, volumes fill up, and the brokers must free their space. In some, one broker
//!    gets sick, and its clients must get away from it.
//! 7. The clients stop, and in some runs several replicas of a partition are damaged. The records
//!    of every replica are compared with the ledger.
//! 8. In some runs, the cluster is destroyed, and each of its restore points is restored.
//!
//! The checks of safety run all the time.

use crate::checks::{
    full_disks, leaders, maintenance, outage, records, repair, restore_points, settled, sick_broker,
};
use crate::clients::{CLIENT_HOST, new_client};
use crate::cluster::Cluster;
use crate::faults::{self, FaultKind};
use crate::ledger::Ledger;
use crate::plan::{BrokerId, Plan};
use crate::{bucket, os, output, workload};
use millrace_client::Client;
use millrace_process::clock::{self, ClusterTime};
use parking_lot::Mutex;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::{LocalSet, spawn_local};
use tokio_util::sync::CancellationToken;

const BOOTSTRAP_FAULT_PERIOD: Duration = Duration::from_secs(2);
const BOOTSTRAP_FAULT_INTERVAL: Duration = Duration::from_millis(700);

/// The state of a run. Only the thread of the clients uses it.
pub struct World {
    pub plan: &'static Plan,
    pub cluster: Cluster,
    ledger: RefCell<Ledger>,
    /// The acknowledged inputs of the pipeline.
    pub pipeline_inputs: RefCell<BTreeSet<u64>>,
    /// The only broker that may lose data while the clients work, once a fault has chosen it.
    pub broker_with_lost_data: Cell<Option<BrokerId>>,
    /// Cancelled when the administrator must stop changing the cluster.
    pub faults_ended: CancellationToken,
    /// Cancelled when the producers must finish their writes.
    pub writes_ended: CancellationToken,
    /// Cancelled when the producers have finished, so that the consumers can catch up for good.
    pub writes_finished: CancellationToken,
}

impl World {
    pub fn ledger(&self) -> RefMut<'_, Ledger> {
        self.ledger.borrow_mut()
    }

    /// Returns `candidate`, unless another broker has lost data before. Three replicas survive the
    /// loss of only one.
    pub fn choose_broker_to_lose_data(&self, candidate: BrokerId) -> BrokerId {
        let broker = self.broker_with_lost_data.get().unwrap_or(candidate);
        self.broker_with_lost_data.set(Some(broker));
        broker
    }

    pub fn new_client(&self) -> Client {
        new_client(self.plan.brokers())
    }
}

/// Runs a plan, and ends the real process with the verdict.
pub fn run(plan: Plan) -> ! {
    let plan: &Plan = Box::leak(Box::new(plan));
    output::print(&format!("{plan:#?}"));
    output::install();

    os::run(plan.seed, plan.timing, CLIENT_HOST, move || {
        clock::select_cluster_time_with(cluster_time_of_process);
        let world = Box::leak(Box::new(World {
            plan,
            cluster: Cluster::new(plan),
            ledger: RefCell::default(),
            pipeline_inputs: RefCell::default(),
            broker_with_lost_data: Cell::default(),
            faults_ended: CancellationToken::new(),
            writes_ended: CancellationToken::new(),
            writes_finished: CancellationToken::new(),
        }));

        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().expect("a runtime");
        LocalSet::new().block_on(&runtime, run_phases(world));

        // The clients of the original cluster have ended with their `LocalSet`.
        if plan.restore_window.is_some() {
            tracing::info!("phase: restores");
            runtime.block_on(restore_points::check_every_point(world));
        }
        output::finish(Ok(()))
    })
}

/// Gives each simulated process its own cluster time, as a real one has.
fn cluster_time_of_process() -> &'static ClusterTime {
    static TIMES: Mutex<BTreeMap<os::ProcessId, &ClusterTime>> = Mutex::new(BTreeMap::new());
    let process = os::current_process();
    let mut times = TIMES.lock();
    times
        .entry(process)
        .or_insert_with(|| Box::leak(Box::default()))
}

async fn run_phases(world: &'static World) {
    let plan = world.plan;
    bootstrap(world).await;

    tracing::info!("phase: faults");
    let clients = workload::start(world);
    faults::inject_for(
        world,
        &plan.faults,
        plan.fault_period,
        plan.max_fault_interval,
    )
    .await;
    world.faults_ended.cancel();

    tracing::info!("phase: outage of one broker");
    outage::check_majority_carries_on(world).await;

    tracing::info!("phase: recovery");
    repair::wait_until_repaired(world).await;
    settled::wait_until_settled(world).await;
    sick_broker::wait_until_healthy(&world.new_client()).await;

    tracing::info!("phase: planned maintenance");
    maintenance::check_restart_and_elections(world).await;

    if let Some(remedy) = plan.space_remedy {
        tracing::info!("phase: full disks");
        full_disks::check_space_returns(world, remedy).await;
    }

    if let Some(kind) = plan.sickness {
        tracing::info!("phase: a sick broker");
        sick_broker::check_clients_get_away(world, kind).await;
    }

    tracing::info!("phase: final checks");
    clients.finish(world).await;
    let partitions = settled::wait_until_settled(world).await;
    if plan.faults.contains(&FaultKind::DamagedBlock) {
        repair::damage_several_replicas(world, &partitions).await;

        // Either the scrub finds the damage, or the reads do.
        if rand::random() {
            repair::wait_until_repaired(world).await;
        }
    }
    records::check_all_replicas(world).await;
    repair::wait_until_repaired(world).await;
    world.ledger().log_totals();
}

async fn bootstrap(world: &'static World) {
    let plan = world.plan;
    if plan.has_bucket() {
        bucket::start();
    }
    plan.brokers()
        .for_each(|broker| world.cluster.start(broker));
    spawn_local(world.cluster.supervise());
    leaders::watch_all_brokers(world);

    // A cluster cannot survive the loss of data before it has been replicated.
    if plan.has_faults_during_bootstrap {
        let mut kinds = plan.faults.clone();
        kinds.retain(|kind| !kind.loses_data());
        faults::inject_for(
            world,
            &kinds,
            BOOTSTRAP_FAULT_PERIOD,
            BOOTSTRAP_FAULT_INTERVAL,
        )
        .await;
    }

    settled::wait_until_settled(world).await;
    workload::create_topics(world).await;
    settled::wait_until_settled(world).await;
}
