//! The report on itself and the groups it leads that a broker sends for a restart impact or health
//! check.

use super::next_steps::StrayReport;
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use millrace_metadata::BrokerId;
use millrace_raft::RaftStatus;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};

/// One broker's report. Later releases may add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BrokerReport {
    /// The broker is neither starting nor shutting down.
    pub(super) is_serving: bool,
    /// The broker has a symptom that makes its replicas slow.
    #[serde(default)]
    pub(super) is_slow: bool,
    pub(super) strays: Option<StrayReport>,
    /// The brokers under whose IDs a second process keeps trying to connect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) duplicate_ids: Vec<BrokerId>,
    /// The broker's access to the bucket, or the reason why it fails. `None` without tiered
    /// storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) remote_storage: Option<Result<(), String>>,
    /// Only the active controller reports the restore points.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) restore_points: Option<super::RestorePointHealth>,
    /// The version of the broker's metadata image.
    pub(super) version: Index,
    pub(super) led: Vec<GroupReport>,
    /// Further led groups, combined by their state. See [`BrokerReport::combine`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) led_alike: Vec<(GroupReport, Vec<RaftGroupId>)>,
    /// The groups whose local replica is missing, offline, on a hung worker, or on a stalled or
    /// full disk.
    pub(super) unhealthy: Vec<RaftGroupId>,
    /// The groups whose local replica was lost, and has not been replaced by a voter yet.
    pub(super) rebuilding: Vec<RaftGroupId>,
    pub(super) leaderless: Vec<(RaftGroupId, LeaderlessReplica)>,
    /// The sizes in bytes of the local replicas that may be the source or the target of a rebuild.
    pub(super) sizes: Vec<(RaftGroupId, u64)>,
}

impl BrokerReport {
    /// Lists the state of groups only once if they have the same. In a small cluster with many
    /// partitions, this leaves little more than their IDs.
    pub(super) fn combine(&mut self) {
        let mut alike = HashMap::<GroupReport, Vec<RaftGroupId>>::new();
        for mut led in std::mem::take(&mut self.led) {
            let group = std::mem::replace(&mut led.group, RaftGroupId(0));
            alike.entry(led).or_default().push(group);
        }
        self.led_alike.extend(alike);
    }

    /// Reverses [`BrokerReport::combine`].
    pub(super) fn expand(&mut self) {
        for (state, groups) in std::mem::take(&mut self.led_alike) {
            let led = groups.into_iter().map(|group| GroupReport {
                group,
                ..state.clone()
            });
            self.led.extend(led);
        }
    }
}

/// The membership according to a replica that knows of no leader.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LeaderlessReplica {
    pub applied: Index,
    /// The voters, and the outgoing voters during a membership change.
    pub voters: [Vec<PeerId>; 2],
}

impl LeaderlessReplica {
    pub fn from_status(status: RaftStatus) -> LeaderlessReplica {
        LeaderlessReplica {
            applied: status.applied,
            voters: [status.membership.voters, status.membership.voters_outgoing],
        }
    }

    /// Returns true if the replica is lost, or is new and has not received any log yet.
    pub fn is_empty(&self) -> bool {
        self.voters[0].is_empty()
    }
}

/// The state of a group as seen by its leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct GroupReport {
    pub group: RaftGroupId,
    pub term: Term,
    /// The brokers whose replicas are voters.
    pub voters: Vec<BrokerId>,
    /// The number of voters that no longer belong to any broker. They still count toward the size
    /// of a majority.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: usize,
    /// The voters whose brokers are down.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub down: Vec<BrokerId>,
    /// The voters that are up but lack committed entries, or that the leader cannot reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub behind: Vec<BrokerId>,
    /// For the metadata quorum, the learners that will be promoted once they have caught up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub future_voters: Vec<BrokerId>,
    /// For the metadata quorum, the learners that were voters until they lost their disks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<BrokerId>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl GroupReport {
    /// Builds the report from the leader's status. A replica is behind unless it has reached
    /// `committed`. Returns `None` during a joint membership change, a brief state that needs a
    /// majority of both voter sets.
    pub fn from_status(
        group: RaftGroupId,
        status: &RaftStatus,
        committed: Index,
        members: &[(PeerId, BrokerId)],
        is_up: impl Fn(BrokerId) -> bool,
        is_in_sync: impl Fn(BrokerId) -> bool,
    ) -> Option<GroupReport> {
        if !status.membership.voters_outgoing.is_empty() {
            return None;
        }
        let mut led = GroupReport {
            group,
            term: status.term,
            voters: Vec::new(),
            lost: 0,
            down: Vec::new(),
            behind: Vec::new(),
            future_voters: Vec::new(),
            replacements: Vec::new(),
        };
        for peer in &status.membership.voters {
            let Some((_, broker)) = members.iter().find(|(id, _)| id == peer) else {
                led.lost += 1;
                continue;
            };
            led.voters.push(*broker);
            let is_caught_up = status
                .progress
                .iter()
                .any(|replica| replica.peer == *peer && replica.matched >= committed);
            if !is_up(*broker) {
                led.down.push(*broker);
            } else if !is_caught_up || !is_in_sync(*broker) {
                led.behind.push(*broker);
            }
        }
        Some(led)
    }

    /// Counts the voters on `brokers` as behind. Listing them as down would approve their restart,
    /// although they may only have been slow to respond.
    pub fn mark_unreachable(&mut self, brokers: &BTreeSet<BrokerId>) {
        for voter in &self.voters {
            if brokers.contains(voter) && !self.down.contains(voter) && !self.behind.contains(voter)
            {
                self.behind.push(*voter);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::Members;
    use millrace_raft::{PeerProgress, RaftRole};

    /// Builds a report from each voter's matched index. Peer 10 is on broker 1, and so on. Broker 3
    /// is down, and broker 4 is not in the ISR.
    fn led(voters: &[(u64, u64)], committed: Index) -> Option<GroupReport> {
        let progress = |(peer, matched): &(u64, u64)| PeerProgress {
            peer: PeerId(*peer),
            is_voter: true,
            matched: Index(*matched),
            is_active: true,
            is_offline: false,
        };
        let status = RaftStatus {
            peer: PeerId(10),
            role: RaftRole::Leader,
            term: Term(2),
            leader: PeerId(10),
            commit: committed,
            applied: committed,
            persisted: committed,
            last_index: committed,
            membership: Members {
                voters: voters.iter().map(|(peer, _)| PeerId(*peer)).collect(),
                ..Members::default()
            },
            is_membership_durable: true,
            progress: voters.iter().map(progress).collect(),
        };
        let members = [(10, 1), (20, 2), (30, 3), (40, 4)].map(|(id, broker)| (PeerId(id), broker));
        let is_up = |broker| broker != 3;
        let is_in_sync = |broker| broker != 4;
        GroupReport::from_status(
            RaftGroupId(7),
            &status,
            committed,
            &members,
            is_up,
            is_in_sync,
        )
    }

    #[test]
    fn leader_reports_down_and_lagging_voters() {
        let check = |voters: &[(u64, u64)], down: &[BrokerId], behind: &[BrokerId]| {
            let led = led(voters, Index(9)).expect("no membership change is in progress");
            assert_eq!((&*led.down, &*led.behind), (down, behind), "{voters:?}");
        };
        check(&[(10, 9), (20, 9)], &[], &[]);
        check(&[(10, 12), (20, 8), (30, 9)], &[3], &[2]);
        // The leader's own disk may be the slowest.
        check(&[(10, 8), (20, 9), (40, 9)], &[], &[1, 4]);
    }

    #[test]
    fn combined_report_round_trips_in_a_few_bytes_for_each_partition() {
        let state = |group: u64| GroupReport {
            group: RaftGroupId(group),
            term: Term(group % 5),
            ..led(&[(10, 9), (20, 8 + group % 2), (30, 9)], Index(9)).expect("a report")
        };
        let all = Vec::from_iter((0..10_000).map(state));
        let mut report = BrokerReport {
            led: all.clone(),
            ..BrokerReport::default()
        };
        report.combine();
        let json = serde_json::to_vec(&report).expect("JSON");
        assert!(json.len() < 6 * all.len(), "{} bytes", json.len());
        let mut received: BrokerReport = serde_json::from_slice(&json).expect("a report");
        received.expand();
        received.led.sort_by_key(|led| led.group);
        assert!(received.led == all);
    }

    #[test]
    fn voter_without_a_broker_still_counts() {
        let led = led(&[(10, 9), (20, 9), (99, 9)], Index(9))
            .expect("no membership change is in progress");
        assert_eq!((led.voters, led.lost), (vec![1, 2], 1));
    }
}
