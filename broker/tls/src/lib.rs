//! TLS 1.3: what a listener shows, whom it believes, and why somebody is refused.
//!
//! [`Certificates`] hold a key, certificates and authorities as the settings name them, are read anew when their files change, and make
//! the configurations of `rustls` for both ends of a connection. Brokers use them among themselves (`peers/secure.rs`); clients' listeners
//! will. Nothing here opens a connection.
//!
//! **Invariants:** a connection is begun by certificates on both sides, each checked by the other's authorities at that moment: no session is
//! ever resumed without it. What replaces certificates in use is complete and fits together, or they stay.
//!
//! `ring` is beneath: with `rustls` it takes 86 s of a processor to build, and `aws-lc-rs` 206 s. That one also has key exchange that withstands
//! quantum computers, for which `rustls` prefers it; to change over, change `certificates::provider` and the features of the crates.

mod certificates;
mod explain;
mod material;
mod pem;
mod trust;
mod validity;

#[cfg(any(test, feature = "test-util"))]
pub mod test_util;
#[cfg(test)]
mod tests;

pub use certificates::Certificates;
pub use explain::{explain, explain_certificate};
pub use material::Error;
pub use trust::Authorities;
