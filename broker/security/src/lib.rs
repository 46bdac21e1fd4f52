//! Client authentication, authorization and the audit log. See `docs/design/security.md`.
//!
//! [`ListenerSecurity`] holds a listener's certificates and SASL settings. A connection gets its
//! [`Principal`] from its certificate or from a [`SaslSession`]. [`Access`] decides what the ACLs
//! allow that principal, and [`AuditLog`] records logins, denials and changes. Sockets belong to
//! the `api` crate.
//!
//! **Invariant:** a connection's principal never changes, not even on re-authentication.

mod audit;
mod audited_change;
mod authorizer;
mod listener;
mod principal;
pub mod scram;
mod session;

pub use audit::{AUDIT_TARGET, AuditLog, StartedChange, audit_commit, audit_outcome};
pub use audited_change::AuditedChange;
pub use authorizer::{Access, CLUSTER_NAME};
pub use listener::{ListenerSecurity, SecurityLoadError};
pub use principal::Principal;
pub use session::SaslSession;
