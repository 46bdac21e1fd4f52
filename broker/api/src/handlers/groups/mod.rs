//! Classic, consumer and streams groups, their committed offsets, and the lookup of coordinators.
//!
//! `helpers` converts between the protocol's types and the coordinator's, and `names` limits the
//! names that a coordinator keeps. Share groups use both too.

pub(crate) mod consumer_group_describe;
pub(crate) mod consumer_group_heartbeat;
pub(crate) mod delete_groups;
pub(crate) mod describe_group_activity;
pub(crate) mod describe_groups;
pub(crate) mod describe_saved_offsets;
pub(crate) mod find_coordinator;
pub(crate) mod heartbeat;
pub(crate) mod helpers;
pub(crate) mod join_group;
pub(crate) mod leave_group;
pub(crate) mod list_groups;
pub(crate) mod names;
pub(crate) mod offset_commit;
pub(crate) mod offset_delete;
pub(crate) mod offset_fetch;
pub(crate) mod streams_group_describe;
pub(crate) mod streams_group_heartbeat;
pub(crate) mod sync_group;
