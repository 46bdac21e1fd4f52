//! A copier fills the first partition from a generated source, until an administrator forces its
//! promotion. The source has gaps, emptied batches and open transactions, and its retention
//! sometimes overtakes the copier. The copier keeps running after the promotion.

use crate::clients::{BatchIdentity, Clients, PendingMarker};
use crate::oracle::{CheckResult, violation};
use crate::plan::InjectedBug;
use crate::state_machine::Command as SimCommand;
use crate::world::World;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::Command;
use millrace_partition::mirror::{MirrorAppend, MirrorChange, MirrorCommand, SourceLog};
use millrace_raft::Reply;
use millrace_wire::Batch;
use millrace_wire::batch::{BatchMut, MAX_DECOMPRESSED_BATCH_BYTES};
use millrace_wire::uuid::Uuid;
use rand::RngExt;

const GROUP: RaftGroupId = RaftGroupId(1);
const SOURCE_ID: Uuid = Uuid::from_u128(7);
const SOURCE_BATCHES: usize = 200;
const FORCED_PROMOTION: MirrorChange = MirrorChange::Promote { expected_end: None };

/// An election can still discard a promotion after the faults have stopped.
const MAX_FINAL_PROMOTIONS: usize = 10;

pub struct MirrorSource {
    log: SourceLog,
    batches: Vec<Batch>,
    /// The administrator asks for the promotion from this step on.
    promotion_step: usize,
}

impl World {
    /// Generates the source. This must precede the creation of the replicas.
    pub fn set_up_mirror(&mut self) {
        let mut batches = Vec::new();
        let mut end: i64 = 0;
        for _ in 0..SOURCE_BATCHES {
            let gap: i64 = match self.rng.random_range(0..100) {
                0 => 1 << 33,
                1..30 => self.rng.random_range(1..20),
                _ => 0,
            };
            let mut bytes = self.source_batch().to_vec();
            let (mut batch, _) = BatchMut::split_first(&mut bytes).unwrap();
            batch.set_base_offset(end + gap).unwrap();
            end = batch.header().next_offset();
            batches.push(Batch::decode(bytes.into()).unwrap());
        }

        let config = self.configs.get_mut(&GROUP).unwrap();
        config.is_mirror = !self.plan.has_bug(InjectedBug::WritableNewMirror);
        let headers = batches.iter().map(|batch| *batch.header()).collect();
        self.oracle.expect_mirror(GROUP, headers);
        self.mirror_source = Some(MirrorSource {
            log: SourceLog {
                topic_id: SOURCE_ID,
                start: Offset(self.rng.random_range(0..5)),
                end: Offset(end),
            },
            batches,
            promotion_step: self.rng.random_range(self.plan.steps / 3..self.plan.steps),
        });
    }

    /// Returns a batch with the ID and the first sequence of one of the partition's own producers,
    /// which the promotion must not mistake for that producer's first batch.
    fn source_batch(&mut self) -> Bytes {
        let now_ms = self.now_ms();
        let id: i64 = self.rng.random_range(100..103);
        let is_transactional = id > 100;
        let bytes = if is_transactional && self.rng.random_bool(0.3) {
            let marker = PendingMarker {
                is_commit: self.rng.random_bool(0.5),
                epoch: 0,
                request: None,
            };
            Clients::marker(id, marker, now_ms)
        } else {
            let identity = BatchIdentity {
                id,
                epoch: 0,
                sequence: 0,
                is_transactional,
            };
            let records = self.rng.random_range(1..=3);
            self.clients.batch(records, 60, Some(identity), now_ms).0
        };

        // Remove some records, as the source's compaction does.
        let batch = Batch::decode(bytes.clone()).unwrap();
        let compacted =
            batch.retain_records(MAX_DECOMPRESSED_BATCH_BYTES, |_| self.rng.random_bool(0.8));
        compacted.unwrap().unwrap_or(bytes)
    }

    pub fn run_copier(&mut self) -> CheckResult {
        let Some(broker) = self.pick_broker(GROUP) else {
            return Ok(());
        };
        let view = self.running(broker).view(GROUP);
        let Some(view) = view.filter(|_| self.accepts_records(broker)) else {
            return Ok(());
        };
        let positions = view.positions();

        let source = self.mirror_source.as_ref().unwrap();
        if self.step >= source.promotion_step && self.rng.random_bool(0.2) {
            return self.change_mirror(broker, FORCED_PROMOTION);
        }

        // A copier that starts or restarts asks the partition to follow the source.
        if view.mirror().is_none() || self.rng.random_bool(0.05) {
            let change = if self.plan.has_bug(InjectedBug::UndonePromotion) {
                MirrorChange::Reverse {
                    source_id: SOURCE_ID,
                    source_start: source.log.start,
                    expected_end: positions.log_end,
                }
            } else {
                MirrorChange::Follow {
                    source_id: SOURCE_ID,
                    source_start: source.log.start,
                }
            };
            return self.change_mirror(broker, change);
        }

        // Most appends are pipelined. The others repeat batches that may still be in flight.
        let expected_end = if self.rng.random_bool(0.8) {
            positions.log_end
        } else {
            positions.high_watermark
        };
        let append = self.fetch_from_source(expected_end, self.clock_ms(broker));
        self.submit_to_mirror(broker, MirrorCommand::Append(append))
    }

    fn fetch_from_source(&mut self, expected_end: Offset, now_ms: i64) -> MirrorAppend {
        let MirrorSource { log, batches, .. } = self.mirror_source.as_mut().unwrap();
        if self.rng.random_bool(0.04) {
            let distance: i64 = self.rng.random_range(-40..15);
            log.start = (expected_end + distance).clamp(log.start, log.end);
        }

        let skips = self.plan.has_bug(InjectedBug::SkippedSourceBatch);
        let fetched: Vec<&[u8]> = batches
            .iter()
            .filter(|batch| batch.header().base_offset >= expected_end.0)
            .filter(|batch| batch.header().next_offset() > log.start.0)
            .skip(usize::from(skips))
            .take(self.rng.random_range(0..=4))
            .map(|batch| &batch.bytes()[..])
            .collect();
        MirrorAppend::new(*log, expected_end, Bytes::from(fetched.concat()), now_ms).unwrap()
    }

    fn change_mirror(&mut self, broker: usize, change: MirrorChange) -> CheckResult {
        self.trace_event(format!("broker {broker} receives {change:?}"));
        let now_ms = self.clock_ms(broker);
        self.submit_to_mirror(broker, MirrorCommand::Change { change, now_ms })
    }

    fn submit_to_mirror(&mut self, broker: usize, command: MirrorCommand) -> CheckResult {
        let command = SimCommand::Partition(Command::Mirror(command));
        let worker = &mut self.running(broker).worker;
        worker.command(GROUP, command, Ack::Proposed, Reply::ignored());
        self.drive_worker(broker)
    }

    /// Promotes the mirror if the run has not, so that its producers can write their final records.
    pub fn finish_mirror(&mut self) -> CheckResult {
        for _ in 0..MAX_FINAL_PROMOTIONS {
            if !self.oracle.model(GROUP).is_mirror() {
                return Ok(());
            }
            if let Some((broker, _)) = self.leader(GROUP) {
                self.change_mirror(broker, FORCED_PROMOTION)?;
            }
            self.settle("after the promotion")?;
        }
        violation("the mirror cannot be promoted")
    }
}
