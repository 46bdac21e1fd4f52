//! The placement of replicas and leaders: reassignments, elections, log directories and the
//! balancer.

pub(crate) mod alter_partition_reassignments;
pub(crate) mod alter_replica_log_dirs;
pub(crate) mod alter_topic_pin;
pub(crate) mod describe_balancer;
pub(crate) mod describe_log_dirs;
pub(crate) mod describe_storage;
pub(crate) mod discard_damaged_records;
pub(crate) mod elect_leaders;
pub(crate) mod list_partition_reassignments;
