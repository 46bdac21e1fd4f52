//! In-sync replica (ISR) tracking. A replica is in sync if it is online and had the leader's
//! whole log within the last `replica.lag.time.max.ms`.
//!
//! The ISR is reported to clients and tools, and is checked against `min.insync.replicas` before an
//! append. The durability of acknowledged records depends on raft, not on the ISR.

use super::IsrManager;
use super::planner::{MembershipPlanner, MembershipStep};
use super::queries::{StatusQueries, WorkerResponse};
use super::reconfigure::MetadataRefresh;
use crate::leadership::Leadership;
use crate::leadership::elections::scaled_interval;
use crate::leadership::leaders::LeaderAndIsr;
use crate::members;
use crate::peers::Liveness;
use millrace_balancer::{ReassignmentWait, WaitReason};
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use millrace_partition::Role;
use millrace_raft::{PeerProgress, RaftStatus};
use millrace_replica::Engine;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often follower progress is checked, with few and with very many groups awake.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Follower progress for one partition that this broker leads.
struct IsrTracker {
    /// The replicas according to the metadata.
    members: Arc<[(PeerId, BrokerId)]>,
    term: Term,
    max_lag: Duration,
    /// The leader's last log index at the previous check.
    last_index: Option<Index>,
    /// Whether `adopt_first_isr` has been applied.
    has_first_isr: bool,
    /// When each replica was last known to be caught up.
    caught_up: HashMap<PeerId, Instant>,
    /// For each follower that lacks entries which the leader had at the previous check: the index
    /// that it has yet to reach, and the time at which the leader's log ended there.
    targets: BTreeMap<PeerId, CatchUpTarget>,
    /// The replicas that were offline, or whose brokers were down, at the previous check.
    down: Vec<PeerId>,
    /// The time of the previous check.
    checked_at: Instant,
    /// When this broker first saw that it leads in `term`.
    leader_since: Instant,
    planner: MembershipPlanner,
}

/// An earlier end of the leader's log, which a trailing follower has yet to reach.
#[derive(Clone, Copy)]
struct CatchUpTarget {
    index: Index,
    /// The time at which the log ended at `index`.
    since: Instant,
}

impl IsrTracker {
    /// Creates a tracker with no recorded progress.
    fn new(members: Arc<[(PeerId, BrokerId)]>, term: Term, max_lag: Duration) -> IsrTracker {
        IsrTracker {
            members,
            term,
            max_lag,
            last_index: None,
            has_first_isr: false,
            caught_up: HashMap::new(),
            targets: BTreeMap::new(),
            down: Vec::new(),
            checked_at: Instant::now(),
            leader_since: Instant::now(),
            planner: MembershipPlanner::default(),
        }
    }

    /// Starts from the ISR with which this leader has announced itself, because a new leader may
    /// not have heard from its followers yet. Later calls do nothing.
    fn adopt_first_isr(&mut self, in_sync: &[BrokerId], now: Instant) {
        if !std::mem::replace(&mut self.has_first_isr, true) {
            let listed = self
                .members
                .iter()
                .filter(|(_, broker)| in_sync.contains(broker));
            self.caught_up.extend(listed.map(|(peer, _)| (*peer, now)));
        }
    }

    /// Records the followers' progress. `is_up` tells whether a peer's broker is up.
    fn update(&mut self, status: &RaftStatus, is_up: impl Fn(PeerId) -> bool, now: Instant) {
        // A broker can return without its replica, so a replica stays down until it responds.
        let down = status
            .progress
            .iter()
            .filter(|progress| {
                let is_absent = self.down.contains(&progress.peer) && !progress.is_active;
                !is_up(progress.peer) || progress.is_offline || is_absent
            })
            .map(|progress| progress.peer)
            .collect();
        let was_down = std::mem::replace(&mut self.down, down);
        let previous_targets = std::mem::take(&mut self.targets);
        let is_member = |peer: PeerId| status.progress.iter().any(|member| member.peer == peer);
        self.caught_up.retain(|peer, _| is_member(*peer));
        for progress in &status.progress {
            // Entries appended since the previous check are not required, except of a replica that
            // has just returned. That check may be very old, because a group can wake up, append
            // and quiesce again between two checks.
            let required_index = match self.last_index {
                Some(index) if !was_down.contains(&progress.peer) => index,
                _ => status.last_index,
            };
            if progress.peer == status.peer {
                self.caught_up.insert(progress.peer, now);
            } else if !progress.is_voter || self.down.contains(&progress.peer) {
                // A learner cannot become the leader, and a replica that was down must catch up
                // again first.
                self.caught_up.remove(&progress.peer);
            } else if progress.matched >= required_index {
                self.caught_up.insert(progress.peer, now);
            } else if self.last_index.is_some() {
                let target = previous_targets.get(&progress.peer).copied();
                self.follow_trailing(status, progress, target, now);
            }
        }
        (self.last_index, self.checked_at) = (Some(status.last_index), now);
    }

    /// Credits a follower that has reached its `target` with the time of that target. Under
    /// continuous writes, a follower that is always a second behind thus stays in the ISR. A
    /// follower that has left the ISR must also have all committed entries to rejoin.
    fn follow_trailing(
        &mut self,
        status: &RaftStatus,
        follower: &PeerProgress,
        target: Option<CatchUpTarget>,
        now: Instant,
    ) {
        let mut next_target = CatchUpTarget {
            index: status.last_index,
            since: now,
        };
        match target {
            Some(target) if follower.matched < target.index => next_target = target,
            Some(CatchUpTarget { since, .. })
                if self.is_in_sync(follower.peer, now) || follower.matched >= status.commit =>
            {
                self.caught_up.insert(follower.peer, since);
            }
            _ => {}
        }
        self.targets.insert(follower.peer, next_target);
    }

    /// Marks the replicas whose brokers have gone down since the previous check, which misses a
    /// quick restart. `down_since` has the time at which each broker last went down.
    fn notice_restarts(&mut self, down_since: &BTreeMap<BrokerId, Instant>) {
        for (peer, broker) in self.members.iter() {
            if down_since.get(broker) >= Some(&self.checked_at) {
                self.down.push(*peer);
            }
        }
    }

    /// Returns the next membership step, and removes a voter that is being demoted from the ISR.
    /// Its broker can restart before the next check, and would then be listed as in sync although a
    /// learner cannot become the leader.
    fn plan_membership(
        &mut self,
        status: &RaftStatus,
        partition: &Partition,
        broker_problem: impl Fn(BrokerId) -> Option<WaitReason>,
    ) -> MembershipStep {
        let step = self.planner.next_step(status, partition, broker_problem);
        if let Some(departing) = self.planner.departing_voter()
            && !injected::is_active(InjectedBug::DemotedVoterInSync)
        {
            self.caught_up.remove(&departing);
        }
        step
    }

    fn is_in_sync(&self, peer: PeerId, now: Instant) -> bool {
        let since = self.caught_up.get(&peer);
        since.is_some_and(|since| now.duration_since(*since) <= self.max_lag)
    }
}

/// The state from just before the workers were queried. A late response is evaluated with it,
/// because the planner must not get an image that is newer than the raft status.
#[derive(Clone)]
struct CheckRound {
    image: Arc<MetadataImage>,
    fresh_as_of: Option<Instant>,
    listing: ListingVersion,
}

/// The change counters at one listing of the led partitions.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ListingVersion {
    connectivity_changes: u64,
    replica_changes: u64,
}

/// The replicated partitions that this broker leads. They are listed again only after a change.
#[derive(Default)]
struct LedPartitions {
    members: HashMap<RaftGroupId, Arc<[(PeerId, BrokerId)]>>,
    trackers: HashMap<RaftGroupId, IsrTracker>,
    /// The groups to check even if they are quiesced. A group is settled if, at its last check, the
    /// raft membership matched the metadata and all live replicas were in sync. Its ISR then cannot
    /// change while it is quiesced and the same brokers are up.
    unsettled: HashSet<RaftGroupId>,
    /// The change counters at the last listing.
    connectivity_changes: u64,
    replica_changes: u64,
    metadata_refresh: MetadataRefresh,
    /// The waiting reassignments in the latest response of each worker.
    waits: BTreeMap<usize, Vec<(RaftGroupId, ReassignmentWait)>>,
}

impl LedPartitions {
    /// Returns a value that changes whenever the partitions are listed again.
    fn listing(&self) -> ListingVersion {
        ListingVersion {
            connectivity_changes: self.connectivity_changes,
            replica_changes: self.replica_changes,
        }
    }

    fn refresh(&mut self, liveness: &Liveness, leadership: &Leadership, engine: &Engine) {
        let connectivity_changes = liveness.change_count();
        let replica_changes = leadership.replica_change_count();
        let same_brokers_up = connectivity_changes == self.connectivity_changes;
        if same_brokers_up && replica_changes == self.replica_changes {
            return;
        }
        (self.connectivity_changes, self.replica_changes) = (connectivity_changes, replica_changes);
        self.members = engine
            .partitions()
            .into_iter()
            .filter(|it| it.positions().role == Role::Leader && it.members().len() > 1)
            .map(|handle| (handle.group(), handle.members()))
            .collect();
        self.trackers
            .retain(|group, _| self.members.contains_key(group));
        let unsettled = self.members.iter().filter(|(group, members)| {
            let tracker = self.trackers.get(group);
            !same_brokers_up
                || self.unsettled.contains(group)
                || tracker.is_none_or(|tracker| tracker.members != **members)
        });
        self.unsettled = unsettled.map(|(group, _)| *group).collect();
    }

    /// Returns the groups to check even if they are quiesced.
    fn forced_checks(&mut self, image: &MetadataImage) -> Arc<[RaftGroupId]> {
        let led = image
            .topics
            .reassigning()
            .map(|partition| partition.group)
            .filter(|group| self.members.contains_key(group));
        self.unsettled.extend(led);
        // Iterating over a set takes as long as its capacity, even if it is empty.
        self.unsettled.shrink_to_fit();
        self.unsettled.iter().copied().collect()
    }
}

impl IsrManager {
    pub(crate) fn spawn_isr_monitor(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let mut led = LedPartitions::default();
            let mut queries = StatusQueries::new();
            // The number of partitions checked since the workers were last queried.
            let mut checked = 0;
            loop {
                let pause = scaled_interval(CHECK_INTERVAL, checked).min(MAX_CHECK_INTERVAL);
                // A response restarts the pause, which happens at most once for each worker.
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    Some(response) = queries.next_response() => {
                        checked += this.check_followers(&mut led, response);
                    }
                    () = tokio::time::sleep(pause) => {
                        this.query_workers(&mut led, &mut queries);
                        checked = 0;
                    }
                }
            }
        });
    }

    fn query_workers(&self, led: &mut LedPartitions, queries: &mut StatusQueries<CheckRound>) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let metadata = &self.context.metadata;
        let fresh_as_of = led.metadata_refresh.fresh_as_of();
        let image = metadata.image();
        led.refresh(&self.liveness, &self.leadership, &engine);
        let quiesced = led.forced_checks(&image);
        let round = CheckRound {
            image,
            fresh_as_of,
            listing: led.listing(),
        };
        queries.start(&engine, &quiesced, &round);
    }

    /// Updates the ISR and drives membership changes for the partitions in one worker's response.
    /// Returns the number of partitions checked.
    fn check_followers(
        &self,
        led: &mut LedPartitions,
        response: WorkerResponse<CheckRound>,
    ) -> usize {
        let Some(engine) = self.context.engine() else {
            return 0;
        };
        let CheckRound {
            image,
            fresh_as_of,
            listing,
        } = response.round;
        // A response from before a change must not cancel the check that the change has forced.
        let may_settle = listing == led.listing();
        let now = Instant::now();
        let down_since = self.liveness.all_down_since();

        let mut updates = Vec::new();
        let mut waits = Vec::new();
        let mut trailing = Vec::new();
        let mut checked = 0;
        for (group, status) in response.statuses {
            // This replica became the leader after `members` was collected.
            let Some(members) = led.members.get(&group) else {
                continue;
            };

            let new_tracker =
                || IsrTracker::new(members.clone(), status.term, self.max_replica_lag);
            let tracker = led.trackers.entry(group).or_insert_with(new_tracker);
            tracker.members = members.clone();
            if tracker.term != status.term {
                *tracker = new_tracker();
            }
            checked += 1;
            led.unsettled.insert(group);

            // Use the image instead of `members`, which may come from an older image and list
            // replicas that are about to be deleted.
            let Some(partition) = image.partition_of(group) else {
                continue;
            };
            let is_up = |peer: PeerId| {
                let broker = partition.broker_of(peer);
                broker.is_some_and(|broker| self.leadership.may_be_in_sync(broker))
            };

            // A new leader announces itself once it has committed an entry in its term.
            let announced = self
                .leadership
                .leaders
                .get(group)
                .filter(|leader| leader.term == status.term);
            if let Some(leader) = &announced {
                tracker.adopt_first_isr(&leader.in_sync, now);
            }
            tracker.notice_restarts(&down_since);
            tracker.update(&status, is_up, now);
            trailing.push((group, Vec::from_iter(tracker.targets.keys().copied())));

            if fresh_as_of >= Some(tracker.leader_since) {
                tracker.planner.metadata_refreshed();
            }
            let broker_problem = |broker| self.broker_problem(broker);
            let step = tracker.plan_membership(&status, partition, broker_problem);
            let is_converged =
                step == MembershipStep::Idle && members::is_converged(&status, &partition.peers);
            if let MembershipStep::Wait(wait) = step
                && !injected::is_active(InjectedBug::UnreportedBlocker)
            {
                waits.push((group, self.with_transfer_state(partition, wait)));
            }
            self.take_step(&engine, &image, group, step, &mut led.metadata_refresh);

            let in_sync: Arc<[BrokerId]> = members
                .iter()
                .filter(|(peer, _)| is_up(*peer) && tracker.is_in_sync(*peer, now))
                .map(|(_, broker)| *broker)
                .collect();
            if announced.is_some() {
                let alive = members
                    .iter()
                    .filter(|(_, broker)| self.liveness.is_up(*broker));
                let are_caught_up = alive.count() == in_sync.len() && tracker.targets.is_empty();
                if may_settle && is_converged && are_caught_up {
                    led.unsettled.remove(&group);
                }
                let leader = LeaderAndIsr {
                    term: status.term,
                    broker: self.context.me,
                    in_sync,
                };
                updates.push((group, leader));
            }
        }

        led.waits.insert(response.worker, waits);
        let waits = led
            .waits
            .values()
            .flatten()
            .filter(|(group, _)| led.members.contains_key(group));
        self.reassignment_waits
            .send_replace(waits.cloned().collect());

        // A transfer that waits for a trailing follower must find the new ISR when it wakes up.
        self.leadership.update_isr(updates);
        self.trailing_followers.send_modify(|published| {
            published.extend(trailing);
            published.retain(|group, peers| !peers.is_empty() && led.members.contains_key(group));
        });
        checked
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::Members;
    use raft::eraftpb::ConfState;

    /// Returns the tracker of peer 1 on broker 11, whose follower is peer 2 on broker 12.
    fn new_tracker() -> IsrTracker {
        IsrTracker::new(
            Arc::new([(PeerId(1), 11), (PeerId(2), 12)]),
            Term(2),
            Duration::from_secs(10),
        )
    }

    fn status(last_index: Index, matched: Index) -> RaftStatus {
        let progress = |peer: PeerId, matched: Index| PeerProgress {
            peer,
            is_voter: true,
            matched,
            is_active: true,
            is_offline: false,
        };
        RaftStatus {
            peer: PeerId(1),
            role: millrace_raft::RaftRole::Leader,
            term: Term(2),
            leader: PeerId(1),
            commit: matched,
            applied: matched,
            persisted: last_index,
            last_index,
            membership: Members::default(),
            is_membership_durable: true,
            progress: vec![
                progress(PeerId(1), last_index),
                progress(PeerId(2), matched),
            ],
        }
    }

    #[test]
    fn new_leader_does_not_add_a_lagging_follower_to_its_first_isr() {
        let mut tracker = new_tracker();
        let now = Instant::now();
        tracker.adopt_first_isr(&[11], now);
        for (matched, is_in_sync) in [(0, false), (4, false), (5, true)] {
            tracker.update(&status(Index(5), Index(matched)), |_| true, now);
            assert_eq!(tracker.is_in_sync(PeerId(2), now), is_in_sync, "{matched}");
        }
    }

    #[test]
    fn lagging_follower_leaves_the_isr_and_rejoins() {
        let mut tracker = new_tracker();
        let start = Instant::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let all = |_| true;
        tracker.adopt_first_isr(&[11, 12], at(0));
        tracker.update(&status(Index(5), Index::ZERO), all, at(0));
        assert!(
            tracker.is_in_sync(PeerId(2), at(0)),
            "the follower is in the first ISR"
        );
        tracker.adopt_first_isr(&[11, 12], at(8));
        tracker.update(&status(Index(9), Index(4)), all, at(8));
        assert!(tracker.is_in_sync(PeerId(2), at(8)));
        tracker.update(&status(Index(12), Index(4)), all, at(12));
        assert!(
            !tracker.is_in_sync(PeerId(2), at(12)),
            "the follower never caught up"
        );
        assert!(tracker.is_in_sync(PeerId(1), at(12)));
        tracker.update(&status(Index(20), Index(12)), all, at(13));
        assert!(
            tracker.is_in_sync(PeerId(2), at(13)),
            "the follower had the whole log as of the previous check"
        );
    }

    #[test]
    fn follower_that_trails_steadily_is_in_sync_only_within_the_maximum_lag() {
        for (delay_s, is_in_sync) in [(3, true), (11, false)] {
            let mut tracker = new_tracker();
            let start = Instant::now();
            tracker.adopt_first_isr(&[11, 12], start);
            for second in 0..60 {
                let now = start + Duration::from_secs(second);
                tracker.update(
                    &status(Index(100 + second), Index(100 + second - delay_s)),
                    |_| true,
                    now,
                );
                assert_eq!(
                    tracker.is_in_sync(PeerId(2), now),
                    is_in_sync || second <= 10
                );
            }
        }
    }

    #[test]
    fn removed_voter_leaves_the_isr() {
        let mut tracker = new_tracker();
        let now = Instant::now();
        let mut status = status(Index(5), Index(5));
        tracker.update(&status, |_| true, now);
        status.progress.pop();
        tracker.update(&status, |_| true, now);
        assert!(!tracker.is_in_sync(PeerId(2), now));
    }

    #[test]
    fn departing_voter_leaves_the_isr_before_its_demotion_is_applied() {
        let partition = Partition {
            group: RaftGroupId(1),
            replicas: vec![11, 12],
            peers: vec![PeerId(1), PeerId(2)],
            last_peer: PeerId(2),
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            created: Vec::new(),
            unclean_elections: Vec::new(),
        };
        let mut status = status(Index(5), Index(5));
        status.membership = ConfState::from((vec![1_u64, 2], Vec::<u64>::new())).into();

        let mut tracker = new_tracker();
        let now = Instant::now();
        for is_shutting_down in [false, true, true] {
            let broker_problem = |broker: BrokerId| {
                (is_shutting_down && broker == 12).then_some(WaitReason::ShuttingDown)
            };
            tracker.update(&status, |_| true, now);
            tracker.plan_membership(&status, &partition, broker_problem);
            assert_eq!(tracker.is_in_sync(PeerId(2), now), !is_shutting_down);

            // The demotion is still in progress at the following check.
            status.is_membership_durable = !is_shutting_down;
        }
    }

    #[test]
    fn offline_follower_on_a_live_broker_is_not_in_sync() {
        let mut tracker = new_tracker();
        let now = Instant::now();
        let mut status = status(Index(5), Index(5));
        tracker.update(&status, |_| true, now);
        status.progress[1].is_offline = true;
        tracker.update(&status, |_| true, now);
        assert!(!tracker.is_in_sync(PeerId(2), now));
    }

    #[test]
    fn silent_follower_leaves_the_isr_only_if_its_broker_has_restarted() {
        let mut tracker = new_tracker();
        let start = Instant::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let mut status = status(Index(5), Index(5));
        tracker.update(&status, |_| true, at(1));
        status.progress[1].is_active = false;
        for (down_at, now, is_in_sync) in [(0, 100, true), (0, 200, true), (201, 202, false)] {
            tracker.notice_restarts(&[(12, at(down_at))].into());
            tracker.update(&status, |_| true, at(now));
            assert_eq!(
                tracker.is_in_sync(PeerId(2), at(now)),
                is_in_sync,
                "{now} s"
            );
        }
    }

    #[test]
    fn returning_follower_rejoins_the_isr_only_after_responding() {
        let mut tracker = new_tracker();
        let now = Instant::now();
        let mut status = status(Index(5), Index(5));
        tracker.update(&status, |peer| peer != 2, now);
        for is_active in [false, false, true] {
            status.progress[1].is_active = is_active;
            tracker.update(&status, |_| true, now);
            assert_eq!(tracker.is_in_sync(PeerId(2), now), is_active);
        }
    }

    #[test]
    fn returning_follower_needs_the_entries_that_no_check_has_seen() {
        let mut tracker = new_tracker();
        let now = Instant::now();
        tracker.update(&status(Index(5), Index(5)), |peer| peer != 2, now);
        tracker.update(&status(Index(9), Index(5)), |_| true, now);
        assert!(!tracker.is_in_sync(PeerId(2), now));
    }

    #[test]
    fn returning_follower_rejoins_the_isr_only_after_catching_up() {
        let mut tracker = new_tracker();
        let now = Instant::now();
        tracker.update(&status(Index(5), Index(5)), |_| true, now);
        assert!(tracker.is_in_sync(PeerId(2), now));
        tracker.update(&status(Index(9), Index(5)), |peer| peer != 2, now);
        assert!(!tracker.is_in_sync(PeerId(2), now));
        tracker.update(&status(Index(9), Index(8)), |_| true, now);
        assert!(
            !tracker.is_in_sync(PeerId(2), now),
            "the follower is back but still behind"
        );
        tracker.update(&status(Index(9), Index(9)), |_| true, now);
        assert!(tracker.is_in_sync(PeerId(2), now));
    }
}
