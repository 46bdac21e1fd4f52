//! The generic controller loop. An object is reconciled when it changes, when a related object
//! changes, or when its last reconcile requested a requeue.
//!
//! An object that cannot be deserialized or whose reconcile fails is reported, and does not affect
//! other objects. Each namespace has an allowance of the concurrent reconciles, so its slow pods
//! delay only its own objects.

use crate::events::EventInfo;
use crate::metrics::ReconcileOutcome;
use crate::object_key::ObjectKey;
use crate::pacing::ChangePacer;
use crate::retries::RetryBackoff;
use crate::runtime::ControllerRuntime;
use crate::scheduler::{Action, ObjectTriggers, Scheduler};
use crate::scope::merged_watch;
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use kube::core::{DeserializeGuard, NamespaceResourceScope};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::{self, Event};
use kube::{Resource, ResourceExt as _};
use millrace_limits::{AllowanceRule, Holder, Pool, Reservation};
use millrace_process::contain_panic;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::collections::{BTreeSet, HashMap};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The concurrent reconciles of one controller, of which one namespace can have 14.
const RECONCILE_SLOTS: usize = 32;
/// Changes arrive in bursts. Changes within this interval trigger a single reconcile.
const DEBOUNCE_INTERVAL: Duration = Duration::from_millis(50);
/// A reconcile that takes longer than this is canceled and retried.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(60);
/// After this many consecutive failures, an error is considered persistent and is reported to the
/// user.
const PERSISTENT_FAILURE_THRESHOLD: u32 = 4;

/// Reconciles objects of kind `K`.
pub trait Reconciler<K>: Send + Sync + 'static {
    type Error: std::error::Error + From<kube::Error> + Send + Sync + 'static;

    fn reconcile(&self, object: &K) -> impl Future<Output = Result<Action, Self::Error>> + Send;

    /// Returns whether an error is expected to clear by itself and needs no warning, such as a
    /// conflict with a concurrent update.
    fn is_transient(error: &Self::Error) -> bool;

    /// Reports to the user that reconciling the object keeps failing.
    fn report_failure(
        &self,
        object: &K,
        failure: &Failure<Self::Error>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Notes that the store has added, changed or removed an object, before any reconcile can see
    /// that.
    fn observe(&self, _key: &ObjectKey) {}

    /// Drops any state kept for an object that has been deleted.
    fn forget(&self, _key: &ObjectKey) {}
}

/// The reason why a reconcile did not complete.
#[derive(Debug, thiserror::Error)]
pub enum Failure<E: std::error::Error + 'static> {
    #[error(transparent)]
    Reconcile(#[from] E),
    #[error("reconcile timed out after {RECONCILE_TIMEOUT:?}")]
    TimedOut,
    #[error("reconcile panicked; the operator's log has the reason")]
    Panicked,
}

/// A kind of object that has a controller.
pub trait Controlled:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
}

impl<K> Controlled for K
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
}

struct Controller<K: Controlled, P> {
    reconciler: Arc<P>,
    store: Store<DeserializeGuard<K>>,
    runtime: ControllerRuntime,
    retries: RetryBackoff,
    pacer: ChangePacer,
    slots: Pool,
    /// The UID of the object that was last reconciled under each name.
    uids: Mutex<HashMap<ObjectKey, Option<String>>>,
}

/// Runs the controller until shutdown, and then waits for running reconciles to finish. `triggers`
/// yields the keys of objects whose related objects have changed.
pub async fn run_controller<K: Controlled, P: Reconciler<K>>(
    runtime: ControllerRuntime,
    mut writer: Writer<DeserializeGuard<K>>,
    triggers: impl Stream<Item = ObjectKey> + Send + 'static,
    reconciler: Arc<P>,
) {
    let controller = Arc::new(Controller::new(runtime, writer.as_reader(), reconciler));
    let apis = controller.runtime.scope.apis::<DeserializeGuard<K>>();
    let mut events = merged_watch(apis, watcher::Config::default());
    let mut triggers = triggers.boxed();
    let start = |key, triggers| controller.clone().reconcile_until_deleted(key, triggers);
    // Until the first list is complete, every object would appear to be deleted.
    let mut scheduler = Scheduler::default();
    let mut is_listed = false;
    loop {
        tokio::select! {
            biased;
            () = controller.runtime.stop.cancelled() => return scheduler.run().await,
            Some(event) = events.next() => {
                let event = event.modify(|object| object.managed_fields_mut().clear());
                writer.apply_watcher_event(&event);
                is_listed |= matches!(event, Event::InitDone);
                for key in controller.changed_keys(&event, &scheduler) {
                    controller.reconciler.observe(&key);
                    scheduler.trigger(key, start);
                }
            }
            Some(key) = triggers.next() => scheduler.trigger(key, start),
            () = scheduler.run(), if is_listed && !scheduler.is_empty() => {}
        }
    }
}

impl<K: Controlled, P: Reconciler<K>> Controller<K, P> {
    fn new(
        runtime: ControllerRuntime,
        store: Store<DeserializeGuard<K>>,
        reconciler: Arc<P>,
    ) -> Controller<K, P> {
        let slots = Pool::new(RECONCILE_SLOTS, AllowanceRule::DEFAULT);
        runtime
            .metrics
            .add_pool(format!("{}_reconciles", K::plural(&())), &slots);
        Controller {
            reconciler,
            store,
            runtime,
            retries: RetryBackoff::default(),
            pacer: ChangePacer::default(),
            slots,
            uids: Mutex::default(),
        }
    }

    /// Returns the objects that an event has changed in the store. A list replaces all of them, and
    /// only when it is complete.
    fn changed_keys(
        &self,
        event: &Event<DeserializeGuard<K>>,
        scheduler: &Scheduler,
    ) -> BTreeSet<ObjectKey> {
        match event {
            Event::Apply(object) | Event::Delete(object) => [ObjectKey::of(object)].into(),
            Event::Init | Event::InitApply(_) => BTreeSet::new(),
            Event::InitDone => {
                let listed = self
                    .store
                    .state()
                    .into_iter()
                    .map(|object| ObjectKey::of(&*object));
                listed.chain(scheduler.keys().cloned()).collect()
            }
        }
    }

    fn get(&self, key: &ObjectKey) -> Option<Arc<DeserializeGuard<K>>> {
        self.store
            .get(&ObjectRef::new(&key.name).within(&key.namespace))
    }

    /// Reconciles one object whenever that is due, until it is deleted or the operator stops.
    async fn reconcile_until_deleted(
        self: Arc<Self>,
        key: ObjectKey,
        mut triggers: ObjectTriggers,
    ) {
        let stop = &self.runtime.stop;
        while let Some(slot) = stop.run_until_cancelled(self.wait_for_turn(&key)).await
            && !stop.is_cancelled()
        {
            triggers.clear();
            let Some(object) = slot.as_ref().and_then(|_| self.get(&key)) else {
                return self.forget(&key);
            };
            // The box keeps the large future of a reconcile out of the memory of an idle object.
            let action = self.reconcile(&key, object).boxed().await;
            drop(slot);
            stop.run_until_cancelled(triggers.wait(action)).await;
        }
    }

    /// Waits for further changes, for the pacer and for a slot of the object's namespace. Returns
    /// `None` if the object does not exist.
    async fn wait_for_turn(&self, key: &ObjectKey) -> Option<Reservation> {
        tokio::time::sleep(DEBOUNCE_INTERVAL).await;
        let delay = self.pacer.delay(key, self.get(key)?.meta());
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        let namespace = Holder::tenant(key.namespace.as_str());
        Some(self.slots.reserve(&namespace, 1).await)
    }

    fn forget(&self, key: &ObjectKey) {
        self.uids.lock().remove(key);
        self.pacer.forget(key);
        self.retries.reset(key);
        self.reconciler.forget(key);
    }

    async fn reconcile(&self, key: &ObjectKey, object: Arc<DeserializeGuard<K>>) -> Action {
        let account = self.runtime.clients.new_account(&key.namespace);
        let result = account.scope(self.reconcile_with_timeout(key, &object));
        let result = result.await;
        result.unwrap_or_else(|failure| self.back_off(key, &failure))
    }

    async fn reconcile_with_timeout(
        &self,
        key: &ObjectKey,
        object: &DeserializeGuard<K>,
    ) -> Result<Action, Failure<P::Error>> {
        let started = Instant::now();
        let reconcile = contain_panic(self.reconcile_if_parsed(object).boxed());
        let result = match tokio::time::timeout(RECONCILE_TIMEOUT, reconcile).await {
            Ok(Some(result)) => result.map_err(Failure::Reconcile),
            Ok(None) => Err(Failure::Panicked),
            Err(_) => Err(Failure::TimedOut),
        };
        let outcome = match &result {
            Ok(_) => ReconcileOutcome::Done,
            Err(_) => ReconcileOutcome::Failed,
        };
        let metrics = &self.runtime.metrics;
        metrics.record_reconcile(&K::kind(&()), outcome, started.elapsed());
        match (&result, &object.0) {
            (Ok(_), _) => self.retries.reset(key),
            (Err(failure), Ok(object))
                if self.retries.failures(key) >= PERSISTENT_FAILURE_THRESHOLD =>
            {
                let report = contain_panic(self.reconciler.report_failure(object, failure));
                if let Ok(Some(Err(error))) = tokio::time::timeout(RECONCILE_TIMEOUT, report).await
                {
                    tracing::debug!(object = %key, %error, "cannot write the status; will retry");
                }
            }
            _ => {}
        }
        result
    }

    /// Requeues a failed reconcile with exponential backoff.
    fn back_off(&self, key: &ObjectKey, error: &Failure<P::Error>) -> Action {
        let delay = self.retries.record_failure(key);
        let kind = K::kind(&());
        match error {
            Failure::Reconcile(error) if P::is_transient(error) => {
                tracing::debug!(
                    %kind,
                    object = %key,
                    %error,
                    "reconcile hit a transient error; retrying"
                );
            }
            error => {
                tracing::warn!(%kind, object = %key, %error, ?delay, "reconcile failed; retrying");
            }
        }
        Action::requeue(delay)
    }

    async fn reconcile_if_parsed(&self, object: &DeserializeGuard<K>) -> Result<Action, P::Error> {
        // If an object is deleted and recreated quickly, no reconcile finds it missing. The new
        // object must not inherit the state of the old one, such as the result of its validation.
        let key = ObjectKey::of(object);
        let previous_uid = self.uids.lock().insert(key.clone(), object.uid());
        if previous_uid.is_some_and(|uid| uid != object.uid()) {
            self.retries.reset(&key);
            self.reconciler.forget(&key);
        }
        let invalid = match &object.0 {
            Ok(object) => return self.reconciler.reconcile(object).await,
            Err(invalid) => invalid,
        };
        let event = EventInfo {
            is_warning: true,
            reason: "Unreadable".to_owned(),
            note: format!("the operator cannot parse this object: {}", invalid.error),
        };
        let reference = object.object_ref(&());
        self.runtime
            .reporter
            .events
            .publish(&reference, &event)
            .await;
        Ok(Action::await_change())
    }
}

/// Returns whether the API server rejected a write because the object has since been changed or
/// deleted.
pub fn is_stale_write(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else {
        return false;
    };
    // A 404 for an unknown kind names no object, and is a real error.
    let is_named = status
        .details
        .as_ref()
        .is_some_and(|details| !details.name.is_empty());
    status.is_conflict() || (status.is_not_found() && is_named)
}
