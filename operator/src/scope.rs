//! The namespaces that the operator watches.

use kube::api::{Api, ApiResource};
use kube::core::{DynamicResourceScope, NamespaceResourceScope};
use kube::{Client, Resource};

#[derive(Clone)]
pub struct WatchScope {
    pub client: Client,
    /// `None` means all namespaces.
    pub namespace: Option<String>,
}

impl WatchScope {
    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        match &self.namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        }
    }

    pub fn api_with<K>(&self, resource: &ApiResource) -> Api<K>
    where
        K: Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
    {
        match &self.namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, resource),
            None => Api::all_with(self.client.clone(), resource),
        }
    }
}
