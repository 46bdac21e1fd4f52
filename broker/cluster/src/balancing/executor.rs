//! The task that plans and starts moves while this node is the active controller.

use super::cluster_load::ClusterLoad;
use super::load::LoadReporter;
use super::moves::StartedMoves;
use super::plan_inputs::PlanInputs;
use super::{
    BalancerError, BalancerReport, BalancerRequest, BalancerResult, Counters, QueuedRequest,
};
use crate::effective_config::EffectiveConfig;
use crate::leadership::{Leadership, PreferredElectionError};
use crate::peers::Liveness;
use crate::quorum::Quorum;
use futures_util::future::join_all;
use millrace_balancer::{
    self as planner, BrokerStatus, Goal, Mobility, Move, PartitionStatus, Plan, PlannerInput,
};
use millrace_common::ports::{RaftGroupId, Term};
use millrace_config::BrokerConfig;
use millrace_metadata::{
    BrokerId, BrokerState, MetadataCommand, MetadataHandle, MetadataImage, MetadataLimits,
    MetadataRejection,
};
use millrace_raft::{RaftError, RaftRole, RaftStatus};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

const ROUND_INTERVAL: Duration = Duration::from_millis(250);
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// These are multiples of `millrace.balancer.interval.ms`: the time constant of the traffic averages,
/// the age at which a plan is abandoned or made again, and the cooldown of a moved partition.
const AVERAGING_INTERVALS: u32 = 30;
const PLAN_TTL_INTERVALS: u32 = 30;
const COOLDOWN_INTERVALS: u32 = 60;

/// A status request reuses an evaluation until this multiple of its duration has passed, so that
/// polling cannot keep the controller busy.
const EVALUATION_REUSE_FACTOR: u32 = 20;

/// The maximum number of blocked reassignments that a status response explains.
const MAX_LISTED_REASSIGNMENTS: usize = 100;

pub(super) struct Executor {
    pub metadata: MetadataHandle,
    pub liveness: Arc<Liveness>,
    pub leadership: Arc<Leadership>,
    pub quorum: Arc<Quorum>,
    pub reporter: Arc<LoadReporter>,
    pub counters: Arc<Counters>,
    /// A broker that has never connected counts as down since this time.
    pub started_at: Instant,
}

/// The state of one term as the active controller.
struct ControllerTerm {
    number: Term,
    elected_at: Instant,
    config: Arc<BrokerConfig>,
    conditions: Conditions,
    conditions_since: Instant,
    load: ClusterLoad,
    measured_at: Option<Instant>,
    /// The latest plan without its moves, and until when it may be reported.
    evaluation: Option<(Plan, Instant)>,
    planned_at: Option<Instant>,
    /// The inputs and the time of the last plan, if it had nothing to move and nothing blocked.
    settled: Option<(PlanInputs, Instant)>,
    /// Every partition had its preferred leader at some time since the last plan.
    has_preferred_leaders: bool,
    /// The partitions whose preferred leader is still to be requested, one batch in each round.
    leaders_to_restore: Vec<RaftGroupId>,
    /// The last plan had moves, so the next one is due as soon as they are done.
    is_converging: bool,
    queue: Vec<Move>,
    started: StartedMoves,
    /// The warnings of the last plan, which are not logged again.
    warnings: Vec<String>,
}

/// A plan is abandoned when any of this changes.
#[derive(Default, PartialEq)]
struct Conditions {
    is_enabled: bool,
    tolerance_percent: u32,
    dead_broker_timeout_ms: i64,
    /// The state of each broker, and whether it is up and accepts replicas.
    brokers: Vec<(BrokerId, BrokerState, bool, bool)>,
}

impl ControllerTerm {
    fn new(number: Term, config: Arc<BrokerConfig>) -> ControllerTerm {
        ControllerTerm {
            number,
            elected_at: Instant::now(),
            config,
            conditions: Conditions::default(),
            conditions_since: Instant::now(),
            load: ClusterLoad::default(),
            measured_at: None,
            evaluation: None,
            planned_at: None,
            settled: None,
            has_preferred_leaders: false,
            leaders_to_restore: Vec::new(),
            is_converging: false,
            queue: Vec::new(),
            started: StartedMoves::default(),
            warnings: Vec::new(),
        }
    }

    fn interval(&self) -> Duration {
        Duration::from_millis(self.config.balancer_interval_ms)
    }

    /// Returns true if the last plan had nothing to do, and a new one would have nothing either.
    fn is_settled(&self, inputs: &PlanInputs) -> bool {
        let ttl = self.interval().saturating_mul(PLAN_TTL_INTERVALS);
        self.settled.as_ref().is_some_and(|(earlier, planned_at)| {
            planned_at.elapsed() < ttl && inputs.is_like(earlier) && !self.load.has_drifted()
        })
    }

    /// Logs the first of `warnings` that the previous plan did not have.
    fn log_new_warning(&mut self, warnings: &[String]) {
        let is_new = |warning: &&String| !self.warnings.contains(warning);
        if let Some(reason) = warnings.iter().find(is_new) {
            tracing::warn!(
                reason = reason.as_str(),
                "cannot keep leaders in their preferred racks"
            );
        }
        self.warnings = warnings.to_vec();
    }

    fn is_plan_due(&self) -> bool {
        let Some(age) = self.planned_at.map(|at| at.elapsed()) else {
            return true;
        };
        if self.queue.is_empty() {
            age >= self.interval() || (self.is_converging && self.started.is_idle())
        } else {
            age >= self.interval().saturating_mul(PLAN_TTL_INTERVALS)
        }
    }
}

impl Executor {
    pub async fn run(self, config: Arc<BrokerConfig>, mut requests: mpsc::Receiver<QueuedRequest>) {
        let mut config = EffectiveConfig::new(config);
        let mut current: Option<ControllerTerm> = None;
        let mut rounds = tokio::time::interval(ROUND_INTERVAL);
        rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);

        loop {
            let request = tokio::select! {
                _ = rounds.tick() => None,
                request = requests.recv() => request,
            };
            let image = self.metadata.image();

            // A single node has nothing to balance.
            let is_needed = request.is_some() || image.brokers.len() > 1;
            let status = if is_needed {
                self.metadata.status().await
            } else {
                None
            };
            let Some(status) = status.filter(|status| status.role == RaftRole::Leader) else {
                // Dropping the request tells its sender to find the controller again.
                current = None;
                self.counters.queued_moves.store(0, Ordering::Relaxed);
                self.counters.blocked_replicas.store(0, Ordering::Relaxed);
                self.counters
                    .blocked_reassignments
                    .store(0, Ordering::Relaxed);
                continue;
            };

            // State from an earlier term is discarded.
            config.update(&image);
            current.take_if(|term| term.number != status.term);
            let term = current
                .get_or_insert_with(|| ControllerTerm::new(status.term, config.current().clone()));
            term.config = config.current().clone();

            match request {
                Some((request, response)) if !response.is_closed() => {
                    let _ = response.send(self.respond(term, request, &status).await);
                }
                Some(_) => {}
                None => self.run_round(term, &image).await,
            }
        }
    }

    async fn run_round(&self, term: &mut ControllerTerm, image: &MetadataImage) {
        let brokers = image
            .brokers
            .values()
            .filter(|it| !it.is_dedicated_controller);
        let describe = |id| {
            (
                id,
                image.broker_state(id),
                self.liveness.is_up(id),
                image.accepts_replicas(id),
            )
        };
        let conditions = Conditions {
            is_enabled: term.config.balancer_enabled,
            tolerance_percent: term.config.balancer_tolerance_percent,
            dead_broker_timeout_ms: term.config.balancer_dead_broker_timeout_ms,
            brokers: brokers.map(|broker| describe(broker.id)).collect(),
        };
        if conditions != term.conditions {
            (term.conditions, term.conditions_since) = (conditions, Instant::now());
            (term.planned_at, term.settled) = (None, None);
            term.leaders_to_restore.clear();
        }
        term.started.update(image, Instant::now(), |partition| {
            self.leadership.request_preferred_leader(partition, || ())
                != Err(PreferredElectionError::NotNeeded)
        });
        if term.is_plan_due() {
            self.replan(term).await;
        }
        self.leadership
            .restore_preferred_leaders(&self.metadata.image(), &mut term.leaders_to_restore);
        self.start_moves(term).await;
        self.counters
            .queued_moves
            .store(term.queue.len() as u64, Ordering::Relaxed);
    }

    async fn replan(&self, term: &mut ControllerTerm) {
        // Brokers that start or stop together should be planned for together.
        let is_balancing =
            term.config.balancer_enabled && term.conditions_since.elapsed() >= term.interval();
        let inputs = self.measure(term, is_balancing, &BTreeSet::new()).await;
        if !term.is_settled(&inputs) {
            term.load.reset_drift();
            let plan = self.plan(term, inputs.clone()).await;
            self.report_plan(&plan);
            term.log_new_warning(&plan.warnings);
            let is_settled = plan.moves.is_empty()
                && plan.blocked.is_empty()
                && plan.blocked_reassignments.is_empty();
            term.settled = is_settled.then(|| (inputs, Instant::now()));
            (term.queue, term.has_preferred_leaders) = (plan.moves, false);
        }
        // The plan evens out preferred leaders, which are not the actual ones after a restart.
        let may_restore = is_balancing && term.config.auto_leader_rebalance_enable;
        let is_idle = term.queue.is_empty() && term.leaders_to_restore.is_empty();
        if may_restore && is_idle && !term.has_preferred_leaders {
            let image = self.metadata.image();
            term.has_preferred_leaders = self
                .leadership
                .find_leaders_to_restore(&image, &mut term.leaders_to_restore);
        }
        (term.planned_at, term.is_converging) = (Some(Instant::now()), false);
    }

    /// Updates the metrics and logs what `plan` moves and what it cannot move.
    fn report_plan(&self, plan: &Plan) {
        let blocked_before = self.counters.blocked_replicas.load(Ordering::Relaxed);
        let blocked = plan
            .blocked
            .values()
            .map(|blocker| blocker.replicas as u64)
            .sum();
        self.counters
            .blocked_replicas
            .store(blocked, Ordering::Relaxed);
        if let Some((broker, blocker)) = plan
            .blocked
            .first_key_value()
            .filter(|_| blocked_before == 0)
        {
            tracing::warn!(
                broker,
                reason = blocker.reason,
                "cannot move all replicas off a draining or dead broker"
            );
        }

        let reassignments = plan.blocked_reassignments.len() as u64;
        let counter = &self.counters.blocked_reassignments;
        if counter.swap(reassignments, Ordering::Relaxed) == 0
            && let Some(first) = plan.blocked_reassignments.values().next()
        {
            tracing::warn!(
                reassignments,
                reason = first.explanation,
                "reassignments are blocked"
            );
        }

        if let Some(first) = plan.moves.first() {
            let bytes: u64 = plan.moves.iter().map(|planned| planned.bytes).sum();
            tracing::info!(
                moves = plan.moves.len(),
                bytes,
                goal = first.goal.name(),
                "balancer planned moves"
            );
        }
    }

    async fn start_moves(&self, term: &mut ControllerTerm) {
        let Some((evaluation, _)) = term.evaluation.as_ref().filter(|_| !term.queue.is_empty())
        else {
            return;
        };
        let image = self.metadata.image();
        let startable = planner::take_startable(
            &mut term.queue,
            &image,
            &evaluation.blocked_reassignments,
            term.config.balancer_max_moves_per_broker,
        );
        let start = async |planned: Move| {
            let group = image
                .stored_topic(&planned.topic_id)?
                .partitions
                .get(planned.partition as usize)?
                .group;
            let needed = match planned.goal {
                // A reorder for `LeaderRacks` copies nothing, so it needs no other replica in sync.
                Goal::Drain | Goal::Rebuild | Goal::LeaderRacks => Mobility::EvacuationOnly,
                _ => Mobility::ExceptForLoad,
            };
            (mobility(&self.leadership, &image, group) >= needed).then_some(())?;
            let submitted = tokio::time::timeout(
                SUBMIT_TIMEOUT,
                self.metadata.submit_local(planned.command()),
            );
            // The next plan covers a partition that has changed since this one.
            let rejected = |error: &RaftError<_>| tracing::debug!(%group, %error, "cannot start a planned move");
            submitted.await.ok()?.inspect_err(rejected).ok()?;
            Some((group, planned))
        };
        let starts = Vec::from_iter(startable.into_iter().map(start));
        for (group, started) in join_all(starts).await.into_iter().flatten() {
            self.counters.started_moves.fetch_add(1, Ordering::Relaxed);
            term.started.insert(group, started);
            term.is_converging = true;
        }
    }

    /// Collects the load and runs the planner, as if `about_to_drain` were draining.
    async fn evaluate(
        &self,
        term: &mut ControllerTerm,
        is_balancing: bool,
        about_to_drain: &BTreeSet<BrokerId>,
    ) -> Plan {
        let inputs = self.measure(term, is_balancing, about_to_drain).await;
        self.plan(term, inputs).await
    }

    /// Updates `term.load` from the brokers' reports, and returns the planner's other inputs.
    async fn measure(
        &self,
        term: &mut ControllerTerm,
        is_balancing: bool,
        about_to_drain: &BTreeSet<BrokerId>,
    ) -> PlanInputs {
        let began_at = Instant::now();
        let image = self.metadata.image();
        let up = image
            .brokers
            .values()
            .filter(|it| !it.is_dedicated_controller && self.liveness.is_up(it.id))
            .map(|it| it.id)
            .collect();
        let reports = self.reporter.collect(up, &term.load.report_ids).await;

        let window = term.interval().saturating_mul(AVERAGING_INTERVALS);
        let weight = match term.measured_at.replace(began_at) {
            Some(at) => 1.0 - (-(began_at - at).div_duration_f64(window)).exp(),
            None => 1.0,
        };
        let mut brokers = self.dead_brokers(term, &image);
        brokers.extend(
            about_to_drain
                .iter()
                .map(|id| (*id, BrokerStatus::AboutToDrain)),
        );

        let leadership = self.leadership.clone();
        let versions = (image.version, leadership.leaders.version());
        with_load(term, move |load| {
            let leader_of = |group| Some(leadership.live_leader(group)?.broker);
            load.update(reports, weight, leader_of);
            load.prune_deleted(&image);
        })
        .await;

        for (id, available_bytes) in term.load.available_bytes.clone() {
            brokers
                .entry(id)
                .or_insert(BrokerStatus::Up { available_bytes });
        }
        let cooldown = term.interval().saturating_mul(COOLDOWN_INTERVALS);
        PlanInputs {
            is_balancing,
            versions,
            brokers,
            cooldowns: term.started.limits(began_at, cooldown),
            waits: term.load.waits.clone(),
        }
    }

    /// Runs the planner on the result of `measure`.
    async fn plan(&self, term: &mut ControllerTerm, inputs: PlanInputs) -> Plan {
        let began_at = term.measured_at.unwrap_or_else(Instant::now);
        let is_hypothetical = inputs
            .brokers
            .values()
            .any(|status| *status == BrokerStatus::AboutToDrain);

        let image = self.metadata.image();
        let leadership = self.leadership.clone();
        let config = term.config.clone();
        let limits = MetadataLimits::from_config(&config);
        let plan = with_load(term, move |load| {
            planner::plan(&PlannerInput {
                image: &image,
                brokers: &inputs.brokers,
                partition: &|group| PartitionStatus {
                    load: load.partitions.get(&group).copied().unwrap_or_default(),
                    wait: inputs.waits.get(&group).copied(),
                    mobility: mobility(&leadership, &image, group)
                        .min(inputs.cooldowns.get(&group).copied().unwrap_or_default()),
                },
                is_in_sync: &|group, broker| {
                    let leader = leadership.live_leader(group);
                    leader.is_some_and(|leader| leader.in_sync.contains(&broker))
                },
                is_balancing: inputs.is_balancing,
                is_paused: !config.balancer_enabled,
                restores_leaders: config.auto_leader_rebalance_enable,
                tolerance_percent: config.balancer_tolerance_percent,
                max_replicas: &|id| limits.max_replicas(&image, id),
            })
        })
        .await;

        if !is_hypothetical {
            let summary = Plan {
                moves: Vec::new(),
                blocked: plan.blocked.clone(),
                blocked_reassignments: plan.blocked_reassignments.clone(),
                warnings: plan.warnings.clone(),
                totals: plan.totals.clone(),
            };
            let reusable_for = began_at
                .elapsed()
                .saturating_mul(EVALUATION_REUSE_FACTOR)
                .min(term.interval());
            term.evaluation = Some((summary, began_at + reusable_for));
        }
        plan
    }

    fn dead_brokers(
        &self,
        term: &ControllerTerm,
        image: &MetadataImage,
    ) -> BTreeMap<BrokerId, BrokerStatus> {
        let timeout = u64::try_from(term.config.balancer_dead_broker_timeout_ms)
            .ok()
            .map(Duration::from_millis);
        // A controller that was cut off from the others may not have reconnected to all of them yet.
        let timeout = timeout.filter(|_| {
            term.config.balancer_enabled && term.elected_at.elapsed() >= term.interval()
        });
        let down_since = self.liveness.all_down_since();
        let is_dead = |id: &BrokerId| {
            let down_for = down_since.get(id).unwrap_or(&self.started_at).elapsed();
            !self.liveness.is_up(*id) && timeout.is_some_and(|timeout| down_for >= timeout)
        };
        image
            .brokers
            .keys()
            .copied()
            .filter(is_dead)
            .map(|id| (id, BrokerStatus::Dead))
            .collect()
    }

    async fn respond(
        &self,
        term: &mut ControllerTerm,
        request: BalancerRequest,
        status: &RaftStatus,
    ) -> BalancerResult {
        let mut plan = match (request, &term.evaluation) {
            (
                BalancerRequest::Describe {
                    include_moves: false,
                },
                Some((plan, until)),
            ) if Instant::now() < *until => plan.clone(),
            (BalancerRequest::Describe { include_moves }, _) => {
                let mut plan = self.evaluate(term, include_moves, &BTreeSet::new()).await;
                plan.moves.retain(|_| include_moves);
                plan
            }
            (
                BalancerRequest::Drain {
                    brokers,
                    validate_only,
                },
                _,
            ) => {
                self.drain(term, brokers, validate_only).await?;
                Plan::default()
            }
        };

        plan.blocked_reassignments = plan
            .blocked_reassignments
            .into_iter()
            .take(MAX_LISTED_REASSIGNMENTS)
            .collect();

        let image = self.metadata.image();
        let members = &status.membership;
        let is_voter =
            |peer| members.voters.contains(peer) || members.voters_outgoing.contains(peer);

        Ok(BalancerReport {
            is_enabled: term.config.balancer_enabled,
            up: image
                .brokers
                .keys()
                .copied()
                .filter(|id| self.liveness.is_up(*id))
                .collect(),
            voters: image
                .brokers
                .values()
                .filter(|it| is_voter(&it.metadata_replica))
                .map(|it| it.id)
                .collect(),
            plan,
            version: image.version,
        })
    }

    async fn drain(
        &self,
        term: &mut ControllerTerm,
        brokers: BTreeSet<BrokerId>,
        validate_only: bool,
    ) -> Result<(), BalancerError> {
        let image = self.metadata.image();
        let is_draining = |id: &BrokerId| image.broker_state(*id) == BrokerState::Draining;
        if brokers.iter().all(is_draining) {
            return Ok(());
        }

        // The cluster must keep a broker and a controller.
        let is_leaving = |id: &BrokerId| is_draining(id) || brokers.contains(id);
        let remaining = Vec::from_iter(image.brokers.values().filter(|it| !is_leaving(&it.id)));
        let reject = |reason: &str| Err(BalancerError::Rejected(reason.to_owned()));
        if remaining.iter().all(|it| it.is_dedicated_controller) {
            return reject("no broker would remain; add a broker first");
        }
        if !remaining.iter().any(|it| self.quorum.may_vote(it.id)) {
            return reject(
                "no running controller would remain; add a node with the controller role first",
            );
        }

        // The remaining brokers must have room for the replicas.
        let plan = self.evaluate(term, false, &brokers).await;
        if let Some((id, blocker)) = plan
            .blocked
            .iter()
            .find(|(id, it)| it.lacks_capacity && is_leaving(id))
        {
            return reject(&format!(
                "broker {id} cannot be drained: {}",
                blocker.reason
            ));
        }

        if validate_only {
            return Ok(());
        }

        tracing::info!(?brokers, "draining brokers");
        (term.evaluation, term.planned_at) = (None, None);
        let command = MetadataCommand::SetBrokerStates {
            brokers,
            state: BrokerState::Draining,
        };
        match tokio::time::timeout(SUBMIT_TIMEOUT, self.metadata.submit_local(command)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::Rejected(rejection @ MetadataRejection::UnknownBroker(_)))) => {
                reject(&rejection.to_string())
            }
            _ => Err(BalancerError::NoController),
        }
    }
}

/// Runs `work` with the term's load on a blocking thread.
async fn with_load<T: Default + Send + 'static>(
    term: &mut ControllerTerm,
    work: impl FnOnce(&mut ClusterLoad) -> T + Send + 'static,
) -> T {
    let mut load = std::mem::take(&mut term.load);
    let task = tokio::task::spawn_blocking(move || (work(&mut load), load));
    // The task fails only when the runtime shuts down.
    let (result, load) = task.await.unwrap_or_default();
    term.load = load;
    result
}

fn mobility(leadership: &Leadership, image: &MetadataImage, group: RaftGroupId) -> Mobility {
    match leadership.live_leader(group).zip(image.partition_of(group)) {
        None => Mobility::Offline,
        Some((leader, partition))
            if partition
                .replicas
                .iter()
                .all(|id| leader.in_sync.contains(id)) =>
        {
            Mobility::Free
        }
        Some(_) => Mobility::EvacuationOnly,
    }
}
