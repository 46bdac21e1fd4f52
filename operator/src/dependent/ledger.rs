//! The operator's own record of the topics, users, jobs and subjects of other namespaces.
//!
//! An object's status has *owned IDs*: topic IDs, a user name or a job name. A tenant may be able
//! to write that status, so the *ledger* maps each owned ID to its real owner. There is one for
//! each cluster and kind, in the cluster's namespace. It is a Secret, because a job's pods may
//! create ConfigMaps. Like the brokers' volumes, it outlives the KafkaCluster. Objects in the
//! cluster's own namespace need no entry.
//!
//! Kafka never reuses a topic ID, but a later user or job can have the name of an earlier one. The
//! entries therefore differ:
//!
//! | Kind | Key | Owner |
//! |---|---|---|
//! | KafkaTopic | `TOPIC_ID` | `NAMESPACE` |
//! | KafkaStream | `JOB_NAME` | `NAMESPACE/UID` |
//! | KafkaSchema | `CLUSTER_ID/SUBJECT` | `NAMESPACE` |
//! | KafkaUser | `CLUSTER_ID/USER_NAME` | `NAMESPACE/UID` |
//!
//! A user's entry also has the size of its ACLs, which stay even if its KafkaUser is gone.
//! A subject's entry likewise has the size of its versions.
//!
//! A missing ledger, as after a restore, is filled from the objects that have a grant and are
//! older than this process. It is stored at the first reconcile of any tenant's object, so a tenant
//! cannot forge a status and wait for a restart.
//!
//! **Invariants:** another namespace owns an ID only if the ledger has it. A change counts
//! only once it is stored. Only the leader writes a ledger, so its cached copy is current.

use super::ledger_entries::{self, ChargedEntries, Entries, join_value, split_value};
use super::{Dependent, Outcome, find_cluster};
use crate::api::KafkaCluster;
use crate::api::conditions::whole_seconds;
use crate::cluster::GuardedCluster;
use crate::object_key::ObjectKey;
use crate::objects::names;
use crate::preconditions;
use crate::runtime::ControllerRuntime;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Api, Patch, PatchParams};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use kube::{Client, ResourceExt as _};
use millrace_limits::{AllowanceRule, Holder, Pool};
use parking_lot::Mutex;
use serde::de::Error as _;
use serde_json::json;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

const DATA_KEY: &str = "claims.json";
/// The size limit of a Secret, of which each namespace has an allowance.
const CAPACITY_BYTES: usize = 1 << 20;
/// The quotes and separators of an entry.
const ENTRY_OVERHEAD_BYTES: usize = 6;
/// Each write replaces the whole Secret in etcd. Changes wait for as long as the previous write
/// takes at this rate, and are then written together.
const WRITE_BYTES_PER_SECOND: f64 = 256.0 * 1024.0;
/// The broker metadata for the ACLs of other namespaces' users, of which each namespace has an
/// allowance. It is half of the smallest default of `millrace.metadata.max.bytes`. The brokers
/// apply no allowance, because the operator is a super user. Subjects have the same capacity, which
/// is half of the default of `schema.registry.max.bytes`.
const SIZE_CAPACITY_BYTES: usize = 16 << 20;
/// The Secrets that are read at once. Their memory is charged only when they have arrived.
const LOAD_SLOTS: usize = 4;
/// A deleted cluster's ledger stays cached for one to two of these intervals. If the cluster is
/// restored meanwhile, it keeps the entries that are newer than its backup.
const EVICTION_INTERVAL: Duration = Duration::from_mins(10);

/// A kind whose ownership is recorded in a ledger.
pub trait Recorded: Dependent {
    /// Whether an entry is still needed when no object's status lists its ID.
    const KEEPS_ABANDONED: bool = false;
    /// Whether an ID belongs to one object, and not to its whole namespace.
    const IS_BOUND_TO_OBJECT: bool = false;
    /// Whether an entry holds for only one cluster ID. The entries of other IDs are kept, because a
    /// cluster's original volumes may be restored.
    const IS_BOUND_TO_CLUSTER_ID: bool = false;

    /// Returns the IDs that the object owns according to its status.
    fn owned_ids(&self) -> Vec<String>;

    fn is_granted(&self, cluster: &KafkaCluster) -> bool;
}

/// The content of a ledger at one time.
#[derive(Clone, Debug, Default)]
pub struct Owners {
    pub entries: Arc<ChargedEntries>,
    /// The start of the keys that apply to the cluster.
    pub key_prefix: String,
}

impl Owners {
    /// Returns whether `owned_id` counts if the object's status has it.
    pub fn confirms(&self, object: &impl Recorded, owned_id: &str) -> bool {
        let key = format!("{}{owned_id}", self.key_prefix);
        object.is_local() || is_owned_by(&self.entries, &key, object)
    }

    /// Returns the namespace that has `owned_id`.
    pub fn namespace_of(&self, owned_id: &str) -> Option<String> {
        let owner = self
            .entries
            .get(&format!("{}{owned_id}", self.key_prefix))?;
        Some(namespace_of(owner).to_owned())
    }

    /// Returns the size that is recorded for `owned_id`.
    pub fn size_of(&self, owned_id: &str) -> usize {
        let value = self.entries.get(&format!("{}{owned_id}", self.key_prefix));
        value.map_or(0, |value| split_value(value).1)
    }

    /// Returns the size to which `owned_id` may grow in the object's namespace.
    pub fn size_limit(&self, object: &impl Recorded, owned_id: &str) -> usize {
        let key = format!("{}{owned_id}", self.key_prefix);
        let namespace = object.namespace().unwrap_or_default();
        size_limit(&self.entries, &self.key_prefix, &namespace, &key)
    }

    /// Returns each owned ID with its namespace.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.entries.iter().filter_map(|(key, owner)| {
            Some((key.strip_prefix(&self.key_prefix)?, namespace_of(owner)))
        })
    }
}

fn owner_of<K: Recorded>(object: &K) -> String {
    let namespace = object.namespace().unwrap_or_default();
    if K::IS_BOUND_TO_OBJECT {
        format!("{namespace}/{}", object.uid().unwrap_or_default())
    } else {
        namespace
    }
}

fn is_owned_by(entries: &Entries, key: &str, object: &impl Recorded) -> bool {
    entries
        .get(key)
        .is_some_and(|value| split_value(value).0 == owner_of(object))
}

fn namespace_of(owner: &str) -> &str {
    owner
        .split_once(['/', ' '])
        .map_or(owner, |(namespace, _)| namespace)
}

/// Returns `None` while the keys depend on a cluster ID that is not known yet.
fn key_prefix<K: Recorded>(cluster: &KafkaCluster) -> Option<String> {
    if K::IS_BOUND_TO_CLUSTER_ID {
        cluster.cluster_id().map(|id| format!("{id}/"))
    } else {
        Some(String::new())
    }
}

fn exceeds_allowance(entries: &Entries, namespace: &str) -> bool {
    let bytes = |is_own: bool| -> usize {
        entries
            .iter()
            .filter(|(_, owner)| (namespace_of(owner) == namespace) == is_own)
            .map(|(key, owner)| key.len() + owner.len() + ENTRY_OVERHEAD_BYTES)
            .sum()
    };
    bytes(true) > AllowanceRule::DEFAULT.tenant_limit(CAPACITY_BYTES, bytes(false))
}

/// Returns the size to which the ACLs or versions of the entry with `key` may grow.
fn size_limit(entries: &Entries, prefix: &str, namespace: &str, key: &str) -> usize {
    let bytes = |is_own: bool| -> usize {
        entries
            .iter()
            .filter(|(other, _)| other.starts_with(prefix) && *other != key)
            .filter(|(_, value)| (namespace_of(value) == namespace) == is_own)
            .map(|(_, value)| split_value(value).1)
            .sum()
    };
    let allowance = AllowanceRule::DEFAULT.tenant_limit(SIZE_CAPACITY_BYTES, bytes(false));
    allowance.saturating_sub(bytes(true))
}

#[derive(Default)]
struct CachedLedger {
    /// The KafkaCluster for which the ledger was read. A new one may be in a restored namespace.
    cluster_uid: Option<String>,
    /// The entries that count.
    committed: Arc<ChargedEntries>,
    /// The content of the next write, including changes whose own write has failed.
    staged: Arc<ChargedEntries>,
    /// Whether the Secret is known to hold `committed`.
    is_stored: bool,
    next_write_at: Option<Instant>,
}

impl CachedLedger {
    /// Returns whether the changes to `key`, or else to all keys, are stored.
    fn is_committed(&self, key: Option<&str>) -> bool {
        match key {
            Some(key) => self.committed.get(key) == self.staged.get(key),
            None => **self.committed == **self.staged,
        }
    }
}

/// Each inner lock is held while its Secret is read or written, which orders the writes.
type LedgerCache = Mutex<HashMap<ObjectKey, Arc<tokio::sync::Mutex<CachedLedger>>>>;

/// Drops the ledgers whose clusters are missing in two consecutive checks. Never returns.
async fn evict_deleted(cached: Arc<LedgerCache>, clusters: Store<GuardedCluster>) {
    let mut missing = HashSet::new();
    loop {
        tokio::time::sleep(EVICTION_INTERVAL).await;
        let missing_before = std::mem::take(&mut missing);
        cached.lock().retain(|key, ledger| {
            if find_cluster(&clusters, key).is_some() || Arc::strong_count(ledger) > 1 {
                return true;
            }
            missing.insert(key.clone());
            !missing_before.contains(key)
        });
    }
}

/// The ledgers of one kind, for all clusters.
pub struct OwnershipLedger<K: Recorded> {
    client: Client,
    objects: Store<DeserializeGuard<K>>,
    started_at: Time,
    cached: Arc<LedgerCache>,
    memory: Pool,
    load_slots: Pool,
}

impl<K: Recorded> OwnershipLedger<K> {
    pub fn new(
        runtime: &ControllerRuntime,
        clusters: Store<GuardedCluster>,
        objects: Store<DeserializeGuard<K>>,
    ) -> OwnershipLedger<K> {
        let cached = Arc::<LedgerCache>::default();
        let eviction = evict_deleted(cached.clone(), clusters);
        let stop = runtime.stop.clone();
        runtime
            .tasks
            .spawn(stop.run_until_cancelled_owned(eviction));
        OwnershipLedger {
            client: runtime.scope.client.clone(),
            objects,
            started_at: whole_seconds(Timestamp::now()),
            cached,
            memory: runtime.ledger_memory.clone(),
            load_slots: Pool::new(LOAD_SLOTS, AllowanceRule::DEFAULT),
        }
    }

    pub async fn read(&self, cluster: &KafkaCluster) -> Result<Owners, kube::Error> {
        let Some(key_prefix) = key_prefix::<K>(cluster) else {
            return Ok(Owners::default());
        };
        Ok(Owners {
            entries: self.open(cluster).await?.committed.clone(),
            key_prefix,
        })
    }

    /// Returns the owners for a reconcile of `object`. There are none without a cluster.
    pub async fn read_for(
        &self,
        cluster: Option<&KafkaCluster>,
        object: &K,
    ) -> Result<Owners, kube::Error> {
        let Some((cluster, key_prefix)) = cluster.zip(cluster.and_then(key_prefix::<K>)) else {
            return Ok(Owners::default());
        };
        let mut ledger = self.open(cluster).await?;
        // A terminating namespace rejects the Secret, which must not block any deletion.
        if !ledger.is_stored
            && !object.is_local()
            && let Err(error) = self.store(cluster, &mut ledger).await
        {
            tracing::debug!(%error, "cannot store the ownership ledger; will retry");
        }
        Ok(Owners {
            entries: ledger.committed.clone(),
            key_prefix,
        })
    }

    /// Gives `owned_id` to the object. Returns the outcome to report if that is not possible.
    pub async fn record(
        &self,
        cluster: &KafkaCluster,
        object: &K,
        owned_id: &str,
    ) -> Result<Option<Outcome>, kube::Error> {
        if object.is_local() {
            return self.remove(cluster, owned_id).await.map(|()| None);
        }
        let Some(prefix) = key_prefix::<K>(cluster) else {
            return Ok(Some(Outcome::cluster_not_ready(&object.cluster_key())));
        };
        let key = format!("{prefix}{owned_id}");
        let owner = owner_of(object);
        let namespace = namespace_of(&owner);
        let mut ledger = self.open(cluster).await?;
        if !is_owned_by(&ledger.staged, &key, object) {
            let mut entries = Entries::clone(&ledger.staged);
            // A handover keeps the user's ACLs.
            let acl_bytes = entries.get(&key).map_or(0, |value| split_value(value).1);
            let previous = entries.insert(key.clone(), join_value(&owner, acl_bytes));
            // A handover within a namespace needs no room.
            if previous.is_none_or(|previous| namespace_of(&previous) != namespace)
                && !self.make_room(cluster, &mut entries, namespace, &key)
            {
                let kind = K::kind(&());
                let key = object.cluster_key();
                let message = format!("this namespace has too many {kind}s in KafkaCluster {key}");
                return Ok(Some(Outcome::rejected("TooManyClaims", message)));
            }
            ledger.staged = self.charge(cluster, entries)?;
        }
        self.commit(cluster, ledger, Some(&key))
            .await
            .map(|()| None)
    }

    /// Records that the object's ACLs or versions grow from `existing_bytes` to `wanted_bytes`.
    /// Returns false, and records the existing size, if that exceeds the namespace's allowance.
    pub async fn reserve_bytes(
        &self,
        cluster: &KafkaCluster,
        object: &K,
        owned_id: &str,
        existing_bytes: usize,
        wanted_bytes: usize,
    ) -> Result<bool, kube::Error> {
        if object.is_local() {
            return Ok(true);
        }
        let prefix = key_prefix::<K>(cluster).unwrap_or_default();
        let key = format!("{prefix}{owned_id}");
        let owner = owner_of(object);
        let mut ledger = self.open(cluster).await?;
        if !is_owned_by(&ledger.staged, &key, object) {
            return Err(preconditions::conflict("the owner of", owned_id));
        }
        let recorded_bytes = split_value(&ledger.staged[&key]).1;
        let fits = wanted_bytes <= existing_bytes.max(recorded_bytes)
            || wanted_bytes <= size_limit(&ledger.staged, &prefix, namespace_of(&owner), &key);
        let bytes = if fits { wanted_bytes } else { existing_bytes };
        if bytes != recorded_bytes {
            let mut entries = Entries::clone(&ledger.staged);
            entries.insert(key.clone(), join_value(&owner, bytes));
            ledger.staged = self.charge(cluster, entries)?;
        }
        self.commit(cluster, ledger, Some(&key))
            .await
            .map(|()| fits)
    }

    pub async fn remove(&self, cluster: &KafkaCluster, owned_id: &str) -> Result<(), kube::Error> {
        match self.stage_removal(cluster, owned_id, None).await? {
            Some((ledger, key)) => self.commit(cluster, ledger, Some(&key)).await,
            None => Ok(()),
        }
    }

    /// Removes `owned_id`, unless another object has it by now.
    pub async fn release(
        &self,
        cluster: &KafkaCluster,
        object: &K,
        owned_id: &str,
    ) -> Result<(), kube::Error> {
        match self.stage_removal(cluster, owned_id, Some(object)).await? {
            Some((ledger, key)) => self.commit(cluster, ledger, Some(&key)).await,
            None => Ok(()),
        }
    }

    /// Removes one of a series of entries without waiting for a write. `flush` ends the series.
    pub async fn remove_later(
        &self,
        cluster: &KafkaCluster,
        owned_id: &str,
    ) -> Result<(), kube::Error> {
        let Some((mut ledger, _)) = self.stage_removal(cluster, owned_id, None).await? else {
            return Ok(());
        };
        // A series that times out must not start from its beginning again.
        if ledger.next_write_at.is_none_or(|at| at <= Instant::now()) {
            self.store(cluster, &mut ledger).await?;
        }
        Ok(())
    }

    /// Waits until all changes are stored.
    pub async fn flush(&self, cluster: &KafkaCluster) -> Result<(), kube::Error> {
        self.commit(cluster, self.open(cluster).await?, None).await
    }

    /// Returns the ledger without `owned_id`, and the entry's key. Returns `None` if the key is not
    /// known yet, or if `owner` is given and does not own the ID.
    async fn stage_removal(
        &self,
        cluster: &KafkaCluster,
        owned_id: &str,
        owner: Option<&K>,
    ) -> Result<Option<(OwnedMutexGuard<CachedLedger>, String)>, kube::Error> {
        let Some(prefix) = key_prefix::<K>(cluster) else {
            return Ok(None);
        };
        let key = format!("{prefix}{owned_id}");
        let mut ledger = self.open(cluster).await?;
        if owner.is_some_and(|owner| !is_owned_by(&ledger.staged, &key, owner)) {
            return Ok(None);
        }
        if ledger.staged.contains_key(&key) {
            let mut entries = Entries::clone(&ledger.staged);
            entries.remove(&key);
            ledger.staged = self.charge(cluster, entries)?;
        }
        Ok(Some((ledger, key)))
    }

    fn charge(
        &self,
        cluster: &KafkaCluster,
        entries: Entries,
    ) -> Result<Arc<ChargedEntries>, kube::Error> {
        ChargedEntries::new(&self.memory, cluster, entries)
    }

    /// Returns whether the namespace's entries fit in its allowance. Unused entries stay while
    /// there is room, because their objects or their cluster may be restored.
    fn make_room(
        &self,
        cluster: &KafkaCluster,
        entries: &mut Entries,
        namespace: &str,
        new_key: &str,
    ) -> bool {
        if !exceeds_allowance(entries, namespace) {
            return true;
        }
        let prefix = key_prefix::<K>(cluster).unwrap_or_default();
        let in_statuses = self.status_entries(cluster, |_| true);
        entries.retain(|key, owner| {
            namespace_of(owner) != namespace
                || key == new_key
                || in_statuses.contains_key(key)
                || (K::KEEPS_ABANDONED && key.starts_with(&prefix))
        });
        !exceeds_allowance(entries, namespace)
    }

    /// Waits until the staged change to `key` is stored. The first reconcile to wake up stores the
    /// changes of all others.
    async fn commit(
        &self,
        cluster: &KafkaCluster,
        mut ledger: OwnedMutexGuard<CachedLedger>,
        key: Option<&str>,
    ) -> Result<(), kube::Error> {
        if !ledger.is_committed(key)
            && let Some(next_write_at) = ledger.next_write_at
        {
            drop(ledger);
            tokio::time::sleep_until(next_write_at).await;
            ledger = self.open(cluster).await?;
        }
        if ledger.is_committed(key) {
            return Ok(());
        }
        self.store(cluster, &mut ledger).await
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

        let mut is_stored = false;
        if let Some(stored) = self.load(cluster).await? {
            // A Secret from a backup lacks the entries that were recorded after that backup.
            let merge = |cached: &Entries| {
                let mut merged = stored.clone();
                merged.extend(cached.clone());
                self.charge(cluster, merged)
            };
            let committed = merge(&ledger.committed)?;
            ledger.staged = if ledger.is_committed(None) {
                committed.clone()
            } else {
                merge(&ledger.staged)?
            };
            is_stored = **committed == stored;
            ledger.committed = committed;
        } else if ledger.cluster_uid.is_none() {
            let in_statuses = self.status_entries(cluster, |object| {
                let created_at = object.creation_timestamp();
                created_at.is_some_and(|time| time < self.started_at) && object.is_granted(cluster)
            });
            ledger.committed = self.charge(cluster, in_statuses)?;
            ledger.staged = ledger.committed.clone();
        }

        ledger.cluster_uid = cluster.uid();
        ledger.is_stored = is_stored;
        Ok(ledger)
    }

    /// Returns the owned IDs in the statuses of the selected objects of other namespaces.
    fn status_entries(&self, cluster: &KafkaCluster, is_selected: impl Fn(&K) -> bool) -> Entries {
        let objects = self.objects.state();
        let key = ObjectKey::of(cluster);
        let mut entries = Entries::new();
        let prefix = key_prefix::<K>(cluster).unwrap_or_default();
        for object in objects.iter().filter_map(|object| object.0.as_ref().ok()) {
            if !object.is_local() && object.cluster_key() == key && is_selected(object) {
                entries.extend(
                    object
                        .owned_ids()
                        .into_iter()
                        .map(|owned_id| (format!("{prefix}{owned_id}"), owner_of(object))),
                );
            }
        }
        entries
    }

    async fn load(&self, cluster: &KafkaCluster) -> Result<Option<Entries>, kube::Error> {
        let (api, name) = self.secret(cluster);
        let namespace = Holder::tenant(ObjectKey::of(cluster).namespace.as_str());
        let _slot = self.load_slots.reserve(&namespace, 1).await;
        let secret = api.get_opt(&name).await?;
        let Some(ByteString(text)) = secret.and_then(|secret| secret.data?.remove(DATA_KEY)) else {
            return Ok(None);
        };
        let max_entries = text.iter().filter(|byte| **byte == b':').count();
        let _parsed = ledger_entries::reserve(&self.memory, cluster, max_entries, text.len())?;
        // Tenants see this message, and the parser's own could quote the entries of others.
        serde_json::from_slice(&text).map(Some).map_err(|error| {
            kube::Error::SerdeError(serde_json::Error::custom(format!(
                "{DATA_KEY} in Secret {}/{name} is not a JSON object of strings (line {}, column \
                 {}); restore that Secret from a backup, or delete it and restart the operator",
                ObjectKey::of(cluster).namespace,
                error.line(),
                error.column()
            )))
        })
    }

    async fn store(
        &self,
        cluster: &KafkaCluster,
        ledger: &mut CachedLedger,
    ) -> Result<(), kube::Error> {
        let (api, name) = self.secret(cluster);
        let text = json!(**ledger.staged).to_string();
        let interval = Duration::from_secs_f64(text.len() as f64 / WRITE_BYTES_PER_SECOND);
        let mut metadata = json!(cluster.spec.object_metadata.for_kind("Secret"));
        metadata["name"] = json!(name);
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": metadata,
            "data": { DATA_KEY: ByteString(text.into_bytes()) },
        });
        // If the response is lost, the cached entries are written again.
        ledger.is_stored = false;
        let parameters = PatchParams::apply(names::MANAGER).force();
        api.patch_metadata(&name, &parameters, &Patch::Apply(secret))
            .await?;
        (ledger.committed, ledger.is_stored) = (ledger.staged.clone(), true);
        ledger.next_write_at = Some(Instant::now() + interval);
        Ok(())
    }

    fn secret(&self, cluster: &KafkaCluster) -> (Api<Secret>, String) {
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
    fn namespace_with_too_many_entries_leaves_room_for_others() {
        let entries = |count| {
            let own = (0..count).map(|id| (format!("{id:022}"), "shop".to_owned()));
            Entries::from_iter(own.chain([("a".into(), "bank".into())]))
        };
        assert!(!exceeds_allowance(&entries(14_000), "shop"));
        assert!(exceeds_allowance(&entries(15_000), "shop"));
        assert!(!exceeds_allowance(&entries(15_000), "bank"));
    }
}
