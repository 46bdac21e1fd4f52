//! Extracts the error codes from each response type, for metrics.

use millrace_wire::messages as m;

/// A response whose error codes can be counted.
pub trait ResponseErrors {
    /// Calls `visit` with every error code in the response, including 0.
    fn for_each_error_code(&self, visit: &mut dyn FnMut(i16));
}

/// Implements [`ResponseErrors`]. Each row lists a response type and the field paths of its error
/// codes. Every path segment before a dot is a list.
macro_rules! error_codes {
    ($($response:ident: $($($step:ident).+),*;)*) => {$(
        impl ResponseErrors for m::$response {
            #[allow(unused_variables, reason = "some responses have no error code")]
            fn for_each_error_code(&self, visit: &mut dyn FnMut(i16)) {
                $(error_codes!(@ self, visit, $($step).+);)*
            }
        }
    )*};
    (@ $at:expr, $visit:ident, $code:ident) => { $visit($at.$code) };
    (@ $at:expr, $visit:ident, $list:ident . $($rest:ident).+) => {
        for each in &$at.$list {
            error_codes!(@ each, $visit, $($rest).+);
        }
    };
}

error_codes! {
    AddOffsetsToTxnResponse: error_code;
    AddPartitionsToTxnResponse: error_code, results_by_transaction.topic_results.results_by_partition.partition_error_code, results_by_topic_v3_and_below.results_by_partition.partition_error_code;
    AddRaftVoterResponse: error_code;
    AlterBrokerDemotionsResponse: error_code;
    AlterBrokerStatesResponse: error_code;
    AlterClientQuotasResponse: entries.error_code;
    AlterConfigsResponse: responses.error_code;
    AlterMirrorsResponse: partitions.error_code;
    AlterPartitionReassignmentsResponse: error_code, responses.partitions.error_code;
    AlterReplicaLogDirsResponse: results.partitions.error_code;
    AlterShareGroupOffsetsResponse: error_code, responses.partitions.error_code;
    AlterTopicPinResponse: error_code;
    AlterUserScramCredentialsResponse: results.error_code;
    ApiVersionsResponse: error_code;
    ConsumerGroupDescribeResponse: groups.error_code;
    ConsumerGroupHeartbeatResponse: error_code;
    CreateAclsResponse: results.error_code;
    CreateDelegationTokenResponse: error_code;
    CreatePartitionsResponse: results.error_code;
    CreateRestorePointResponse: error_code;
    CreateTopicsResponse: topics.error_code;
    DeleteAclsResponse: filter_results.error_code;
    DeleteGroupsResponse: results.error_code;
    DeleteRecordsResponse: topics.partitions.error_code;
    DeleteShareGroupOffsetsResponse: error_code, responses.error_code;
    DeleteTopicsResponse: responses.error_code;
    DescribeAclsResponse: error_code;
    DescribeBalancerResponse: error_code;
    DescribeCallerResponse: error_code;
    DescribeClientQuotasResponse: error_code;
    DescribeClientsResponse: error_code;
    DescribeClusterResponse: error_code;
    DescribeConfigsResponse: results.error_code;
    DescribeDelegationTokenResponse: error_code;
    DescribeGroupActivityResponse: groups.error_code;
    DescribeGroupsResponse: groups.error_code;
    DescribeLogDirsResponse: error_code, results.error_code;
    DescribeMirrorsResponse: partitions.error_code;
    DescribeProducersResponse: topics.partitions.error_code;
    DescribeQuorumResponse: error_code, topics.partitions.error_code;
    DescribeRestorePointsResponse: error_code;
    DescribeSavedOffsetsResponse: error_code;
    DescribeShareGroupOffsetsResponse: groups.error_code, groups.topics.partitions.error_code;
    DescribeStorageResponse: error_code;
    DescribeTopicPartitionsResponse: topics.error_code, topics.partitions.error_code;
    DescribeTopicTrafficResponse: topics.error_code;
    DescribeTransactionsResponse: transaction_states.error_code;
    DescribeUserScramCredentialsResponse: error_code, results.error_code;
    DiscardDamagedRecordsResponse: error_code;
    ElectLeadersResponse: error_code, replica_election_results.partition_result.error_code;
    EndTxnResponse: error_code;
    ExpireDelegationTokenResponse: error_code;
    FetchResponse: error_code, responses.partitions.error_code;
    FindCoordinatorResponse: error_code, coordinators.error_code;
    GetTelemetrySubscriptionsResponse: error_code;
    HeartbeatResponse: error_code;
    IncrementalAlterConfigsResponse: responses.error_code;
    InitProducerIdResponse: error_code;
    JoinGroupResponse: error_code;
    LeaveGroupResponse: error_code, members.error_code;
    ListConfigResourcesResponse: error_code;
    ListDeletedTopicsResponse: error_code;
    ListGroupsResponse: error_code;
    ListOffsetsResponse: topics.partitions.error_code;
    ListPartitionReassignmentsResponse: error_code;
    ListTransactionsResponse: error_code;
    MetadataResponse: topics.error_code, topics.partitions.error_code;
    MirrorAppendResponse: partitions.error_code;
    OffsetCommitResponse: topics.partitions.error_code;
    OffsetDeleteResponse: error_code, topics.partitions.error_code;
    OffsetFetchResponse: error_code, topics.partitions.error_code, groups.error_code, groups.topics.partitions.error_code;
    OffsetForLeaderEpochResponse: topics.partitions.error_code;
    ProduceResponse: responses.partition_responses.error_code;
    PurgeTopicResponse: error_code;
    PushTelemetryResponse: error_code;
    ReleasePrincipalResponse: error_code;
    RemoveRaftVoterResponse: error_code;
    RenewDelegationTokenResponse: error_code;
    SaslAuthenticateResponse: error_code;
    SaslHandshakeResponse: error_code;
    ShareAcknowledgeResponse: error_code, responses.partitions.error_code;
    ShareFetchResponse: error_code, responses.partitions.error_code, responses.partitions.acknowledge_error_code;
    ShareGroupDescribeResponse: groups.error_code;
    ShareGroupHeartbeatResponse: error_code;
    StreamsGroupDescribeResponse: groups.error_code;
    StreamsGroupHeartbeatResponse: error_code;
    SyncGroupResponse: error_code;
    TxnOffsetCommitResponse: topics.partitions.error_code;
    UndeleteTopicResponse: error_code;
    UnregisterBrokerResponse: error_code;
    UpdateFeaturesResponse: error_code, results.error_code;
    UpdateRaftVoterResponse: error_code;
    WriteTxnMarkersResponse: markers.topics.partitions.error_code;
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};

    #[test]
    fn codes_are_found_at_every_depth() {
        let partition = |code| {
            let mut partition = PartitionData::default();
            partition.error_code = code;
            partition
        };
        let mut topic = FetchableTopicResponse::default();
        topic.partitions = vec![partition(3), partition(0)];
        let mut response = m::FetchResponse::default();
        response.error_code = 71;
        response.responses = vec![topic];
        let mut codes = Vec::new();
        response.for_each_error_code(&mut |code| codes.push(code));
        assert_eq!(codes, [71, 3, 0]);
    }
}
