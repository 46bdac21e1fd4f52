//! AlterBrokerDemotions (a Millrace extension): demotes or promotes brokers. A demoted broker keeps
//! its replicas, and leads only where no other replica can.

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::MetadataCommand;
use millrace_wire::messages::{AlterBrokerDemotionsRequest, AlterBrokerDemotionsResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: AlterBrokerDemotionsRequest,
) -> Reply<AlterBrokerDemotionsResponse> {
    let command = MetadataCommand::SetDemotions {
        brokers: request.broker_ids.into_iter().collect(),
        is_demoted: request.is_demoted,
    };

    let mut response = AlterBrokerDemotionsResponse::default();
    if let Err(error) = ctx.change_metadata(command, ctx.deadline(0)).await {
        response.error_code = code(error.code);
        response.error_message = Some(text(error.message));
    }
    Reply::Response(response)
}
