//! Snapshot transfer: the records that a snapshot covers are copied to the follower before the
//! snapshot message is delivered.

use crate::network::InFlightMessage;
use crate::oracle::{CheckResult, violation};
use crate::world::World;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use millrace_replica::compaction;
use millrace_replica::prune::{ReceivedBatch, prune_and_import};
use millrace_storage::Error;
use millrace_storage::export;
use millrace_storage::import::{self, ImportBatch};
use millrace_storage::log_dir::LogDir;
use millrace_storage::purge::{self, ImportSource};

impl World {
    /// Copies the records that a snapshot covers to its recipient. Returns false if that was not
    /// possible.
    pub fn transfer_snapshot_records(&mut self, in_flight: &InFlightMessage) -> CheckResult<bool> {
        let from = in_flight.from;
        let to = in_flight.to;
        let group = in_flight.group;
        let sender_is_alive = self.brokers[from].is_up()
            && self.brokers[from].local_replicas.get(&group)
                == Some(&PeerId(in_flight.message.from));
        let snapshot = in_flight.message.get_snapshot();
        let Some(header) = SnapshotHeader::decode(&snapshot.data) else {
            return violation("a snapshot has no header");
        };
        // A real transfer ends with its process. This message may have outlived a restart, after
        // which the sender knows the aborted transactions only as far as it has replayed its log.
        let applied = self
            .status(from, group)
            .map_or(Index::ZERO, |status| status.applied);
        if !sender_is_alive || applied < snapshot.get_metadata().index {
            return Ok(false);
        }

        self.trace_event(format!(
            "group {group}: snapshot {} ({header:?}) from broker {from} to {to}",
            snapshot.get_metadata().index
        ));
        let source = self.brokers[from].running().log_dir.clone();
        let target = self.brokers[to].running().log_dir.clone();
        let peer = in_flight.message.from;
        let leader = match purge::mark(&source, group) {
            Ok(mark) => ImportSource {
                peer: PeerId(peer),
                mark,
            },
            Err(error) => {
                return self
                    .handle_error(from, "look up purges", &error)
                    .map(|()| false);
            }
        };
        let covered = match purge::transfer_start_offset(&target, group, &header, leader) {
            Ok(Some(covered)) => covered,
            Ok(None) => return Ok(true),
            Err(error) => {
                return self
                    .handle_error(to, "look up sealed runs", &error)
                    .map(|()| false);
            }
        };

        let imports = match collect_imports(&source, group, covered, header.next_offset) {
            Ok(Some(imports)) => imports,
            // The log start offset has advanced since the snapshot was taken. The next snapshot
            // will reflect that.
            Ok(None) => return Ok(false),
            Err(error) => {
                return self
                    .handle_error(from, "read sealed runs", &error)
                    .map(|()| false);
            }
        };
        for mut import in imports {
            let (base, next) = (import.base_offset, import.next_offset);
            match self.brokers[from].running().aborted_in(group, base, next) {
                Ok(aborted) => import.aborted = aborted,
                Err(error) => {
                    return self
                        .handle_error(from, "read aborted transactions", &error)
                        .map(|()| false);
                }
            }
            // Without a size limit, only a gap between the follower's runs ends a step early.
            while let Ok(Some(at)) = purge::transfer_start_offset(&target, group, &header, leader) {
                if at >= next {
                    break;
                }
                let batch = ReceivedBatch {
                    group: target.groups.get(group).expect("the group was just found"),
                    source: leader,
                    from: at,
                    import: import.clone(),
                };
                match prune_and_import(&target, &[batch], u64::MAX).remove(0) {
                    Ok(()) => {}
                    Err(compaction::Error::Storage(error)) => {
                        return self.handle_error(to, "import", &error).map(|()| false);
                    }
                    Err(error) => {
                        return self.fault(to, &format!("prune: {error}")).map(|()| false);
                    }
                }
            }
        }

        match import::start_offset(&target, group, &header) {
            Ok(None) => Ok(true),
            other => violation(format!(
                "group {group}: records are still missing after the import: {other:?}"
            )),
        }
    }
}

/// Collects the leader's sealed runs and log tail from `from` to at least `upto`. Returns `None` if
/// part of that range has been deleted.
fn collect_imports(
    log_dir: &LogDir,
    group: RaftGroupId,
    from: Offset,
    upto: Offset,
) -> Result<Option<Vec<ImportBatch>>, Error> {
    let mut covered = from;
    let mut imports = Vec::new();
    let (runs, _) = log_dir.groups.sealed_runs(group)?;
    for run in runs.iter().filter(|run| run.next_offset > from) {
        if run.base_offset > covered {
            return Ok(None);
        }
        let mut entries = Vec::new();
        log_dir.runs.scan(group, run, &mut |base, data| {
            entries.push((base, bytes::Bytes::copy_from_slice(data)));
            true
        })?;
        covered = run.next_offset;
        imports.push(ImportBatch {
            base_offset: run.base_offset,
            next_offset: run.next_offset,
            entries,
            aborted: Vec::new(),
        });
    }
    let tail_start = log_dir.groups.start_state(group)?.log.tail_start();
    if covered < upto {
        if covered < tail_start {
            return Ok(None);
        }
        match export::entries(log_dir, group, covered, upto, u64::MAX)? {
            Some(import) => imports.push(import),
            None => return Ok(None),
        }
    }
    Ok(Some(imports))
}
