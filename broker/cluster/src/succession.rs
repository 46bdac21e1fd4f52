//! A partition whose leader is lost gets another one at once, not after an election time-out; and a broker that ends hands over first.

use super::turns::is_turn;
use super::{Cluster, Inner};
use millrace_replica::{Engine, Handle};
use millrace_metadata::{self as metadata, BrokerId, GROUP};
use millrace_partition::Role;
use millrace_raft as raft;
use millrace_common::ports::PeerId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How long each turn to stand for election takes.
const TURN: Duration = Duration::from_millis(50);

/// After so many turns it is left to raft's time-outs.
const TURNS: usize = 60;

/// So many turns of a new partition are for the replica that is to lead it, as long as its broker is there: clients see who was first.
const TURNS_OF_FIRST: usize = 10;

/// How long a broker that ends waits for others to take over, and how often it asks them.
const HANDOVER_PATIENCE: Duration = Duration::from_secs(5);
const HANDOVER_INTERVAL: Duration = Duration::from_millis(20);
const LOOKS_PER_OFFER: usize = 10;

/// A client that loses its connection asks who leads, a while later; one that is refused is told so at once.
const FAREWELL: Duration = Duration::from_millis(200);

/// To whom leaderships may go.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Heirs {
    All,
    /// Those whose disks take something.
    Unstuck,
    /// Those whose disks have done so for some time.
    Well,
}

impl Cluster {
    /// Stands for election where this broker's replica is the one to lead, until somebody leads: groups that are new have no leader
    /// whose loss would be noticed.
    pub fn begin(&self, new: Vec<Handle>) {
        if !new.is_empty() {
            self.inner
                .tasks
                .spawn(stand(self.inner.clone(), new, TURNS_OF_FIRST));
        }
    }

    /// Hands all that this broker leads to others, as far as there are any, and its vote where it would be missed; and gives clients the time to hear of
    /// it from who led.
    pub async fn leave(&self) {
        let (Some(engine), Some(metadata)) = (self.inner.engine(), self.inner.metadata.get())
        else {
            return;
        };
        self.inner.is_serving.store(false, Ordering::Relaxed);
        self.inner.health.leave();
        let deadline = Instant::now() + HANDOVER_PATIENCE;
        for turn in 0_usize.. {
            // Each heir gets some time to catch up.
            let offer = turn.is_multiple_of(LOOKS_PER_OFFER);
            let offer = offer.then_some(turn / LOOKS_PER_OFFER);
            let led = self
                .inner
                .hand_over_partitions(&engine, offer, |_| true, Heirs::All);
            let handing = self
                .inner
                .hand_over_metadata(&engine, metadata, offer, Heirs::All);
            let handing = tokio::time::timeout_at(deadline.into(), handing);
            let leads_metadata = handing.await.unwrap_or(true);
            let missed = self.inner.missed_votes(&engine);
            if led == 0 && !leads_metadata && missed == 0 {
                if turn > 0 {
                    tokio::time::sleep(FAREWELL).await;
                }
                return;
            }
            if Instant::now() >= deadline {
                tracing::warn!(
                    partitions = led,
                    metadata = leads_metadata,
                    votes = missed,
                    "ends while it still leads, or while others need its vote"
                );
                return;
            }
            tokio::time::sleep(HANDOVER_INTERVAL).await;
        }
    }
}

impl Inner {
    /// Of how many partitions with two replicas the other one still counts on the one here.
    fn missed_votes(&self, engine: &Engine) -> usize {
        let partitions = engine.partitions().into_iter();
        let is_missed = |handle: &Handle| {
            let members = handle.members();
            let mut others = members.iter().filter(|(_, broker)| *broker != self.me);
            let Some((_, other)) = others.next().filter(|_| members.len() == 2) else {
                return false;
            };
            let is_there =
                self.up().contains_key(other) && !self.health.is_leaving(*other, self.me);
            // It may lead without having said so yet.
            let lead = self.leaders.of(handle.group());
            let lead = lead.filter(|lead| lead.broker == *other);
            is_there
                && handle.positions().role != Role::Leader
                && lead.is_none_or(|lead| lead.in_sync.contains(&self.me))
        };
        partitions.filter(is_missed).count()
    }

    /// A broker is gone: its leaderships are free, and what it led elects others.
    pub(super) fn lost(self: &Arc<Self>, broker: BrokerId) {
        let Some(engine) = self.engine() else {
            return;
        };
        self.rouse_shared_with(broker);
        let followers = self.followers_of(broker);
        for (handle, leader) in &followers {
            engine.leader_lost(handle.group(), *leader);
        }
        let handles: Vec<Handle> = followers.into_iter().map(|(handle, _)| handle).collect();
        if !handles.is_empty() {
            tracing::info!(
                broker,
                partitions = handles.len(),
                "partitions need another leader"
            );
            self.tasks.spawn(stand(self.clone(), handles, 0));
        }
        let members = self.metadata_members();
        let lost: Vec<PeerId> = members
            .iter()
            .filter_map(|(peer, of)| (*of == broker).then_some(*peer))
            .collect();
        for peer in lost {
            engine.leader_lost(GROUP, peer);
        }
        self.tasks.spawn(stand_for_metadata(self.clone()));
    }

    /// It has come or gone, and groups that doze have others to reckon with.
    pub(super) fn rouse_shared_with(&self, broker: BrokerId) {
        self.comings_and_goings.fetch_add(1, Ordering::Relaxed);
        if let Some(engine) = self.engine() {
            engine.rouse(&self.shared_with(broker));
        }
    }

    fn is_led(&self, handle: &Handle) -> bool {
        match handle.positions().role {
            Role::Leader => true,
            Role::Leaderless => false,
            Role::Follower { leader } => {
                let broker = handle.broker_of(leader);
                broker.is_some_and(|broker| self.up().contains_key(&broker))
            }
        }
    }

    /// How many of these partitions are led here that others could lead. An offer goes to the next heir of each, those on slow disks last.
    pub(super) fn hand_over_partitions(
        &self,
        engine: &Engine,
        offer: Option<usize>,
        which: impl Fn(&Handle) -> bool,
        heirs: Heirs,
    ) -> usize {
        let mut led = 0;
        for handle in engine.partitions() {
            if handle.positions().role != Role::Leader || !which(&handle) {
                continue;
            }
            let in_sync = self.leaders.of(handle.group()).map(|lead| lead.in_sync);
            let members = handle.members();
            let able = members.iter().filter(|(_, broker)| {
                let is_in_sync = in_sync.as_ref().is_none_or(|ids| ids.contains(broker));
                is_in_sync && self.is_able(*broker, heirs) && self.up().contains_key(broker)
            });
            let mut able: Vec<(PeerId, BrokerId)> = able.copied().collect();
            able.sort_by_key(|(_, broker)| self.health.is_slow(*broker));
            if able.is_empty() {
                continue;
            }
            led += 1;
            if let Some(offer) = offer {
                engine.transfer(handle.group(), able[offer % able.len()].0);
            }
        }
        led
    }

    fn is_able(&self, broker: BrokerId, heirs: Heirs) -> bool {
        match heirs {
            Heirs::All => true,
            Heirs::Unstuck => !self.health.is_stuck(broker),
            Heirs::Well => !self.health.is_slow(broker),
        }
    }

    /// Whether the metadata is led here, and could be elsewhere.
    pub(super) async fn hand_over_metadata(
        &self,
        engine: &Engine,
        metadata: &metadata::Handle,
        offer: Option<usize>,
        able: Heirs,
    ) -> bool {
        let status = match metadata.status().await {
            Some(status) if status.role == raft::Role::Leader => status,
            _ => return false,
        };
        let heirs = status.progress.iter().filter(|one| {
            let broker = self.broker_of(one.peer);
            let is_able = broker.is_none_or(|broker| self.is_able(broker, able));
            is_able && one.is_voter && one.peer != status.peer && self.is_connected(one.peer)
        });
        let mut heirs: Vec<_> = heirs.collect();
        heirs.sort_by_key(|one| {
            let broker = self.broker_of(one.peer);
            let is_slow = broker.is_some_and(|broker| self.health.is_slow(broker));
            (is_slow, std::cmp::Reverse(one.matched))
        });
        if heirs.is_empty() {
            return false;
        }
        if let Some(offer) = offer {
            engine.transfer(GROUP, heirs[offer % heirs.len()].peer);
        }
        true
    }
}

async fn stand(inner: Arc<Inner>, mut handles: Vec<Handle>, of_first: usize) {
    let Some(engine) = inner.engine() else {
        return;
    };
    for turn in 0..TURNS {
        handles.retain(|handle| !inner.is_led(handle));
        if handles.is_empty() || inner.stop.is_cancelled() {
            return;
        }
        for handle in &handles {
            let members = handle.members();
            let there: Vec<PeerId> = members
                .iter()
                .filter(|(_, broker)| inner.is_up(*broker))
                .map(|(peer, _)| *peer)
                .collect();
            if is_turn(turn, of_first, &there, handle.peer()) {
                engine.campaign(handle.group());
            }
        }
        tokio::time::sleep(TURN).await;
    }
}

async fn stand_for_metadata(inner: Arc<Inner>) {
    let (Some(engine), Some(metadata)) = (inner.engine(), inner.metadata.get()) else {
        return;
    };
    for turn in 0..TURNS {
        let Some(status) = metadata.status().await else {
            return;
        };
        if inner.stop.is_cancelled() {
            return;
        }
        let is_led = status.leader == status.peer || inner.is_connected(status.leader);
        if is_led || !status.membership.voters.contains(&status.peer) {
            return;
        }
        let voters = status.membership.voters.iter().copied();
        let there = voters.filter(|peer| *peer == status.peer || inner.is_connected(*peer));
        let mut there: Vec<PeerId> = there.collect();
        there.sort_unstable();
        if is_turn(turn, 0, &there, status.peer) {
            engine.campaign(GROUP);
        }
        tokio::time::sleep(TURN).await;
    }
}
