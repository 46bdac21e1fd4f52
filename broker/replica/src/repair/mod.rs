//! Repairs a [damaged](millrace_storage::damage) run with the records of other replicas. The caller
//! provides the network. See docs/design/damaged-files.md.
//!
//! Usually only the unreadable blocks are fetched, each from any replica that has it (`blocks.rs`).
//! That is unsafe once either replica has purged tombstones from that part of a compacted log,
//! because one replica's old value could meet the other's missing tombstone. The log is then
//! replaced from its start, by the copy of a single replica (`prefix.rs`).
//!
//! **Invariant:** a run is replaced only if every record of it is readable somewhere, or if an
//! administrator has permitted discarding the rest.

mod blocks;
mod placeholders;
mod prefix;

use super::Engine;
use super::handle::PartitionHandle;
use super::throttle::IoThrottle;
use millrace_common::ids::Offset;
use millrace_metadata::BrokerId;
use millrace_storage as storage;
use millrace_storage::damage::{self, DamagedRun};
use millrace_storage::export;
use millrace_storage::import::ImportBatch;
use millrace_storage::keys::RunId;
use millrace_storage::log_dir::LogDir;
use millrace_storage::purge::{self, PurgeMark};
use millrace_storage::rows::SealedRun;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

/// The rate at which a repair copies, and at which a replica is verified.
const BYTES_PER_SECOND: u64 = 32 << 20;

/// The size of the records in one response, unless a single entry is larger.
const CHUNK_BYTES: u64 = 512 << 10;

/// Another replica's answer to a request for records.
#[derive(Clone, Debug)]
pub enum PeerRecords {
    /// The entries of a non-empty prefix of the requested offsets, and the replica's purges after
    /// it has read them.
    Found {
        batch: ImportBatch,
        purges: PurgeMark,
    },
    /// The replica has no readable copy of the offsets below `until`.
    Missing { until: Offset },
    /// The replica is not running, or did not respond. It may have the records.
    Unavailable,
}

/// The other replicas of the partition that is being repaired.
pub trait RepairPeers {
    fn brokers(&self) -> Vec<BrokerId>;

    /// Blocks until `broker` has answered. With `holds_purges`, its log compaction purges nothing
    /// for a while.
    fn fetch(&self, broker: BrokerId, offsets: Range<Offset>, holds_purges: bool) -> PeerRecords;
}

/// An administrator's permission to discard the records that cannot be repaired.
#[derive(Clone, Debug)]
pub struct DiscardPermit {
    pub offsets: Range<Offset>,
    /// Whether it also applies to records that another replica may have, but cannot provide.
    pub is_forced: bool,
}

/// Records that a repair could not get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnrepairedRecords {
    pub offsets: Range<Offset>,
    pub obstacle: RepairObstacle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RepairObstacle {
    #[error("no replica has a readable copy")]
    NoCopy,
    #[error("broker {0} may have a copy, but its replica is unavailable")]
    Unavailable(BrokerId),
    #[error(
        "another replica has a copy, but using it could bring back deleted keys, and no replica \
         can provide the whole compacted log"
    )]
    CompactedDifferently,
}

#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    /// The run is left as it is. The list is in offset order, and is not empty.
    #[error("offsets {} to {}: {}", .0[0].offsets.start, .0[0].offsets.end + -1, .0[0].obstacle)]
    Unrepaired(Vec<UnrepairedRecords>),
    #[error("the replica is not running")]
    Stopped,
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

/// The things that one repair works with.
struct RepairContext<'a> {
    replica: &'a PartitionHandle,
    log_dir: &'a LogDir,
    peers: &'a dyn RepairPeers,
    /// This replica's purges, which cannot change while compaction is locked out.
    purges: PurgeMark,
    throttle: IoThrottle<'a>,
    is_stopping: &'a AtomicBool,
}

impl RepairContext<'_> {
    fn pace(&mut self, bytes: u64) -> Result<(), RepairError> {
        self.throttle.pause(bytes);
        let is_running = !self.is_stopping.load(Ordering::Relaxed);
        is_running.ok_or(RepairError::Stopped)
    }

    /// Returns the start of `offsets` as a gap, if this replica no longer needs those records.
    fn skip_deleted(&self, offsets: &Range<Offset>) -> Option<ImportBatch> {
        let needed_from = self.replica.shared.needed_from();
        (offsets.start < needed_from).then(|| gap(offsets.start..needed_from.min(offsets.end)))
    }
}

fn repair_without_loss(
    context: &mut RepairContext<'_>,
    run: &SealedRun,
) -> Result<(), RepairError> {
    let unrepaired = match blocks::repair(context, run, None) {
        Err(RepairError::Unrepaired(unrepaired)) => unrepaired,
        result => return result.map(drop),
    };

    let needs_prefix =
        |records: &UnrepairedRecords| records.obstacle == RepairObstacle::CompactedDifferently;
    if unrepaired.iter().any(needs_prefix) && prefix::replace(context, run)? {
        return Ok(());
    }
    Err(RepairError::Unrepaired(unrepaired))
}

fn gap(offsets: Range<Offset>) -> ImportBatch {
    ImportBatch {
        base_offset: offsets.start,
        next_offset: offsets.end,
        entries: Vec::new(),
        aborted: Vec::new(),
    }
}

impl PartitionHandle {
    /// Replaces the damaged run `id`, and returns the offsets that `permit` has let it discard.
    /// `lacking` is what the previous attempt could not get. Blocks for as long as the copy takes.
    pub fn repair(
        &self,
        id: RunId,
        lacking: &[UnrepairedRecords],
        peers: &dyn RepairPeers,
        permit: Option<&DiscardPermit>,
        is_stopping: &AtomicBool,
    ) -> Result<Vec<Range<Offset>>, RepairError> {
        // A round of log compaction ends by itself once it sees the damage.
        let _no_compaction = self.shared.compaction_lock.lock();
        let log_dir = &self.shared.location().log_dir;
        let run = damage::find_run(log_dir, id).ok_or(storage::Error::RunsChanged(id.group))?;
        let mut context = RepairContext {
            replica: self,
            log_dir,
            peers,
            purges: self.purge_mark()?,
            throttle: IoThrottle::at_rate(log_dir, is_stopping, BYTES_PER_SECOND),
            is_stopping,
        };

        // Records are discarded only after every way of getting them has failed.
        let result = if blocks::is_still_hopeless(&mut context, lacking) {
            Err(RepairError::Unrepaired(lacking.to_vec()))
        } else {
            repair_without_loss(&mut context, &run)
        };
        match result {
            Err(RepairError::Unrepaired(_)) if permit.is_some() => {
                blocks::repair(&mut context, &run, permit)
            }
            result => result.map(|()| Vec::new()),
        }
    }

    /// Reads the first records of `offsets` for the repair of another replica. Blocks on disk I/O.
    pub fn export_for_repair(&self, offsets: Range<Offset>) -> PeerRecords {
        let group = self.group();
        let from = offsets.start;
        if offsets.is_empty() {
            return PeerRecords::Missing { until: from };
        }
        let exported = self.shared.read_storage(|log_dir| {
            // The runs of a snapshot transfer are committed too.
            let sealed_end = log_dir.groups.sealed_end_offset(group)?;
            let upto = self.positions().high_watermark.max(sealed_end);
            if from >= upto {
                return Ok(None);
            }

            // The last entry may end after `offsets`, if the other replica has compacted it.
            let batch = export::entries(log_dir, group, from, upto, CHUNK_BYTES)?;
            Ok(batch.zip(Some(purge::mark(log_dir, group)?)))
        });

        // This check comes last, because erasure may have cut the records that were just read.
        let needed_from = self.shared.needed_from();
        match exported {
            _ if from < needed_from => PeerRecords::Missing { until: needed_from },
            Ok(Some((mut batch, purges))) => {
                batch.entries.retain(|(base, _)| *base < offsets.end);
                PeerRecords::Found { batch, purges }
            }
            Ok(None) => PeerRecords::Missing { until: offsets.end },
            Err(storage::Error::Damaged(damage)) => PeerRecords::Missing {
                until: damage.offsets.end,
            },
            Err(error) => {
                self.shared.check_corruption(&error);
                PeerRecords::Unavailable
            }
        }
    }

    /// Reads all committed records of this replica, and fails if any is unreadable. Blocks for as
    /// long as that takes.
    pub fn verify(&self, is_stopping: &AtomicBool) -> Result<(), RepairError> {
        let location = self.shared.location();
        let mut throttle =
            IoThrottle::at_rate(&location.log_dir, is_stopping, 4 * BYTES_PER_SECOND);
        let upto = self.positions().high_watermark;

        let mut from = self.positions().local_start;
        while from < upto {
            if is_stopping.load(Ordering::Relaxed) {
                return Err(RepairError::Stopped);
            }
            let exported = self.export(from, upto, CHUNK_BYTES)?;
            throttle.pause(CHUNK_BYTES);

            // Only retention may take records away meanwhile.
            let next = exported.map_or(self.positions().local_start, |batch| batch.next_offset);
            if next <= from {
                return Err(storage::Error::RunsChanged(self.group()).into());
            }
            from = next;
        }
        Ok(())
    }

    /// Returns whether any run of this replica is known to be damaged. Never waits for the disk.
    pub fn is_damaged(&self) -> bool {
        let group = self.group();
        self.shared
            .with_log_dir(|log_dir| damage::affects(log_dir, group))
    }
}

impl Engine {
    /// Returns the damaged runs of all directories that have not failed.
    pub fn damaged_runs(&self) -> Vec<DamagedRun> {
        let mut runs = Vec::new();
        for host in self.healthy_log_dirs() {
            let _span = tracing::error_span!("directory", path = host.path).entered();
            runs.extend(damage::current(&host.log_dir));
        }
        runs
    }
}
