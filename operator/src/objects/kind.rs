//! The kinds of Kubernetes objects that the operator creates.

use crate::api::KafkaUser;
use crate::api::route::GATEWAY_API_GROUP;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::core::{ApiResource, GroupVersionKind};

/// A kind of object that the operator applies and watches. Secrets are not included, because their
/// contents depend on what they already hold; see `crate::secrets`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    ServiceAccount,
    ConfigMap,
    Service,
    NetworkPolicy,
    PodDisruptionBudget,
    StatefulSet,
    /// Available only if the Prometheus Operator is installed.
    PodMonitor,
    Role,
    RoleBinding,
    Deployment,
    Job,
    KafkaUser,
    TlsRoute,
    HttpRoute,
    BackendTlsPolicy,
    Certificate,
}

impl Kind {
    /// A cluster's kinds that are built into Kubernetes.
    pub const BUILT_IN: [Kind; 6] = [
        Kind::ServiceAccount,
        Kind::ConfigMap,
        Kind::Service,
        Kind::NetworkPolicy,
        Kind::PodDisruptionBudget,
        Kind::StatefulSet,
    ];

    /// Returns the add-on that defines a kind which only some specs need. Such a kind is not
    /// watched, so the add-on can be installed while the operator runs.
    pub fn add_on(self) -> Option<&'static str> {
        match self {
            Kind::TlsRoute | Kind::HttpRoute | Kind::BackendTlsPolicy => {
                Some("the CRDs of Gateway API 1.5 or later")
            }
            Kind::Certificate => Some("cert-manager"),
            _ => None,
        }
    }

    pub fn resource(self) -> ApiResource {
        match self {
            Kind::ServiceAccount => ApiResource::erase::<ServiceAccount>(&()),
            Kind::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            Kind::Service => ApiResource::erase::<Service>(&()),
            Kind::NetworkPolicy => ApiResource::erase::<NetworkPolicy>(&()),
            Kind::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
            Kind::StatefulSet => ApiResource::erase::<StatefulSet>(&()),
            Kind::Role => ApiResource::erase::<Role>(&()),
            Kind::RoleBinding => ApiResource::erase::<RoleBinding>(&()),
            Kind::Deployment => ApiResource::erase::<Deployment>(&()),
            Kind::Job => ApiResource::erase::<Job>(&()),
            Kind::KafkaUser => ApiResource::erase::<KafkaUser>(&()),
            Kind::TlsRoute | Kind::HttpRoute | Kind::BackendTlsPolicy => {
                ApiResource::from_gvk(&GroupVersionKind::gvk(GATEWAY_API_GROUP, "v1", self.name()))
            }
            Kind::Certificate => {
                ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", self.name()))
            }
            Kind::PodMonitor => ApiResource::from_gvk(&GroupVersionKind::gvk(
                "monitoring.coreos.com",
                "v1",
                "PodMonitor",
            )),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Kind::ServiceAccount => "ServiceAccount",
            Kind::ConfigMap => "ConfigMap",
            Kind::Service => "Service",
            Kind::NetworkPolicy => "NetworkPolicy",
            Kind::PodDisruptionBudget => "PodDisruptionBudget",
            Kind::StatefulSet => "StatefulSet",
            Kind::PodMonitor => "PodMonitor",
            Kind::Role => "Role",
            Kind::RoleBinding => "RoleBinding",
            Kind::Deployment => "Deployment",
            Kind::Job => "Job",
            Kind::Certificate => "Certificate",
            Kind::KafkaUser => "KafkaUser",
            Kind::TlsRoute => "TLSRoute",
            Kind::HttpRoute => "HTTPRoute",
            Kind::BackendTlsPolicy => "BackendTLSPolicy",
        }
    }

    /// Returns whether objects of this kind have a `generation`, which changes with the spec but
    /// not with the status.
    pub fn has_generation(self) -> bool {
        match self {
            Kind::NetworkPolicy
            | Kind::PodDisruptionBudget
            | Kind::StatefulSet
            | Kind::PodMonitor
            | Kind::Deployment
            | Kind::Job
            | Kind::Certificate
            | Kind::TlsRoute
            | Kind::HttpRoute
            | Kind::BackendTlsPolicy
            | Kind::KafkaUser => true,
            Kind::ServiceAccount
            | Kind::ConfigMap
            | Kind::Service
            | Kind::Role
            | Kind::RoleBinding => false,
        }
    }
}
