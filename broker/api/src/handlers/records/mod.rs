//! Writing, reading and deleting the records of partitions, and looking up their offsets.
//!
//! `list_offsets_timestamps` searches by timestamp, also for share groups.

pub(crate) mod delete_records;
pub(crate) mod fetch;
pub(crate) mod list_offsets;
pub(crate) mod list_offsets_timestamps;
pub(crate) mod offset_for_leader_epoch;
pub(crate) mod produce;
