//! The size and traffic of each partition. Leaders report them, and the controller averages them.

use crate::connections::dispatcher::{LOAD_REPORT, decode, encode};
use crate::context::Context;
use crate::leadership::Leadership;
use crate::reconcile::EffectiveConfig;
use futures_util::future::join_all;
use millrace_balancer::{PartitionLoad, ReassignmentWait};
use millrace_common::ports::GroupId;
use millrace_config::BrokerConfig;
use millrace_metadata::BrokerId;
use millrace_partition::Role;
use millrace_replica::Engine;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct LoadReport {
    available_bytes: u64,
    /// The size and the bytes written and read per second of each partition that the broker leads.
    /// Empty partitions are omitted.
    partitions: Vec<(GroupId, u64, u64, u64)>,
    /// The waiting reassignments of the partitions that the broker leads.
    waits: Vec<(GroupId, ReassignmentWait)>,
    /// All partitions that the broker leads.
    pub led: BTreeSet<GroupId>,
}

pub(super) struct LoadReporter {
    context: Arc<Context>,
    leadership: Arc<Leadership>,
    /// With the time of the previous report. It is locked during a report, so that a hung disk
    /// occupies only one thread.
    state: Arc<Mutex<(EffectiveConfig, Instant)>>,
}

impl LoadReporter {
    pub fn new(
        context: Arc<Context>,
        leadership: Arc<Leadership>,
        config: Arc<BrokerConfig>,
    ) -> LoadReporter {
        let state = Arc::new(Mutex::new((EffectiveConfig::new(config), Instant::now())));
        LoadReporter {
            context,
            leadership,
            state,
        }
    }

    pub async fn report(&self) -> Option<LoadReport> {
        let mut state = self.state.clone().try_lock_owned().ok()?;
        let (engine, image) = (self.context.engine()?, self.context.metadata.get()?.image());
        let waits = self.context.reassignment_waits.lock().clone();
        let led = self.leadership.leaders.current_leaderships(self.context.me);
        let report = tokio::task::spawn_blocking(move || {
            let (config, reported_at) = &mut *state;
            config.update(&image);
            let elapsed = std::mem::replace(reported_at, Instant::now()).elapsed();
            LoadReport {
                waits,
                led,
                ..measure(&engine, config.current(), elapsed)
            }
        });
        tokio::time::timeout(REPORT_TIMEOUT, report)
            .await
            .ok()?
            .ok()
    }

    /// Returns the reports of those `brokers` that respond.
    pub async fn collect(&self, brokers: Vec<BrokerId>) -> BTreeMap<BrokerId, LoadReport> {
        let request = async |broker: BrokerId| {
            if broker == self.context.me {
                return Some((broker, self.report().await?));
            }
            let response =
                self.context
                    .peers()
                    .request(broker, LOAD_REPORT, encode(&()), REPORT_TIMEOUT);
            Some((
                broker,
                decode::<Option<LoadReport>>(broker, &response.await.ok()?)??,
            ))
        };
        let requests = Vec::from_iter(brokers.into_iter().map(request));
        join_all(requests).await.into_iter().flatten().collect()
    }
}

fn measure(engine: &Engine, config: &BrokerConfig, elapsed: Duration) -> LoadReport {
    let rate = |bytes: u64| (bytes as f64 / elapsed.as_secs_f64().max(0.001)) as u64;
    let partitions = engine.partitions().into_iter().filter_map(|handle| {
        let (produced, fetched) = handle.take_traffic();
        let is_leader = handle.positions().role == Role::Leader;
        let bytes = is_leader.then(|| handle.size_bytes().ok())??;
        (bytes > 0).then(|| (handle.group(), bytes, rate(produced), rate(fetched)))
    });
    let usable = engine.directories().into_iter().filter(|directory| {
        !directory.has_failed
            && directory.has_free_space
            && !config.is_cordoned(Path::new(&directory.path))
    });
    let available =
        usable.filter_map(|directory| directory.free_bytes?.checked_sub(config.min_free_bytes));
    LoadReport {
        available_bytes: available.sum(),
        partitions: partitions.collect(),
        ..LoadReport::default()
    }
}

/// The latest sizes, and moving averages of the traffic.
#[derive(Clone, Debug, Default)]
pub(super) struct ClusterLoad {
    /// Has only the brokers that responded to the last request.
    pub available_bytes: BTreeMap<BrokerId, u64>,
    pub partitions: HashMap<GroupId, PartitionLoad>,
    pub waits: HashMap<GroupId, ReassignmentWait>,
}

impl ClusterLoad {
    /// Returns the load after `reports`, whose rates count with `weight` between 0 and 1. A partition
    /// that no report has keeps its load if `is_unreported` says that its leader did not respond.
    pub fn updated(
        &self,
        reports: &BTreeMap<BrokerId, LoadReport>,
        weight: f64,
        is_unreported: impl Fn(GroupId) -> bool,
    ) -> ClusterLoad {
        let average =
            |before: u64, now: u64| (before as f64 * (1.0 - weight) + now as f64 * weight) as u64;
        let mut partitions = HashMap::with_capacity(self.partitions.len());
        for (group, bytes, written, read) in reports.values().flat_map(|report| &report.partitions)
        {
            let before = self.partitions.get(group).copied().unwrap_or_default();
            let load = PartitionLoad {
                bytes: *bytes,
                write_rate: average(before.write_rate, *written),
                read_rate: average(before.read_rate, *read),
            };
            partitions.insert(*group, load);
        }
        for (group, load) in &self.partitions {
            if !partitions.contains_key(group) && is_unreported(*group) {
                partitions.insert(*group, *load);
            }
        }
        ClusterLoad {
            available_bytes: reports
                .iter()
                .map(|(id, report)| (*id, report.available_bytes))
                .collect(),
            partitions,
            waits: reports
                .values()
                .flat_map(|report| report.waits.clone())
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_averaged_and_a_silent_leader_keeps_its_load() {
        let report = |partitions: &[(GroupId, u64, u64, u64)]| {
            BTreeMap::from([(
                1,
                LoadReport {
                    available_bytes: 9,
                    partitions: partitions.to_vec(),
                    ..LoadReport::default()
                },
            )])
        };
        let [busy, silent, emptied] = [1, 2, 3].map(GroupId);
        let first = report(&[(busy, 10, 100, 0), (silent, 20, 0, 0), (emptied, 30, 0, 0)]);
        let load = ClusterLoad::default().updated(&first, 1.0, |_| false);
        let load = load.updated(&report(&[(busy, 50, 500, 40)]), 0.25, |group| {
            group == silent
        });
        let expected = PartitionLoad {
            bytes: 50,
            write_rate: 200,
            read_rate: 10,
        };
        assert_eq!(load.partitions[&busy], expected);
        assert_eq!(load.partitions[&silent].bytes, 20);
        assert!(!load.partitions.contains_key(&emptied));
    }
}
