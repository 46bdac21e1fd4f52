//! Which replicas are in sync: those that had all of their leader's log not longer than `replica.lag.time.max.ms` ago, on brokers that are
//! there. It is what clients and tools see as the ISR, and what `min.insync.replicas` asks for before an append; what was acknowledged does
//! not rest on it.

use super::leaders::Lead;
use super::members;
use super::{Cluster, Inner};
use millrace_metadata::{BrokerId, Command};
use millrace_partition::Role;
use millrace_raft::Status;
use millrace_common::ports::{GroupId, PeerId};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use uuid::Uuid;

/// How often it is looked.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// One partition that this broker leads.
struct Followed {
    /// As the metadata says.
    members: Arc<[(PeerId, BrokerId)]>,
    /// Whether they were those of the group when it was last looked at, and all that were there were in sync: then nothing changes as
    /// long as nothing happens.
    is_settled: bool,
    term: u64,
    /// The end of the leader's log when it was last looked at.
    last_index: u64,
    /// When each replica was last known to have it all.
    caught_up: HashMap<PeerId, Instant>,
}

impl Followed {
    /// Nothing is known yet.
    fn new(members: Arc<[(PeerId, BrokerId)]>, term: u64) -> Followed {
        Followed {
            members,
            is_settled: false,
            term,
            last_index: 0,
            caught_up: HashMap::new(),
        }
    }

    /// `is_up` knows whose broker is there.
    fn look(&mut self, status: &Status, is_up: impl Fn(PeerId) -> bool, now: Instant) {
        // A leader that has just begun knows of nobody yet.
        let is_first = self.caught_up.is_empty();
        for one in &status.progress {
            if one.peer == status.peer {
                self.caught_up.insert(one.peer, now);
            } else if !one.is_voter || !is_up(one.peer) {
                // Who has no vote cannot lead.
                // When it is back it has to catch up first.
                self.caught_up.remove(&one.peer);
            } else if is_first || one.matched >= self.last_index {
                // It need not have what came since the last look.
                self.caught_up.insert(one.peer, now);
            }
        }
        self.last_index = status.last_index;
    }

    fn is_in_sync(&self, peer: PeerId, now: Instant, lag: Duration) -> bool {
        let since = self.caught_up.get(&peer);
        since.is_some_and(|since| now.duration_since(*since) <= lag)
    }
}

impl Cluster {
    pub(super) fn watch_followers(&self) {
        let inner = self.inner.clone();
        self.inner.tasks.spawn(async move {
            let mut followed = HashMap::new();
            let mut comings_and_goings = 0;
            loop {
                tokio::select! {
                    () = inner.stop.cancelled() => return,
                    () = tokio::time::sleep(LOOK_INTERVAL) => {}
                }
                let before = comings_and_goings;
                comings_and_goings = inner.comings_and_goings.load(Ordering::Relaxed);
                let is_as_before = comings_and_goings == before;
                inner.look_at_followers(&mut followed, is_as_before).await;
            }
        });
    }
}

impl Inner {
    /// Who leads the metadata is told; asked once too often, nothing happens.
    fn end_reassignment(&self, id: Uuid, partition: u32, peers: Vec<PeerId>) {
        let Some(metadata) = self.metadata.get().cloned() else {
            return;
        };
        self.tasks.spawn(async move {
            let command = Command::EndReassignment {
                id,
                partition,
                peers,
            };
            if let Err(error) = metadata.submit(command).await {
                tracing::warn!(topic = %id, partition, %error, "the end of a reassignment could not be told");
            }
        });
    }

    /// `is_as_before` when the same brokers are there as the last time.
    async fn look_at_followers(
        &self,
        followed: &mut HashMap<GroupId, Followed>,
        is_as_before: bool,
    ) {
        let (Some(engine), Some(metadata)) = (self.engine(), self.metadata.get()) else {
            return;
        };
        let image = metadata.image();
        // Mostly none: one pass over all costs less than to look for each that is led here.
        let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
        let reassigned = partitions.filter(|partition| partition.is_reassigned());
        let reassigned: HashSet<GroupId> = reassigned.map(|partition| partition.group).collect();
        let (sender, mut standings) = mpsc::unbounded_channel();
        let mut members = HashMap::new();
        for handle in engine.partitions() {
            if handle.positions().role == Role::Leader && handle.members().len() > 1 {
                members.insert(handle.group(), handle.members());
            }
        }
        followed.retain(|group, _| members.contains_key(group));
        // Those that doze have changed only if somebody else wants them to.
        let asked = members.iter().map(|(group, members)| {
            let known = followed.get(group);
            let is_settled = is_as_before
                && known.is_some_and(|known| known.is_settled && known.members == *members)
                && !reassigned.contains(group);
            (*group, !is_settled)
        });
        engine.look_at_leaders(&Arc::new(asked.collect()), move |group, status| {
            let _ = sender.send((group, status));
        });
        let now = Instant::now();
        let mut found = Vec::new();
        while let Some((group, mut status)) = standings.recv().await {
            // It has come to lead since.
            let Some(members) = members.get(&group) else {
                continue;
            };
            let known = followed.entry(group);
            let known = known.or_insert_with(|| Followed::new(members.clone(), status.term));
            known.members = members.clone();
            if known.term != status.term {
                known.term = status.term;
                known.caught_up.clear();
            }
            let is_up = |peer: PeerId| {
                let mut members = members.iter();
                members.any(|(of, broker)| *of == peer && self.is_up(*broker))
            };
            known.look(&status, is_up, now);
            known.is_settled = false;
            for one in &mut status.progress {
                // Raft takes a while to notice.
                one.is_active &= one.peer == status.peer || is_up(one.peer);
            }
            // Not by `members`: those may be of the image before, and name replicas that are about to be deleted.
            let Some((topic, index, partition)) = image.place_of(group) else {
                continue;
            };
            let wanted: Vec<PeerId> = partition.wanted().map(|(peer, _)| peer).collect();
            let leaving = members
                .iter()
                .filter(|(_, broker)| self.health.is_leaving(*broker, self.me));
            let leaving: Vec<PeerId> = leaving.map(|(peer, _)| *peer).collect();
            let is_whole = members::is_whole(&status, &wanted);
            let change = members::mend(&status, &wanted, &leaving);
            let is_changing = change.is_some();
            if let Some(change) = change {
                tracing::info!(%group, ?change, "the replicas of a partition change");
                engine.change_members(group, change);
            } else if partition.is_reassigned() && is_whole {
                self.end_reassignment(topic, index, wanted);
            }
            let in_sync = members.iter().filter(|(peer, broker)| {
                self.is_up(*broker) && known.is_in_sync(*peer, now, self.lag)
            });
            let in_sync: Arc<[BrokerId]> = in_sync.map(|(_, broker)| *broker).collect();
            // A leader that is not current tells when it is.
            if self
                .leaders
                .of(group)
                .is_some_and(|lead| lead.term == status.term)
            {
                let there = members.iter().filter(|(_, broker)| self.is_up(*broker));
                known.is_settled = is_whole && !is_changing && there.count() == in_sync.len();
                let lead = Lead {
                    term: status.term,
                    broker: self.me,
                    in_sync,
                };
                found.push((group, lead));
            }
        }
        self.note_in_sync(found);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_raft::Progress;
    use raft::eraftpb::ConfState;

    fn status(last_index: u64, matched: u64) -> Status {
        let progress = |peer: PeerId, matched: u64| Progress {
            peer,
            is_voter: true,
            matched,
            is_active: true,
            awaits_snapshot: false,
        };
        Status {
            peer: 1,
            role: millrace_raft::Role::Leader,
            term: 2,
            leader: 1,
            commit: matched,
            applied: matched,
            persisted: last_index,
            last_index,
            membership: ConfState::default(),
            is_membership_kept: true,
            progress: vec![progress(1, last_index), progress(2, matched)],
        }
    }

    #[test]
    fn who_does_not_keep_up_falls_out_of_sync_after_the_lag_and_comes_back() {
        let mut followed = Followed::new(Arc::new([]), 2);
        let lag = Duration::from_secs(10);
        let start = Instant::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let all = |_| true;
        followed.look(&status(5, 0), all, at(0));
        assert!(followed.is_in_sync(2, at(0), lag), "it has just begun");
        followed.look(&status(9, 4), all, at(8));
        assert!(followed.is_in_sync(2, at(8), lag));
        followed.look(&status(12, 8), all, at(12));
        assert!(!followed.is_in_sync(2, at(12), lag), "it has never had all");
        assert!(followed.is_in_sync(1, at(12), lag));
        followed.look(&status(20, 12), all, at(13));
        assert!(followed.is_in_sync(2, at(13), lag), "it had all there was");
    }

    #[test]
    fn who_was_away_is_in_sync_when_it_has_caught_up_and_not_before() {
        let mut followed = Followed::new(Arc::new([]), 2);
        let (lag, now) = (Duration::from_secs(10), Instant::now());
        followed.look(&status(5, 5), |_| true, now);
        assert!(followed.is_in_sync(2, now, lag));
        followed.look(&status(9, 5), |peer| peer != 2, now);
        assert!(!followed.is_in_sync(2, now, lag));
        followed.look(&status(9, 8), |_| true, now);
        assert!(!followed.is_in_sync(2, now, lag), "it is back, and behind");
        followed.look(&status(9, 9), |_| true, now);
        assert!(followed.is_in_sync(2, now, lag));
    }
}
