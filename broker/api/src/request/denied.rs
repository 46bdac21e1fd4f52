//! The responses to requests that are denied as a whole. As in Kafka, the error goes in the
//! top-level field, in every entry of the request, or in both.

use crate::text;
use millrace_wire::ErrorCode;
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{self as m, StrBytes};
use std::collections::BTreeSet;

pub trait Denied: Request {
    fn denied(&self, version: i16, error: ErrorCode) -> Self::Response;
}

/// Implements [`Denied`] for responses that have only a top-level error.
macro_rules! denied {
    ($($request_type:ident ($version:pat, $error:ident) => $body:expr;)*) => {$(
        impl Denied for m::$request_type {
            fn denied(&self, $version: i16, $error: ErrorCode) -> Self::Response {
                $body
            }
        }
    )*};
}

/// Builds a response or one of its entries with only the error code set.
macro_rules! fail {
    ($type:ty, $error:expr) => {
        <$type>::default().with_error_code($error.code())
    };
}

/// Like `fail`, and also sets the error message.
macro_rules! explain {
    ($type:ty, $error:expr) => {
        fail!($type, $error).with_error_message(Some(text($error.message())))
    };
}

denied! {
    AddOffsetsToTxnRequest(_, error) => fail!(m::AddOffsetsToTxnResponse, error);
    AddRaftVoterRequest(_, error) => explain!(m::AddRaftVoterResponse, error);
    AlterBrokerDemotionsRequest(_, error) => explain!(m::AlterBrokerDemotionsResponse, error);
    AlterBrokerStatesRequest(_, error) => explain!(m::AlterBrokerStatesResponse, error);
    AlterTopicPinRequest(_, error) => explain!(m::AlterTopicPinResponse, error);
    CreateRestorePointRequest(_, error) => explain!(m::CreateRestorePointResponse, error);
    DescribeRestorePointsRequest(_, error) => explain!(m::DescribeRestorePointsResponse, error);
    DescribeSavedOffsetsRequest(_, error) => fail!(m::DescribeSavedOffsetsResponse, error);
    UndeleteTopicRequest(_, error) => explain!(m::UndeleteTopicResponse, error);
    DescribeStorageRequest(_, error) => fail!(m::DescribeStorageResponse, error);
    DiscardDamagedRecordsRequest(_, error) => explain!(m::DiscardDamagedRecordsResponse, error);
    ReleasePrincipalRequest(_, error) => explain!(m::ReleasePrincipalResponse, error);
    ConsumerGroupHeartbeatRequest(_, error) => fail!(m::ConsumerGroupHeartbeatResponse, error);
    ShareGroupHeartbeatRequest(_, error) => fail!(m::ShareGroupHeartbeatResponse, error);
    StreamsGroupHeartbeatRequest(_, error) => fail!(m::StreamsGroupHeartbeatResponse, error);
    AlterShareGroupOffsetsRequest(_, error) => explain!(m::AlterShareGroupOffsetsResponse, error);
    DeleteShareGroupOffsetsRequest(_, error) => explain!(m::DeleteShareGroupOffsetsResponse, error);
    DescribeAclsRequest(_, error) => explain!(m::DescribeAclsResponse, error);
    DescribeBalancerRequest(_, error) => explain!(m::DescribeBalancerResponse, error);
    DescribeClientQuotasRequest(_, error) => explain!(m::DescribeClientQuotasResponse, error).with_entries(None);
    DescribeQuorumRequest(_, error) => explain!(m::DescribeQuorumResponse, error);
    DescribeLogDirsRequest(_, error) => fail!(m::DescribeLogDirsResponse, error);
    EndTxnRequest(_, error) => fail!(m::EndTxnResponse, error);
    HeartbeatRequest(_, error) => fail!(m::HeartbeatResponse, error);
    JoinGroupRequest(version, error) => fail!(m::JoinGroupResponse, error).with_protocol_name((version < 7).then(StrBytes::default));
    LeaveGroupRequest(_, error) => fail!(m::LeaveGroupResponse, error);
    ListConfigResourcesRequest(_, error) => fail!(m::ListConfigResourcesResponse, error);
    ListPartitionReassignmentsRequest(_, error) => explain!(m::ListPartitionReassignmentsResponse, error);
    OffsetDeleteRequest(_, error) => fail!(m::OffsetDeleteResponse, error);
    RemoveRaftVoterRequest(_, error) => explain!(m::RemoveRaftVoterResponse, error);
    SyncGroupRequest(_, error) => fail!(m::SyncGroupResponse, error);
    UnregisterBrokerRequest(_, error) => explain!(m::UnregisterBrokerResponse, error);
    UpdateFeaturesRequest(_, error) => explain!(m::UpdateFeaturesResponse, error);
    UpdateRaftVoterRequest(_, error) => fail!(m::UpdateRaftVoterResponse, error);
}

impl Denied for m::CreateAclsRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> m::CreateAclsResponse {
        let result = explain!(m::create_acls_response::AclCreationResult, error);
        m::CreateAclsResponse::default().with_results(vec![result; self.creations.len()])
    }
}

impl Denied for m::DeleteAclsRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> m::DeleteAclsResponse {
        let result = explain!(m::delete_acls_response::DeleteAclsFilterResult, error);
        m::DeleteAclsResponse::default().with_filter_results(vec![result; self.filters.len()])
    }
}

impl Denied for m::DescribeUserScramCredentialsRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> Self::Response {
        use m::describe_user_scram_credentials_response::*;
        let result = explain!(DescribeUserScramCredentialsResult, error);
        let users = self.users.as_ref().map_or(0, Vec::len);
        explain!(DescribeUserScramCredentialsResponse, error).with_results(vec![result; users])
    }
}

impl Denied for m::AlterUserScramCredentialsRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> Self::Response {
        use m::alter_user_scram_credentials_response::*;
        let deleted = self.deletions.iter().map(|it| &it.name);
        let users: BTreeSet<&StrBytes> = deleted
            .chain(self.upsertions.iter().map(|it| &it.name))
            .collect();
        let results = users
            .into_iter()
            .map(|user| explain!(AlterUserScramCredentialsResult, error).with_user(user.clone()));
        AlterUserScramCredentialsResponse::default().with_results(results.collect())
    }
}

impl Denied for m::AlterClientQuotasRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> Self::Response {
        use m::alter_client_quotas_response::*;
        let entries = self.entries.iter().map(|entry| {
            let parts = entry.entity.iter().map(|part| {
                EntityData::default()
                    .with_entity_type(part.entity_type.clone())
                    .with_entity_name(part.entity_name.clone())
            });
            explain!(EntryData, error).with_entity(parts.collect())
        });
        AlterClientQuotasResponse::default().with_entries(entries.collect())
    }
}

impl Denied for m::AlterPartitionReassignmentsRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> Self::Response {
        use m::alter_partition_reassignments_response::*;
        let topics = self.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|it| {
                explain!(ReassignablePartitionResponse, error)
                    .with_partition_index(it.partition_index)
            });
            ReassignableTopicResponse::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        explain!(AlterPartitionReassignmentsResponse, error).with_responses(topics.collect())
    }
}

impl Denied for m::AlterReplicaLogDirsRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> Self::Response {
        use m::alter_replica_log_dirs_response::*;
        let topics = self.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| {
            let partitions = topic.partitions.iter().map(|index| {
                fail!(AlterReplicaLogDirPartitionResult, error).with_partition_index(*index)
            });
            AlterReplicaLogDirTopicResult::default()
                .with_topic_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        AlterReplicaLogDirsResponse::default().with_results(topics.collect())
    }
}

impl Denied for m::ElectLeadersRequest {
    fn denied(&self, version: i16, error: ErrorCode) -> Self::Response {
        use m::elect_leaders_response::*;
        let topics = self.topic_partitions.iter().flatten().map(|topic| {
            let partitions = topic
                .partitions
                .iter()
                .map(|index| explain!(PartitionResult, error).with_partition_id(*index));
            ReplicaElectionResult::default()
                .with_topic(topic.topic.clone())
                .with_partition_result(partitions.collect())
        });
        let top_level = if version >= 1 { error } else { ErrorCode::None };
        fail!(ElectLeadersResponse, top_level).with_replica_election_results(topics.collect())
    }
}

impl Denied for m::OffsetCommitRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> Self::Response {
        use m::offset_commit_response::*;
        let topics = self.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|it| {
                fail!(OffsetCommitResponsePartition, error).with_partition_index(it.partition_index)
            });
            OffsetCommitResponseTopic::default()
                .with_name(topic.name.clone())
                .with_topic_id(topic.topic_id)
                .with_partitions(partitions.collect())
        });
        OffsetCommitResponse::default().with_topics(topics.collect())
    }
}

impl Denied for m::TxnOffsetCommitRequest {
    fn denied(&self, _: i16, error: ErrorCode) -> Self::Response {
        use m::txn_offset_commit_response::*;
        let topics = self.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|it| {
                fail!(TxnOffsetCommitResponsePartition, error)
                    .with_partition_index(it.partition_index)
            });
            TxnOffsetCommitResponseTopic::default()
                .with_name(topic.name.clone())
                .with_topic_id(topic.topic_id)
                .with_partitions(partitions.collect())
        });
        TxnOffsetCommitResponse::default().with_topics(topics.collect())
    }
}
