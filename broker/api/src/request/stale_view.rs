//! Turns clients away while this broker's view of the cluster is stale. See
//! docs/design/sick-brokers.md.
//!
//! No error code makes every client ask another broker, but a closed connection does. Requests for
//! the broker's own partitions, and those of health checks, are always answered.

use super::close;
use crate::{RequestContext, RequestOutcome, ResponseFuture};
use millrace_cluster::ViewUse;
use millrace_wire::ApiKey;
use std::time::Duration;

const REASON: &str = "this broker's metadata is stale, so the client should ask another broker";

/// How often a request that is waiting for the metadata looks whether the view has become stale.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a client that can reach no other broker is answered, before it must look for one again.
const LAST_RESORT_PERIOD: Duration = Duration::from_secs(30);

/// Returns what an API needs the view for. The handler of Metadata decides that for each request.
fn view_use_of(api: ApiKey) -> Option<ViewUse> {
    match api {
        ApiKey::FindCoordinator | ApiKey::DescribeTopicPartitions => Some(ViewUse::Discovery),
        ApiKey::CreateTopics
        | ApiKey::DeleteTopics
        | ApiKey::CreatePartitions
        | ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::ElectLeaders
        | ApiKey::AlterPartitionReassignments
        | ApiKey::ListPartitionReassignments
        | ApiKey::AlterClientQuotas
        | ApiKey::AlterUserScramCredentials
        | ApiKey::AlterBrokerStates
        | ApiKey::AlterBrokerDemotions
        | ApiKey::ListDeletedTopics
        | ApiKey::UndeleteTopic
        | ApiKey::PurgeTopic
        | ApiKey::AlterTopicPin => Some(ViewUse::Administration),
        _ => None,
    }
}

/// Runs `dispatch` unless another broker should answer the request. A request that is already
/// waiting for the metadata when the view becomes stale is abandoned too.
pub(super) fn guard(
    ctx: RequestContext,
    dispatch: impl FnOnce(RequestContext) -> ResponseFuture,
) -> ResponseFuture {
    match view_use_of(ctx.api) {
        Some(purpose) if ctx.check_view_for(purpose).is_err() => return close(REASON.to_owned()),
        None if ctx.api != ApiKey::Metadata => return dispatch(ctx),
        _ => {}
    }

    let cluster = ctx.broker.replicas.cluster().clone();
    let response = dispatch(ctx);
    Box::pin(async move {
        let is_futile = async {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let sickness = cluster.sickness();
                if sickness.better_broker().is_some() && sickness.turn_away(ViewUse::Administration)
                {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            outcome = response => outcome,
            () = is_futile => RequestOutcome::Close(REASON.to_owned()),
        }
    })
}

impl RequestContext {
    /// Fails with the reason to close the connection, if another broker should answer the request.
    pub(crate) fn check_view_for(&self, purpose: ViewUse) -> Result<(), String> {
        let sickness = self.broker.replicas.cluster().sickness();
        if !self.is_last_resort() && sickness.turn_away(purpose) {
            return Err(REASON.to_owned());
        }
        Ok(())
    }

    /// Records that the client can reach no other broker.
    pub(crate) fn note_last_resort(&self) {
        let _ = self.caller.last_resort_since.set(self.received_at);
    }

    /// Returns whether neither the client nor this broker can reach a broker with a current view.
    fn is_last_resort(&self) -> bool {
        let Some(since) = self.caller.last_resort_since.get() else {
            return false;
        };
        let sickness = self.broker.replicas.cluster().sickness();
        since.elapsed() < LAST_RESORT_PERIOD && sickness.better_broker().is_none()
    }
}
