//! The report of a broker that lacks space, and what the peers of its replicas do with it.

use super::SpaceCoordinator;
use crate::statuses::replica_statuses;
use millrace_common::ids::Offset;
use millrace_common::ports::{Members, PeerId, RaftGroupId, Term};
use millrace_metadata::BrokerId;
use millrace_partition::Role;
use millrace_raft::RaftStatus;
use millrace_replica::{Admission, PartitionHandle, PeerWithoutRoom, VotersWithRoom};
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

#[derive(Serialize, Deserialize)]
pub(crate) struct SpaceReportRequest {
    /// After this time, the replicas count as having room again.
    pub(super) valid_for: Duration,
    pub(super) replicas: Vec<ReplicaReport>,
}

impl Request for SpaceReportRequest {
    const KIND: u16 = kinds::SPACE_REPORT;
    type Response = Vec<LeaderResponse>;
}

/// The state of one of the sender's replicas.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ReplicaReport {
    group: RaftGroupId,
    peer: PeerId,
    pub has_room: bool,
    is_paused: bool,
    high_watermark: i64,
    /// The end of its committed records, including those of an unfinished snapshot transfer.
    stored_to: i64,
    /// The replica has dropped its records below this offset.
    dropped_to: i64,
}

/// A leader's answer to the report of one follower.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct LeaderResponse {
    pub(super) group: RaftGroupId,
    pub(super) leader: PeerId,
    pub(super) term: Term,
    /// The local start offset once the leader's uncommitted entries are committed. They may be
    /// waiting for the very space that this offset frees.
    pub(super) proposed_start: i64,
    pub(super) committed_start: i64,
    /// The size of the records that the follower lacks.
    pub(super) backlog_bytes: u64,
    /// Whether the voters with room are too few to commit without the follower.
    pub(super) is_needed: bool,
}

impl ReplicaReport {
    pub fn of(replica: &PartitionHandle) -> ReplicaReport {
        ReplicaReport {
            group: replica.group(),
            peer: replica.peer(),
            has_room: replica.has_room(),
            is_paused: matches!(replica.admission(), Admission::Paused { .. }),
            high_watermark: replica.positions().high_watermark.0,
            stored_to: replica.stored_to().0,
            dropped_to: replica.dropped_to().0,
        }
    }
}

impl SpaceCoordinator {
    /// Records the report of the broker `from`, and answers for the partitions that are led here.
    pub async fn on_report(
        &self,
        from: BrokerId,
        request: SpaceReportRequest,
    ) -> Vec<LeaderResponse> {
        let Some(engine) = self.context.engine() else {
            return Vec::new();
        };
        let groups = request.replicas.iter().map(|report| report.group);
        let statuses = replica_statuses(&engine, groups.collect()).await;
        let until = Instant::now() + request.valid_for;

        let responses = request.replicas.iter().filter_map(|report| {
            let replica = engine.partition(report.group)?;
            let status = statuses.get(&report.group)?;
            if replica.broker_of(report.peer) != Some(from) {
                return None;
            }

            let voters = self.record(&replica, status, report, until);
            let is_needed = !voters.are_majority && status.membership.is_voter(report.peer);
            respond_as_leader(&replica, report, is_needed)
        });
        responses.collect()
    }

    /// Stores the report in the local replica, and returns the voters that are left with room.
    fn record(
        &self,
        replica: &PartitionHandle,
        status: &RaftStatus,
        report: &ReplicaReport,
        until: Instant,
    ) -> VotersWithRoom {
        let lacks_records = report.high_watermark < replica.positions().log_end.0;
        let without_room = (!report.has_room).then_some(PeerWithoutRoom {
            peer: report.peer,
            drops_appends: report.is_paused && lacks_records,
            until,
        });

        // A replica with room does not help while it is down or far behind.
        let in_sync = self.leadership.leaders.get(report.group);
        let in_sync = in_sync.as_ref().map(|leader| &leader.in_sync);
        let mut working = Vec::new();
        for (peer, broker) in replica.members().iter() {
            let is_working = if *peer == replica.peer() {
                replica.has_room()
            } else {
                self.liveness.is_up(*broker) && in_sync.is_none_or(|ids| ids.contains(broker))
            };
            working.extend(is_working.then_some(*peer));
        }

        replica.record_peer_space(report.peer, without_room, |full| {
            working.retain(|peer| full.iter().all(|report| report.peer != *peer));
            count_voters(&status.membership, &working)
        })
    }
}

/// Counts the voters among `with_room`. A joint membership needs a majority of both of its sets.
fn count_voters(membership: &Members, with_room: &[PeerId]) -> VotersWithRoom {
    let count_in = |voters: &[PeerId]| {
        voters
            .iter()
            .filter(|peer| with_room.contains(peer))
            .count()
    };
    let has_majority = |voters: &[PeerId]| voters.is_empty() || count_in(voters) > voters.len() / 2;
    VotersWithRoom {
        count: with_room
            .iter()
            .filter(|peer| membership.is_voter(**peer))
            .count(),
        are_majority: has_majority(&membership.voters) && has_majority(&membership.voters_outgoing),
    }
}

fn respond_as_leader(
    replica: &PartitionHandle,
    report: &ReplicaReport,
    is_needed: bool,
) -> Option<LeaderResponse> {
    let positions = replica.positions();
    if positions.role != Role::Leader {
        return None;
    }

    // An earlier leader may have proposed a start that was never committed. The follower has acted
    // on it, so it becomes the start of all replicas.
    replica.propose_start(Offset(report.dropped_to));
    if !report.has_room {
        replica.expedite_retention();
    }

    let proposed_start = replica.view().proposed_start();
    // While that start is uncommitted, the follower still needs the entries before it.
    let backlog_from = Offset(report.stored_to).max(positions.local_start);
    Some(LeaderResponse {
        group: report.group,
        leader: replica.peer(),
        term: positions.term,
        proposed_start: proposed_start.0,
        committed_start: positions.local_start.0,
        backlog_bytes: replica.approximate_bytes_from(backlog_from),
        is_needed,
    })
}
