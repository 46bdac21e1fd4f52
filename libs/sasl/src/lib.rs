//! The SASL mechanisms that Kafka clients use: PLAIN, SCRAM, OAUTHBEARER and GSSAPI (Kerberos).
//!
//! [`server::SaslServer`] and [`client::SaslClient`] each run one side of one exchange. They work
//! on the bytes inside SaslAuthenticate requests and responses, and know nothing else of Kafka's
//! protocol.
//!
//! Invariants:
//!
//! - Passwords, keys and tokens never appear in errors, logs or `Debug` output.
//! - Secrets are compared in constant time.
//! - A client cannot tell an unknown user from a wrong password.

pub mod client;
pub mod jaas;
pub mod kerberos;
pub mod oauth;
pub mod plain;
pub mod scram;
pub mod server;
#[cfg(any(test, feature = "test-util"))]
pub mod test_util;

mod gs2;
mod mechanism;
mod random;

pub use mechanism::Mechanism;
