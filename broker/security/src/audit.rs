//! The audit log: structured lines with the target `audit`, in the broker's log.
//!
//! Successful logins and changes are always logged. A client can cause failures at will, so those
//! are rate-limited, and the next line reports how many were `suppressed`. Denials and failed
//! changes are limited for each connection, so that one client cannot hide those of another.

use crate::{ListenerSecurity, Principal};
use millrace_common::log_limiter::LogLimiter;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::{ApiKey, ErrorCode};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The logger name of audit lines.
pub const AUDIT_TARGET: &str = "audit";

/// Text that a client chose is cut to this length.
const MAX_FIELD_BYTES: usize = 1024;

/// Writes the audit lines of one connection, and counts them in the listener's metrics.
#[derive(Debug)]
pub struct AuditLog {
    listener: Arc<ListenerSecurity>,
    address: SocketAddr,
    denials: LogLimiter,
    failed_changes: LogLimiter,
}

impl AuditLog {
    pub fn new(listener: Arc<ListenerSecurity>, address: SocketAddr) -> AuditLog {
        AuditLog {
            listener,
            address,
            denials: LogLimiter::default(),
            failed_changes: LogLimiter::default(),
        }
    }

    pub(crate) fn listener(&self) -> &Arc<ListenerSecurity> {
        &self.listener
    }

    /// `mechanism` is a SASL mechanism, or `SSL` for a certificate.
    pub fn login(&self, principal: &Principal, mechanism: &str) {
        self.listener
            .counters
            .logins
            .fetch_add(1, Ordering::Relaxed);
        tracing::info!(
            target: AUDIT_TARGET,
            event = "login",
            principal = cut(principal.as_str()),
            address = %self.address,
            listener = &*self.listener.name,
            mechanism,
            "client authenticated"
        );
    }

    /// `claimed` is the principal that the client tried to log in as, if it is known.
    pub fn login_failed(&self, claimed: Option<&Principal>, mechanism: Option<&str>, reason: &str) {
        self.listener
            .counters
            .failed_logins
            .fetch_add(1, Ordering::Relaxed);
        let Some(suppressed) = self.listener.failed_logins.try_acquire() else {
            return;
        };
        tracing::info!(
            target: AUDIT_TARGET,
            event = "login_failed",
            principal = claimed.map(|it| cut(it.as_str())),
            address = %self.address,
            listener = &*self.listener.name,
            mechanism,
            reason = cut(reason),
            suppressed,
            "client failed to authenticate"
        );
    }

    pub fn denied(
        &self,
        principal: &Principal,
        api: ApiKey,
        operation: Operation,
        resource: (ResourceType, &str),
    ) {
        self.listener
            .counters
            .denials
            .fetch_add(1, Ordering::Relaxed);
        let Some(suppressed) = self.denials.try_acquire() else {
            return;
        };
        tracing::info!(
            target: AUDIT_TARGET,
            event = "denied",
            principal = cut(principal.as_str()),
            address = %self.address,
            listener = &*self.listener.name,
            api = api.name(),
            %operation,
            resource_type = %resource.0,
            resource = cut(resource.1),
            suppressed,
            "operation denied"
        );
    }

    /// Records an administrative change that the principal was allowed to attempt.
    pub fn change(
        &self,
        principal: &Principal,
        api: ApiKey,
        resource: (ResourceType, &str),
        change: &str,
        error: Option<ErrorCode>,
    ) {
        let suppressed = error.map(|_| self.failed_changes.try_acquire());
        if suppressed == Some(None) {
            return;
        }
        tracing::info!(
            target: AUDIT_TARGET,
            event = "admin",
            principal = cut(principal.as_str()),
            address = %self.address,
            listener = &*self.listener.name,
            api = api.name(),
            resource_type = %resource.0,
            resource = cut(resource.1),
            change = cut(change),
            outcome = error.map_or("ok", |error| error.name()),
            suppressed = suppressed.flatten(),
            "administrative change"
        );
    }
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_FIELD_BYTES)]
}
