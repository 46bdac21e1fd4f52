//! Millrace's extension of DescribeCluster, through which `millracectl cluster health` gets the
//! recovery commands that it suggests.
//!
//! A client sets this tagged field (KIP-482) in its request, and the broker returns the commands as
//! JSON in the same field of the response. Apache Kafka ignores the field.

pub const NEXT_STEPS_TAG: i32 = 10_000;
