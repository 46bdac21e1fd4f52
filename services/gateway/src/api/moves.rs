//! Starts, shows and cancels changes to a topic's replicas. The controller keeps their state.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Body, NoContent, PathParams, Routes};
use crate::records::find_topic;
use axum::Json;
use millrace_admin::reassignment::{self, MovingPartition, PlannedReplicas, ReplicaChange};
use millrace_client::admin::AclOperation;

pub fn add_routes(routes: &mut Routes) {
    let path = "/topics/{topic}/moves";
    routes.get(path, list, "List a topic's moving partitions");
    routes.post(
        path,
        start,
        "Change a topic's replication factor, or move a partition",
    );
    routes.delete(path, cancel, "Cancel a topic's moves");
}

async fn list(caller: Caller, path: PathParams) -> Result<Json<Vec<MovingPartition>>> {
    caller.require_on_cluster(AclOperation::Describe).await?;
    let topic = find_topic(caller.kafka(), path.text("topic")).await?;

    // These requests can wait for other brokers, and must not delay the session's other requests.
    let kafka = caller.session.take_fetch_client();
    let moving = reassignment::progress(&kafka, &topic.name).await?;
    caller.session.return_fetch_client(kafka);
    Ok(Json(moving))
}

async fn start(
    caller: Caller,
    path: PathParams,
    Body(change): Body<ReplicaChange>,
) -> Result<Json<Vec<PlannedReplicas>>> {
    // The brokers check this too, but only after the gateway has spent time on the placement.
    caller.require_on_cluster(AclOperation::Alter).await?;
    let mut topic = find_topic(caller.kafka(), path.text("topic")).await?;
    topic.is_internal |= crate::registry::stores_schemas(&caller.gateway, &topic.name);

    let planned = reassignment::plan(caller.kafka(), &topic, &change).await?;
    reassignment::start(caller.kafka(), &topic.name, &planned).await?;
    Ok(Json(planned))
}

async fn cancel(caller: Caller, path: PathParams) -> Result<NoContent> {
    caller.require_on_cluster(AclOperation::Alter).await?;
    let name = find_topic(caller.kafka(), path.text("topic")).await?.name;
    if reassignment::cancel(caller.kafka(), &name).await? == 0 {
        return Err(ApiError::Conflict(format!(
            "no partition of topic {name} is moving"
        )));
    }
    Ok(NoContent)
}
