//! Slows the reconciles of an object whose status keeps changing.
//!
//! Each write of a status triggers another reconcile. If a pod varies its responses, that reconcile
//! writes the status again, without end. Each generation of an object therefore has a token bucket
//! for the changes that trigger a reconcile at once.

use crate::object_key::ObjectKey;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// The size of the bucket.
const BURST: u32 = 40;
/// The time in which the bucket gains one token.
const REFILL_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub struct ChangePacer(Mutex<HashMap<ObjectKey, Bucket>>);

#[derive(Debug)]
struct Bucket {
    generation: Option<i64>,
    resource_version: Option<String>,
    full_at: Instant,
}

impl ChangePacer {
    /// Takes a token if the object has changed, and returns how long its reconcile must wait.
    pub fn delay(&self, key: &ObjectKey, metadata: &ObjectMeta) -> Duration {
        let mut buckets = self.0.lock();
        let now = Instant::now();
        let full_at = match buckets.get(key) {
            Some(last) if last.resource_version == metadata.resource_version => {
                return Duration::ZERO;
            }
            Some(last) if last.generation == metadata.generation => {
                last.full_at.max(now) + REFILL_INTERVAL
            }
            _ => now,
        };
        let bucket = Bucket {
            generation: metadata.generation,
            resource_version: metadata.resource_version.clone(),
            full_at,
        };
        buckets.insert(key.clone(), bucket);
        (full_at - now).saturating_sub(REFILL_INTERVAL * BURST)
    }

    pub fn forget(&self, key: &ObjectKey) {
        self.0.lock().remove(key);
    }
}
