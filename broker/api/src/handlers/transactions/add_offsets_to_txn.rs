//! AddOffsetsToTxn: adds a group's `__consumer_offsets` partition to a transaction (protocol V1).

use super::helpers::{self, FIRST_VERSION_WITH_PRODUCER_FENCED};
use crate::handlers::groups::find_coordinator::coordinator_topic;
use crate::{Reply, RequestContext, code};
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_group::placement::partition_of;
use millrace_transaction::{Partitions, Rejection, TopicIds};
use millrace_wire::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: AddOffsetsToTxnRequest,
) -> Reply<AddOffsetsToTxnResponse> {
    let mut response = AddOffsetsToTxnResponse::default();
    if let Err(rejection) = add(ctx, &request).await {
        let knows_producer_fenced = ctx.version >= FIRST_VERSION_WITH_PRODUCER_FENCED;
        response.error_code = code(helpers::error(rejection, knows_producer_fenced));
    }
    Reply::Response(response)
}

async fn add(ctx: &RequestContext, request: &AddOffsetsToTxnRequest) -> Result<i64, Rejection> {
    let topic = coordinator_topic(&ctx.broker, OFFSETS_TOPIC).await?;
    let partition = partition_of(&request.group_id, topic.partitions.len());
    let partitions = Partitions::from([(OFFSETS_TOPIC.into(), [partition].into())]);
    let producer = helpers::producer(request.producer_id, request.producer_epoch);
    ctx.broker
        .transactions
        .add_partitions(
            &ctx.state_owner(),
            &request.transactional_id,
            producer,
            &partitions,
            &TopicIds::new(),
        )
        .await
}
