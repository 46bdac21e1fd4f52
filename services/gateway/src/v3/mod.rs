//! Version 3 of Confluent's REST Proxy API: administration, and producing records.
//!
//! The API presents the cluster as linked resources below `/v3/clusters/{cluster_id}`. Each module
//! defines the fields of its resources. This file adds the common envelope, [`Resource`] or
//! [`List`], and builds the links from the URL that the client used.

mod acls;
mod batch;
mod clusters;
mod configs;
mod groups;
mod partitions;
mod produce;
mod splitter;
mod subject;
mod topics;

use crate::Gateway;
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Input, PathParams, Routes};
use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use millrace_client::Client;
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

pub fn add_routes(routes: &mut Routes) {
    const CLUSTER: &str = "/v3/clusters/{cluster_id}";
    routes.section("REST Proxy v3: cluster", "");
    routes.get(
        "/v3/clusters",
        clusters::list_clusters,
        "List the one cluster",
    );
    clusters::add_routes(routes.section("REST Proxy v3: cluster", CLUSTER));
    topics::add_routes(routes.section("REST Proxy v3: topics", CLUSTER));
    partitions::add_routes(routes);
    let summary = "Produce a record, or a stream of concatenated records";
    routes.post("/topics/{topic}/records", produce::produce, summary);
    let summary = "Produce a batch of records, each with its own result";
    routes.post("/topics/{topic}/records:batch", batch::produce, summary);
    configs::add_routes(routes.section("REST Proxy v3: configuration", CLUSTER));
    acls::add_routes(routes.section("REST Proxy v3: ACLs", CLUSTER));
    groups::add_routes(routes.section("REST Proxy v3: consumer groups", CLUSTER));
}

/// The caller and the path of a request below `/v3/clusters/{cluster_id}`. This extractor rejects
/// the id of any other cluster.
struct Cluster {
    caller: Caller,
    path: PathParams,
    /// The path of the request, for a list's link to itself.
    request_path: String,
}

impl Input for Cluster {}

impl FromRequestParts<Arc<Gateway>> for Cluster {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, gateway: &Arc<Gateway>) -> Result<Cluster> {
        let caller = Caller::from_request_parts(parts, gateway).await?;
        let path = PathParams::from_request_parts(parts, gateway).await?;
        let id = &caller.session.cluster_id;
        if path
            .optional("cluster_id")
            .is_some_and(|requested| requested != id)
        {
            return Err(ApiError::NotFound(format!(
                "cluster_id: this cluster's id is {id}"
            )));
        }
        let request_path = parts
            .uri
            .path_and_query()
            .map(ToString::to_string)
            .unwrap_or_default();
        Ok(Cluster {
            caller,
            path,
            request_path,
        })
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}Resource")]
struct Resource<T> {
    kind: &'static str,
    metadata: ResourceMetadata,
    cluster_id: String,
    #[serde(flatten)]
    fields: T,
}

#[derive(Serialize, JsonSchema)]
struct ResourceMetadata {
    #[serde(rename = "self")]
    url: String,
    resource_name: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}List")]
struct List<T> {
    kind: String,
    metadata: ListMetadata,
    data: Vec<Resource<T>>,
}

#[derive(Serialize, JsonSchema)]
struct ListMetadata {
    #[serde(rename = "self")]
    url: String,
    /// Always null, because lists are complete.
    next: Option<String>,
}

/// The absolute URL of a related resource.
#[derive(Serialize, JsonSchema)]
struct Link {
    related: String,
}

/// The fields of one kind of resource.
trait Kind {
    const KIND: &'static str;
}

impl Cluster {
    fn kafka(&self) -> &Client {
        self.caller.kafka()
    }

    /// `path` is relative to the cluster's URL.
    fn link(&self, path: impl std::fmt::Display) -> Link {
        let base_url = &self.caller.context.base_url;
        let id = &self.caller.session.cluster_id;
        let related = format!("{base_url}/v3/clusters/{id}{path}");
        Link { related }
    }

    fn resource<T: Kind>(&self, path: &str, fields: T) -> Resource<T> {
        let cluster_id = self.caller.session.cluster_id.clone();
        Resource {
            kind: T::KIND,
            metadata: ResourceMetadata {
                url: self.link(path).related,
                resource_name: format!("crn:///kafka={cluster_id}{}", resource_name(path)),
            },
            cluster_id,
            fields,
        }
    }

    fn list<T: Kind>(&self, data: impl IntoIterator<Item = Resource<T>>) -> Json<List<T>> {
        let url = format!("{}{}", self.caller.context.base_url, self.request_path);
        Json(List {
            kind: format!("{}List", T::KIND),
            metadata: ListMetadata { url, next: None },
            data: data.into_iter().collect(),
        })
    }
}

/// Converts `/topics/a/partitions/0` to `/topic=a/partition=0`.
fn resource_name(path: &str) -> String {
    let path = path.split('?').next().unwrap_or_default();
    let segments = Vec::from_iter(path.split('/').skip(1));
    let names = segments.chunks(2).map(|pair| match pair {
        [kinds, name] => format!("/{}={name}", kinds.trim_end_matches('s')),
        other => format!("/{}", other.concat()),
    });
    names.collect()
}

fn not_found(what: &str, name: impl std::fmt::Display) -> ApiError {
    ApiError::NotFound(format!("{what} {name} does not exist"))
}

/// Gives the error for a missing topic its number in version 3, which differs from version 2's.
fn renumber_missing_topic(error: ApiError) -> ApiError {
    match error {
        ApiError::TopicNotFound(message) => ApiError::TopicNotFoundV3(message),
        _ => error,
    }
}
