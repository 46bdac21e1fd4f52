//! Frees the space of deleted records in the middle of the indexed segments, for a full disk.
//!
//! Segments are released in order, so that space would otherwise return only once all older records
//! have expired or were copied out. That can take hours, and a long copy needs some room itself.
//!
//! The segments keep their sizes, and every entry of a run keeps its location. The blocks of such a
//! segment can no longer be read as a whole, which only tools and the salvage try.

use super::entries;
use crate::error::Error;
use crate::log::{PAGE_BYTES, RecordLocation};
use crate::log_dir::{GroupStorage, LogDir};
use std::collections::BTreeMap;
use std::ops::Range;

/// The pages of consecutive segments that must stay.
struct UsedPages(BTreeMap<u64, Vec<bool>>);

/// Punches holes into those of `segments` that are indexed, wherever no run needs a page. Returns
/// the size of the holes. No sealing round may run meanwhile.
pub fn punch_holes(log_dir: &LogDir, segments: Range<u64>) -> Result<u64, Error> {
    let reader = log_dir.runs.log_reader();
    let indexed = segments.start..segments.end.min(log_dir.log.replay_start());
    let mut used = UsedPages(BTreeMap::new());
    for segment in indexed.clone() {
        if let Some(len) = reader.segment_len(segment) {
            // The first page is the segment's header.
            let pages = Vec::from_iter((0..len / PAGE_BYTES).map(|page| page == 0));
            used.0.insert(segment, pages);
        }
    }

    // The order is that of `LogDir::needed_segments`, for the same reasons.
    let mut groups = log_dir.groups.incoming_groups();
    groups.extend(log_dir.groups.all());
    for group in groups.iter().filter(|group| !group.is_quarantined()) {
        used.add_runs(log_dir, group, &indexed);
    }
    if let Some(salvaged) = log_dir.salvage.oldest_needed_segment() {
        used.0.retain(|segment, _| *segment < salvaged);
    }

    let mut bytes = 0;
    for (segment, pages) in used.0 {
        let holes = unused_ranges(&pages);
        bytes += holes.iter().map(|hole| hole.end - hole.start).sum::<u64>();
        reader.punch_holes(segment, &holes)?;
    }
    Ok(bytes)
}

impl UsedPages {
    fn add_runs(&mut self, log_dir: &LogDir, group: &GroupStorage, segments: &Range<u64>) {
        for run in group.runs().indexed() {
            let Some(index) = run.index_location() else {
                continue;
            };
            let spanned = index.first_segment..=index.record.position.segment;
            if *spanned.start() >= segments.end || *spanned.end() < segments.start {
                continue;
            }

            self.add(index.record);
            match entries(log_dir.runs.log_reader(), group.id(), run) {
                Ok(entries) => {
                    let located = entries.iter().filter_map(|(_, entry)| entry.on_disk());
                    located.for_each(|(_, location)| self.add(location));
                }
                // The run's entries could be anywhere in these segments.
                Err(_) => self.0.retain(|segment, _| !spanned.contains(segment)),
            }
        }
    }

    fn add(&mut self, location: RecordLocation) {
        if let Some(pages) = self.0.get_mut(&location.position.segment) {
            let start = u64::from(location.position.offset);
            let end = (start + u64::from(location.len)).div_ceil(PAGE_BYTES);
            let touched = pages.iter_mut().take(end as usize);
            touched
                .skip((start / PAGE_BYTES) as usize)
                .for_each(|is_used| *is_used = true);
        }
    }
}

fn unused_ranges(pages: &[bool]) -> Vec<Range<u64>> {
    let mut ranges = Vec::new();
    let mut start = 0;
    for alike in pages.chunk_by(|a, b| a == b) {
        let end = start + alike.len() as u64 * PAGE_BYTES;
        if !alike[0] {
            ranges.push(start..end);
        }
        start = end;
    }
    ranges
}
