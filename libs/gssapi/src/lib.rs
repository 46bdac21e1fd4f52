//! Connects the SASL mechanism GSSAPI to MIT Kerberos, if the Cargo feature `kerberos` is enabled.
//!
//! Only programs depend on this crate, so the feature recompiles none of the crates below them.

#[cfg(feature = "kerberos")]
mod mit;

/// Enables Kerberos logins in this process. Without the feature, they stay refused.
pub fn install() {
    #[cfg(feature = "kerberos")]
    millrace_sasl::kerberos::install(&mit::MitKerberos);
}
