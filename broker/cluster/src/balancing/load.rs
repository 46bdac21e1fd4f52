//! Load reports, in which a broker tells the active controller its free space, and the size and
//! traffic of the partitions that it leads.
//!
//! A request names the last report that the controller has received from the broker. If that is
//! also the last one that the broker has made, the next lists only the partitions that have traffic
//! or have changed. Otherwise it lists all.

use super::changes::{LoadChanges, ReportedLoad};
use crate::context::Context;
use crate::effective_config::EffectiveConfig;
use crate::isr::ReassignmentWaits;
use crate::leadership::{LeaderCache, Leadership};
use futures_util::future::join_all;
use millrace_balancer::ReassignmentWait;
use millrace_common::ports::RaftGroupId;
use millrace_config::BrokerConfig;
use millrace_metadata::BrokerId;
use millrace_partition::Role;
use millrace_replica::Engine;
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, watch};

const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// A request for a report.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LoadRequest {
    last_report: Option<u64>,
}

impl Request for LoadRequest {
    const KIND: u16 = kinds::LOAD_REPORT;
    type Response = Option<LoadReport>;
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct LoadReport {
    pub(super) id: u64,
    pub(super) available_bytes: u64,
    pub(super) partitions: Vec<ReportedLoad>,
    /// The waiting reassignments of the partitions that the broker leads.
    pub(super) waits: Vec<(RaftGroupId, ReassignmentWait)>,
}

/// The state that a broker keeps from one report to the next.
struct ReportHistory {
    /// The ID of the last report. The first is random, so that IDs differ between processes.
    id: u64,
    reported_at: Instant,
    changes: LoadChanges,
}

impl ReportHistory {
    fn new(id: u64) -> ReportHistory {
        ReportHistory {
            id,
            reported_at: Instant::now(),
            changes: LoadChanges::default(),
        }
    }

    /// Returns a report that has only the fields about partitions.
    fn report(
        &mut self,
        engine: &Engine,
        leaders: &LeaderCache,
        request: LoadRequest,
    ) -> LoadReport {
        if request.last_report != Some(self.id) {
            self.changes = LoadChanges::default();
        }
        self.id = self.id.wrapping_add(1);
        let elapsed = std::mem::replace(&mut self.reported_at, Instant::now()).elapsed();
        let rate = |bytes: u64| (bytes as f64 / elapsed.as_secs_f64().max(0.001)) as u64;
        let mut rates = engine.take_traffic();
        for (written, read) in rates.values_mut() {
            (*written, *read) = (rate(*written), rate(*read));
        }
        let partitions = self.changes.next_report(leaders, &rates, |group| {
            let handle = engine.partition(group)?;
            let positions = handle.positions();
            let bytes = (positions.role == Role::Leader).then(|| handle.size_bytes().ok())??;
            Some((positions.term, bytes))
        });
        LoadReport {
            id: self.id,
            partitions,
            ..LoadReport::default()
        }
    }
}

pub(super) struct LoadReporter {
    context: Arc<Context>,
    leadership: Arc<Leadership>,
    waits: watch::Receiver<ReassignmentWaits>,
    /// It is locked during a report, so that a hung disk occupies only one thread.
    state: Arc<Mutex<(EffectiveConfig, ReportHistory)>>,
}

impl LoadReporter {
    pub fn new(
        context: Arc<Context>,
        leadership: Arc<Leadership>,
        waits: watch::Receiver<ReassignmentWaits>,
        config: Arc<BrokerConfig>,
        incarnation: u64,
    ) -> LoadReporter {
        let state = (
            EffectiveConfig::new(config),
            ReportHistory::new(incarnation),
        );
        LoadReporter {
            context,
            leadership,
            waits,
            state: Arc::new(Mutex::new(state)),
        }
    }

    pub async fn report(&self, request: LoadRequest) -> Option<LoadReport> {
        let mut state = self.state.clone().try_lock_owned().ok()?;
        let engine = self.context.engine()?;
        let image = self.context.metadata.image();
        let waits = self.waits.borrow().clone();
        let leadership = self.leadership.clone();
        let report = tokio::task::spawn_blocking(move || {
            let (config, history) = &mut *state;
            config.update(&image);
            LoadReport {
                available_bytes: available_bytes(&engine, config.current()),
                waits,
                ..history.report(&engine, &leadership.leaders, request)
            }
        });
        tokio::time::timeout(REPORT_TIMEOUT, report)
            .await
            .ok()?
            .ok()
    }

    /// Returns the reports of those `brokers` that respond. `last_reports` has the ID of the last
    /// report that was received from each.
    pub async fn collect(
        &self,
        brokers: Vec<BrokerId>,
        last_reports: &BTreeMap<BrokerId, u64>,
    ) -> BTreeMap<BrokerId, LoadReport> {
        let request = async |broker: BrokerId| {
            let request = LoadRequest {
                last_report: last_reports.get(&broker).copied(),
            };
            if broker == self.context.me {
                return Some((broker, self.report(request).await?));
            }
            let response = self.context.peers.call(broker, &request, REPORT_TIMEOUT);
            Some((broker, response.await.ok()??))
        };
        let requests = Vec::from_iter(brokers.into_iter().map(request));
        join_all(requests).await.into_iter().flatten().collect()
    }
}

fn available_bytes(engine: &Engine, config: &BrokerConfig) -> u64 {
    engine
        .directories()
        .into_iter()
        .filter(|directory| {
            !directory.has_failed
                && directory.has_free_space
                && !config.is_cordoned(Path::new(&directory.path))
        })
        .filter_map(|directory| directory.free_bytes?.checked_sub(config.min_free_bytes))
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leadership::LeaderAndIsr;
    use millrace_partition::TopicConfig;
    use millrace_replica::test_util::{append, batch, options, wait_until};

    #[test]
    fn report_lists_idle_partitions_only_for_a_controller_that_lacks_the_previous_one() {
        let dir = tempfile::tempdir().expect("dir");
        let group = RaftGroupId(1);
        let engine =
            Engine::open(&options(&[dir.path()]), &|_| TopicConfig::default()).expect("open");
        let handles = engine
            .create(&[(group, TopicConfig::default())])
            .expect("create");
        wait_until("a leader", || handles[0].positions().is_serving_leader());
        append(&handles[0], batch("k", &["a"])).expect("append");
        let leader = LeaderAndIsr {
            term: handles[0].positions().term,
            broker: 1,
            in_sync: [1].into(),
        };
        let leaders = LeaderCache::default();
        let mut history = ReportHistory::new(0);
        leaders.store_own(vec![(group, leader)]);
        let mut report = |request| history.report(&engine, &leaders, request);
        let after = |last_report| LoadRequest { last_report };

        let first = report(after(None));
        let size = handles[0].size_bytes().expect("a size");
        assert_eq!(first.partitions, [(group, size, 0, 0)]);
        let idle = report(after(Some(first.id)));
        assert!(idle.partitions.is_empty());
        assert_eq!(
            report(after(Some(first.id))).partitions,
            first.partitions,
            "a lost report"
        );
    }
}
