//! A replica here that is damaged takes no part any more. Where the others have all that it had, and are enough to go on without it, it is given
//! up: the metadata gives this broker another peer for it, what it held is deleted, and its leader fills the new one.
//!
//! **Invariant:** whether it can be spared says who leads the partition, by what raft knows at that moment; nothing is given up by hearsay. What
//! was acknowledged is then on a majority that does not count the damaged one.

use super::hub::{SPARE, decode, encode};
use super::{Cluster, Inner};
use millrace_replica::Engine;
use millrace_metadata::{BrokerId, Command, Image};
use millrace_common::ports::{GroupId, PeerId};
use millrace_raft::{Role, Status};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use uuid::Uuid;

/// How often it is looked, and how long who leads may take to answer.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(5);

/// How many new replicas a partition gets here in a row. What damages all of them is not in the partition: a disk, or memory.
const MAX_TRIES: u32 = 3;
/// One that was well for so long begins anew.
const SOUND: Duration = Duration::from_secs(3_600);

/// How many are asked for at once.
const MAX_ASKED: usize = 1_000;

/// What was done for one partition.
#[derive(Default)]
struct Tries {
    count: u32,
    last: Option<Instant>,
    /// The log says already why nothing happens.
    is_told: bool,
}

impl Tries {
    fn may_try(&mut self, now: Instant) -> bool {
        if self.last.is_some_and(|last| now - last >= SOUND) {
            *self = Tries::default();
        }
        self.count < MAX_TRIES
    }

    fn tried(&mut self, now: Instant) {
        self.count += 1;
        self.last = Some(now);
        self.is_told = false;
    }

    /// Once, until something is done.
    fn tell(&mut self, found: &Found, why_not: &str) {
        if std::mem::replace(&mut self.is_told, true) {
            return;
        }
        let Found {
            group,
            name,
            partition,
            why,
            ..
        } = found;
        tracing::warn!(%group, topic = name, partition, %why, why_not, "a damaged replica is not replaced");
    }
}

/// A damaged replica that the metadata counts on.
struct Found {
    group: GroupId,
    peer: PeerId,
    topic: Uuid,
    name: String,
    partition: u32,
    replicas: usize,
    why: Arc<str>,
}

/// Whether the others have all that is committed, and can take in another one.
fn has_enough_without(status: &Status, peer: PeerId) -> bool {
    let now = &status.membership;
    let is_settled = now.voters_outgoing.is_empty() && now.learners_next.is_empty();
    let has_all = |voter: &&PeerId| {
        let mut progress = status.progress.iter();
        **voter != peer
            && progress
                .any(|one| one.peer == **voter && one.is_active && one.matched >= status.commit)
    };
    let others = now.voters.iter().filter(has_all).count();
    status.role == Role::Leader && is_settled && others > now.voters.len() / 2
}

impl Cluster {
    pub(super) fn watch_damage(&self) {
        let inner = self.inner.clone();
        self.inner.tasks.spawn(async move {
            let mut tries = HashMap::new();
            loop {
                tokio::select! {
                    () = inner.stop.cancelled() => return,
                    () = tokio::time::sleep(LOOK_INTERVAL) => {}
                }
                inner.replace_damaged(&mut tries).await;
            }
        });
    }

    /// Damaged replicas of this broker that were given up for new ones, since the start.
    pub fn reseeded(&self) -> u64 {
        self.inner.reseeded.load(Ordering::Relaxed)
    }
}

impl Inner {
    async fn replace_damaged(&self, tries: &mut HashMap<GroupId, Tries>) {
        let (Some(engine), Some(metadata)) = (self.engine(), self.metadata.get()) else {
            return;
        };
        let damaged = engine.damaged();
        drop(engine);
        if damaged.is_empty() {
            return;
        }
        let now = Instant::now();
        let mut found = self.counted_on(&metadata.image(), damaged);
        found.retain(|one| {
            let tries = tries.entry(one.group).or_default();
            let may_try = one.replicas > 1 && tries.may_try(now);
            if !may_try {
                tries.tell(
                    one,
                    match one.replicas {
                        1 => "it is the only one",
                        _ => {
                            "so were the last ones: look at the disk and the memory of this broker"
                        }
                    },
                );
            }
            may_try
        });
        let can_go = self.ask_for(&found).await;
        let mut topics: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for one in &found {
            let tries = tries.entry(one.group).or_default();
            if !can_go.contains(&one.group) {
                tries.tell(one, "too few of the others are there and have all of it");
                continue;
            }
            tries.tried(now);
            let Found {
                group,
                name,
                partition,
                why,
                ..
            } = one;
            tracing::warn!(%group, topic = name, partition, %why, "a replica is damaged: the others have all of it, and fill a new one");
            topics.entry(one.topic).or_default().push(one.partition);
        }
        if topics.is_empty() {
            return;
        }
        let replicas: usize = topics.values().map(Vec::len).sum();
        let broker = self.me;
        let command = Command::ReplaceReplicas { broker, topics };
        match metadata.submit(command).await {
            Ok(_) => {
                self.reseeded.fetch_add(replicas as u64, Ordering::Relaxed);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot tell the metadata that replicas are damaged");
            }
        }
    }

    /// Those that the metadata knows to be made here: others are deleted, or made anew, anyway.
    fn counted_on(&self, image: &Image, damaged: Vec<(GroupId, Arc<str>)>) -> Vec<Found> {
        let damaged: HashMap<GroupId, Arc<str>> = damaged.into_iter().collect();
        let mut found = Vec::new();
        for topic in image.topics.values() {
            for (index, partition) in (0..).zip(&topic.partitions) {
                if let Some(why) = damaged.get(&partition.group)
                    && let Some(peer) = partition.peer_of(self.me)
                    && partition.made.contains(&self.me)
                {
                    found.push(Found {
                        group: partition.group,
                        peer,
                        topic: topic.id,
                        name: topic.name.clone(),
                        partition: index,
                        replicas: partition.replicas.len(),
                        why: why.clone(),
                    });
                }
            }
        }
        found.truncate(MAX_ASKED);
        found
    }

    /// Which of them can be spared, as those say who lead their partitions.
    async fn ask_for(&self, found: &[Found]) -> BTreeSet<GroupId> {
        let mut questions: BTreeMap<BrokerId, Vec<(GroupId, PeerId)>> = BTreeMap::new();
        for one in found {
            // One that led has no heir yet.
            if let Some(lead) = self.leaders.of(one.group)
                && lead.broker != self.me
            {
                let question = questions.entry(lead.broker).or_default();
                question.push((one.group, one.peer));
            }
        }
        let mut can_go = BTreeSet::new();
        for (leader, question) in questions {
            let asked = self
                .peers()
                .ask(leader, SPARE, encode(&question), PATIENCE)
                .await;
            // Asked again before long.
            if let Ok(answer) = asked
                && let Some(groups) = decode::<Vec<GroupId>>(leader, &answer)
            {
                can_go.extend(groups);
            }
        }
        can_go
    }

    /// Of these replicas, those whose partitions are led here and do not need them.
    pub(super) async fn can_spare(&self, replicas: &[(GroupId, PeerId)]) -> Vec<GroupId> {
        let Some(engine) = self.engine() else {
            return Vec::new();
        };
        let mut standings = standings(&engine, replicas);
        let mut can_go = Vec::new();
        while let Some((group, status)) = standings.recv().await {
            let leads = engine.partition(group);
            let leads = leads.is_some_and(|handle| handle.positions().leads());
            let mut asked = replicas.iter().filter(|(of, _)| *of == group);
            if leads && asked.all(|(_, peer)| has_enough_without(&status, *peer)) {
                can_go.push(group);
            }
        }
        can_go
    }
}

fn standings(
    engine: &Engine,
    replicas: &[(GroupId, PeerId)],
) -> mpsc::UnboundedReceiver<(GroupId, Status)> {
    let groups: Vec<GroupId> = replicas.iter().map(|(group, _)| *group).collect();
    // Who dozes hears too seldom of the others.
    engine.rouse(&groups);
    let (sender, standings) = mpsc::unbounded_channel();
    let groups = groups.into_iter().map(|group| (group, true));
    engine.look_at_leaders(&Arc::new(groups.collect()), move |group, status| {
        let _ = sender.send((group, status));
    });
    standings
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_raft::Progress;
    use raft::eraftpb::ConfState;

    /// How far each voter is; one that is not active is `None`.
    fn status(voters: &[(PeerId, Option<u64>)]) -> Status {
        let progress = |(peer, matched): &(PeerId, Option<u64>)| Progress {
            peer: *peer,
            is_voter: true,
            matched: matched.unwrap_or(9),
            is_active: matched.is_some(),
            awaits_snapshot: false,
        };
        Status {
            peer: 1,
            role: Role::Leader,
            term: 2,
            leader: 1,
            commit: 9,
            applied: 9,
            persisted: 9,
            last_index: 9,
            membership: ConfState {
                voters: voters.iter().map(|(peer, _)| *peer).collect(),
                ..ConfState::default()
            },
            is_membership_kept: true,
            progress: voters.iter().map(progress).collect(),
        }
    }

    #[test]
    fn a_replica_can_be_spared_when_a_majority_has_all_without_it() {
        let all = status(&[(1, Some(9)), (2, Some(9)), (3, Some(9))]);
        assert!(has_enough_without(&all, 3));
        let behind = status(&[(1, Some(9)), (2, Some(8)), (3, Some(9))]);
        assert!(!has_enough_without(&behind, 3), "it has what 2 has not");
        let away = status(&[(1, Some(9)), (2, None), (3, Some(9))]);
        assert!(!has_enough_without(&away, 3), "nobody hears of 2");
        let two = status(&[(1, Some(9)), (2, Some(9))]);
        assert!(!has_enough_without(&two, 2), "one of two is no majority");
        let mut joint = all.clone();
        joint.membership.voters_outgoing = vec![1, 2];
        assert!(!has_enough_without(&joint, 3), "a change is under way");
        let mut deposed = all;
        deposed.role = Role::Follower;
        assert!(!has_enough_without(&deposed, 3));
    }

    #[test]
    fn a_partition_that_is_damaged_again_and_again_is_left_alone_until_it_was_sound_for_long() {
        let (mut tries, start) = (Tries::default(), Instant::now());
        for n in 0..MAX_TRIES {
            let now = start + Duration::from_secs(n.into());
            assert!(tries.may_try(now));
            tries.tried(now);
        }
        assert!(!tries.may_try(start + Duration::from_secs(60)));
        assert!(tries.may_try(start + Duration::from_secs(7_200)));
    }
}
