//! Turns clients away while this broker's view of the cluster is stale. See
//! docs/design/sick-brokers.md.
//!
//! No error code makes every client ask another broker, but a closed connection does. Requests for
//! the broker's own partitions, and those of health checks, are always answered.

use crate::RequestContext;
use millrace_cluster::ViewUse;
use millrace_wire::ApiKey;

const REASON: &str = "this broker's metadata is stale, so the client should ask another broker";

impl RequestContext {
    /// Fails with the reason to close the connection, if another broker should answer the request.
    pub(super) fn check_view(&self) -> Result<(), String> {
        match self.api {
            ApiKey::FindCoordinator | ApiKey::DescribeTopicPartitions => {
                self.check_view_for(ViewUse::Discovery)
            }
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
            | ApiKey::AlterTopicPin => self.check_view_for(ViewUse::Administration),
            _ => Ok(()),
        }
    }

    pub(crate) fn check_view_for(&self, purpose: ViewUse) -> Result<(), String> {
        if self.broker.replicas.cluster().sickness().turn_away(purpose) {
            return Err(REASON.to_owned());
        }
        Ok(())
    }
}
