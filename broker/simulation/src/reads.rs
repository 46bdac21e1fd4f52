//! Simulated reads, whose results are checked against the oracle.

use crate::oracle::{CheckResult, ReadResult, Violation};
use crate::plan::InjectedBug;
use crate::world::World;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_storage::{Error, read};
use rand::RngExt;

impl World {
    pub fn read(&mut self, broker: usize) -> CheckResult {
        let group = self.random_partition_group();
        let has_injected_bug = self.plan.has_bug(InjectedBug::ReadAboveCommit);
        let max_bytes = self.rng.random_range(1..4000);
        let fraction: f64 = self.rng.random();
        let is_consumer = self.rng.random_bool(0.4);
        let running = self.brokers[broker].running();
        let Some(positions) = running.positions(group) else {
            return Ok(());
        };
        let mut upto = positions.high_watermark;
        if has_injected_bug && let Ok(start) = running.log_dir.groups.start_state(group) {
            upto = start.log.log_end().max(upto);
        }
        let from = self.first_retained_offset(group, positions.local_start);
        if from >= upto {
            return Ok(());
        }
        let at = from + (((upto - from) as f64) * fraction) as i64;
        if is_consumer {
            self.consume(broker, group, at, max_bytes)?;
            return Ok(());
        }
        self.read_at(broker, group, at, upto, max_bytes).map(|_| ())
    }

    /// Returns the first offset that a replica must still have. A replica that is installing a
    /// snapshot may have dropped records before it learns the new log start offset.
    pub fn first_retained_offset(&self, group: RaftGroupId, local_start: Offset) -> Offset {
        local_start.max(Offset(self.oracle.model(group).log_start))
    }

    /// Handles the failure of a read at `from`. A replica that has skipped records in the bucket
    /// must say so, and neither return later records nor count itself as corrupt.
    fn handle_read_error(
        &mut self,
        (broker, group, from): (usize, RaftGroupId, Offset),
        error: &Error,
    ) -> CheckResult {
        if matches!(error, Error::Hole { .. }) && from.0 < self.oracle.model(group).local_start {
            return Ok(());
        }
        let operation = format!("read offset {from} of group {group}");
        self.handle_error(broker, &operation, error)
    }

    /// Reads a range and checks the result. Returns `None` if the read failed.
    pub fn read_at(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> CheckResult<Option<ReadResult>> {
        let now_ms = self.now_ms();
        let running = self.brokers[broker].running();
        match running.read(group, from, upto, max_bytes) {
            Err(error) => {
                self.handle_read_error((broker, group, from), &error)?;
                Ok(None)
            }
            Ok(read) => self
                .oracle
                .check_read(group, from.0, upto.0, &read, now_ms)
                .map(Some)
                .map_err(|Violation(message)| {
                    Violation(format!(
                        "broker {broker} read from {from} up to {upto}: {message}"
                    ))
                }),
        }
    }

    /// Simulates a `read_committed` fetch, which reads up to the last stable offset and includes
    /// the aborted transactions in the fetched range. Returns the next fetch offset.
    fn consume(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        from: Offset,
        max_bytes: u64,
    ) -> CheckResult<Option<Offset>> {
        let Some(positions) = self.brokers[broker].running().positions(group) else {
            return Ok(None);
        };
        let upto = match self.plan.has_bug(InjectedBug::ReadAboveStable) {
            true => positions.high_watermark,
            false if self.plan.has_bug(InjectedBug::LastStableOffByOne) => {
                positions.high_watermark.min(positions.last_stable + 1)
            }
            false => positions.last_stable,
        };
        if from >= upto {
            return Ok(None);
        }

        let Some(fetched) = self.read_at(broker, group, from, upto, max_bytes)? else {
            return Ok(None);
        };
        let end = Offset(fetched.end);
        let running = self.brokers[broker].running();
        let complete = read::check_no_hole(&running.log_dir, group, from);
        let aborted = match complete.and_then(|()| running.aborted_in(group, from, end)) {
            Ok(aborted) => aborted,
            Err(error) => {
                self.handle_read_error((broker, group, from), &error)?;
                return Ok(None);
            }
        };

        self.oracle
            .check_read_committed(group, from.0, &fetched, &aborted, &positions)
            .map_err(|Violation(message)| {
                Violation(format!("broker {broker}, fetched from {from}: {message}"))
            })?;
        Ok((!fetched.batches.is_empty()).then_some(end))
    }

    /// Checks that the broker's replicas contain every committed record they should have.
    pub fn check_contents(&mut self, broker: usize) -> CheckResult {
        let groups: Vec<RaftGroupId> = self.brokers[broker]
            .local_replicas
            .keys()
            .copied()
            .collect();
        for group in groups {
            let Some(positions) = self.brokers[broker]
                .running
                .as_ref()
                .and_then(|running| running.positions(group))
            else {
                continue;
            };
            let start = self.first_retained_offset(group, positions.local_start);
            let mut at = start;
            while at < positions.high_watermark {
                let read = self.read_at(broker, group, at, positions.high_watermark, 4 << 10)?;
                match read {
                    None => return Ok(()),
                    // The remaining records were removed by log compaction.
                    Some(fetched) if fetched.batches.is_empty() => break,
                    Some(fetched) => at = Offset(fetched.end),
                }
            }
            let mut at = Some(start);
            while let Some(from) = at
                && self.brokers[broker].is_up()
            {
                at = self.consume(broker, group, from, 8 << 10)?;
            }
        }
        Ok(())
    }
}
