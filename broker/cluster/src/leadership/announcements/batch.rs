//! A batch of announcements, and its encoding.
//!
//! The encoding is a sequence of varints, with the announcements sorted by group:
//!
//! ```text
//! batch        = incarnation, metadata version, after, upto, announcement ...
//! announcement = group minus the previous group, term, 2 * ISR size + has ended, broker ID ...
//! ```

use crate::leadership::LeaderAndIsr;
use bytes::Bytes;
use millrace_common::ports::{Index, RaftGroupId, Term};
use millrace_common::varint;
use millrace_metadata::BrokerId;

/// Bounds how long one batch occupies the connection and the recipient's leader cache. Recipients
/// reject a larger batch, so the limit is part of the protocol.
pub(super) const MAX_BATCH_ANNOUNCEMENTS: usize = 2_000;

/// The state of one leadership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Announcement {
    pub group: RaftGroupId,
    pub leader: LeaderAndIsr,
    pub has_ended: bool,
}

impl Announcement {
    /// Returns the announcement of a leadership that has not ended.
    pub fn current(group: RaftGroupId, leader: LeaderAndIsr) -> Announcement {
        Announcement {
            group,
            leader,
            has_ended: false,
        }
    }
}

/// The leaderships of one broker whose latest changes have positions above `after` and up to
/// `upto`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnnouncementBatch {
    /// The incarnation of the sender.
    pub incarnation: u64,
    /// The version of the sender's metadata image.
    pub metadata_version: Index,
    pub after: u64,
    pub upto: u64,
    pub announcements: Vec<Announcement>,
}

impl AnnouncementBatch {
    pub fn to_binary(&self) -> Bytes {
        let mut out = Vec::new();
        for number in [
            self.incarnation,
            self.metadata_version.0,
            self.after,
            self.upto,
        ] {
            varint::put(&mut out, number);
        }
        let mut announcements = Vec::from_iter(&self.announcements);
        announcements.sort_unstable_by_key(|announcement| announcement.group);
        let mut previous = 0;
        for Announcement {
            group,
            leader,
            has_ended,
        } in announcements
        {
            varint::put(&mut out, group.0 - previous);
            varint::put(&mut out, leader.term.0);
            varint::put(
                &mut out,
                2 * leader.in_sync.len() as u64 + u64::from(*has_ended),
            );
            for broker in &*leader.in_sync {
                varint::put(&mut out, broker.cast_unsigned().into());
            }
            previous = group.0;
        }
        out.into()
    }

    /// Decodes a batch that the broker `from` has sent. Returns `None` if it is malformed.
    pub fn from_binary(from: BrokerId, mut body: &[u8]) -> Option<AnnouncementBatch> {
        let mut batch = AnnouncementBatch {
            incarnation: varint::get(&mut body)?,
            metadata_version: Index(varint::get(&mut body)?),
            after: varint::get(&mut body)?,
            upto: varint::get(&mut body)?,
            announcements: Vec::new(),
        };
        let mut group = 0_u64;
        while !body.is_empty() {
            if batch.announcements.len() == MAX_BATCH_ANNOUNCEMENTS {
                return None;
            }
            group = group.checked_add(varint::get(&mut body)?)?;
            let term = varint::get(&mut body)?;
            let size_and_end = varint::get(&mut body)?;
            // The ISR grows as it is read, so a false size allocates nothing.
            let mut in_sync = Vec::new();
            for _ in 0..size_and_end / 2 {
                in_sync.push(u32::try_from(varint::get(&mut body)?).ok()?.cast_signed());
            }
            batch.announcements.push(Announcement {
                group: RaftGroupId(group),
                leader: LeaderAndIsr {
                    term: Term(term),
                    broker: from,
                    in_sync: in_sync.into(),
                },
                has_ended: size_and_end % 2 == 1,
            });
        }
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::Term;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    const FROM: BrokerId = 5;

    fn announcement(group: u64, term: Term, in_sync: &[BrokerId], has_ended: bool) -> Announcement {
        Announcement {
            group: RaftGroupId(group),
            leader: LeaderAndIsr {
                term,
                broker: FROM,
                in_sync: in_sync.into(),
            },
            has_ended,
        }
    }

    proptest! {
        #[test]
        fn binary_batch_round_trips(
            [incarnation, metadata_version, after, upto] in any::<[u64; 4]>(),
            led in btree_map(any::<u64>(), any::<(u64, Vec<BrokerId>, bool)>(), 0..8),
        ) {
            let announcements = led
                .iter()
                .map(|(group, (term, isr, ended))| announcement(*group, Term(*term), isr, *ended))
                .collect();
            let metadata_version = Index(metadata_version);
            let batch =
                AnnouncementBatch { incarnation, metadata_version, after, upto, announcements };
            let mut unsorted = batch.clone();
            unsorted.announcements.reverse();
            let decoded = AnnouncementBatch::from_binary(FROM, &unsorted.to_binary());
            prop_assert_eq!(decoded, Some(batch));
        }

        #[test]
        fn arbitrary_bytes_decode_to_no_more_than_their_size(body in vec(any::<u8>(), 0..64)) {
            let batch = AnnouncementBatch::from_binary(FROM, &body).unwrap_or_default();
            let sizes = batch.announcements.iter().map(|led| 3 + led.leader.in_sync.len());
            prop_assert!(sizes.sum::<usize>() <= body.len());
        }
    }

    #[test]
    fn binary_batch_with_too_many_announcements_is_rejected() {
        // The header has four numbers, and an announcement with an empty ISR has three.
        let decode = |count: usize| AnnouncementBatch::from_binary(FROM, &vec![0; 4 + 3 * count]);
        assert!(decode(MAX_BATCH_ANNOUNCEMENTS).is_some());
        assert_eq!(decode(MAX_BATCH_ANNOUNCEMENTS + 1), None);
    }
}
