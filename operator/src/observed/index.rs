//! The cached objects of one kind, indexed by the cluster that they belong to.

use crate::object_key::ObjectKey;
use kube::ResourceExt;
use kube::runtime::watcher::Event;
use std::collections::{BTreeMap, BTreeSet};

/// The label that names an object's cluster. The watches select on it.
pub const CLUSTER_LABEL: &str = "millrace.dev/cluster";

/// One cluster's cached objects, by name.
pub type ObjectsByName<T> = BTreeMap<String, T>;

#[derive(Debug)]
pub struct ClusterIndex<T> {
    clusters: BTreeMap<ObjectKey, ObjectsByName<T>>,
    /// During a relist, the objects listed so far. Any object that is not among them at the end has
    /// been deleted.
    relisted: Option<BTreeSet<(ObjectKey, String)>>,
    is_synced: bool,
}

impl<T> Default for ClusterIndex<T> {
    fn default() -> ClusterIndex<T> {
        ClusterIndex {
            clusters: BTreeMap::new(),
            relisted: None,
            is_synced: false,
        }
    }
}

impl<T: PartialEq> ClusterIndex<T> {
    /// Returns whether the initial list has completed.
    pub fn is_synced(&self) -> bool {
        self.is_synced
    }

    pub fn get(&self, cluster: &ObjectKey) -> Option<&ObjectsByName<T>> {
        self.clusters.get(cluster)
    }

    /// Applies a watch event, caching `summarize(object)`. Returns the clusters that have changed.
    pub fn apply<K: ResourceExt>(
        &mut self,
        event: Event<K>,
        summarize: impl Fn(K) -> T,
    ) -> Vec<ObjectKey> {
        match event {
            Event::Init => {
                self.relisted = Some(BTreeSet::new());
                Vec::new()
            }
            Event::InitApply(object) | Event::Apply(object) => self.put(object, summarize),
            Event::Delete(object) => match cluster_and_name(&object) {
                Some((cluster, name)) => self.remove(cluster, &name).into_iter().collect(),
                None => Vec::new(),
            },
            Event::InitDone => {
                self.is_synced = true;
                let relisted = self.relisted.take().unwrap_or_default();
                let mut deleted = Vec::new();
                for (cluster, objects) in &self.clusters {
                    for name in objects.keys() {
                        let key = (cluster.clone(), name.clone());
                        if !relisted.contains(&key) {
                            deleted.push(key);
                        }
                    }
                }
                deleted
                    .into_iter()
                    .filter_map(|(cluster, name)| self.remove(cluster, &name))
                    .collect()
            }
        }
    }

    fn put<K: ResourceExt>(&mut self, object: K, summarize: impl Fn(K) -> T) -> Vec<ObjectKey> {
        let Some((cluster, name)) = cluster_and_name(&object) else {
            return Vec::new();
        };
        if let Some(relisted) = &mut self.relisted {
            relisted.insert((cluster.clone(), name.clone()));
        }
        let summary = summarize(object);
        let objects = self.clusters.entry(cluster.clone()).or_default();
        if objects.get(&name) == Some(&summary) {
            return Vec::new();
        }
        objects.insert(name.clone(), summary);
        // An edit of the label moves an object from one cluster to another.
        let previous = self
            .clusters
            .iter()
            .find(|(other, objects)| {
                other.namespace == cluster.namespace
                    && **other != cluster
                    && objects.contains_key(&name)
            })
            .map(|(other, _)| other.clone())
            .and_then(|other| self.remove(other, &name));
        previous.into_iter().chain([cluster]).collect()
    }

    fn remove(&mut self, cluster: ObjectKey, name: &str) -> Option<ObjectKey> {
        let objects = self.clusters.get_mut(&cluster)?;
        objects.remove(name)?;
        if objects.is_empty() {
            self.clusters.remove(&cluster);
        }
        Some(cluster)
    }
}

/// Returns an object's cluster and name, or `None` if it has no cluster label or namespace. The
/// watches should not deliver such objects.
fn cluster_and_name(object: &impl ResourceExt) -> Option<(ObjectKey, String)> {
    let name = object.labels().get(CLUSTER_LABEL)?.clone();
    let namespace = object.namespace()?;
    Some((ObjectKey { namespace, name }, object.name_any()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::ConfigMap;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

    fn object(cluster: &str, name: &str, version: &str) -> ConfigMap {
        ConfigMap {
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                namespace: Some("kafka".to_owned()),
                resource_version: Some(version.to_owned()),
                labels: Some(BTreeMap::from([(
                    CLUSTER_LABEL.to_owned(),
                    cluster.to_owned(),
                )])),
                ..ObjectMeta::default()
            },
            ..ConfigMap::default()
        }
    }

    /// Checks which clusters the events report as changed, and which objects remain at the end.
    fn check(events: Vec<Event<ConfigMap>>, changed: &[&str], remaining: &[(&str, &str)]) {
        let mut index = ClusterIndex::default();
        let summarize = |object: ConfigMap| object.resource_version();
        let reported: Vec<String> = events
            .into_iter()
            .flat_map(|event| index.apply(event, summarize))
            .map(|cluster| cluster.to_string())
            .collect();
        assert_eq!(reported, changed);
        let all = index.clusters.iter().flat_map(|(cluster, objects)| {
            objects
                .keys()
                .map(|name| (cluster.name.as_str(), name.as_str()))
        });
        assert_eq!(all.collect::<Vec<_>>(), remaining);
    }

    #[test]
    fn only_actual_changes_are_reported() {
        let events = vec![
            Event::Apply(object("a", "one", "1")),
            Event::Apply(object("a", "one", "1")),
            Event::Apply(object("b", "two", "1")),
            Event::Apply(object("a", "one", "2")),
        ];
        let changed = ["kafka/a", "kafka/b", "kafka/a"];
        check(events, &changed, &[("a", "one"), ("b", "two")]);
    }

    #[test]
    fn relist_removes_objects_deleted_in_the_meantime() {
        let events = vec![
            Event::Apply(object("a", "one", "1")),
            Event::Apply(object("a", "two", "1")),
            Event::Init,
            Event::InitApply(object("a", "two", "1")),
            Event::InitDone,
            Event::Delete(object("a", "two", "1")),
        ];
        check(events, &["kafka/a", "kafka/a", "kafka/a", "kafka/a"], &[]);
    }
}
