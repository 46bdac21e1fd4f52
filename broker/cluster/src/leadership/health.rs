//! Disk health monitoring. A stalled or full disk counts as a failure even though its broker is
//! alive. Its leaderships are transferred to other brokers and do not return until it has been
//! healthy for a while.
//!
//! A demoted broker transfers its leaderships in the same way. Keepalives also carry the symptoms
//! that the module `sickness` has found.
//!
//! A raft worker that hangs cannot transfer its leaderships. The broker reports it instead, and the
//! other brokers then apply raft's timeouts to this broker's replicas.

use super::Leadership;
use super::elections::scaled_interval;
use super::failover::TransferTargets;
use bytes::Bytes;
use millrace_metadata::BrokerId;
use millrace_replica::{Engine, PartitionHandle};
use millrace_rpc::json;
use millrace_wire::condition_tag::{Condition, DemotedBy};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// How often the disks are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A disk is stalled when a write has been in progress for this long.
pub(crate) const STALL_THRESHOLD: Duration = Duration::from_secs(1);

/// After this long, a stalled disk is considered hung. Before that, other disks may be just as
/// slow, and a transfer costs more syncs than waiting, so leadership only moves to brokers that
/// have been healthy for a while.
pub(crate) const HANG_THRESHOLD: Duration = Duration::from_secs(5);

/// A raft worker is hung when one step has taken this long. A busy worker keeps finishing steps.
const HUNG_STEP_THRESHOLD: Duration = Duration::from_secs(3);

/// A broker that has been silent for this long no longer holds back raft's timeouts. It is less
/// than an election timeout, so that an active partition fails over before the connection times
/// out.
const MAX_RESPONSIVE_SILENCE: Duration = Duration::from_millis(700);

/// A disk that stalled may stall again, so other brokers are preferred as leaders for this long.
const RECOVERY_PERIOD: Duration = Duration::from_secs(30);

/// The number of checks before a transfer is retried with the next target.
const CHECKS_PER_TARGET: usize = 4;

/// How often a demoted broker looks for leaderships that it has won or could not transfer.
const DEMOTED_TRANSFER_INTERVAL: Duration = Duration::from_secs(1);

/// A broker's opinion of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SelfAssessment {
    /// A [`Condition`] without an administrator's demotion, which is in the metadata.
    pub condition: u32,
    /// The broker has not caught up with the active controller for a few seconds.
    pub is_behind: bool,
}

/// The health status in a broker's keepalives. It is omitted when the broker is healthy. Later
/// releases may add fields.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct HealthReport {
    /// A disk is stalled or full right now.
    is_stuck: bool,
    /// A disk is or recently was stalled or full, or the broker is shutting down.
    is_slow: bool,
    is_leaving: bool,
    /// The broker is starting, and may have lost replicas that the metadata still lists.
    may_have_losses: bool,
    /// The number of raft workers that hang, plus one if a write hangs.
    hung_threads: usize,
    #[serde(default)]
    assessment: SelfAssessment,
}

#[derive(Debug, Default)]
pub(crate) struct BrokerHealth {
    /// Set while a local disk is stalled or full, and for the recovery period afterwards.
    slow_until: Mutex<Option<Instant>>,
    is_stuck: AtomicBool,
    /// This broker is shutting down.
    is_leaving: AtomicBool,
    /// The latest report of each other broker that is slow.
    slow: Mutex<BTreeMap<BrokerId, HealthReport>>,
    hung_threads: AtomicUsize,
    /// The other brokers that report hung threads, with their number.
    hung: Mutex<BTreeMap<BrokerId, usize>>,
    /// The metadata has replaced all replicas that this broker lacked at startup.
    are_losses_recorded: AtomicBool,
    /// The brokers that have connected with a new disk, until they have recorded their losses.
    wiped: Mutex<BTreeSet<BrokerId>>,
    own_assessment: Mutex<SelfAssessment>,
    /// The other brokers that report anything but the default.
    assessments: Mutex<BTreeMap<BrokerId, SelfAssessment>>,
}

impl BrokerHealth {
    /// Marks this broker as shutting down. Other brokers then prefer different transfer targets, so
    /// brokers that stop together do not pass leaderships to each other.
    pub(crate) fn mark_leaving(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }

    pub(crate) fn mark_losses_recorded(&self) {
        self.are_losses_recorded.store(true, Ordering::Relaxed);
    }

    pub(crate) fn mark_wiped(&self, broker: BrokerId) {
        self.wiped.lock().insert(broker);
    }

    /// Returns true if the replicas that the metadata lists on `broker` may no longer exist. In an
    /// idle group, their old match index would make them look in sync.
    pub(crate) fn has_unrecorded_losses(&self, broker: BrokerId) -> bool {
        self.wiped.lock().contains(&broker)
    }

    pub(crate) fn keepalive_payload(&self) -> Bytes {
        let is_leaving = self.is_leaving.load(Ordering::Relaxed);
        let is_slow = self.slow_until.lock().is_some() || is_leaving;
        let may_have_losses = !self.are_losses_recorded.load(Ordering::Relaxed);
        let hung_threads = self.hung_threads.load(Ordering::Relaxed);
        let mut assessment = *self.own_assessment.lock();
        // A broker that is still starting has not checked its view, and serves no clients.
        assessment.is_behind |= may_have_losses;
        let is_well = assessment == SelfAssessment::default();
        if !is_slow && !may_have_losses && hung_threads == 0 && is_well {
            return Bytes::new();
        }
        json::encode(&HealthReport {
            is_stuck: self.is_stuck.load(Ordering::Relaxed),
            is_slow,
            is_leaving,
            may_have_losses,
            hung_threads,
            assessment,
        })
    }

    /// Processes a keepalive from another broker. Returns true the first time it reports that it is
    /// shutting down, and when its number of hung threads changes.
    pub(crate) fn on_keepalive(&self, from: BrokerId, body: &[u8]) -> bool {
        let report = match body {
            [] => Some(HealthReport::default()),
            body => json::decode::<HealthReport>(from, body),
        };
        let Some(report) = report else {
            return false;
        };
        if !report.may_have_losses {
            self.wiped.lock().remove(&from);
        }
        if report.assessment == SelfAssessment::default() {
            self.assessments.lock().remove(&from);
        } else {
            self.assessments.lock().insert(from, report.assessment);
        }

        let before = if report.is_slow {
            self.slow.lock().insert(from, report)
        } else {
            self.slow.lock().remove(&from)
        };
        let hung_before = match report.hung_threads {
            0 => self.hung.lock().remove(&from),
            count => self.hung.lock().insert(from, count),
        };
        hung_before.unwrap_or(0) != report.hung_threads
            || (report.is_leaving && !before.is_some_and(|before| before.is_leaving))
    }

    pub(crate) fn on_broker_down(&self, broker: BrokerId) {
        self.slow.lock().remove(&broker);
        self.hung.lock().remove(&broker);
        self.assessments.lock().remove(&broker);
    }

    /// Changes what this broker's keepalives say about it.
    pub(crate) fn reassess(&self, change: impl FnOnce(&mut SelfAssessment)) {
        change(&mut self.own_assessment.lock());
    }

    /// Returns the latest opinion that another broker has sent of itself.
    pub(crate) fn assessment_of(&self, broker: BrokerId) -> SelfAssessment {
        let assessments = self.assessments.lock();
        assessments.get(&broker).copied().unwrap_or_default()
    }

    fn has_hung_threads(&self, broker: BrokerId) -> bool {
        self.hung.lock().contains_key(&broker)
    }

    /// Returns true if `broker` is shutting down, or has recently had a stalled or full disk.
    fn is_slow(&self, broker: BrokerId) -> bool {
        self.slow.lock().contains_key(&broker)
    }

    /// Returns true if `broker` has a disk that is stalled or full right now.
    pub(crate) fn is_stuck(&self, broker: BrokerId) -> bool {
        self.slow
            .lock()
            .get(&broker)
            .is_some_and(|report| report.is_stuck)
    }

    /// Returns true if `broker`, which may be this broker (`me`), is shutting down.
    pub(crate) fn is_leaving(&self, broker: BrokerId, me: BrokerId) -> bool {
        if broker == me {
            self.is_leaving.load(Ordering::Relaxed)
        } else {
            self.slow
                .lock()
                .get(&broker)
                .is_some_and(|report| report.is_leaving)
        }
    }

    /// Records whether a local disk is currently stalled or full. Returns true if this broker
    /// became slow or stopped being slow.
    fn update(&self, is_stuck: bool, now: Instant) -> bool {
        self.is_stuck.store(is_stuck, Ordering::Relaxed);
        let mut slow_until = self.slow_until.lock();
        let before = slow_until.is_some();
        if is_stuck {
            *slow_until = Some(now + RECOVERY_PERIOD);
        } else {
            *slow_until = slow_until.filter(|until| now < *until);
        }
        slow_until.is_some() != before
    }
}

impl Leadership {
    /// Returns the symptoms and demotions of `broker`, which may be this broker.
    pub fn condition(&self, broker: BrokerId) -> Condition {
        let assessment = if broker == self.context.me {
            *self.health.own_assessment.lock()
        } else {
            self.health.assessment_of(broker)
        };
        let image = self.context.metadata.image();

        let mut condition = Condition(assessment.condition);
        let is_demoted = image.demoted_brokers.contains(&broker);
        condition.set_demoted_by(DemotedBy::Administrator, is_demoted);
        condition
    }

    /// Returns the brokers that are sick or demoted.
    pub fn conditions(&self) -> BTreeMap<BrokerId, Condition> {
        let image = self.context.metadata.image();
        let all = image.brokers.keys().map(|id| (*id, self.condition(*id)));
        all.filter(|(_, condition)| *condition != Condition::default())
            .collect()
    }

    /// Returns true if other brokers should be preferred over `broker` as leaders.
    pub fn is_avoided(&self, broker: BrokerId) -> bool {
        self.health.is_slow(broker) || self.condition(broker).is_demoted()
    }

    /// Returns true if `broker` is known to be working, although it may be busy: it is up, reports
    /// no hung thread, is not late with a keepalive, and can be sent the partitions' messages.
    pub(crate) fn is_responsive(&self, broker: BrokerId) -> bool {
        self.liveness.is_up(broker)
            && !self.health.has_hung_threads(broker)
            && self.context.peers.silence(broker) < MAX_RESPONSIVE_SILENCE
            && !self.context.peers.is_bulk_lane_broken(broker)
    }

    pub(crate) fn spawn_disk_monitor(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let mut checks = 0;
            loop {
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    () = tokio::time::sleep(CHECK_INTERVAL) => {}
                }
                this.check_disks(&mut checks).await;
            }
        });
    }

    /// Spawns the task that transfers all leaderships to healthy brokers while this one is demoted.
    pub(crate) fn spawn_demotion_enforcer(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let enforce = async {
                let mut attempts = 0;
                while let Some(engine) = this.context.engine() {
                    let mut pause = CHECK_INTERVAL;
                    if this.condition(this.context.me).is_demoted() {
                        pause = this.transfer_all_leaderships(&engine, attempts).await;
                        attempts += 1;
                    } else {
                        attempts = 0;
                    }
                    drop(engine);
                    tokio::time::sleep(pause).await;
                }
            };
            this.context.stop.run_until_cancelled(enforce).await;
        });
    }

    /// Starts the transfers of a demoted broker, and returns the time until the next attempt.
    async fn transfer_all_leaderships(&self, engine: &Engine, attempt: usize) -> Duration {
        let attempt = Some(attempt);
        let targets = TransferTargets::CaughtUp;
        self.transfer_partition_leaderships(engine, attempt, |_| true, targets);
        self.transfer_metadata_leadership(engine, &self.context.metadata, attempt, targets)
            .await;

        let replicas = self
            .context
            .metadata
            .image()
            .usage
            .replicas(self.context.me);
        scaled_interval(DEMOTED_TRANSFER_INTERVAL, replicas)
    }

    /// Checks the disks and transfers leaderships away from unhealthy disks. `checks` counts the
    /// checks since a disk became unhealthy.
    async fn check_disks(&self, checks: &mut usize) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let metadata = &self.context.metadata;

        let write_duration = engine.current_write_duration();
        let hung_workers = engine
            .worker_timers()
            .into_iter()
            .map(|timer| timer.elapsed())
            .filter(|step| *step >= HUNG_STEP_THRESHOLD)
            .count();
        let hung_threads = hung_workers + usize::from(write_duration >= HANG_THRESHOLD);
        self.health
            .hung_threads
            .store(hung_threads, Ordering::Relaxed);

        let has_hung_read = engine.has_hung_read();
        let is_stalled = write_duration >= STALL_THRESHOLD || has_hung_read;
        let is_full = !engine.has_free_space();
        if self.health.update(is_stalled || is_full, Instant::now()) {
            if is_stalled || is_full {
                tracing::warn!(
                    is_full,
                    has_hung_read,
                    write_duration = ?write_duration,
                    "log directory stalled or full; transferring its leaderships"
                )
            } else {
                tracing::info!("all log directories are healthy again")
            }
        }

        if !is_stalled && !is_full {
            // One slow write must not go on to move tens of thousands of leaderships, whose
            // elections could stall the other brokers' disks in turn.
            if *checks > 0 && !self.health.is_leaving.load(Ordering::Relaxed) {
                engine.cancel_waiting_transfers();
            }
            *checks = 0;
            return;
        }

        if checks.is_multiple_of(CHECKS_PER_TARGET) {
            let attempt = Some(*checks / CHECKS_PER_TARGET);
            let is_stuck = |handle: &PartitionHandle| {
                handle.current_write_duration() >= STALL_THRESHOLD
                    || handle.has_hung_read()
                    || !handle.has_free_space()
            };
            let targets = if is_full || has_hung_read || write_duration >= HANG_THRESHOLD {
                TransferTargets::NotStuck
            } else {
                TransferTargets::Healthy
            };
            self.transfer_partition_leaderships(&engine, attempt, is_stuck, targets);
            if engine.metadata_write_duration() >= STALL_THRESHOLD {
                self.transfer_metadata_leadership(&engine, metadata, attempt, targets)
                    .await;
            }
        }
        *checks += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_reports_slow_until_the_recovery_period_ends() {
        let health = BrokerHealth::default();
        let start = Instant::now();
        let other = BrokerHealth::default();
        let at = |seconds: u64, is_stuck: bool| {
            let now = start + Duration::from_secs(seconds);
            let changed = health.update(is_stuck, now);
            other.on_keepalive(7, &health.keepalive_payload());
            (changed, other.is_slow(7), other.is_stuck(7))
        };
        assert_eq!(at(0, false), (false, false, false));
        assert_eq!(at(5, true), (true, true, true));
        assert_eq!(at(10, true), (false, true, true));
        assert_eq!(at(11, false), (false, true, false));
        assert_eq!(at(39, false), (false, true, false));
        assert_eq!(at(40, false), (true, false, false));
    }

    #[test]
    fn wiped_broker_is_distrusted_until_it_has_recorded_its_losses() {
        let health = BrokerHealth::default();
        let other = BrokerHealth::default();
        other.mark_wiped(7);
        other.on_keepalive(7, &health.keepalive_payload());
        assert!(other.has_unrecorded_losses(7) && !other.is_slow(7));
        health.mark_losses_recorded();
        other.on_keepalive(7, &health.keepalive_payload());
        assert!(!other.has_unrecorded_losses(7));
    }

    #[test]
    fn leaving_broker_is_reported_as_slow() {
        let health = BrokerHealth::default();
        let other = BrokerHealth::default();
        health.mark_leaving();
        assert!(
            other.on_keepalive(7, &health.keepalive_payload()),
            "the first shutdown report is a change"
        );
        assert!(!other.on_keepalive(7, &health.keepalive_payload()));
        assert!(other.is_slow(7) && !other.is_stuck(7) && other.is_leaving(7, 1));
    }

    #[test]
    fn each_change_in_hung_threads_is_reported_once() {
        let health = BrokerHealth::default();
        let other = BrokerHealth::default();
        health.mark_losses_recorded();
        let report = |count| {
            health.hung_threads.store(count, Ordering::Relaxed);
            let is_change = other.on_keepalive(7, &health.keepalive_payload());
            (is_change, other.has_hung_threads(7))
        };
        let expected = [(true, true), (false, true), (true, true), (true, false)];
        assert_eq!([1, 1, 2, 0].map(report), expected);
    }

    #[test]
    fn health_report_is_dropped_when_the_broker_goes_down() {
        let health = BrokerHealth::default();
        let report = br#"{"is_stuck":false,"is_slow":true,"is_leaving":false,
            "may_have_losses":false,"hung_threads":0,"later":1}"#;
        health.on_keepalive(7, report);
        assert!(health.is_slow(7));
        health.on_broker_down(7);
        assert!(!health.is_slow(7));
    }
}
