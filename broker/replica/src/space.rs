//! A replica's part in coping with full disks: which records it takes from its leader, and whether
//! enough of its peers have room for it to take records from producers.
//!
//! The crate `millrace-cluster` exchanges the reports and makes the decisions. This module stores
//! them, and applies them to each message and append. See docs/design/full-disk.md.
//!
//! **Invariant:** a peer's report expires by itself, so a broker that stops reporting blocks no
//! producer for long.

use super::Engine;
use super::handle::{AppendError, PartitionHandle};
use super::log_dir_host::LogDirHost;
use super::shared::SharedPartition;
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, PeerId, RaftGroupId};
use millrace_partition::{Command, SetLogStart, TieredCommand};
use millrace_storage::log_dir::{DiskSpace, FollowerRoom};
use millrace_storage::retention::{self, EarlyDrop};
use millrace_wire::batch::headers;
use parking_lot::Mutex;
use raft::eraftpb::{Entry, Message, MessageType};
use std::sync::Arc;
use std::time::Instant;

/// The records that a follower takes from its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Admission {
    /// Producers' records, of which a full disk admits only a limited amount.
    #[default]
    Normal,
    /// The replica belongs to an internal topic, so all of its records count as essential.
    Essential,
    /// No records of producers, until the disk has room for those that the replica lacks.
    Paused { backlog_bytes: u64 },
}

/// Another replica's report that it has no room for new records.
#[derive(Clone, Copy, Debug)]
pub struct PeerWithoutRoom {
    pub peer: PeerId,
    /// The peer lacks records, and would drop them if they were sent.
    pub drops_appends: bool,
    pub until: Instant,
}

/// The voters of a group that are in sync and have room for new records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VotersWithRoom {
    pub count: usize,
    pub are_majority: bool,
}

#[derive(Default)]
pub(super) struct ReplicaSpace(Mutex<SpaceState>);

#[derive(Default)]
struct SpaceState {
    admission: Admission,
    /// Boxed, because few replicas ever have such a peer.
    shortage: Option<Box<PeerShortage>>,
}

struct PeerShortage {
    peers: Vec<PeerWithoutRoom>,
    voters: VotersWithRoom,
}

impl SpaceState {
    /// Returns the peers without room, after it has forgotten the expired reports.
    fn shortage(&mut self) -> Option<&mut PeerShortage> {
        self.shortage.take_if(|shortage| {
            let now = Instant::now();
            shortage.peers.retain(|report| report.until > now);
            shortage.peers.is_empty()
        });
        self.shortage.as_deref_mut()
    }
}

/// How much a full disk needs an entry, from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EntryClass {
    /// Records of producers.
    Produced,
    /// Transaction markers, and the acknowledgements of share groups.
    Essential,
    /// Entries of raft itself and changes of the log start, which are always written.
    Control,
}

impl EntryClass {
    fn of(entry: &Entry) -> EntryClass {
        match EntryHeader::decode(&entry.context).ok().flatten() {
            Some(header) if header.kind == EntryKind::Share => EntryClass::Essential,
            Some(header) if header.has_records() => {
                if headers(&entry.data).all(|batch| batch.attributes.is_control()) {
                    EntryClass::Essential
                } else {
                    EntryClass::Produced
                }
            }
            _ => EntryClass::Control,
        }
    }
}

impl ReplicaSpace {
    pub fn admission(&self) -> Admission {
        self.0.lock().admission
    }

    pub fn is_paused(&self) -> bool {
        matches!(self.admission(), Admission::Paused { .. })
    }

    /// Returns the size of the records that the replica lacks, if it is paused.
    pub fn backlog_bytes(&self) -> u64 {
        match self.admission() {
            Admission::Paused { backlog_bytes } => backlog_bytes,
            Admission::Normal | Admission::Essential => 0,
        }
    }

    /// Returns false if a message must be dropped, because its records would use up the space that
    /// deletions and consumer groups need. The leader sends them again.
    pub fn admit(&self, message: &mut Message, disk: &DiskSpace) -> bool {
        match message.get_msg_type() {
            MessageType::MsgAppend => self.admit_entries(&message.entries, disk),
            MessageType::MsgHeartbeatResponse => {
                if self.drops_appends(PeerId(message.from)) {
                    millrace_raft::mark_paused_follower(message);
                }
                true
            }
            _ => true,
        }
    }

    fn admit_entries(&self, entries: &[Entry], disk: &DiskSpace) -> bool {
        let admission = self.admission();
        if disk.has_free_space() && !matches!(admission, Admission::Paused { .. }) {
            return true;
        }

        let bytes = entries.iter().map(|entry| entry.data.len() as u64).sum();
        let class = entries.iter().map(EntryClass::of).min();
        match (class, admission) {
            (None | Some(EntryClass::Control), _) => true,
            (Some(EntryClass::Essential), _) | (_, Admission::Essential) => {
                disk.admit_essential_records(bytes)
            }
            (Some(EntryClass::Produced), Admission::Normal) => disk.admit_produced_records(bytes),
            (Some(EntryClass::Produced), Admission::Paused { .. }) => false,
        }
    }

    fn drops_appends(&self, peer: PeerId) -> bool {
        let mut state = self.0.lock();
        let mut reports = state
            .shortage()
            .into_iter()
            .flat_map(|shortage| &shortage.peers);
        reports.any(|report| report.peer == peer && report.drops_appends)
    }

    /// Returns the voters with room, or `None` if no peer lacks it.
    fn voters_with_room(&self) -> Option<VotersWithRoom> {
        Some(self.0.lock().shortage()?.voters)
    }
}

impl SharedPartition {
    /// Returns the offset below which this replica has dropped its records early.
    pub(super) fn dropped_to(&self) -> Offset {
        let group = self.with_log_dir(|log_dir| log_dir.groups.get(self.group));
        group.map_or_default(|group| group.dropped_to())
    }

    /// Returns the first offset that this replica must store.
    pub(super) fn needed_from(&self) -> Offset {
        self.view.positions().local_start.max(self.dropped_to())
    }

    /// Returns whether the replica must keep reporting to its peers although its disk has room.
    pub(super) fn awaits_leader(&self) -> bool {
        self.space.is_paused() || self.dropped_to() > self.view.positions().local_start
    }
}

impl PartitionHandle {
    /// Fails unless this replica, and enough others to satisfy `ack`, have room for the records of
    /// a producer. Records that cannot be committed would block every later entry, including the
    /// one that frees the space.
    pub(super) fn check_room_for_producer(&self, ack: Ack) -> Result<(), AppendError> {
        self.check_own_room(DiskSpace::has_free_space)?;

        let required = match ack {
            Ack::Committed { voters } => voters,
            Ack::Proposed | Ack::Persisted => 1,
        };
        match self.shared.space.voters_with_room() {
            Some(voters) if !voters.are_majority || voters.count < required => {
                let with_room = voters.count;
                Err(AppendError::ReplicasFull { with_room })
            }
            _ => Ok(()),
        }
    }

    /// Fails unless there is room for the records of a coordinator or a share group, which a disk
    /// that rejects producers still accepts for a while.
    pub(super) fn check_room_for_essentials(&self) -> Result<(), AppendError> {
        self.check_own_room(DiskSpace::has_space_for_essential_records)
    }

    fn check_own_room(&self, has_room: fn(&DiskSpace) -> bool) -> Result<(), AppendError> {
        let log_dir = &self.shared.location().log_dir;
        if has_room(&log_dir.space) {
            return Ok(());
        }
        let min_free_bytes = log_dir.options().min_free_bytes;
        Err(AppendError::DiskFull { min_free_bytes })
    }

    /// Returns whether a producer that needs `voters` replicas is rejected for lack of space.
    pub fn lacks_room_for(&self, voters: usize) -> bool {
        self.check_room_for_producer(Ack::Committed { voters })
            .is_err()
    }

    /// Returns whether this replica takes producers' records without a limit.
    pub fn has_room(&self) -> bool {
        self.has_free_space() && !self.shared.space.is_paused()
    }

    /// Returns whether this replica may import the records of a snapshot transfer. On a full disk,
    /// that is for an internal topic or a needed replica that has fallen a little behind.
    pub fn has_room_for_import(&self, bytes: u64) -> bool {
        let room = self.shared.location().log_dir.space.follower_room();
        let fits = room.spare_bytes.is_some() || bytes < room.tail_bytes / 2;
        fits && !self.shared.space.is_paused()
    }

    pub fn admission(&self) -> Admission {
        self.shared.space.admission()
    }

    pub fn set_admission(&self, admission: Admission) {
        self.shared.space.0.lock().admission = admission;
        if let (Admission::Paused { .. }, Ok(host)) = (admission, self.shared.host()) {
            host.space_work.watch(self.group());
        }
    }

    /// Replaces the report of `peer`, where `None` means that it has room again. `count_voters`
    /// receives all peers that lack room now. Its result applies to producers, and is returned.
    pub fn record_peer_space(
        &self,
        peer: PeerId,
        report: Option<PeerWithoutRoom>,
        count_voters: impl FnOnce(&[PeerWithoutRoom]) -> VotersWithRoom,
    ) -> VotersWithRoom {
        let mut state = self.shared.space.0.lock();
        let mut peers = state
            .shortage()
            .map_or_default(|shortage| shortage.peers.clone());
        peers.retain(|other| other.peer != peer);
        peers.extend(report);

        let voters = count_voters(&peers);
        state.shortage = Some(Box::new(PeerShortage { peers, voters }));
        voters
    }

    /// Returns the offset below which this replica has dropped its records early, or 0.
    pub fn dropped_to(&self) -> Offset {
        self.shared.dropped_to()
    }

    /// Returns the end of the committed records that this replica has, including imported ones.
    pub fn stored_to(&self) -> Offset {
        let group = self.group();
        let sealed_end = self
            .shared
            .with_log_dir(|log_dir| log_dir.groups.sealed_end_offset(group));
        self.positions()
            .high_watermark
            .max(sealed_end.unwrap_or(Offset(0)))
    }

    /// Has this follower drop its records below `proposed_start`, within a second. Its leader has
    /// proposed that local start offset, and has committed `committed_start`.
    pub fn drop_early(&self, proposed_start: Offset, committed_start: Offset) {
        let id = self.group();
        let offset = proposed_start.min(self.positions().high_watermark);
        let stored = self.shared.read_storage(|log_dir| log_dir.groups.get(id));
        let (Ok(group), Ok(host)) = (stored, self.shared.host()) else {
            return;
        };

        let has_expired_runs = host.log_dir.groups.has_expired_runs(id, committed_start);
        if has_expired_runs || offset > self.shared.needed_from() {
            host.space_work.request_drop(EarlyDrop {
                group,
                offset,
                committed_start,
            });
        }
    }

    /// Proposes `offset` as the first that replicas store, unless this leader has already done so.
    /// The records below it stay readable if they are in the bucket, and are deleted otherwise.
    pub fn propose_start(&self, offset: Offset) {
        if offset <= self.view().proposed_start() {
            return;
        }
        let command = if offset <= self.positions().tiered_end {
            Command::Tiered(TieredCommand::SetLocalStart(offset))
        } else {
            let offset = Some(offset);
            Command::SetLogStart(SetLogStart { offset })
        };

        // The caller repeats this until the local start has moved.
        self.shared.command(command, Ack::Proposed, |_| ());
    }

    /// Has retention look at this partition within a second, and not only at its next check.
    pub fn expedite_retention(&self) {
        if let Ok(host) = self.shared.host() {
            host.space_work.request_retention(self.group());
        }
    }

    /// Estimates the size of the records from `from` on, without reading the disk.
    pub fn approximate_bytes_from(&self, from: Offset) -> u64 {
        let group = self.group();
        let bytes = self
            .shared
            .with_log_dir(|log_dir| retention::approximate_bytes_from(log_dir, group, from));
        bytes.unwrap_or(0)
    }
}

/// The replicas of one log directory that have something to report about its space.
pub struct SpaceShortage {
    pub room: FollowerRoom,
    pub replicas: Vec<PartitionHandle>,
}

impl Engine {
    /// Returns the directories that are full, with all of their replicas. For any other directory,
    /// it returns the replicas that are among `also`, are paused, have dropped records early, or
    /// have imported records since the previous call.
    pub fn space_shortages(&self, also: &[RaftGroupId]) -> Vec<SpaceShortage> {
        let shortage_of = |host: &Arc<LogDirHost>| {
            let mut replicas = host.watched_replicas();
            let mut others = host.space_work.take_importing();
            if host.log_dir.space.has_free_space() {
                others.extend(also);
                let others = others.into_iter().filter_map(|group| host.find(group));
                replicas.extend(others.filter(|shared| !shared.awaits_leader()));
            } else {
                replicas = host.partitions();
            }

            let handles = replicas
                .into_iter()
                .map(|shared| PartitionHandle { shared });
            let replicas = Vec::from_iter(handles);
            (!replicas.is_empty()).then(|| SpaceShortage {
                room: host.log_dir.space.follower_room(),
                replicas,
            })
        };
        self.healthy_log_dirs().filter_map(shortage_of).collect()
    }
}
