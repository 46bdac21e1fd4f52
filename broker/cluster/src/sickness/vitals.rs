//! Measures this broker's speed, and compares it with that of the other brokers once a second.

use super::SicknessMonitor;
use super::diagnosis::{Diagnosis, PeerVitals, Vitals};
use crate::leadership::health::HANG_THRESHOLD;
use futures_util::future::join_all;
use millrace_common::recent_duration::RecentDuration;
use millrace_metadata::BrokerId;
use millrace_rpc::{Request, kinds};
use millrace_wire::condition_tag::{DemotedBy, Symptom};
use serde::{Deserialize, Serialize};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::time::MissedTickBehavior;

const MEASUREMENT_INTERVAL: Duration = Duration::from_millis(100);
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// A pause of the process counts as a stall from this length on. Active partitions have elected
/// other leaders by then.
const PAUSE_THRESHOLD: Duration = Duration::from_millis(1_500);

/// Stalls that follow each other more closely than this count as one.
const MIN_STALL_GAP: Duration = Duration::from_secs(5);

/// In a large cluster, a broker compares itself with only this many others.
const MAX_COMPARED_BROKERS: usize = 14;

/// A broker that writes less than this between two diagnoses is not slowed by catching up.
const CATCH_UP_BYTES: u64 = 4 << 20;

/// After this time, only snapshot transfers can be left of catching up.
const LOG_CATCH_UP_TIME: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
pub(crate) struct VitalsRequest;

impl Request for VitalsRequest {
    const KIND: u16 = kinds::VITALS;
    type Response = Vitals;
}

/// The bytes that this broker has written since its start, and those of snapshot transfers.
#[derive(Clone, Copy, Default)]
struct WriteTotals {
    written_bytes: u64,
    transferred_bytes: u64,
}

impl WriteTotals {
    fn shows_catch_up(self, earlier: WriteTotals, uptime: Duration) -> bool {
        let is_busy = self.written_bytes.saturating_sub(earlier.written_bytes) >= CATCH_UP_BYTES;
        let has_transfer = self.transferred_bytes > earlier.transferred_bytes;
        is_busy && (has_transfer || uptime < LOG_CATCH_UP_TIME)
    }
}

#[derive(Default)]
pub(super) struct Measurements {
    scheduling_delay: RecentDuration,
    /// When the latest stall and the one before it ended.
    stalls: [Option<Instant>; 2],
}

impl Measurements {
    fn record(&mut self, scheduling_delay: Duration, is_disk_stalled: bool, now: Instant) {
        self.scheduling_delay.record(scheduling_delay, now);

        if is_disk_stalled || scheduling_delay >= PAUSE_THRESHOLD {
            let [latest, earlier] = self.stalls;
            let continues = latest.is_some_and(|at| now - at < scheduling_delay + MIN_STALL_GAP);
            self.stalls = [Some(now), if continues { earlier } else { latest }];
        }
    }
}

impl SicknessMonitor {
    pub(super) async fn measure_forever(&self) {
        let mut stalled_syncs = 0;
        loop {
            let due = Instant::now() + MEASUREMENT_INTERVAL;
            tokio::time::sleep_until(due.into()).await;
            let now = Instant::now();
            let Some(engine) = self.context.engine() else {
                return;
            };

            let delay = now - due;
            let write_duration = engine.current_write_duration();
            let has_hung_read = engine.has_hung_read();

            // A write may also wait a second for sealing, which shows only that the load is high.
            let earlier_syncs = std::mem::replace(&mut stalled_syncs, engine.stalled_syncs());
            let is_disk_stalled =
                stalled_syncs > earlier_syncs || write_duration >= HANG_THRESHOLD || has_hung_read;
            self.measurements.lock().record(delay, is_disk_stalled, now);

            // After a pause, the disk's threads need a moment to see that their calls have ended.
            if delay < PAUSE_THRESHOLD {
                self.set_symptom(Symptom::HungWrites, write_duration >= HANG_THRESHOLD);
                self.set_symptom(Symptom::HungReads, has_hung_read);
            }
        }
    }

    /// Returns this broker's current measurements.
    pub(crate) fn vitals(&self) -> Vitals {
        let peers = self.context.peers.stats();
        let connected = peers.iter().filter(|peer| peer.is_up);
        let mut round_trips = Vec::from_iter(connected.filter_map(|peer| peer.round_trip));
        round_trips.sort_unstable();
        // With the lower median, the link to one slow broker does not count against this one.
        let median = round_trips.get(round_trips.len().saturating_sub(1) / 2);

        let engine = self.context.engine();
        let sync_time = engine.map_or_default(|engine| engine.sync_time());
        let measurements = self.measurements.lock();
        Vitals {
            sync_time,
            scheduling_delay: measurements.scheduling_delay.average(),
            round_trip: median.copied().unwrap_or_default(),
            stall_ages: measurements.stalls.map(|at| at.map(|at| at.elapsed())),
        }
    }

    pub(super) async fn diagnose_forever(&self) {
        let mut diagnosis = Diagnosis::default();
        let mut checks = tokio::time::interval(DIAGNOSIS_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let started_at = Instant::now();
        let mut totals = WriteTotals::default();

        loop {
            checks.tick().await;
            let own = self.vitals();
            if own.has_disk_to_probe() || diagnosis.is_demoted() {
                self.probe_disks();
            }

            // Catching up makes any disk slow, and harms no client before the broker has led.
            let earlier_totals = totals;
            totals = self.write_totals();
            let is_excused = self.leadership.elections_won() == 0
                && totals.shows_catch_up(earlier_totals, started_at.elapsed());

            let mut peers = PeerVitals::default();
            if !is_excused && own.is_suspicious() {
                peers = self.ask_peers().await;
            }
            diagnosis.update(&own, &peers, self.self_demoted_peer(), Instant::now());
            self.publish(&diagnosis);
        }
    }

    fn write_totals(&self) -> WriteTotals {
        let engine = self.context.engine();
        WriteTotals {
            written_bytes: engine.map_or_default(|engine| engine.written_bytes()),
            transferred_bytes: self.snapshot_transfer.stats().received_bytes,
        }
    }

    fn probe_disks(&self) {
        let engine = self.context.engine();
        for probe in engine.iter().flat_map(|engine| engine.disk_probes()) {
            self.context.tasks.spawn_blocking(probe);
        }
    }

    /// Asks the brokers with replicas that follow this one in the order of their IDs.
    async fn ask_peers(&self) -> PeerVitals {
        let me = self.context.me;
        let image = self.context.metadata.image();
        let mut others = Vec::from_iter(image.brokers.keys().copied());
        others.retain(|id| *id != me && image.usage.replicas(*id) > 0);
        others.sort_by_key(|id| *id < me);
        others.truncate(MAX_COMPARED_BROKERS);

        let peers = &self.context.peers;
        let requests = others
            .iter()
            .map(|id| peers.call(*id, &VitalsRequest, REQUEST_TIMEOUT));
        PeerVitals {
            responses: join_all(requests).await.into_iter().flatten().collect(),
            asked: others.len(),
        }
    }

    /// Returns how the ID of the first other broker that has demoted itself compares to this one's.
    /// An administrator's demotion takes a broker out of this count, and dedicated controllers count
    /// only among themselves.
    fn self_demoted_peer(&self) -> Option<std::cmp::Ordering> {
        let image = self.context.metadata.image();
        let role = |id: &BrokerId| {
            image
                .brokers
                .get(id)
                .map(|node| node.is_dedicated_controller)
        };
        let is_self_demoted = |id: &BrokerId| {
            let condition = self.leadership.condition(*id);
            condition.is_demoted_by(DemotedBy::Itself)
                && !image.demoted_brokers.contains(id)
                && role(id) == role(&self.context.me)
        };
        let first = self
            .liveness
            .connected_ids()
            .into_iter()
            .find(is_self_demoted);
        first.map(|id| id.cmp(&self.context.me))
    }

    fn publish(&self, diagnosis: &Diagnosis) {
        for symptom in Diagnosis::SYMPTOMS {
            self.set_symptom(symptom, diagnosis.condition().has(symptom));
        }

        let is_demoted = diagnosis.is_demoted();
        let before = self
            .change_condition(|condition| condition.set_demoted_by(DemotedBy::Itself, is_demoted));
        match (before.is_demoted_by(DemotedBy::Itself), is_demoted) {
            (false, true) => {
                self.self_demotions.fetch_add(1, Ordering::Relaxed);
                let probation = diagnosis.probation();
                tracing::warn!(?probation, "broker has demoted itself");
            }
            (true, false) => tracing::info!("broker has promoted itself"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_close_together_count_as_one() {
        let start = Instant::now();
        let mut measurements = Measurements::default();
        let mut stall_at = |seconds| {
            measurements.record(Duration::ZERO, true, start + Duration::from_secs(seconds));
            measurements.stalls.iter().flatten().count()
        };
        assert_eq!([0, 2, 6, 20].map(&mut stall_at), [1, 1, 1, 2]);
    }
}
