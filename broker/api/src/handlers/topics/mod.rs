//! Creating, describing and deleting topics, including the Metadata API.
//!
//! `creation` has the steps that all APIs that create topics share.

pub(crate) mod create_partitions;
pub(crate) mod create_topics;
pub(crate) mod creation;
pub(crate) mod delete_topics;
pub(crate) mod describe_topic_partitions;
pub(crate) mod describe_topic_traffic;
pub(crate) mod list_deleted_topics;
pub(crate) mod metadata;
pub(crate) mod purge_topic;
pub(crate) mod undelete_topic;
