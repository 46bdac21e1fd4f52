//! The other brokers, and how this broker finds them.

pub(crate) mod discovery;
