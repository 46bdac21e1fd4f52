//! Finds out whether the Gateways of the Kubernetes Gateway API have accepted a resource's routes.
//!
//! The API server stores a route even if its Gateway does not exist or refuses it. Only the route's
//! status tells whether it carries traffic.

use crate::api::conditions::{self, Condition};
use crate::apply::Owner;
use crate::objects::{Kind, Manifest};
use kube::api::{Api, ListParams};
use kube::core::Object;
use kube::{Client, ResourceExt as _};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

const ACCEPTED: &str = "Accepted";
const RESOLVED_REFS: &str = "ResolvedRefs";

/// The fields of a TLSRoute or an HTTPRoute that the operator reads.
type Route = Object<RouteSpec, RouteStatus>;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RouteSpec {
    #[serde(default)]
    parent_refs: Vec<IgnoredAny>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct RouteStatus {
    #[serde(default)]
    parents: Vec<ParentStatus>,
}

#[derive(Clone, Debug, Deserialize)]
struct ParentStatus {
    #[serde(default)]
    conditions: Vec<Condition>,
}

/// Describes the first route of this kind in `manifests` that is not accepted. Makes no request if
/// there are no such routes.
pub async fn find_problem(
    client: &Client,
    owner: &Owner,
    kind: Kind,
    manifests: &[Manifest],
) -> Result<Option<String>, kube::Error> {
    let desired = Vec::from_iter(manifests.iter().filter(|manifest| manifest.kind == kind));
    if desired.is_empty() {
        return Ok(None);
    }

    let api: Api<Route> = Api::namespaced_with(client.clone(), &owner.namespace, &kind.resource());
    let selected = ListParams::default().labels(&owner.selector());
    let listed = match api.list(&selected).await {
        Ok(list) => list.items,
        // The applier reports a missing CRD or permission.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Vec::new(),
        Err(error) => return Err(error),
    };
    let mut routes = BTreeMap::from_iter(listed.into_iter().map(|route| (route.name_any(), route)));

    Ok(desired.iter().find_map(|Manifest { name, .. }| {
        let problem = match routes.remove(name) {
            Some(route) => problem(route)?,
            None => "has not been created".to_owned(),
        };
        Some(format!("{} {name} {problem}", kind.name()))
    }))
}

fn problem(route: Route) -> Option<String> {
    let mut accepted = 0;
    for mut parent in route.status.unwrap_or_default().parents {
        // A controller may leave its entry behind after the route has moved to another Gateway.
        parent
            .conditions
            .retain(|condition| condition.observed_generation == route.metadata.generation);

        let failure = parent.conditions.iter().find(|condition| {
            matches!(condition.type_.as_str(), ACCEPTED | RESOLVED_REFS)
                && condition.status == "False"
        });
        if let Some(Condition {
            reason, message, ..
        }) = failure
        {
            let text = format!("is not served by its Gateway ({reason}) {message}");
            return Some(text.trim_end().to_owned());
        }
        accepted += usize::from(conditions::is_true(&parent.conditions, ACCEPTED));
    }

    let pending = "has not been accepted yet; check that each Gateway in parentRefs exists";
    (accepted < route.spec.parent_refs.len()).then(|| pending.to_owned())
}
