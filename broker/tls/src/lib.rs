//! TLS 1.3 support: loading certificates, verifying peers and explaining handshake failures.
//!
//! [`Certificates`] holds the key, certificate chain and trusted CAs named in the settings. It
//! reloads them when their files change, and builds the `rustls` client and server configurations.
//! Only inter-broker connections use it so far; client listeners will. This module opens no
//! connections itself.
//!
//! **Invariants:**
//!
//! - Both sides of every connection present a certificate, which is checked against the other
//!   side's current CAs. Sessions are never resumed.
//! - New certificates replace the current ones only if they are complete and consistent.
//!
//! The crypto provider is `ring`, which together with `rustls` takes 86 CPU-seconds to build,
//! against 206 for `aws-lc-rs`. `rustls` prefers the latter because it offers post-quantum key
//! exchange. To switch, change `certificates::provider` and the crate features.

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
pub use material::TlsLoadError;
pub use trust::TrustStore;
