//! Integration tests of the wire formats.

mod batch;
mod check;
mod frame;
mod golden;
mod messages;
mod produced;
mod properties;
