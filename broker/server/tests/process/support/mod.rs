//! Helpers shared by the process tests.

pub mod contents;
pub mod corruption;
pub mod multi_broker;
pub mod server;
pub mod small_disk;
pub mod wait;

pub use millrace_server::test_util::ports;
