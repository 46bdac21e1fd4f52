//! The watches. Each one updates its index and queues the affected clusters for reconciling.

use super::index::CLUSTER_LABEL;
use super::objects::{Claim, ObservedClaim, ObservedStatefulSet, StatefulSet};
use super::pods::{ObservedPod, Pod};
use super::{Indexes, ObjectCache, ObservedObject, TriggerQueue};
use crate::object_key::ObjectKey;
use crate::objects::Kind;
use crate::runtime::ControllerRuntime;
use crate::scope::merged_watch;
use futures_util::StreamExt as _;
use kube::api::Api;
use kube::core::{DynamicObject, PartialObjectMeta};
use kube::runtime::watcher;
use kube::{Resource, ResourceExt};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::sync::Arc;

/// Spawns the watch tasks, which run until shutdown.
pub fn watch(runtime: &ControllerRuntime, observed: &Arc<ObjectCache>, triggers: &TriggerQueue) {
    let scope = &runtime.scope;
    let spawner = WatchSpawner {
        runtime,
        observed,
        triggers,
    };
    let kinds = observed.kinds.iter().copied();
    for kind in kinds.filter(|kind| *kind != Kind::StatefulSet) {
        let apis = scope.apis_with::<PartialObjectMeta<DynamicObject>>(&kind.resource());
        spawner.spawn(apis, move |inner, event| {
            let index = inner.objects.entry(kind).or_default();
            index.apply(event, |object| ObservedObject::new(kind, object.meta()))
        });
    }
    let sets = scope.apis::<StatefulSet>();
    spawner.spawn(sets, |inner, event| {
        inner.sets.apply(event, ObservedStatefulSet::from)
    });
    let pods = scope.apis::<Pod>();
    spawner.spawn(pods, |inner, event| {
        inner.pods.apply(event, ObservedPod::from)
    });
    let claims = scope.apis::<Claim>();
    spawner.spawn(claims, |inner, event| {
        inner.claims.apply(event, ObservedClaim::from)
    });
}

struct WatchSpawner<'a> {
    runtime: &'a ControllerRuntime,
    observed: &'a Arc<ObjectCache>,
    triggers: &'a TriggerQueue,
}

impl WatchSpawner<'_> {
    fn spawn<K>(
        &self,
        apis: Vec<Api<K>>,
        apply: impl Fn(&mut Indexes, watcher::Event<K>) -> Vec<ObjectKey> + Send + 'static,
    ) where
        K: Resource + ResourceExt + Clone + DeserializeOwned + Debug + Send + 'static,
    {
        let observed = self.observed.clone();
        let triggers = self.triggers.clone();
        let config = watcher::Config::default().labels(CLUSTER_LABEL);
        let mut events = merged_watch(apis, config);

        let watch_loop = async move {
            while let Some(event) = events.next().await {
                let is_list_done = matches!(event, watcher::Event::InitDone);
                let clusters = apply(&mut observed.inner.lock(), event);
                if is_list_done {
                    observed.synced.notify_waiters();
                }
                for cluster in clusters {
                    triggers.add(cluster);
                }
            }
        };

        let stop = self.runtime.stop.clone();
        self.runtime.tasks.spawn(async move {
            tokio::select! {
                () = watch_loop => {}
                () = stop.cancelled() => {}
            }
        });
    }
}
