//! A broker's check of its own health, for the faults that leave it up: a slow or hanging disk, too
//! little CPU, slow links, a stale view of the cluster and a wrong clock. See
//! docs/design/sick-brokers.md.
//!
//! The broker tells its peers about its *symptoms* in its keepalives. It asks them for their own
//! measurements only while one of its own looks bad.
//!
//! - `vitals.rs`: the measurements, and their exchange.
//! - `diagnosis.rs`: which symptoms follow from them, and when the broker demotes itself.
//! - `stale_view.rs`: whether the metadata is current, and when clients are turned away.
//! - `cluster_time.rs`: the time on which most nodes agree.
//!
//! **Invariant:** slowness and a wrong clock are relative. A broker acts on them only on the
//! evidence of a majority, so nothing moves when all brokers are sick.

mod cluster_time;
mod diagnosis;
mod stale_view;
mod vitals;

pub(crate) use cluster_time::{NodeTimes, WallClockRequest};
pub use stale_view::ViewUse;
pub(crate) use vitals::VitalsRequest;

use crate::context::Context;
use crate::leadership::Leadership;
use crate::peers::Liveness;
use millrace_transfer::SnapshotTransfer;
use millrace_wire::condition_tag::{Condition, Symptom};
use parking_lot::Mutex;
use stale_view::StaleView;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use vitals::Measurements;

/// Finds this broker's symptoms, and acts on them.
pub struct SicknessMonitor {
    context: Arc<Context>,
    liveness: Arc<Liveness>,
    leadership: Arc<Leadership>,
    snapshot_transfer: SnapshotTransfer,
    measurements: Mutex<Measurements>,
    /// Set while another broker may have a better view of the cluster.
    stale_view: Mutex<Option<StaleView>>,
    /// How far the system's clock is ahead of the other nodes' clocks.
    clock_offset_ms: Mutex<Option<i64>>,
    self_demotions: AtomicU64,
    closed_connections: AtomicU64,
}

/// The figures for the metrics. The counts start with the broker.
pub struct SicknessStats {
    pub clock_offset_ms: Option<i64>,
    pub self_demotions: u64,
    pub closed_connections: u64,
}

impl SicknessMonitor {
    pub(crate) fn new(
        context: Arc<Context>,
        liveness: Arc<Liveness>,
        leadership: Arc<Leadership>,
        snapshot_transfer: SnapshotTransfer,
    ) -> SicknessMonitor {
        SicknessMonitor {
            context,
            liveness,
            leadership,
            snapshot_transfer,
            measurements: Mutex::default(),
            stale_view: Mutex::default(),
            clock_offset_ms: Mutex::default(),
            self_demotions: AtomicU64::new(0),
            closed_connections: AtomicU64::new(0),
        }
    }

    pub(crate) fn spawn_checks(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let checks = async {
                tokio::join!(
                    this.measure_forever(),
                    this.diagnose_forever(),
                    this.check_view_forever(),
                    this.compare_clocks_forever(),
                )
            };
            this.context.stop.run_until_cancelled(checks).await;
        });
    }

    pub fn stats(&self) -> SicknessStats {
        SicknessStats {
            clock_offset_ms: *self.clock_offset_ms.lock(),
            self_demotions: self.self_demotions.load(Ordering::Relaxed),
            closed_connections: self.closed_connections.load(Ordering::Relaxed),
        }
    }

    /// Applies `change` to this broker's condition, and returns the condition before it.
    fn change_condition(&self, change: impl FnOnce(&mut Condition)) -> Condition {
        let mut before = Condition::default();
        self.leadership.health.reassess(|assessment| {
            before = Condition(assessment.condition);
            let mut condition = before;
            change(&mut condition);
            assessment.condition = condition.0;
        });
        before
    }

    fn set_symptom(&self, symptom: Symptom, is_present: bool) {
        let before = self.change_condition(|condition| condition.set(symptom, is_present));
        match (before.has(symptom), is_present) {
            (false, true) => tracing::warn!(symptom = symptom.label(), "broker is sick"),
            (true, false) => tracing::info!(symptom = symptom.label(), "symptom has ended"),
            _ => {}
        }
    }
}
