//! The namespaces that the operator watches.
//!
//! Kubernetes lists and watches either one namespace or all of them. For a list of namespaces, the
//! operator sends a request to each, and `merged_watch.rs` makes their watches look like one.
//! `access.rs` leaves out the namespaces in which the operator has lost its rights.

mod access;
mod merged_watch;

pub use access::NamespaceAccess;
pub use merged_watch::merged_watch;

use kube::api::{Api, ApiResource, ListParams};
use kube::core::{DynamicResourceScope, NamespaceResourceScope};
use kube::{Client, Resource};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::fmt::Debug;

#[derive(Clone)]
pub struct WatchScope {
    pub client: Client,
    /// `None` means all namespaces.
    pub namespaces: Option<BTreeSet<String>>,
}

impl WatchScope {
    /// Returns the collections that together hold the watched objects of a kind.
    pub fn apis<K>(&self) -> Vec<Api<K>>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        let Some(namespaces) = &self.namespaces else {
            return vec![Api::all(self.client.clone())];
        };
        namespaces
            .iter()
            .map(|namespace| Api::namespaced(self.client.clone(), namespace))
            .collect()
    }

    pub fn apis_with<K>(&self, resource: &ApiResource) -> Vec<Api<K>>
    where
        K: Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
    {
        let Some(namespaces) = &self.namespaces else {
            return vec![Api::all_with(self.client.clone(), resource)];
        };
        namespaces
            .iter()
            .map(|namespace| Api::namespaced_with(self.client.clone(), namespace, resource))
            .collect()
    }
}

/// Returns the objects of all collections. Fails if any of them cannot be listed.
pub async fn merged_list<K: Clone + DeserializeOwned + Debug>(
    apis: &[Api<K>],
    parameters: &ListParams,
) -> Result<Vec<K>, kube::Error> {
    let mut objects = Vec::new();
    for api in apis {
        objects.extend(api.list(parameters).await?);
    }
    Ok(objects)
}
