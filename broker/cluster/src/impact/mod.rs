//! What happens if some brokers restart at the same time.
//!
//! Nothing here is hearsay: every broker that is there is asked anew what it leads, and how that stands ([`report`]); who says nothing in time counts
//! as down. What follows from it is decided without a socket or a clock ([`verdict`]), and what is not known is not safe.

mod report;
mod verdict;

#[cfg(test)]
mod tests;

pub use report::Report;
pub use verdict::{Concerned, Impact, Named, Situation};

use super::health::HANG;
use super::hub::{IMPACT, decode, encode};
use super::{Cluster, Inner};
use millrace_replica::{Engine, Handle};
use millrace_metadata::{self as metadata, BrokerId, GROUP};
use millrace_common::ports::{GroupId, PeerId};
use millrace_raft::{Role, Status};
use futures_util::future::join_all;
use report::Led;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A replica that keeps up has within this time what was committed when it was asked; any other is behind.
const KEEPING_UP: Duration = Duration::from_secs(1);
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// How long a broker may take to say how it stands.
const PATIENCE: Duration = Duration::from_secs(3);

/// A partition that is led here, or the metadata.
struct Asked {
    members: Vec<(PeerId, BrokerId)>,
    /// What was committed when it was looked at first.
    committed: Option<u64>,
}

impl Cluster {
    /// Clients are served from now on. Before, and from [`Cluster::leave`] on, others do not count on this broker.
    pub fn serving(&self) {
        self.inner.is_serving.store(true, Ordering::Relaxed);
    }

    /// How everything stands that these brokers have a replica of.
    pub async fn situation(&self, of: &BTreeSet<BrokerId>) -> Situation {
        let question = encode(of);
        let others: Vec<BrokerId> = self.inner.up().keys().copied().collect();
        let ask = async |broker| {
            let asked = self.peers().ask(broker, IMPACT, question.clone(), PATIENCE);
            Some((broker, decode::<Report>(broker, &asked.await.ok()?)?))
        };
        let (own, others) =
            tokio::join!(self.inner.report(of), join_all(others.into_iter().map(ask)));
        let reports = others.into_iter().flatten();
        Situation::new(reports.chain([(self.me(), own)]).collect())
    }
}

impl Inner {
    pub(super) async fn report(&self, of: &BTreeSet<BrokerId>) -> Report {
        let (Some(engine), Some(metadata)) = (self.engine(), self.metadata.get()) else {
            return Report::default();
        };
        let image = metadata.image();
        let mut report = Report {
            is_serving: self.is_serving.load(Ordering::Relaxed),
            ..Report::default()
        };
        if engine.writing_metadata_for() >= HANG {
            report.unable.push(GROUP);
        }
        let mut led = HashMap::new();
        let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
        for partition in partitions {
            let replicas = &partition.replicas;
            if !replicas.contains(&self.me) || !replicas.iter().any(|id| of.contains(id)) {
                continue;
            }
            let handle = engine.partition(partition.group);
            let is_able = |handle: &Handle| {
                !handle.is_offline() && handle.has_room() && handle.writing_for() < HANG
            };
            if !handle.as_ref().is_some_and(is_able) {
                report.unable.push(partition.group);
            }
            if handle.is_some_and(|handle| handle.positions().leads()) {
                led.insert(partition.group, partition.members().collect());
            }
        }
        led.insert(GROUP, self.metadata_members());
        report.led = self.stand(&engine, metadata, led).await;
        report.version = metadata.image().version;
        report
    }

    /// How those of these groups stand that are led here, as soon as nobody is behind, or as long as it may take to keep up.
    async fn stand(
        &self,
        engine: &Engine,
        metadata: &metadata::Handle,
        led: HashMap<GroupId, Vec<(PeerId, BrokerId)>>,
    ) -> Vec<Led> {
        let asked = |(group, members)| {
            let committed = None;
            (group, Asked { members, committed })
        };
        let mut open: HashMap<GroupId, Asked> = led.into_iter().map(asked).collect();
        let mut found = HashMap::new();
        let deadline = Instant::now() + KEEPING_UP;
        loop {
            let mut standings = standings(engine, metadata, open.keys().copied()).await;
            open.retain(|group, asked| {
                let led = standings.remove(group).and_then(|status| {
                    let committed = *asked.committed.get_or_insert(status.commit);
                    self.led(*group, &status, committed, &asked.members)
                });
                let is_settled = led.as_ref().is_some_and(|led| led.behind.is_empty());
                // What it said before does not hold for who does not lead any more.
                found.insert(*group, led);
                !is_settled
            });
            // The metadata is mostly led by somebody else.
            let is_done = open
                .keys()
                .all(|group| *group == GROUP && found[group].is_none());
            if is_done || Instant::now() >= deadline {
                return found.into_values().flatten().collect();
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    /// `None` where it is not known who is in sync.
    fn led(
        &self,
        group: GroupId,
        status: &Status,
        committed: u64,
        members: &[(PeerId, BrokerId)],
    ) -> Option<Led> {
        let in_sync = match group {
            GROUP => None,
            _ => {
                let told = self.leaders.of(group);
                let told = told.filter(|lead| lead.broker == self.me && lead.term == status.term);
                Some(told?.in_sync)
            }
        };
        let is_up = |broker| self.is_up(broker);
        let is_in_sync = |broker| in_sync.as_ref().is_none_or(|ids| ids.contains(&broker));
        Led::of(group, status, committed, members, is_up, is_in_sync)
    }
}

/// Of those groups that are led here.
async fn standings(
    engine: &Engine,
    metadata: &metadata::Handle,
    groups: impl Iterator<Item = GroupId>,
) -> HashMap<GroupId, Status> {
    let (sender, mut told) = mpsc::unbounded_channel();
    let groups = groups.map(|group| (group, true));
    engine.look_at_leaders(&Arc::new(groups.collect()), move |group, status| {
        let _ = sender.send((group, status));
    });
    let mut standings = HashMap::new();
    while let Some((group, status)) = told.recv().await {
        standings.insert(group, status);
    }
    let status = metadata.status().await;
    let leads = status.filter(|status| status.role == Role::Leader);
    standings.extend(leads.map(|status| (GROUP, status)));
    standings
}
