//! The operator's own record of the topics, users and jobs that belong to other namespaces.
//!
//! An object's status *claims* a topic ID, a user name or a job name, but a tenant may be able to
//! write that status. The *ledger* maps each claim to the namespace that received it. There is one
//! for each cluster and kind, in a ConfigMap in the cluster's namespace. Like the brokers' volumes,
//! it outlives the KafkaCluster. Objects in the cluster's own namespace need no entry.
//!
//! A missing ledger, as after an upgrade, is filled from the objects that have a grant and are
//! older than this process. It is stored at the first reconcile of any tenant's object, so a tenant
//! cannot forge a status and wait for a restart.
//!
//! **Invariant:** a claim of another namespace counts only if the ledger has it. Only the leader
//! writes a ledger, so its cached copy is current.

use super::{Dependent, Outcome};
use crate::api::KafkaCluster;
use crate::api::conditions::whole_seconds;
use crate::object_key::ObjectKey;
use crate::objects::names;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Api, Patch, PatchParams};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use kube::{Client, ResourceExt as _};
use millrace_limits::ShareRule;
use parking_lot::Mutex;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

const DATA_KEY: &str = "claims.json";
/// The size limit of a ConfigMap, of which each namespace has a share.
const CAPACITY_BYTES: usize = 1 << 20;
/// The quotes and separators of an entry.
const ENTRY_OVERHEAD_BYTES: usize = 6;

/// A kind whose claims are recorded.
pub trait Recorded: Dependent {
    /// Whether an entry is still needed when no object claims it.
    const KEEPS_UNCLAIMED: bool = false;

    /// Returns everything that the status claims.
    fn claims(&self) -> Vec<String>;

    fn is_granted(&self, cluster: &KafkaCluster) -> bool;
}

/// The namespace for each claim.
type Entries = BTreeMap<String, String>;

/// The content of a ledger at one time.
#[derive(Clone, Debug, Default)]
pub struct Claims(pub Arc<Entries>);

impl Claims {
    /// Returns whether `claim` counts if the object's status has it.
    pub fn confirms(&self, object: &impl Dependent, claim: &str) -> bool {
        object.is_local() || self.0.get(claim) == object.meta().namespace.as_ref()
    }

    fn exceeds_share(&self, namespace: &str) -> bool {
        let bytes = |is_own: bool| -> usize {
            let entries = self
                .0
                .iter()
                .filter(|(_, owner)| (*owner == namespace) == is_own);
            entries
                .map(|(claim, owner)| claim.len() + owner.len() + ENTRY_OVERHEAD_BYTES)
                .sum()
        };
        bytes(true) > ShareRule::DEFAULT.tenant_limit(CAPACITY_BYTES, bytes(false))
    }
}

#[derive(Default)]
struct CachedLedger {
    /// The KafkaCluster for which the ledger was read. A new one may be in a restored namespace.
    cluster_uid: Option<String>,
    claims: Claims,
    is_stored: bool,
}

/// The ledgers of one kind, for all clusters.
pub struct ClaimLedger<K: Recorded> {
    client: Client,
    objects: Store<DeserializeGuard<K>>,
    started_at: Time,
    /// Each inner lock is held while its ConfigMap is read or written, which orders the writes.
    cached: Mutex<HashMap<ObjectKey, Arc<tokio::sync::Mutex<CachedLedger>>>>,
}

impl<K: Recorded> ClaimLedger<K> {
    pub fn new(client: Client, objects: Store<DeserializeGuard<K>>) -> ClaimLedger<K> {
        ClaimLedger {
            client,
            objects,
            started_at: whole_seconds(Timestamp::now()),
            cached: Mutex::default(),
        }
    }

    pub async fn read(&self, cluster: &KafkaCluster) -> Result<Claims, kube::Error> {
        Ok(self.open(cluster).await?.claims.clone())
    }

    /// Returns the claims for a reconcile of `object`. There are none without a cluster.
    pub async fn read_for(
        &self,
        cluster: Option<&KafkaCluster>,
        object: &K,
    ) -> Result<Claims, kube::Error> {
        let Some(cluster) = cluster else {
            return Ok(Claims::default());
        };
        let mut ledger = self.open(cluster).await?;
        let claims = ledger.claims.clone();
        // A terminating namespace rejects the ConfigMap, which must not block any deletion.
        if !ledger.is_stored
            && !object.is_local()
            && let Err(error) = self.store(cluster, &mut ledger, claims.clone()).await
        {
            tracing::debug!(%error, "cannot store the claims; will retry");
        }
        Ok(claims)
    }

    /// Gives `claim` to the object's namespace. Returns the outcome to report if that namespace has
    /// too many claims.
    pub async fn record(
        &self,
        cluster: &KafkaCluster,
        object: &K,
        claim: &str,
    ) -> Result<Option<Outcome>, kube::Error> {
        if object.is_local() {
            return self.remove(cluster, claim).await.map(|()| None);
        }
        let mut ledger = self.open(cluster).await?;
        if ledger.claims.confirms(object, claim) {
            return Ok(None);
        }
        let (mut claims, namespace) = (
            ledger.claims.clone(),
            object.namespace().unwrap_or_default(),
        );
        Arc::make_mut(&mut claims.0).insert(claim.to_owned(), namespace.clone());
        // Unclaimed entries stay while there is room, because their objects may be restored.
        if !K::KEEPS_UNCLAIMED && claims.exceeds_share(&namespace) {
            let mut used = BTreeSet::from_iter(self.claimed(cluster, |_| true).into_keys());
            used.insert(claim.to_owned());
            Arc::make_mut(&mut claims.0)
                .retain(|claim, owner| *owner != namespace || used.contains(claim));
        }
        if claims.exceeds_share(&namespace) {
            let (kind, key) = (K::kind(&()), object.cluster_key());
            let message = format!("this namespace has too many {kind}s in KafkaCluster {key}");
            return Ok(Some(Outcome::rejected("TooManyClaims", message)));
        }
        self.store(cluster, &mut ledger, claims)
            .await
            .map(|()| None)
    }

    pub async fn remove(&self, cluster: &KafkaCluster, claim: &str) -> Result<(), kube::Error> {
        let mut ledger = self.open(cluster).await?;
        if !ledger.claims.0.contains_key(claim) {
            return Ok(());
        }
        let mut claims = ledger.claims.clone();
        Arc::make_mut(&mut claims.0).remove(claim);
        self.store(cluster, &mut ledger, claims).await
    }

    async fn open(
        &self,
        cluster: &KafkaCluster,
    ) -> Result<OwnedMutexGuard<CachedLedger>, kube::Error> {
        let cached = self
            .cached
            .lock()
            .entry(ObjectKey::of(cluster))
            .or_default()
            .clone();
        let mut ledger = cached.lock_owned().await;
        if ledger.cluster_uid == cluster.uid() {
            return Ok(ledger);
        }
        let (api, name) = self.config_map(cluster);
        let stored = api
            .get_opt(&name)
            .await?
            .and_then(|map| map.data?.remove(DATA_KEY));
        let mut is_stored = false;
        if let Some(text) = &stored {
            let stored: Entries = serde_json::from_str(text).map_err(kube::Error::SerdeError)?;
            // A ConfigMap from a backup lacks the claims that were recorded after that backup.
            let mut merged = stored.clone();
            merged.extend(Entries::clone(&ledger.claims.0));
            is_stored = merged == stored;
            ledger.claims.0 = Arc::new(merged);
        } else if ledger.cluster_uid.is_none() {
            ledger.claims.0 = Arc::new(self.claimed(cluster, |object| {
                let created_at = object.creation_timestamp();
                created_at.is_some_and(|time| time < self.started_at) && object.is_granted(cluster)
            }));
        }
        (ledger.cluster_uid, ledger.is_stored) = (cluster.uid(), is_stored);
        Ok(ledger)
    }

    /// Returns the claims in the statuses of the selected objects of other namespaces.
    fn claimed(&self, cluster: &KafkaCluster, is_selected: impl Fn(&K) -> bool) -> Entries {
        let (objects, key, mut entries) =
            (self.objects.state(), ObjectKey::of(cluster), Entries::new());
        for object in objects.iter().filter_map(|object| object.0.as_ref().ok()) {
            if !object.is_local() && object.cluster_key() == key && is_selected(object) {
                let namespace = object.namespace().unwrap_or_default();
                entries.extend(
                    object
                        .claims()
                        .into_iter()
                        .map(|claim| (claim, namespace.clone())),
                );
            }
        }
        entries
    }

    async fn store(
        &self,
        cluster: &KafkaCluster,
        ledger: &mut CachedLedger,
        claims: Claims,
    ) -> Result<(), kube::Error> {
        let (api, name) = self.config_map(cluster);
        let config_map = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": name },
            "data": { DATA_KEY: json!(claims.0).to_string() },
        });
        // If the response is lost, the cached claims are written again.
        ledger.is_stored = false;
        let parameters = PatchParams::apply(names::MANAGER).force();
        api.patch_metadata(&name, &parameters, &Patch::Apply(config_map))
            .await?;
        (ledger.claims, ledger.is_stored) = (claims, true);
        Ok(())
    }

    fn config_map(&self, cluster: &KafkaCluster) -> (Api<ConfigMap>, String) {
        let ObjectKey { namespace, name } = ObjectKey::of(cluster);
        (
            Api::namespaced(self.client.clone(), &namespace),
            format!("{name}-{}-claims", K::plural(&())),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_with_too_many_claims_leaves_room_for_others() {
        let claims = |count| {
            let own = (0..count).map(|id| (format!("{id:022}"), "shop".to_owned()));
            Claims(Arc::new(own.chain([("a".into(), "bank".into())]).collect()))
        };
        assert!(!claims(14_000).exceeds_share("shop"));
        assert!(claims(15_000).exceeds_share("shop"));
        assert!(!claims(15_000).exceeds_share("bank"));
    }
}
