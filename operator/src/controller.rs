//! The generic controller loop. An object is reconciled when it changes, when a related object
//! changes, or when its last reconcile requested a requeue.
//!
//! An object that cannot be deserialized or whose reconcile fails is reported, and does not affect
//! other objects. Each namespace has a share of the concurrent reconciles, so its slow pods delay
//! only its own objects.

use crate::events::EventInfo;
use crate::metrics::ReconcileOutcome;
use crate::object_key::ObjectKey;
use crate::pacing::ChangePacer;
use crate::report::StatusReporter;
use crate::retries::RetryBackoff;
use crate::runtime::ControllerRuntime;
use crate::watch_errors;
use futures_util::future::{self, BoxFuture};
use futures_util::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _, stream};
use kube::api::Api;
use kube::core::{DeserializeGuard, NamespaceResourceScope};
use kube::runtime::controller::{self, Action, applier};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store, reflector};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Resource, ResourceExt as _};
use millrace_limits::{Holder, Pool, ShareRule};
use millrace_process::contain_panic;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::collections::HashMap;
use std::convert::Infallible;
use std::fmt::Debug;
use std::pin::pin;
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

struct Controller<P> {
    reconciler: Arc<P>,
    reporter: StatusReporter,
    runtime: ControllerRuntime,
    retries: RetryBackoff,
    pacer: ChangePacer,
    slots: Pool,
    /// The UID of the object that was last reconciled under each name.
    uids: Mutex<HashMap<ObjectKey, Option<String>>>,
}

/// Runs the controller until shutdown, and then waits for running reconciles to finish. `triggers`
/// yields the keys of objects whose related objects have changed.
pub async fn run_controller<K, P>(
    runtime: ControllerRuntime,
    writer: Writer<DeserializeGuard<K>>,
    triggers: impl Stream<Item = ObjectKey> + Send + 'static,
    reconciler: Arc<P>,
) where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
        + Send
        + Sync
        + 'static,
    P: Reconciler<K>,
{
    let store = writer.as_reader();
    let objects: Api<DeserializeGuard<K>> = runtime.scope.api();
    let watched = objects.resource_url().to_owned();
    let own = watcher(objects, watcher::Config::default())
        .default_backoff()
        .modify(|object| object.managed_fields_mut().clear());
    let own = reflector(writer, own).touched_objects();
    let own = own.filter_map(move |event| {
        let event = event.inspect_err(|error| watch_errors::log_watch_error(&watched, error));
        future::ready(event.ok().map(|object| ObjectRef::from_obj(&object)))
    });
    let triggers = triggers.map(|key| ObjectRef::new(&key.name).within(&key.namespace));
    let queue = stream::select(own.boxed(), triggers.boxed())
        .map(Ok::<_, Infallible>)
        .take_until(runtime.stop.clone().cancelled_owned());
    let config = controller::Config::default().debounce(DEBOUNCE_INTERVAL);
    let slots = Pool::new(RECONCILE_SLOTS, ShareRule::DEFAULT);
    runtime
        .metrics
        .add_pool(format!("{}_reconciles", K::plural(&())), &slots);
    let controller = Arc::new(Controller {
        reconciler,
        reporter: runtime.reporter.clone(),
        runtime,
        retries: RetryBackoff::default(),
        pacer: ChangePacer::default(),
        slots,
        uids: Mutex::default(),
    });
    let latest = store.clone();
    let mut results = pin!(applier(
        move |object, controller| reconcile_in_turn(
            ObjectRef::from_obj(&*object),
            latest.clone(),
            controller
        )
        .boxed(),
        error_policy,
        controller.clone(),
        store,
        queue,
        config
    ));
    loop {
        match results.try_next().await {
            Ok(None) => return,
            Ok(Some(_)) | Err(controller::Error::ReconcilerFailed(..)) => {}
            Err(controller::Error::ObjectNotFound(deleted)) => {
                let key = ObjectKey {
                    namespace: deleted.namespace.clone().unwrap_or_default(),
                    name: deleted.name.clone(),
                };
                controller.uids.lock().remove(&key);
                controller.pacer.forget(&key);
                controller.retries.reset(&key);
                controller.reconciler.forget(&key);
            }
            Err(error) => {
                tracing::error!(kind = %K::kind(&()), %error, "controller error")
            }
        }
    }
}

/// Waits for the pacer and for a slot of the object's namespace, and reconciles the object as it is
/// by then.
async fn reconcile_in_turn<K, P>(
    reference: ObjectRef<DeserializeGuard<K>>,
    store: Store<DeserializeGuard<K>>,
    controller: Arc<Controller<P>>,
) -> Result<Action, Failure<P::Error>>
where
    K: Resource<DynamicType = ()> + Clone + Send + Sync + 'static,
    P: Reconciler<K>,
{
    let delay = store.get(&reference).map(|object| {
        controller
            .pacer
            .delay(&ObjectKey::of(&*object), object.meta())
    });
    if let Some(delay) = delay.filter(|delay| !delay.is_zero()) {
        let _ = tokio::time::timeout(delay, controller.runtime.stop.cancelled()).await;
    }
    let namespace = reference.namespace.as_deref().unwrap_or_default();
    let _slot = controller
        .slots
        .reserve(&Holder::tenant(namespace), 1)
        .await;
    match store.get(&reference) {
        Some(object) if !controller.runtime.stop.is_cancelled() => {
            let account = controller.runtime.clients.new_account(namespace);
            account
                .scope(reconcile_with_timeout(object, controller))
                .await
        }
        _ => Ok(Action::await_change()),
    }
}

fn reconcile_with_timeout<K, P>(
    object: Arc<DeserializeGuard<K>>,
    controller: Arc<Controller<P>>,
) -> BoxFuture<'static, Result<Action, Failure<P::Error>>>
where
    K: Resource<DynamicType = ()> + Send + Sync + 'static,
    P: Reconciler<K>,
{
    Box::pin(async move {
        let started = Instant::now();
        let reconcile = contain_panic(controller.reconcile_if_parsed(&object).boxed());
        let result = match tokio::time::timeout(RECONCILE_TIMEOUT, reconcile).await {
            Ok(Some(result)) => result.map_err(Failure::Reconcile),
            Ok(None) => Err(Failure::Panicked),
            Err(_) => Err(Failure::TimedOut),
        };
        let outcome = match &result {
            Ok(_) => ReconcileOutcome::Done,
            Err(_) => ReconcileOutcome::Failed,
        };
        let metrics = &controller.runtime.metrics;
        metrics.record_reconcile(&K::kind(&()), outcome, started.elapsed());
        let key = ObjectKey::of(object.as_ref());
        match (&result, &object.0) {
            (Ok(_), _) => controller.retries.reset(&key),
            (Err(failure), Ok(object))
                if controller.retries.failures(&key) >= PERSISTENT_FAILURE_THRESHOLD =>
            {
                let report = contain_panic(controller.reconciler.report_failure(object, failure));
                if let Ok(Some(Err(error))) = tokio::time::timeout(RECONCILE_TIMEOUT, report).await
                {
                    tracing::debug!(object = %key, %error, "cannot write the status; will retry");
                }
            }
            _ => {}
        }
        result
    })
}

/// Requeues a failed reconcile with exponential backoff.
fn error_policy<K, P>(
    object: Arc<DeserializeGuard<K>>,
    error: &Failure<P::Error>,
    controller: Arc<Controller<P>>,
) -> Action
where
    K: Resource<DynamicType = ()>,
    P: Reconciler<K>,
{
    let key = ObjectKey::of(object.as_ref());
    let delay = controller.retries.record_failure(&key);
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

impl<P> Controller<P> {
    async fn reconcile_if_parsed<K>(&self, object: &DeserializeGuard<K>) -> Result<Action, P::Error>
    where
        K: Resource<DynamicType = ()> + Sync,
        P: Reconciler<K>,
    {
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
        self.reporter.events.publish(&reference, &event).await;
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
