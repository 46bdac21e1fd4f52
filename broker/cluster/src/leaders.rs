//! Who leads each partition, as their leaders tell: at once when that changes, and all of it to a broker that comes.

use super::hub::{LEADERS, encode};
use super::{Cluster, Inner, lock};
use millrace_metadata::{BrokerId, Image, Partition};
use millrace_partition::Role;
use millrace_partition::epochs::leader_epoch_of;
use millrace_common::ports::GroupId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long news wait for others of their kind.
const GATHERING: Duration = Duration::from_millis(2);

/// An heir that was not heard of for so long is not waited for.
const HEIR_PATIENCE: Duration = Duration::from_secs(1);

/// How many are told at once.
const MAX_TOLD: usize = 2_000;

/// What the metadata here does not confirm yet is remembered for so long, and of so many partitions: a broker that comes is told of all before
/// it has the metadata. What comes beyond that is passed over.
const EARLY_PATIENCE: Duration = Duration::from_secs(60);
const MAX_EARLY: usize = 500_000;

/// The leader of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lead {
    pub term: u64,
    pub broker: BrokerId,
    /// The brokers whose replicas are in sync, by their ids.
    pub in_sync: Arc<[BrokerId]>,
}

impl Lead {
    /// The leader epoch, as clients know it.
    pub fn epoch(&self) -> i32 {
        leader_epoch_of(self.term).unwrap_or(-1)
    }
}

/// What a broker says of groups that it leads.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Rumours {
    led: Vec<Rumour>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Rumour {
    group: GroupId,
    term: u64,
    in_sync: Vec<BrokerId>,
}

/// As far as this broker has heard.
#[derive(Debug, Default)]
pub struct Leaders {
    known: RwLock<HashMap<GroupId, Lead>>,
    /// When this broker was seen to have given up what it led last, as long as nobody else is known to lead it.
    given_up: Mutex<HashMap<GroupId, Instant>>,
    /// Brokers that say that they lead what, by the metadata here, they have no replica of. It may be behind.
    early: Mutex<HashMap<(GroupId, BrokerId), (Lead, Instant)>>,
    /// Told after something was learned.
    news: Notify,
}

impl Leaders {
    pub fn of(&self, group: GroupId) -> Option<Lead> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&group).cloned()
    }

    /// True when that is news.
    pub(super) fn learn(&self, group: GroupId, lead: Lead) -> bool {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        match known.get(&group) {
            Some(before) if before.term > lead.term || *before == lead => false,
            _ => {
                known.insert(group, lead);
                self.given_up().remove(&group);
                true
            }
        }
    }

    /// A broker is believed of partitions that it has a replica of.
    pub(super) fn hear(&self, from: BrokerId, rumours: Rumours, image: &Image) {
        for rumour in rumours.led {
            let Rumour {
                group,
                term,
                in_sync,
            } = rumour;
            let lead = Lead {
                term,
                broker: from,
                in_sync: in_sync.into(),
            };
            match has_replica(image, group, from) {
                true => {
                    self.learn(group, lead);
                }
                false => self.wait_for_metadata(group, lead),
            }
        }
        self.news.notify_waiters();
    }

    fn wait_for_metadata(&self, group: GroupId, lead: Lead) {
        let mut early = self.early();
        let key = (group, lead.broker);
        if early.len() < MAX_EARLY || early.contains_key(&key) {
            early.insert(key, (lead, Instant::now()));
        }
    }

    /// There is newer metadata: it may confirm what was heard before.
    pub(super) fn confirm(&self, image: &Image) {
        let mut early = self.early();
        if early.is_empty() {
            return;
        }
        let confirmed = early.extract_if(|(group, from), _| has_replica(image, *group, *from));
        let confirmed: Vec<_> = confirmed.collect();
        early.retain(|_, (_, since)| since.elapsed() < EARLY_PATIENCE);
        drop(early);
        for ((group, _), (lead, _)) in confirmed {
            self.learn(group, lead);
        }
        self.news.notify_waiters();
    }

    fn early(&self) -> MutexGuard<'_, HashMap<(GroupId, BrokerId), (Lead, Instant)>> {
        self.early.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when `is_known` says so of what this broker has heard, when nobody is about to follow `me` as the leader of the group, or at the
    /// deadline.
    pub async fn heir_is_known(
        &self,
        group: GroupId,
        me: BrokerId,
        deadline: Instant,
        is_known: impl Fn() -> bool,
    ) {
        loop {
            let mut news = pin!(self.news.notified());
            // From here on nothing is missed.
            news.as_mut().enable();
            let is_settled = is_known() || !self.is_on_its_way(group, me);
            if is_settled || tokio::time::timeout_at(deadline, news).await.is_err() {
                return;
            }
        }
    }

    fn given_up(&self) -> MutexGuard<'_, HashMap<GroupId, Instant>> {
        self.given_up.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `me` does not lead it. If it is known as the last that did, its heir has yet to be heard of.
    fn note_given_up(&self, group: GroupId, me: BrokerId) {
        if self.of(group).is_some_and(|lead| lead.broker == me) {
            self.given_up().entry(group).or_insert_with(Instant::now);
        }
    }

    /// Whether `me`, which does not lead it, led it a moment ago: somebody else will before long.
    fn is_on_its_way(&self, group: GroupId, me: BrokerId) -> bool {
        self.of(group).is_some_and(|lead| lead.broker == me)
            && self
                .given_up()
                .get(&group)
                .is_none_or(|since| since.elapsed() < HEIR_PATIENCE)
    }

    fn led_by(&self, broker: BrokerId) -> Vec<(GroupId, Lead)> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        let led = known.iter().filter(|(_, lead)| lead.broker == broker);
        led.map(|(group, lead)| (*group, lead.clone())).collect()
    }

    /// When there are many of them: the metadata here may be behind what leaders tell, but not by twice as many.
    fn forget_deleted(&self, image: &Image) {
        let topics = image.topics.values();
        let partitions: usize = topics.clone().map(|topic| topic.partitions.len()).sum();
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.len() <= 2 * partitions + MAX_TOLD {
            return;
        }
        let partitions = topics.flat_map(|topic| &topic.partitions);
        let there: BTreeSet<GroupId> = partitions.map(|partition| partition.group).collect();
        known.retain(|group, _| there.contains(group));
        self.given_up().retain(|group, _| there.contains(group));
    }
}

fn has_replica(image: &Image, group: GroupId, broker: BrokerId) -> bool {
    let partition = image.partition_of(group);
    partition.is_some_and(|partition| partition.replicas.contains(&broker))
}

impl Cluster {
    /// Whether a partition lost its leader a moment ago, and has the majority that elects another one.
    pub fn elects(&self, partition: &Partition) -> bool {
        let leaders = self.leaders();
        let is_late = match leaders.of(partition.group) {
            Some(lead) if lead.broker == self.me() => {
                leaders.is_on_its_way(partition.group, lead.broker)
            }
            Some(lead) => {
                let lost_at = lock(&self.inner.lost_at).get(&lead.broker).copied();
                lost_at.is_some_and(|at| at.elapsed() < HEIR_PATIENCE)
            }
            None => false,
        };
        let up = partition.replicas.iter().filter(|id| self.is_up(**id));
        is_late && up.count() > partition.replicas.len() / 2
    }

    /// Tells the others what this broker comes to lead, as soon as it does.
    pub(super) fn spread_leaders(&self) {
        let inner = self.inner.clone();
        self.inner.tasks.spawn(async move {
            let Some(engine) = inner.engine() else {
                return;
            };
            loop {
                tokio::select! {
                    () = inner.stop.cancelled() => return,
                    () = engine.turnovers().any() => {}
                }
                tokio::time::sleep(GATHERING).await;
                let changed = engine.turnovers().take();
                inner.note_led(&changed);
                inner.forget_deleted();
            }
        });
    }
}

impl Inner {
    fn forget_deleted(&self) {
        if let Some(metadata) = self.metadata.get() {
            self.leaders.forget_deleted(&metadata.image());
        }
    }

    /// Looks at replicas here whose role has changed.
    fn note_led(&self, groups: &BTreeSet<GroupId>) {
        let Some(engine) = self.engine() else {
            return;
        };
        let mut news = Vec::new();
        for group in groups {
            let Some(handle) = engine.partition(*group) else {
                continue;
            };
            let positions = handle.positions();
            if positions.role != Role::Leader {
                self.leaders.note_given_up(*group, self.me);
            }
            if positions.role != Role::Leader || !positions.is_current {
                continue;
            }
            let before = self.leaders.of(*group);
            let in_sync = match before {
                Some(lead) if lead.term == positions.term => lead.in_sync,
                // Until more is known: who is there.
                _ => {
                    self.won.fetch_add(1, Ordering::Relaxed);
                    self.members_up(&handle)
                }
            };
            let lead = Lead {
                term: positions.term,
                broker: self.me,
                in_sync,
            };
            self.leaders.learn(*group, lead.clone());
            news.push((*group, lead));
        }
        self.tell(&news, None);
    }

    /// This broker's replica leads, and these are in sync.
    pub(super) fn note_in_sync(&self, found: Vec<(GroupId, Lead)>) {
        let mut news = found;
        news.retain(|(group, lead)| self.leaders.learn(*group, lead.clone()));
        self.tell(&news, None);
    }

    pub(super) fn tell_leaders_to(&self, broker: BrokerId) {
        self.tell(&self.leaders.led_by(self.me), Some(broker));
    }

    fn tell(&self, led: &[(GroupId, Lead)], to: Option<BrokerId>) {
        let to: Vec<BrokerId> = match to {
            Some(one) => vec![one],
            None => self.up().keys().copied().collect(),
        };
        for some in led.chunks(MAX_TOLD) {
            let led = some.iter().map(|(group, lead)| Rumour {
                group: *group,
                term: lead.term,
                in_sync: lead.in_sync.to_vec(),
            });
            let body = encode(&Rumours { led: led.collect() });
            for broker in &to {
                // One that hangs hears all of it when it is back.
                self.peers().post_note(*broker, LEADERS, body.clone());
            }
        }
    }

    pub(super) fn members_up(&self, handle: &millrace_replica::Handle) -> Arc<[BrokerId]> {
        let members = handle.members();
        if members.is_empty() {
            // A partition that has no other replica.
            return [self.me].into();
        }
        let there = members.iter().map(|(_, broker)| *broker);
        let there = there.filter(|broker| self.is_up(*broker));
        there.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_metadata::Topic;

    fn lead(term: u64, broker: BrokerId) -> Lead {
        Lead {
            term,
            broker,
            in_sync: [broker].into(),
        }
    }

    #[test]
    fn an_older_leader_is_no_news() {
        let leaders = Leaders::default();
        let group = GroupId(4);
        assert!(leaders.learn(group, lead(3, 1)));
        assert!(!leaders.learn(group, lead(2, 2)));
        assert!(!leaders.learn(group, lead(3, 1)));
        assert_eq!(leaders.of(group), Some(lead(3, 1)));
        assert!(leaders.learn(group, lead(5, 2)));
        assert_eq!(leaders.of(group), Some(lead(5, 2)));
        assert_eq!(leaders.led_by(1), []);
    }

    #[test]
    fn a_broker_is_believed_once_the_metadata_says_that_it_has_a_replica() {
        let leaders = Leaders::default();
        let group = GroupId(1);
        let rumours = |term| {
            let in_sync = Vec::new();
            Rumours {
                led: vec![Rumour {
                    group,
                    term,
                    in_sync,
                }],
            }
        };
        let before = Image::default();
        leaders.hear(5, rumours(3), &before);
        leaders.hear(6, rumours(9), &before);
        leaders.confirm(&before);
        assert_eq!(leaders.of(group), None);
        // The partition is there, and broker 6 has none of its replicas.
        let partition = Partition {
            group,
            replicas: vec![4, 5],
            peers: vec![1, 2],
            last_peer: 2,
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            made: vec![4, 5],
        };
        let image = Image::with(Topic {
            id: uuid::Uuid::from_u128(7),
            name: "known".to_owned(),
            partitions: vec![partition],
            configs: Default::default(),
        });
        leaders.confirm(&image);
        let known = leaders.of(group).map(|lead| (lead.broker, lead.term));
        assert_eq!(known, Some((5, 3)));
        leaders.hear(6, rumours(10), &image);
        leaders.hear(4, rumours(4), &image);
        let known = leaders.of(group).map(|lead| (lead.broker, lead.term));
        assert_eq!(known, Some((4, 4)));
    }
}
