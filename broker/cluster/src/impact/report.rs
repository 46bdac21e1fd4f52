//! What a broker says of itself, and of what it leads, when it is asked what a restart would do.

use millrace_metadata::BrokerId;
use millrace_raft::Status;
use millrace_common::ports::{GroupId, PeerId};
use serde::{Deserialize, Serialize};

/// Later releases may add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// It neither starts nor ends.
    pub(super) is_serving: bool,
    /// Of the metadata that it has.
    pub(super) version: u64,
    pub(super) led: Vec<Led>,
    /// Its replicas of these are not there, are offline, or are on a disk that takes nothing.
    pub(super) unable: Vec<GroupId>,
}

/// How a group stands, as its leader knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Led {
    pub group: GroupId,
    pub term: u64,
    /// The brokers whose replicas vote.
    pub voters: Vec<BrokerId>,
    /// Voters that are on no broker any more. They count for what a majority is.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: usize,
    /// Those of the voters that are not there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub away: Vec<BrokerId>,
    /// Those that are there, and lack something that is committed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub behind: Vec<BrokerId>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl Led {
    /// `committed` is what a replica must have that is not behind. `None` while the group goes from some voters to others: a majority of both is
    /// needed then, which does not last.
    pub fn of(
        group: GroupId,
        status: &Status,
        committed: u64,
        members: &[(PeerId, BrokerId)],
        is_up: impl Fn(BrokerId) -> bool,
        is_in_sync: impl Fn(BrokerId) -> bool,
    ) -> Option<Led> {
        if !status.membership.voters_outgoing.is_empty() {
            return None;
        }
        let mut led = Led {
            group,
            term: status.term,
            voters: Vec::new(),
            lost: 0,
            away: Vec::new(),
            behind: Vec::new(),
        };
        for peer in &status.membership.voters {
            let Some((_, broker)) = members.iter().find(|(of, _)| of == peer) else {
                led.lost += 1;
                continue;
            };
            led.voters.push(*broker);
            let mut progress = status.progress.iter();
            let has_all = progress.any(|one| one.peer == *peer && one.matched >= committed);
            if !is_up(*broker) {
                led.away.push(*broker);
            } else if !has_all || !is_in_sync(*broker) {
                led.behind.push(*broker);
            }
        }
        Some(led)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_raft::{Progress, Role};
    use raft::eraftpb::ConfState;

    /// Peer 10 is on broker 1, and so on; broker 3 is away. How far each voter is.
    fn led(voters: &[(PeerId, u64)], committed: u64) -> Option<Led> {
        let progress = |(peer, matched): &(PeerId, u64)| Progress {
            peer: *peer,
            is_voter: true,
            matched: *matched,
            is_active: true,
            awaits_snapshot: false,
        };
        let status = Status {
            peer: 10,
            role: Role::Leader,
            term: 2,
            leader: 10,
            commit: committed,
            applied: committed,
            persisted: committed,
            last_index: committed,
            membership: ConfState {
                voters: voters.iter().map(|(peer, _)| *peer).collect(),
                ..ConfState::default()
            },
            is_membership_kept: true,
            progress: voters.iter().map(progress).collect(),
        };
        let members = [(10, 1), (20, 2), (30, 3), (40, 4)];
        let (is_up, is_in_sync) = (|broker| broker != 3, |broker| broker != 4);
        Led::of(GroupId(7), &status, committed, &members, is_up, is_in_sync)
    }

    #[test]
    fn a_leader_says_who_is_away_and_who_is_behind() {
        let check = |voters: &[(PeerId, u64)], away: &[BrokerId], behind: &[BrokerId]| {
            let led = led(voters, 9).expect("no change is under way");
            assert_eq!((&*led.away, &*led.behind), (away, behind), "{voters:?}");
        };
        check(&[(10, 9), (20, 9)], &[], &[]);
        check(&[(10, 12), (20, 8), (30, 9)], &[3], &[2]);
        // Its own disk may be the slowest.
        check(&[(10, 8), (20, 9), (40, 9)], &[], &[1, 4]);
    }

    #[test]
    fn a_voter_that_no_broker_has_any_more_still_counts() {
        let led = led(&[(10, 9), (20, 9), (99, 9)], 9).expect("no change is under way");
        assert_eq!((led.voters, led.lost), (vec![1, 2], 1));
    }
}
