//! EndTxn: commits or aborts a transaction. The response is sent once the decision is durable, and
//! the markers follow.

use super::helpers::{self, FIRST_VERSION_WITH_PRODUCER_FENCED};
use crate::request::work::Executor;
use crate::{Reply, RequestContext, code};
use millrace_common::injected::{self, InjectedBug};
use millrace_transaction::Protocol;
use millrace_wire::messages::{EndTxnRequest, EndTxnResponse, ProducerId};

const FIRST_V2_VERSION: i16 = 5;

pub async fn handle(ctx: &RequestContext, request: EndTxnRequest) -> Reply<EndTxnResponse> {
    // All principals share the lock under which producer IDs are allocated.
    ctx.move_to(Executor::Runtime).await;
    let id = request.transactional_id.as_str();
    let producer = helpers::producer(request.producer_id, request.producer_epoch);
    let protocol = if injected::is_active(InjectedBug::SkipEpochBump) {
        Protocol::V1
    } else {
        Protocol::of(ctx.version, FIRST_V2_VERSION)
    };
    let ended = ctx.broker.transaction_step(id, |transactions, step| {
        transactions.end(step, id, producer, request.committed, protocol)
    });
    let mut response = EndTxnResponse::default();
    match ended.await {
        Ok(next) => {
            (response.producer_id, response.producer_epoch) = (ProducerId(next.id), next.epoch)
        }
        Err(rejection) => {
            let knows_producer_fenced = ctx.version >= FIRST_VERSION_WITH_PRODUCER_FENCED;
            response.error_code = code(helpers::error(rejection, knows_producer_fenced));
        }
    }
    Reply::Response(response)
}
