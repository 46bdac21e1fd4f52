//! Decides which followers of a log directory take records while it is short of space.
//!
//! A follower resumes only if its whole backlog fits, smallest first. The topic that has filled the
//! disk would otherwise fill it again at once, and stop all the others with it.

use millrace_replica::Admission;
use millrace_storage::log_dir::FollowerRoom;

/// A backlog of this size is always tried if the leader needs it. It may consist of transaction
/// markers, which the disk admits after it has stopped admitting producers' records.
pub(super) const SMALL_BACKLOG_BYTES: u64 = 1 << 20;

/// The records that one follower lacks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backlog {
    pub bytes: u64,
    /// The leader can commit nothing without this follower, and rejects producers meanwhile. The
    /// backlog therefore does not grow.
    pub is_needed: bool,
    pub is_paused: bool,
}

/// Returns the admission of each follower, in the same order.
pub(super) fn admissions(backlogs: &[Backlog], mut room: FollowerRoom) -> Vec<Admission> {
    // Followers that are catching up already come before those that wait, and keep their room.
    let mut order = Vec::from_iter(backlogs.iter().enumerate());
    order.sort_by_key(|(_, backlog)| (!backlog.is_needed, backlog.is_paused, backlog.bytes));

    let mut admissions = vec![Admission::Normal; backlogs.len()];
    for (position, backlog) in order {
        let bytes = backlog.bytes;
        let fits_tail = backlog.is_needed && bytes <= room.tail_bytes.max(SMALL_BACKLOG_BYTES);
        let is_keeping_up = !backlog.is_paused && bytes <= SMALL_BACKLOG_BYTES;
        let fits_spare = room
            .spare_bytes
            .is_some_and(|spare| bytes <= spare || is_keeping_up);

        if fits_tail || fits_spare {
            room.tail_bytes = room.tail_bytes.saturating_sub(bytes);
            room.spare_bytes = room.spare_bytes.map(|spare| spare.saturating_sub(bytes));
        } else {
            admissions[position] = Admission::Paused {
                backlog_bytes: bytes,
            };
        }
    }
    admissions
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn paused(mib: u64) -> Backlog {
        Backlog {
            bytes: mib * MIB,
            is_needed: false,
            is_paused: true,
        }
    }

    fn running(mib: u64) -> Backlog {
        Backlog {
            is_paused: false,
            ..paused(mib)
        }
    }

    fn needed(mib: u64) -> Backlog {
        Backlog {
            is_needed: true,
            ..paused(mib)
        }
    }

    /// Returns whether each follower takes records.
    fn plan(backlogs: &[Backlog], spare_mib: Option<u64>, tail_mib: u64) -> Vec<bool> {
        let room = FollowerRoom {
            spare_bytes: spare_mib.map(|mib| mib * MIB),
            tail_bytes: tail_mib * MIB,
        };
        let admissions = admissions(backlogs, room);
        Vec::from_iter(
            admissions
                .iter()
                .map(|admission| *admission == Admission::Normal),
        )
    }

    #[test]
    fn full_disk_takes_only_the_tails_that_a_leader_needs_and_that_fit() {
        let backlogs = [running(0), needed(500), needed(10), needed(10), needed(0)];
        assert_eq!(plan(&backlogs, None, 16), [false, false, true, false, true]);
    }

    #[test]
    fn smallest_backlogs_resume_first() {
        let backlogs = [paused(90), paused(30), paused(0), paused(40)];
        assert_eq!(plan(&backlogs, Some(100), 200), [false, true, true, true]);
    }

    #[test]
    fn follower_that_is_catching_up_keeps_its_room() {
        let backlogs = [paused(30), running(80)];
        assert_eq!(plan(&backlogs, Some(100), 200), [false, true]);
    }

    #[test]
    fn follower_stops_catching_up_if_its_backlog_does_not_fit() {
        let backlogs = [paused(30), running(80), running(1)];
        assert_eq!(plan(&backlogs, Some(50), 200), [true, false, true]);
        assert_eq!(plan(&backlogs, Some(0), 200), [false, false, true]);
    }
}
