//! Streams the entries of runs, for work that reads more than fits in memory.

use crate::error::Error;
use crate::log_dir::LogDir;
use crate::rows::SealedRun;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::collections::VecDeque;

/// The approximate size of the entries that are read at a time.
const CHUNK_BYTES: usize = 1 << 20;
const READAHEAD_BYTES: usize = 128 << 10;

/// An iterator over the base offset and the batches of each entry. It holds no lock and no file
/// between two chunks, and fails with [`Error::RunsChanged`] if a run has been removed.
pub struct RunEntries<'a> {
    log_dir: &'a LogDir,
    group: RaftGroupId,
    runs: &'a [SealedRun],
    /// The offset at which the next chunk starts.
    from: Offset,
    chunk: VecDeque<(Offset, Bytes)>,
}

impl<'a> RunEntries<'a> {
    /// Starts with the entry that contains `from`, or possibly with the one before a gap there.
    pub fn new(
        log_dir: &'a LogDir,
        group: RaftGroupId,
        runs: &'a [SealedRun],
        from: Offset,
    ) -> RunEntries<'a> {
        RunEntries {
            log_dir,
            group,
            runs,
            from,
            chunk: VecDeque::new(),
        }
    }

    fn read_chunk(&mut self, run: &SealedRun) -> Result<(), Error> {
        let mut chunk = VecDeque::new();
        let mut bytes = 0;
        let mut end = run.next_offset;
        let mut collect = |base, batches: &[u8]| {
            if bytes >= CHUNK_BYTES {
                end = base;
                return false;
            }
            bytes += batches.len();
            chunk.push_back((base, Bytes::copy_from_slice(batches)));
            true
        };

        let store = &self.log_dir.runs;
        let scanned = store.scan_from(self.group, run, self.from, READAHEAD_BYTES, &mut collect);
        let group = self.log_dir.groups.get(self.group)?;
        match group.if_still_listed(run, scanned) {
            // The entries before a bad block come first, and the next chunk reports the damage.
            Err(Error::Damaged(damage))
                if damage.offsets.start > self.from.max(run.base_offset) =>
            {
                end = damage.offsets.start;
            }
            listed => listed?.ok_or(Error::RunsChanged(self.group))?,
        }

        self.chunk = chunk;
        self.from = end;
        Ok(())
    }
}

impl Iterator for RunEntries<'_> {
    type Item = Result<(Offset, Bytes), Error>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.chunk.is_empty() {
            let (run, later) = self.runs.split_first()?;
            if run.next_offset <= self.from {
                self.runs = later;
            } else if let Err(error) = self.read_chunk(run) {
                self.runs = &[];
                return Some(Err(error));
            }
        }
        self.chunk.pop_front().map(Ok)
    }
}
