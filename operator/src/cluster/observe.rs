//! Asks the brokers and Kubernetes for the state that no watch reports: the health of the
//! partitions, and the reason why a broker does not come up.

use super::canary::SoakTimer;
use super::context::ClusterReconciler;
use super::health::HealthHistory;
use super::roll::PodStates;
use crate::events::latest_warning;
use crate::object_key::ObjectKey;
use crate::objects::ClusterPlan;
use crate::observed::{ClusterSnapshot, TriggerQueue};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use millrace_limits::{AllowanceRule, Holder, Pool};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

const HEALTH_POLL_INTERVAL: Duration = Duration::from_secs(15);
const MAX_CONCURRENT_POLLS: usize = 16;
/// The minimum time between two health checks of the same pods. Each change of the status triggers
/// a reconcile, so a rebuild's progress would otherwise be polled and written in a tight loop.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(1500);
/// A broker that is unavailable for longer is probably stuck, so the operator looks for the cause.
const SLOW_START: Duration = Duration::from_secs(10);

/// The results that one reconcile of a cluster passes to the next.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    pub health: HealthHistory,
    pub soak: SoakTimer,
    /// Whether the last reconcile found that any broker could be evicted.
    pub are_evictions_allowed: bool,
    /// The unavailable broker whose cause was looked up, and that cause.
    pub start_delay: Option<(i32, String)>,
    /// When the health was last checked, and the UIDs of the pods that were ready.
    last_check: Option<(Instant, BTreeSet<String>)>,
    /// The first unavailable broker, and since when it has been the first.
    unavailable_since: Option<(i32, Instant)>,
}

impl ClusterReconciler {
    /// Triggers a reconcile when a healthy cluster has a problem, or when its report changes.
    /// Unlike a periodic reconcile, this sends no request to the API server. It never returns.
    pub async fn poll_health(&self, triggers: &TriggerQueue) {
        let slots = Pool::new(MAX_CONCURRENT_POLLS, AllowanceRule::DEFAULT);
        let mut polls = FuturesUnordered::new();
        let mut pending = BTreeSet::new();
        let mut next_round = Instant::now() + HEALTH_POLL_INTERVAL;
        loop {
            tokio::select! {
                // A round does not wait for the slow clusters of the previous one.
                () = tokio::time::sleep_until(next_round) => {
                    next_round = Instant::now() + HEALTH_POLL_INTERVAL;
                    for key in self.state.healthy_clusters() {
                        if pending.insert(key.clone()) {
                            polls.push(self.poll_cluster(key, &slots, triggers));
                        }
                    }
                }
                Some(key) = polls.next() => {
                    pending.remove(&key);
                }
            }
        }
    }

    async fn poll_cluster(
        &self,
        key: ObjectKey,
        slots: &Pool,
        triggers: &TriggerQueue,
    ) -> ObjectKey {
        let _slot = slots.reserve(&Holder::tenant(&*key.namespace), 1).await;
        let snapshot = self.observed.snapshot(&key);
        let history = HealthHistory::default();
        let check = millrace_process::contain_panic(self.check_health(&history, &snapshot));
        let health = self.clients.new_account(&key.namespace).scope(check).await;
        if health
            .is_none_or(|health| health.problem().is_some() || !self.state.has_seen(&key, &health))
        {
            triggers.add(key.clone());
        }
        key
    }

    async fn check_health(
        &self,
        before: &HealthHistory,
        snapshot: &ClusterSnapshot,
    ) -> HealthHistory {
        let ready = snapshot.pods.values().filter(|pod| pod.is_ready);
        let ready = BTreeSet::from_iter(ready.map(|pod| pod.id));
        if ready.is_empty() {
            return HealthHistory::default();
        }
        let result = self
            .fetch_health(snapshot)
            .await
            .map_err(|error| format!("/cluster-health failed: {error}"));
        before.after(&result, &ready, Instant::now())
    }

    pub async fn observe(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
    ) -> Observations {
        let before = self.state.observations(&ObjectKey::of(plan.cluster));
        let ready = snapshot.pods.values().filter(|pod| pod.is_ready);
        let uids = BTreeSet::from_iter(ready.map(|pod| pod.uid.clone()));
        if let Some((at, checked)) = &before.last_check
            && at.elapsed() < MIN_CHECK_INTERVAL
            && *checked == uids
        {
            return before;
        }
        let health = self.check_health(&before.health, snapshot).await;
        let mut next = Observations {
            health,
            are_evictions_allowed: before.are_evictions_allowed,
            soak: before.soak.clone(),
            ..Observations::default()
        };
        next.unavailable_since = pod_states.unavailable.first().map(|id| {
            let known = before.unavailable_since.filter(|(other, _)| other == id);
            known.unwrap_or((*id, Instant::now()))
        });
        if let Some((id, since)) = next.unavailable_since
            && since.elapsed() >= SLOW_START
        {
            let cause = self.find_start_delay(&plan.namespace(), id, snapshot).await;
            if let Some(cause) = cause {
                let explained = self.find_explanation(id, &cause, snapshot).await;
                next.start_delay = explained.or(Some((id, cause)));
            }
        }
        next.last_check = Some((Instant::now(), uids));
        next
    }

    /// Returns another broker that is in the same startup phase as broker `id`, and also says why
    /// that phase fails. Only the active controller knows why a restore fails, for example.
    async fn find_explanation(
        &self,
        id: i32,
        phase: &str,
        snapshot: &ClusterSnapshot,
    ) -> Option<(i32, String)> {
        let prefix = format!("{}: ", phase.trim_end());
        let starting = snapshot
            .pods
            .values()
            .filter(|pod| pod.id != id && pod.is_running && !pod.is_ready);
        let phases = starting.map(async |pod| Some((pod.id, self.fetch_startup_phase(pod).await?)));
        join_all(Vec::from_iter(phases))
            .await
            .into_iter()
            .flatten()
            .find(|(_, other)| other.starts_with(&prefix))
    }

    /// Returns a cause that a pod's status does not show. Kubernetes reports a rejected pod, a
    /// missing StorageClass and a failed mount only in events.
    async fn find_start_delay(
        &self,
        namespace: &str,
        id: i32,
        snapshot: &ClusterSnapshot,
    ) -> Option<String> {
        let pod = snapshot.pods.values().find(|pod| pod.id == id);
        let claim = snapshot.claims.values().find(|claim| claim.id == Some(id));
        let uid = match (pod, claim) {
            (Some(pod), _) if pod.is_terminating => return Some("its pod is terminating".into()),
            (Some(pod), _) if pod.is_node_lost => return Some("its node does not report".into()),
            (Some(pod), _) if pod.is_running => return self.fetch_startup_phase(pod).await,
            (Some(_), Some(claim)) if claim.capacity.is_none() => &claim.uid,
            (Some(pod), _) if pod.startup_problem.is_some() => return None,
            (Some(pod), _) => &pod.uid,
            (None, _) => {
                let sets = snapshot.sets.values().filter(|set| set.first_id <= id);
                &sets.max_by_key(|set| set.first_id)?.object.uid
            }
        };
        latest_warning(&self.client, namespace, uid).await
    }
}
