//! Repairs the damaged runs of this broker's replicas, one at a time, with records from their
//! peers. The replicas keep voting, appending and serving their other records meanwhile. See
//! docs/design/damaged-files.md.
//!
//! - `fetch.rs`: the request for another replica's records.
//! - `verify.rs`: reading a whole replica, before a corrupt peer of it is deleted.
//!
//! **Invariant:** records are discarded only during the call of an administrator, and only those
//! that no replica has been able to read during that call.

mod fetch;
mod verify;

pub(crate) use fetch::RepairRecordsRequest;

use crate::context::Context;
use crate::leadership::Leadership;
use fetch::NetworkPeers;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_replica::{
    DiscardPermit, PartitionHandle, RepairError, RepairObstacle, UnrepairedRecords,
};
use millrace_storage::keys::RunId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use verify::Verification;

/// How often the log directories are asked for their damaged runs.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The pause after a failed repair doubles from the first value up to the second.
const MIN_RETRY_BACKOFF: Duration = Duration::from_secs(1);
const MAX_RETRY_BACKOFF: Duration = Duration::from_secs(30);

/// The pause is also at least this many times as long as the attempt, which copies a whole run.
const BACKOFF_PER_ATTEMPT_TIME: u32 = 10;

/// A leader hands over to an intact replica once its damage has lasted this long. The repair of a
/// small run takes less, and disturbs clients less than an election.
const MAX_DAMAGED_LEADER_TIME: Duration = Duration::from_secs(2);

/// The most requests of other brokers for which this one reads at a time.
const MAX_CONCURRENT_EXPORTS: usize = 8;

/// Repairs local replicas, and serves the repairs of other brokers.
pub struct RepairManager {
    context: Arc<Context>,
    leadership: Arc<Leadership>,
    damage: Mutex<BTreeMap<RunId, DamageState>>,
    /// Held during each attempt at a repair.
    repairing: Arc<tokio::sync::Mutex<()>>,
    verifications: Mutex<BTreeMap<RaftGroupId, Verification>>,
    verifying: tokio::sync::Mutex<()>,
    export_slots: Arc<Semaphore>,
    /// Ends the work on blocking threads.
    is_stopping: AtomicBool,
}

/// One damaged run of a local replica.
#[derive(Clone, Debug)]
pub struct DamageReport {
    pub group: RaftGroupId,
    /// The error of the read that found the damage.
    pub reason: String,
    /// The records that the last attempt at a repair could not get.
    pub unrepaired: Vec<UnrepairedRecords>,
    /// The error of the last attempt, if it failed for another reason.
    pub failure: Option<String>,
}

struct DamageState {
    report: DamageReport,
    found_at: Instant,
    retry_at: Instant,
    backoff: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum DiscardError {
    #[error("this broker has no unrepaired records at these offsets")]
    NotDamaged,
    #[error("nothing was discarded from the damaged file, because of {0}")]
    Refused(RepairError),
}

impl RepairManager {
    pub(crate) fn new(context: Arc<Context>, leadership: Arc<Leadership>) -> RepairManager {
        RepairManager {
            context,
            leadership,
            damage: Mutex::default(),
            repairing: Arc::default(),
            verifications: Mutex::default(),
            verifying: tokio::sync::Mutex::default(),
            export_slots: Arc::new(Semaphore::new(MAX_CONCURRENT_EXPORTS)),
            is_stopping: AtomicBool::new(false),
        }
    }

    pub(crate) fn spawn_repairs(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            // A long repair must not delay the discovery of other damage, or a change of leader.
            let work = async { tokio::join!(this.watch_forever(), this.repair_forever()) };
            this.context.stop.run_until_cancelled(work).await;
            this.is_stopping.store(true, Ordering::Relaxed);
        });
    }

    /// Returns the damaged runs, in the order of their groups.
    pub fn damage(&self) -> Vec<DamageReport> {
        let damage = self.damage.lock();
        damage.values().map(|state| state.report.clone()).collect()
    }

    /// Repairs the runs of `group` that have unrepaired records within the permit's offsets, and
    /// discards those records. Returns the offsets that were discarded.
    pub async fn discard(
        self: &Arc<Self>,
        group: RaftGroupId,
        permit: DiscardPermit,
    ) -> Result<Vec<Range<Offset>>, DiscardError> {
        let overlaps = |records: &UnrepairedRecords| {
            records.offsets.start < permit.offsets.end && permit.offsets.start < records.offsets.end
        };
        let runs = Vec::from_iter(self.damage.lock().iter().filter_map(|(id, state)| {
            let is_selected = id.group == group && state.report.unrepaired.iter().any(overlaps);
            is_selected.then_some(*id)
        }));
        if runs.is_empty() {
            return Err(DiscardError::NotDamaged);
        }

        let mut discarded = Vec::new();
        for id in runs {
            let attempt = self.attempt(id, Some(permit.clone())).await;
            discarded.extend(attempt.map_err(DiscardError::Refused)?);
        }
        Ok(discarded)
    }

    fn replica(&self, group: RaftGroupId) -> Option<PartitionHandle> {
        self.context.engine()?.partition(group)
    }

    async fn watch_forever(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            for group in self.refresh_damage() {
                self.hand_over_leadership(group).await;
            }
        }
    }

    /// Brings the list of damaged runs up to date. Returns the groups that have been damaged for
    /// too long to lead.
    fn refresh_damage(&self) -> BTreeSet<RaftGroupId> {
        let current = self
            .context
            .engine()
            .map_or_default(|engine| engine.damaged_runs());
        let now = Instant::now();

        let mut damage = self.damage.lock();
        let mut known = std::mem::take(&mut *damage);
        for run in current {
            let state = known.remove(&run.id).unwrap_or(DamageState {
                report: DamageReport {
                    group: run.id.group,
                    reason: run.reason,
                    unrepaired: Vec::new(),
                    failure: None,
                },
                found_at: now,
                retry_at: now,
                backoff: MIN_RETRY_BACKOFF,
            });
            damage.insert(run.id, state);
        }

        let lasting = damage
            .values()
            .filter(|state| now - state.found_at >= MAX_DAMAGED_LEADER_TIME);
        lasting.map(|state| state.report.group).collect()
    }

    /// Transfers the leadership of `group` to an in-sync replica without known damage, if any.
    async fn hand_over_leadership(&self, group: RaftGroupId) {
        let replica = self.replica(group);
        let Some(replica) = replica.filter(|replica| replica.positions().is_serving_leader())
        else {
            return;
        };

        for (peer, broker) in replica.members().iter() {
            let is_candidate =
                *peer != replica.peer() && self.leadership.can_take_over(group, *broker);
            if is_candidate && self.is_peer_intact(&replica, *broker).await {
                return self.leadership.transfer_to(group, *peer);
            }
        }
    }

    async fn repair_forever(self: &Arc<Self>) {
        loop {
            let now = Instant::now();
            let due = Vec::from_iter(
                (self.damage.lock().iter())
                    .filter(|(_, state)| state.retry_at <= now)
                    .map(|(id, _)| *id),
            );

            // The outcome of each attempt is recorded, and logged if it is new.
            for id in due {
                let _ = self.attempt(id, None).await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Tries to repair one run. The attempt continues even if the caller stops waiting for it.
    async fn attempt(
        self: &Arc<Self>,
        id: RunId,
        permit: Option<DiscardPermit>,
    ) -> Result<Vec<Range<Offset>>, RepairError> {
        let turn = self.repairing.clone().lock_owned().await;
        let replica = self.replica(id.group);
        let lacking =
            (self.damage.lock().get(&id)).map_or_default(|state| state.report.unrepaired.clone());

        let this = self.clone();
        let repair = move || {
            let _turn = turn;
            // A replica that has not started yet does not know its peers.
            let replica = replica.ok_or(RepairError::Stopped)?;
            let peers = NetworkPeers {
                manager: &this,
                replica: &replica,
            };

            let started_at = Instant::now();
            let result = replica.repair(id, &lacking, &peers, permit.as_ref(), &this.is_stopping);
            this.record_outcome(id, &replica, &result, started_at.elapsed());
            result
        };
        let result = self.context.tasks.spawn_blocking(repair).await;
        result.unwrap_or(Err(RepairError::Stopped))
    }

    fn record_outcome(
        &self,
        id: RunId,
        replica: &PartitionHandle,
        result: &Result<Vec<Range<Offset>>, RepairError>,
        duration: Duration,
    ) {
        let image = self.context.metadata.image();
        let located = image.topics.locate(id.group);
        let topic = located.map(|(topic, _)| &*topic.name);
        let partition = located.map(|(_, index)| index);
        let _span = tracing::error_span!("repair", group = %id.group, topic, partition).entered();

        match result {
            Ok(discarded) => {
                self.damage.lock().remove(&id);
                for offsets in discarded {
                    let last_offset = offsets.end.0 - 1;
                    let first_offset = offsets.start.0;
                    tracing::warn!(first_offset, last_offset, "discarded damaged records");
                }
                tracing::info!(run = id.number.0, "replaced a damaged run");
            }
            Err(RepairError::Stopped) => {}
            Err(error) => {
                self.record_failure(id, error, duration);
                if let RepairError::Unrepaired(unrepaired) = error {
                    fall_back_to_bucket(replica, unrepaired);
                }
            }
        }
    }

    fn record_failure(&self, id: RunId, error: &RepairError, duration: Duration) {
        let mut damage = self.damage.lock();
        let Some(state) = damage.get_mut(&id) else {
            return;
        };
        state.retry_at = Instant::now() + state.backoff.max(duration * BACKOFF_PER_ATTEMPT_TIME);
        state.backoff = (state.backoff * 2).min(MAX_RETRY_BACKOFF);

        let (unrepaired, failure) = match error {
            RepairError::Unrepaired(unrepaired) => (unrepaired.clone(), None),
            error => (Vec::new(), Some(error.to_string())),
        };
        let report = &mut state.report;
        if report.unrepaired != unrepaired || report.failure != failure {
            tracing::warn!(%error, "cannot repair damaged records");
        }
        report.unrepaired = unrepaired;
        report.failure = failure;
    }
}

/// Has the replicas drop their records up to the last unrepaired ones that are in the bucket.
/// Consumers then read those from there, and the next attempt no longer needs them.
fn fall_back_to_bucket(replica: &PartitionHandle, unrepaired: &[UnrepairedRecords]) {
    let positions = replica.positions();
    let uploaded = unrepaired.iter().rfind(|records| {
        records.obstacle == RepairObstacle::NoCopy && records.offsets.end <= positions.tiered_end
    });
    if let Some(records) = uploaded {
        replica.propose_start(records.offsets.end);
    }
}
