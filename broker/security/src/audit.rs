//! The audit log: structured lines with the target `audit`, in the broker's log.
//!
//! A change that takes effect, or may have, is never rate-limited or truncated. Every replica logs
//! a change of the metadata when it commits ([`audit_commit`]). Any other change is logged before
//! it starts and again with its outcome ([`StartedChange`]), so a crash cannot hide either kind.
//!
//! A client can cause failures at will, so those are rate-limited, and the next line reports how
//! many were `suppressed`. Denials and rejected changes are limited for each connection, so that
//! one client cannot hide those of another. The last count is logged when the connection closes.

use crate::{AccessRevoked, AuditedChange, ListenerSecurity, Principal};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::change::{ChangeKind, MetadataChange};
use millrace_metadata::{CommittedChange, MetadataImage, Requester, Topic};
use millrace_process::log_filter::AUDIT_TARGET;
use millrace_process::log_limiter::LogLimiter;
use millrace_wire::uuid::Uuid;
use millrace_wire::{ApiKey, ErrorCode};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// In a line about a failure, text that a client chose is cut to this length.
const MAX_FIELD_BYTES: usize = 1024;

/// The message of a line about a change.
const CHANGE: &str = "administrative change";

/// Writes a line about a change. The last arguments are further fields and the message.
macro_rules! change_line {
    ($event:literal, $requester:expr, $change:expr, $($rest:tt)+) => {
        tracing::info!(
            target: AUDIT_TARGET,
            event = $event,
            principal = $requester.principal,
            token_id = $requester.token_id.as_deref(),
            address = $requester.address,
            listener = $requester.listener,
            api = $requester.api,
            resource_type = %$change.kind,
            resource = $change.name,
            change = $change.description,
            $($rest)+
        )
    };
}

/// Writes the audit lines of one connection, and counts them in the listener's metrics.
#[derive(Debug)]
pub struct AuditLog {
    listener: Arc<ListenerSecurity>,
    address: SocketAddr,
    token_id: Mutex<Option<String>>,
    denials: LogLimiter,
    failed_changes: LogLimiter,
    /// The reads and writes that have been logged, by topic ID.
    accessed: Mutex<BTreeSet<(Uuid, Operation)>>,
}

impl AuditLog {
    pub fn new(listener: Arc<ListenerSecurity>, address: SocketAddr) -> AuditLog {
        AuditLog {
            listener,
            address,
            token_id: Mutex::default(),
            denials: LogLimiter::default(),
            failed_changes: LogLimiter::default(),
            accessed: Mutex::default(),
        }
    }

    pub(crate) fn listener(&self) -> &Arc<ListenerSecurity> {
        &self.listener
    }

    /// Returns the delegation token that the connection's lines name next to the principal.
    pub fn token_id(&self) -> Option<String> {
        self.token_id.lock().clone()
    }

    pub(crate) fn set_token_id(&self, id: Option<&str>) {
        *self.token_id.lock() = id.map(|id| cut(id).to_owned());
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
            principal = principal.as_str(),
            token_id = self.token_id(),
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
            token_id = self.token_id(),
            address = %self.address,
            listener = &*self.listener.name,
            mechanism,
            reason = cut(reason),
            suppressed,
            "client failed to authenticate"
        );
    }

    /// Records that the connection is closed because its credential is no longer valid.
    pub fn revoked(&self, principal: &Principal, reason: &AccessRevoked) {
        self.listener
            .counters
            .revoked
            .fetch_add(1, Ordering::Relaxed);
        tracing::info!(
            target: AUDIT_TARGET,
            event = "revoked",
            principal = principal.as_str(),
            token_id = self.token_id(),
            address = %self.address,
            listener = &*self.listener.name,
            %reason,
            "access revoked"
        );
    }

    /// Records an allowed operation on a topic of `image`, unless the connection already has.
    pub fn first_access(
        &self,
        principal: &Principal,
        api: ApiKey,
        operation: Operation,
        topic: &Topic,
        image: &MetadataImage,
    ) {
        let mut accessed = self.accessed.lock();
        if !accessed.insert((topic.id, operation)) {
            return;
        }
        // Each topic can have two entries, so at least half of these belong to deleted topics.
        if accessed.len() > 4 * image.topics.len() {
            accessed.retain(|(id, _)| image.topic_by_id(id).is_some());
        }

        tracing::info!(
            target: AUDIT_TARGET,
            event = "access",
            principal = principal.as_str(),
            token_id = self.token_id(),
            address = %self.address,
            listener = &*self.listener.name,
            api = api.name(),
            %operation,
            resource_type = %ResourceType::Topic,
            resource = topic.name,
            "first access to a topic"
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
            principal = principal.as_str(),
            token_id = self.token_id(),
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

    /// Records a change that the principal was allowed to attempt, but that failed. The line may be
    /// suppressed, so it must not be the only record of a change that can still take effect.
    pub fn rejected(&self, requester: &Requester, change: &AuditedChange, error: ErrorCode) {
        self.without_effect(requester, change, Some(error));
    }

    /// Like [`AuditLog::rejected`], but also for a successful request that changed nothing.
    pub fn without_effect(
        &self,
        requester: &Requester,
        change: &AuditedChange,
        error: Option<ErrorCode>,
    ) {
        if let Some(suppressed) = self.failed_changes.try_acquire() {
            let change =
                AuditedChange::new(change.kind, cut(&change.name), cut(&change.description));
            let outcome = error.map_or("ok", |error| error.name());
            change_line!("admin", requester, change, outcome, suppressed, "{CHANGE}");
        }
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        for (kind, limiter) in [("denied", &self.denials), ("admin", &self.failed_changes)] {
            let suppressed = limiter.unreported();
            if suppressed > 0 {
                tracing::info!(
                    target: AUDIT_TARGET,
                    event = "suppressed",
                    token_id = self.token_id(),
                    address = %self.address,
                    listener = &*self.listener.name,
                    suppressed_event = kind,
                    suppressed,
                    "connection closed with suppressed audit lines"
                );
            }
        }
    }
}

/// Records a committed change of the metadata.
pub fn audit_commit(committed: CommittedChange<'_>) {
    let entry = committed.change;
    if !committed.is_replayed {
        log_removals(entry, committed.image);
    }

    if let (Some(requester), Some(record)) = (&entry.requester, &entry.kind) {
        for change in AuditedChange::of_record(record, committed.image) {
            change_line!(
                "admin",
                requester,
                change,
                outcome = "ok",
                metadata_index = committed.index.0,
                replayed = committed.is_replayed.then_some(true),
                "{CHANGE}"
            );
        }
    }
}

/// Logs why kept topics can no longer be undeleted. No client has asked for that, so these lines
/// belong to the broker's own log.
fn log_removals(entry: &MetadataChange, image: &MetadataImage) {
    let removed = match (&entry.kind, &entry.evicted) {
        (Some(ChangeKind::KeptTopicsRemoved(removed)), _) | (_, Some(removed)) => removed,
        _ => return,
    };

    let ids = removed.ids.iter().flat_map(|id| Uuid::from_slice(id));
    for topic in ids.filter_map(|id| image.stored_topic(&id)) {
        tracing::info!(
            topic = topic.name,
            id = millrace_wire::uuid::to_text(topic.id),
            "a deleted topic is no longer kept, because {}",
            removed.cause().reason()
        );
    }
}

/// Records a change that took effect, or that failed in a way that does not rule this out.
pub fn audit_outcome(requester: &Requester, change: &AuditedChange, error: Option<ErrorCode>) {
    let outcome = error.map_or("ok", |error| error.name());
    change_line!("admin", requester, change, outcome, "{CHANGE}");
}

/// A change whose start is in the audit log. Dropping it logs the outcome, which is `unknown` unless
/// it was finished.
#[must_use]
pub struct StartedChange {
    requester: Requester,
    change: AuditedChange,
    outcome: &'static str,
}

impl StartedChange {
    pub fn new(requester: Requester, change: AuditedChange) -> StartedChange {
        change_line!("admin_started", requester, change, "{CHANGE} started");
        StartedChange {
            requester,
            change,
            outcome: "unknown",
        }
    }

    pub fn finish(mut self, error: Option<ErrorCode>) {
        self.outcome = error.map_or("ok", |error| error.name());
    }
}

impl Drop for StartedChange {
    fn drop(&mut self) {
        let outcome = self.outcome;
        change_line!("admin", self.requester, self.change, outcome, "{CHANGE}");
    }
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_FIELD_BYTES)]
}
