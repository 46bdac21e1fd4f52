//! AlterTopicPin (a Millrace extension): sets whether the balancer leaves a topic alone.

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::{MetadataCommand, MetadataRejection};
use millrace_serving::ApiError;
use millrace_wire::messages::{AlterTopicPinRequest, AlterTopicPinResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: AlterTopicPinRequest,
) -> Reply<AlterTopicPinResponse> {
    let mut response = AlterTopicPinResponse::default();
    if let Err(error) = alter(ctx, &request).await {
        response.error_code = code(error.code);
        response.error_message = Some(text(error.message));
    }
    Reply::Response(response)
}

async fn alter(ctx: &RequestContext, request: &AlterTopicPinRequest) -> Result<(), ApiError> {
    let image = ctx.broker.metadata.image();
    let id = image
        .topic(&request.topic)
        .ok_or(MetadataRejection::UnknownTopic)?
        .id;
    let command = MetadataCommand::SetTopicPin {
        id,
        is_pinned: request.is_pinned,
    };
    ctx.change_metadata(command, ctx.deadline(0))
        .await
        .map(drop)
}
