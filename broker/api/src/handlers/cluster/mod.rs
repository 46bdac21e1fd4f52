//! The cluster's brokers, its feature levels, and the voters of its metadata quorum.
//!
//! `voters` has the steps that the three APIs for voters share.

pub(crate) mod add_raft_voter;
pub(crate) mod alter_broker_demotions;
pub(crate) mod alter_broker_states;
pub(crate) mod create_restore_point;
pub(crate) mod describe_cluster;
pub(crate) mod describe_quorum;
pub(crate) mod describe_restore_points;
pub(crate) mod remove_raft_voter;
pub(crate) mod unregister_broker;
pub(crate) mod update_features;
pub(crate) mod update_raft_voter;
mod voters;
