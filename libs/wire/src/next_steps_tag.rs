//! The tagged field (KIP-482) in which a DescribeCluster request asks for the recovery commands
//! that the cluster needs, and in which the response has them as JSON. Kafka skips the field.

pub const NEXT_STEPS_TAG: i32 = 10_000;
