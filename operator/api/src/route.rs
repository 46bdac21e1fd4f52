//! The fields that attach a listener or the console to a Gateway of the Kubernetes Gateway API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The API group of the Kubernetes Gateway API.
pub const GATEWAY_API_GROUP: &str = "gateway.networking.k8s.io";

/// A Gateway that a route attaches to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ParentRef {
    /// Name of the Gateway.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Namespace of the Gateway. Defaults to the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Name of one of the Gateway's listeners. Defaults to all that allow the route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
    /// Selects the Gateway's listeners by their port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
    /// `Gateway`, the default, or `ListenerSet`.
    // A Service is not allowed, because a service mesh would redirect that Service's traffic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["Gateway", "ListenerSet"]))]
    pub kind: Option<String>,
    /// API group of the kind. Can be omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = [GATEWAY_API_GROUP]))]
    pub group: Option<String>,
}

/// An HTTPRoute for the console and the REST API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpRoute {
    /// The Gateways that the route attaches to.
    #[schemars(length(min = 1, max = 32))]
    pub parent_refs: Vec<ParentRef>,
    /// The host names under which browsers reach the console.
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 253)))]
    pub hostnames: Vec<String>,
}
