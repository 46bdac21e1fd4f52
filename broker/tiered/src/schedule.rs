//! Decides when a leader uploads.
//!
//! Object stores charge for each PUT, so a partition waits until it can fill an object, or until an
//! hour has passed. A topic's settings can only lower these limits.

/// The size at which an object is complete.
pub const MAX_OBJECT_BYTES: u64 = 64 << 20;

const MAX_WAIT_MS: i64 = 60 * 60 * 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UploadPolicy {
    /// An object takes no more blocks once it has this size.
    pub object_bytes: u64,
    due_bytes: u64,
    max_wait_ms: i64,
}

impl UploadPolicy {
    /// Derives the policy from `segment.bytes`, `segment.ms` and the local retention. Records must
    /// be uploaded before local retention can drop them.
    pub fn new(
        (segment_bytes, segment_ms): (u64, i64),
        (local_retention_bytes, local_retention_ms): (Option<u64>, Option<i64>),
    ) -> UploadPolicy {
        let object_bytes = MAX_OBJECT_BYTES.min(segment_bytes);
        let max_wait_ms = MAX_WAIT_MS.min(segment_ms);
        UploadPolicy {
            object_bytes,
            due_bytes: object_bytes.min(local_retention_bytes.unwrap_or(u64::MAX)),
            max_wait_ms: max_wait_ms.min(local_retention_ms.unwrap_or(i64::MAX)),
        }
    }

    /// Returns true if `pending_bytes` should be uploaded after they have waited for `waited_ms`.
    pub fn is_due(&self, pending_bytes: u64, waited_ms: i64) -> bool {
        pending_bytes > 0 && (pending_bytes >= self.due_bytes || waited_ms >= self.max_wait_ms)
    }

    /// Returns true if a log start that retention has moved calls for an upload, given the time of
    /// the previous upload. Retention can move it at every check, so it waits as records do.
    pub fn is_expiry_due(&self, uploaded_at_ms: i64, now_ms: i64) -> bool {
        // The clock of an earlier leader may have been far ahead.
        now_ms.abs_diff(uploaded_at_ms) >= self.max_wait_ms.unsigned_abs()
    }
}
