//! The part of a reconcile that writes to Kubernetes: Secrets, pod annotations, the cluster's
//! objects, and restarts.

use super::addresses::Addresses;
use super::bucket_credentials::BucketCredentials;
use super::context::ClusterReconciler;
use super::credentials::{self, Credentials};
use super::roll::{PodStates, RollAction};
use super::{Error, features, pod_annotations, racks, volumes};
use crate::apply::{DesiredObjects, Owner, Pruning};
use crate::objects::{ClusterPlan, Kind, PlannedNodePool, names};
use crate::observed::ClusterSnapshot;

/// The desired and the observed state of a cluster.
pub struct ClusterState<'a> {
    pub plan: &'a ClusterPlan<'a>,
    pub snapshot: &'a ClusterSnapshot,
    pub pod_states: &'a PodStates,
    pub addresses: &'a Addresses,
    pub bucket_credentials: &'a BucketCredentials,
}

/// What a reconcile did.
#[derive(Default)]
pub struct Progress {
    pub roll_action: RollAction,
    has_written: bool,
    /// A temporary condition that must clear before the reconcile can continue.
    pub waiting_for: Option<String>,
    pub credentials: Option<Credentials>,
}

impl Progress {
    pub fn is_in_progress(&self) -> bool {
        let is_blocked = matches!(self.roll_action, RollAction::Blocked(_));
        is_blocked || self.has_written || self.waiting_for.is_some()
    }

    /// Returns the result's value. An error that only needs time or the user is recorded instead,
    /// so that the remaining work continues.
    fn absorb<T>(
        &mut self,
        result: Result<T, Error>,
        rejections: &mut Vec<String>,
    ) -> Result<Option<T>, Error> {
        match result {
            Ok(value) => return Ok(Some(value)),
            Err(
                error @ (Error::PendingDeletion { .. }
                | Error::Terminating { .. }
                | Error::NamespaceTerminating),
            ) => {
                self.waiting_for = Some(error.to_string());
            }
            Err(error) if error.needs_user_action() => rejections.push(error.to_string()),
            Err(error) => return Err(error),
        }
        Ok(None)
    }
}

impl ClusterReconciler {
    /// Makes the needed changes. Problems that need user action are added to `rejections`.
    pub async fn make_changes(
        &self,
        state: &ClusterState<'_>,
        rejections: &mut Vec<String>,
    ) -> Result<Progress, Error> {
        let ClusterState {
            plan,
            snapshot,
            pod_states,
            addresses,
            bucket_credentials,
        } = *state;
        let client = &self.client;
        let namespace = &plan.namespace();
        let mut progress = Progress::default();

        // Annotate racks first, because the brokers are already starting.
        if let Some(rack) = &plan.cluster.spec.rack {
            let annotated = racks::annotate_pods(client, namespace, &rack.topology_key, snapshot);
            progress.absorb(annotated.await, rejections)?;
        }

        // A broker's certificate must name its address before that address lets it start.
        let is_rolled_out = features::is_rolled_out(pod_states);
        let synced = credentials::sync(client, plan, snapshot, addresses, is_rolled_out).await;
        let credentials = progress.absorb(synced, rejections)?;
        let version = credentials.as_ref().map(|it| it.version.as_str());
        pod_annotations::update(client, namespace, snapshot, addresses, version).await?;
        rejections.extend(
            credentials
                .iter()
                .flat_map(|it| it.keystores.problems.clone()),
        );

        let copied = bucket_credentials.write_copy(client, plan.cluster, is_rolled_out);
        let is_copied = progress.absorb(copied.await, rejections)?.is_some();
        rejections.extend(bucket_credentials.problem.clone());

        let can_start_pods = addresses.pending_service.is_none()
            && is_copied
            && !bucket_credentials.are_missing()
            && credentials
                .as_ref()
                .is_some_and(|it| !it.keystores.is_incomplete);
        progress.credentials = credentials;
        if let Some(service) = &addresses.pending_service {
            progress.waiting_for = Some(format!("waiting for Service {service} to get an address"));
        }

        let applied = self
            .apply_objects(plan, snapshot, can_start_pods, rejections)
            .await;
        let applied = progress.absorb(applied, rejections)?;
        progress.has_written = applied == Some(true);

        // Until the StatefulSet update is in effect, recreated pods would use the old template.
        let is_observed = snapshot.sets.values().all(|set| set.is_generation_observed);
        if applied == Some(false) && can_start_pods && is_observed {
            progress.roll_action = self.roll(plan.cluster, pod_states, snapshot).await?;
        }
        Ok(progress)
    }

    /// Expands volumes, and then applies and prunes the cluster's objects. Returns whether it
    /// expanded or applied anything. Unless `can_start_pods`, the brokers keep their settings and
    /// pod template, so that one that restarts still comes up.
    async fn apply_objects(
        &self,
        plan: &ClusterPlan<'_>,
        snapshot: &ClusterSnapshot,
        can_start_pods: bool,
        rejections: &mut Vec<String>,
    ) -> Result<bool, Error> {
        let namespace = &plan.namespace();
        let owner = Owner::new(plan.cluster, names::labels(&plan.name()));
        let mut plan = plan.clone();

        // The node pools of a deleted cluster would look like running pools that the spec has
        // dropped.
        for (name, set) in &snapshot.sets {
            if set.object.owner.is_some() && set.object.owner != plan.cluster.metadata.uid {
                let kind = Kind::StatefulSet.name();
                let name = name.clone();
                return Err(Error::PendingDeletion { kind, name });
            }
        }

        let is_updated = |pool: &PlannedNodePool| can_start_pods && !pool.is_removed();
        let can_expand = plan.decided_id().is_some();
        for pool in plan
            .pools
            .iter_mut()
            .filter(|pool| can_expand && is_updated(pool))
        {
            match volumes::expand(&self.client, namespace, pool, snapshot).await {
                Ok(true) => return Ok(true),
                // Continue with the current volume size.
                Err(error) if error.needs_user_action() => {
                    rejections.push(format!(
                        "{error}; restore the previous storage.size, or add a pool with larger volumes"
                    ));
                    volumes::keep_current_size(pool, snapshot);
                }
                result => _ = result?,
            }
        }

        for pool in plan.pools.iter().filter(|pool| is_updated(pool)) {
            if volumes::replace_outdated(&self.client, &plan, pool, snapshot).await? {
                return Ok(true);
            }
        }

        let mut manifests = plan.manifests();
        if !can_start_pods {
            manifests.retain(|it| !matches!(it.kind, Kind::ConfigMap | Kind::StatefulSet));
        }
        // A node pool's ConfigMap is needed for as long as its StatefulSet exists.
        let kept = Vec::from_iter(
            snapshot
                .sets
                .keys()
                .map(|name| (Kind::ConfigMap, name.clone())),
        );
        let desired = DesiredObjects {
            kinds: self.observed.kinds(),
            manifests: &manifests,
            pruning: if can_start_pods {
                Pruning::AllExcept(&kept)
            } else {
                Pruning::Disabled
            },
            watched: Some(&snapshot.objects),
        };
        self.applier.sync(&owner, &desired).await
    }
}
