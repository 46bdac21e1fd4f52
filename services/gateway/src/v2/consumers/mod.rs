//! Consuming over HTTP. A client creates a named *instance*, which is a Kafka consumer inside the
//! gateway. It then subscribes, fetches and commits with further requests to the instance's URL.
//!
//! An instance lives in the replica that created it, and other replicas forward its requests there.
//! If that replica dies, the client gets [`ApiError::InstanceNotFound`], creates the instance
//! again, and resumes from the group's committed offsets.

mod delivery;
mod handlers;
mod instance;
mod offsets;
mod records;
mod routing;
mod subscription;

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::Routes;
use crate::pools;
use instance::Instance;
use millrace_limits::{Holder, Pool, Reservation};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::OwnedMutexGuard;

pub fn add_routes(routes: &mut Routes) {
    use handlers::*;
    use offsets::*;

    routes.section("REST Proxy v2: consumers", "/consumers/{group}");
    routes.post("", create, "Create a consumer instance");

    routes.section(
        "REST Proxy v2: consumers",
        "/consumers/{group}/instances/{instance}",
    );
    routes.delete("", delete, "Close an instance");
    routes.get(
        "/subscription",
        get_subscription,
        "List the subscribed topics",
    );
    routes.post(
        "/subscription",
        subscribe,
        "Subscribe to topics or a pattern",
    );
    routes.delete("/subscription", unsubscribe, "Unsubscribe");
    routes.get(
        "/assignments",
        get_assignments,
        "List the assigned partitions",
    );
    routes.post(
        "/assignments",
        assign,
        "Assign partitions without joining the group",
    );

    routes.post("/positions", seek, "Seek to offsets or times");
    routes.post(
        "/positions/beginning",
        seek_to_beginning,
        "Seek to the first offsets",
    );
    routes.post("/positions/end", seek_to_end, "Seek to the end offsets");

    routes.get("/offsets", get_offsets, "Get the group's committed offsets");
    routes.post(
        "/offsets",
        commit,
        "Commit the given records, or all that were fetched",
    );
    routes.get("/records", records::fetch, "Fetch records");
}

const BUFFER_IDLE_TIME: Duration = Duration::from_secs(2);

type SharedInstance = Arc<tokio::sync::Mutex<Instance>>;

/// This replica's instances and their last use. A key is a hash of the user, the group and the
/// name, so a user cannot address the instances of another.
#[derive(Default)]
pub struct ConsumerInstances(Mutex<HashMap<String, InstanceEntry>>);

struct InstanceEntry {
    used_at: Instant,
    instance: SharedInstance,
    holder: Holder,
    _place: Reservation,
}

impl InstanceEntry {
    fn is(&self, locked: &OwnedMutexGuard<Instance>) -> bool {
        Arc::ptr_eq(&self.instance, OwnedMutexGuard::mutex(locked))
    }
}

impl ConsumerInstances {
    pub fn count(&self) -> usize {
        self.0.lock().len()
    }

    pub fn contains(&self, key: &str) -> bool {
        self.0.lock().contains_key(key)
    }

    fn get(&self, key: &str) -> Option<SharedInstance> {
        let mut instances = self.0.lock();
        let InstanceEntry {
            used_at, instance, ..
        } = instances.get_mut(key)?;
        *used_at = Instant::now();
        Some(instance.clone())
    }

    fn insert(&self, key: String, instance: Instance, caller: &Caller) -> Result<()> {
        let mut instances = self.0.lock();
        if instances.contains_key(&key) {
            return Err(name_is_taken());
        }
        let pool = &caller.gateway.pools.consumer_instances;
        let holder = caller.holder().clone();
        let entry = InstanceEntry {
            _place: pools::reserve(pool, &holder, 1, "instances (consumer.instances.max)")?,
            used_at: Instant::now(),
            instance: Arc::new(instance.into()),
            holder,
        };
        instances.insert(key, entry);
        Ok(())
    }

    /// Returns whether `key` still names a locked instance. While a request waits for the lock,
    /// the instance can be deleted, and another one can get its name.
    fn is_current(&self, key: &str, locked: &OwnedMutexGuard<Instance>) -> bool {
        self.0.lock().get(key).is_some_and(|entry| entry.is(locked))
    }

    /// Removes a locked instance, but not a successor with the same name.
    fn remove(&self, key: &str, locked: &OwnedMutexGuard<Instance>) {
        let mut instances = self.0.lock();
        if instances.get(key).is_some_and(|entry| entry.is(locked)) {
            instances.remove(key);
        }
    }

    /// Frees the records that instances have fetched ahead, if other fetches lack that memory.
    /// Otherwise a few slow or abandoned instances would block the other consumers. An active
    /// instance keeps its records until it has polled some, so that it makes progress.
    pub fn release_buffers(&self, fetched_records: &Pool) {
        let instances = self.0.lock();
        let blocking = instances.values().filter(|entry| {
            !fetched_records.is_available(&entry.holder, 1)
                || fetched_records.is_blocked_by(&entry.holder)
        });
        let releasable = Vec::from_iter(blocking.filter_map(|entry| {
            let instance = entry.instance.clone().try_lock_owned().ok()?;
            let is_idle = entry.used_at.elapsed() >= BUFFER_IDLE_TIME;
            (is_idle || instance.has_polled_records).then_some(instance)
        }));
        drop(instances);
        for mut instance in releasable {
            instance.release_buffer();
        }
    }

    /// Closes the instances that have been idle for `timeout`.
    pub fn sweep(&self, timeout: Duration) {
        self.0.lock().retain(
            |_,
             InstanceEntry {
                 used_at, instance, ..
             }| {
                if Arc::strong_count(instance) > 1 {
                    *used_at = Instant::now();
                }
                let is_expired = used_at.elapsed() > timeout;
                if is_expired {
                    tokio::spawn(close(instance.clone()));
                }
                !is_expired
            },
        );
    }

    /// Closes the instances of the principal `name`.
    pub fn release(&self, name: &str) {
        for (_, entry) in self
            .0
            .lock()
            .extract_if(|_, entry| &**entry.holder.name() == name)
        {
            tokio::spawn(close(entry.instance));
        }
    }

    pub async fn close_all(&self) {
        let instances = std::mem::take(&mut *self.0.lock()).into_values();
        futures_util::future::join_all(instances.map(|entry| close(entry.instance))).await;
    }
}

async fn close(instance: SharedInstance) {
    instance.lock().await.close().await;
}

fn name_is_taken() -> ApiError {
    ApiError::InstanceExists("name: the group already has an instance of this name".into())
}
