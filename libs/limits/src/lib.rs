//! Limits that keep one caller from stalling or exhausting a server that many callers share.

mod holder;

pub use holder::Holder;
