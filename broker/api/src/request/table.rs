//! The table of supported APIs, from which ApiVersions and the dispatch of requests are derived.
//!
//! Every row names the API's module in `handlers/`, and lists at least one authorization rule:
//!
//! - `request(operation, type, field)` is checked here, before the handler runs. The field of the
//!   request names the resource, and [`Denied`] builds the response to a denial.
//! - `handler(operation, type)` is checked by the handler, usually for each resource in the request.
//!   A debug build panics if a handler checks something that its row does not list.
//! - `none()` admits every authenticated client.
//!
//! The further rule `names()` rejects a request whose [names](crate::handlers::groups::names) are
//! too long to keep.
//!
//! An API marked `after metadata_barrier` validates against the cluster metadata, so it first waits
//! for [`RequestContext::metadata_barrier`].

use super::denied::Denied;
use super::{admit_and_decode, close, encode, observe, respond, throttle};
use crate::{Reply, RequestContext, RequestOutcome, ResponseFuture};
use bytes::Bytes;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::{ApiKey, messages};

/// Evaluates to the response if a `request` rule denies the request.
macro_rules! denial {
    ($ctx:ident, $request:ident, request($operation:ident, Cluster)) => {
        $ctx.authorize_cluster(Operation::$operation)
            .err()
            .map(|error| $request.denied($ctx.version, error))
    };
    ($ctx:ident, $request:ident, request($operation:ident, $kind:ident, $field:ident)) => {
        $ctx.authorize(Operation::$operation, ResourceType::$kind, &$request.$field)
            .err()
            .map(|error| $request.denied($ctx.version, error))
    };
    ($ctx:ident, $request:ident, handler($operation:ident, $kind:ident)) => {
        None
    };
    ($ctx:ident, $request:ident, names()) => {
        crate::handlers::groups::names::rejection(&$ctx, &$request)
    };
    ($ctx:ident, $request:ident, none()) => {
        None
    };
}

macro_rules! apis {
    ($(
        $api:ident: $request:ident => $subject:ident::$module:ident $(after $barrier:ident)?,
        [$($rule:ident($($operation:ident, $kind:ident $(, $field:ident)?)?)),+];
    )*) => {
        /// The supported APIs, in ascending key order.
        pub const SERVED: &[ApiKey] = &[$(ApiKey::$api,)*];

        /// Returns the operations that the API's rules check.
        pub(super) fn checked_operations(api: ApiKey) -> &'static [(Operation, ResourceType)] {
            match api {
                $(ApiKey::$api => &[$($((Operation::$operation, ResourceType::$kind),)?)+],)*
                _ => &[],
            }
        }

        /// Decodes the request body, authorizes the request and calls the API's handler.
        pub(super) fn dispatch(ctx: RequestContext, correlation_id: i32, body: Bytes) -> ResponseFuture {
            let api = ctx.api;
            match api {
                $(ApiKey::$api => Box::pin(async move {
                    let request = match admit_and_decode::<messages::$request>(&ctx, api, body).await {
                        Ok(request) => request,
                        Err(reason) => return RequestOutcome::Close(reason),
                    };

                    let denial = None$(.or_else(|| denial!(ctx, request, $rule($($operation, $kind $(, $field)?)?))))+;
                    let reply = match denial {
                        Some(response) => Reply::Response(response),
                        None => {
                            $(ctx.$barrier().await;)?
                            ctx.offload_by_api().await;
                            crate::handlers::$subject::$module::handle(&ctx, request).await
                        }
                    };

                    let (mut response, records) = match reply {
                        Reply::Response(response) => (response, Vec::new()),
                        Reply::WithRecords(response, records) => (response, records),
                        Reply::NoResponse => {
                            ctx.charge_time();
                            throttle::mute(&ctx);
                            return RequestOutcome::NoResponse;
                        }
                        Reply::Close(reason) => return RequestOutcome::Close(reason),
                    };

                    throttle::finish(&ctx, &mut response);
                    observe::count_errors(&ctx, api, &response);
                    let frame = encode(api, ctx.version, correlation_id, &response, records);
                    drop(response);
                    respond(&ctx, frame).await.unwrap_or_else(RequestOutcome::Close)
                }),)*
                other => close(format!("{other} is not supported")),
            }
        }
    };
}

apis! {
    Produce: ProduceRequest => records::produce,
        [handler(Write, TransactionalId), handler(Write, Topic)];
    Fetch: FetchRequest => records::fetch,
        [handler(Read, Topic), handler(ClusterAction, Cluster)];
    ListOffsets: ListOffsetsRequest => records::list_offsets, [handler(Describe, Topic)];
    Metadata: MetadataRequest => topics::metadata,
        [handler(Describe, Topic), handler(Create, Cluster), handler(Create, Topic),
         handler(Describe, Cluster)];
    OffsetCommit: OffsetCommitRequest => groups::offset_commit,
        [request(Read, Group, group_id), handler(Read, Topic)];
    OffsetFetch: OffsetFetchRequest => groups::offset_fetch,
        [handler(Describe, Group), handler(Describe, Topic)];
    FindCoordinator: FindCoordinatorRequest => groups::find_coordinator,
        [handler(Describe, Group), handler(Describe, TransactionalId),
         handler(ClusterAction, Cluster)];
    JoinGroup: JoinGroupRequest => groups::join_group, [request(Read, Group, group_id), names()];
    Heartbeat: HeartbeatRequest => groups::heartbeat, [request(Read, Group, group_id)];
    LeaveGroup: LeaveGroupRequest => groups::leave_group, [request(Read, Group, group_id)];
    SyncGroup: SyncGroupRequest => groups::sync_group, [request(Read, Group, group_id)];
    DescribeGroups: DescribeGroupsRequest => groups::describe_groups, [handler(Describe, Group)];
    ListGroups: ListGroupsRequest => groups::list_groups,
        [handler(Describe, Cluster), handler(Describe, Group)];
    SaslHandshake: SaslHandshakeRequest => security::sasl_handshake, [none()];
    ApiVersions: ApiVersionsRequest => clients::api_versions, [none()];
    CreateTopics: CreateTopicsRequest => topics::create_topics after metadata_barrier,
        [handler(Create, Cluster), handler(Create, Topic), handler(DescribeConfigs, Topic)];
    DeleteTopics: DeleteTopicsRequest => topics::delete_topics after metadata_barrier,
        [handler(Delete, Cluster), handler(Describe, Topic), handler(Delete, Topic)];
    DeleteRecords: DeleteRecordsRequest => records::delete_records after metadata_barrier,
        [handler(Delete, Topic)];
    InitProducerId: InitProducerIdRequest => transactions::init_producer_id,
        [handler(Write, TransactionalId), handler(IdempotentWrite, Cluster), handler(Write, Topic)];
    OffsetForLeaderEpoch: OffsetForLeaderEpochRequest => records::offset_for_leader_epoch,
        [handler(ClusterAction, Cluster), handler(Describe, Topic)];
    AddPartitionsToTxn: AddPartitionsToTxnRequest => transactions::add_partitions_to_txn,
        [handler(Write, TransactionalId), handler(Write, Topic), handler(ClusterAction, Cluster)];
    AddOffsetsToTxn: AddOffsetsToTxnRequest => transactions::add_offsets_to_txn,
        [request(Write, TransactionalId, transactional_id), request(Read, Group, group_id)];
    EndTxn: EndTxnRequest => transactions::end_txn,
        [request(Write, TransactionalId, transactional_id)];
    WriteTxnMarkers: WriteTxnMarkersRequest => transactions::write_txn_markers,
        [handler(Alter, Cluster), handler(ClusterAction, Cluster)];
    TxnOffsetCommit: TxnOffsetCommitRequest => transactions::txn_offset_commit,
        [request(Write, TransactionalId, transactional_id), request(Read, Group, group_id),
         handler(Read, Topic)];
    DescribeAcls: DescribeAclsRequest => security::describe_acls after metadata_barrier,
        [request(Describe, Cluster)];
    CreateAcls: CreateAclsRequest => security::create_acls, [request(Alter, Cluster)];
    DeleteAcls: DeleteAclsRequest => security::delete_acls, [request(Alter, Cluster)];
    DescribeConfigs: DescribeConfigsRequest => configs::describe_configs,
        [handler(DescribeConfigs, Topic), handler(DescribeConfigs, Group),
         handler(DescribeConfigs, Cluster)];
    AlterConfigs: AlterConfigsRequest => configs::alter_configs,
        [handler(AlterConfigs, Topic), handler(AlterConfigs, Group),
         handler(AlterConfigs, Cluster), handler(Write, Topic)];
    AlterReplicaLogDirs: AlterReplicaLogDirsRequest => replicas::alter_replica_log_dirs,
        [request(Alter, Cluster)];
    DescribeLogDirs: DescribeLogDirsRequest => replicas::describe_log_dirs,
        [request(Describe, Cluster)];
    SaslAuthenticate: SaslAuthenticateRequest => security::sasl_authenticate, [none()];
    CreatePartitions: CreatePartitionsRequest => topics::create_partitions after metadata_barrier,
        [handler(Alter, Topic)];
    CreateDelegationToken: CreateDelegationTokenRequest => security::create_delegation_token,
        [handler(CreateTokens, User)];
    RenewDelegationToken: RenewDelegationTokenRequest => security::renew_delegation_token, [none()];
    ExpireDelegationToken: ExpireDelegationTokenRequest => security::expire_delegation_token,
        [none()];
    DescribeDelegationToken: DescribeDelegationTokenRequest =>
        security::describe_delegation_token after metadata_barrier,
        [handler(Describe, DelegationToken), handler(DescribeTokens, User)];
    DeleteGroups: DeleteGroupsRequest => groups::delete_groups, [handler(Delete, Group)];
    ElectLeaders: ElectLeadersRequest => replicas::elect_leaders after metadata_barrier,
        [request(Alter, Cluster)];
    IncrementalAlterConfigs: IncrementalAlterConfigsRequest => configs::incremental_alter_configs,
        [handler(AlterConfigs, Topic), handler(AlterConfigs, Group),
         handler(AlterConfigs, Cluster), handler(Write, Topic)];
    AlterPartitionReassignments: AlterPartitionReassignmentsRequest =>
        replicas::alter_partition_reassignments after metadata_barrier,
        [request(Alter, Cluster)];
    ListPartitionReassignments: ListPartitionReassignmentsRequest =>
        replicas::list_partition_reassignments after metadata_barrier,
        [request(Describe, Cluster)];
    OffsetDelete: OffsetDeleteRequest => groups::offset_delete,
        [request(Delete, Group, group_id), handler(Read, Topic)];
    DescribeClientQuotas: DescribeClientQuotasRequest => clients::describe_client_quotas,
        [request(DescribeConfigs, Cluster)];
    AlterClientQuotas: AlterClientQuotasRequest => clients::alter_client_quotas,
        [request(AlterConfigs, Cluster)];
    DescribeUserScramCredentials: DescribeUserScramCredentialsRequest =>
        security::describe_user_scram_credentials after metadata_barrier,
        [request(Describe, Cluster)];
    AlterUserScramCredentials: AlterUserScramCredentialsRequest =>
        security::alter_user_scram_credentials after metadata_barrier,
        [request(Alter, Cluster)];
    DescribeQuorum: DescribeQuorumRequest => cluster::describe_quorum, [request(Describe, Cluster)];
    UpdateFeatures: UpdateFeaturesRequest => cluster::update_features, [request(Alter, Cluster)];
    DescribeCluster: DescribeClusterRequest => cluster::describe_cluster,
        [handler(Describe, Cluster), handler(Alter, Cluster)];
    DescribeProducers: DescribeProducersRequest => transactions::describe_producers,
        [handler(Read, Topic)];
    UnregisterBroker: UnregisterBrokerRequest => cluster::unregister_broker after metadata_barrier,
        [request(Alter, Cluster)];
    DescribeTransactions: DescribeTransactionsRequest => transactions::describe_transactions,
        [handler(Describe, TransactionalId), handler(Describe, Topic)];
    ListTransactions: ListTransactionsRequest => transactions::list_transactions,
        [handler(Describe, TransactionalId)];
    ConsumerGroupHeartbeat: ConsumerGroupHeartbeatRequest => groups::consumer_group_heartbeat,
        [request(Read, Group, group_id), handler(Describe, Topic), names()];
    ConsumerGroupDescribe: ConsumerGroupDescribeRequest => groups::consumer_group_describe,
        [handler(Describe, Group), handler(Describe, Topic)];
    GetTelemetrySubscriptions: GetTelemetrySubscriptionsRequest =>
        clients::get_telemetry_subscriptions,
        [none()];
    PushTelemetry: PushTelemetryRequest => clients::push_telemetry, [none()];
    ListConfigResources: ListConfigResourcesRequest => configs::list_config_resources,
        [request(DescribeConfigs, Cluster)];
    DescribeTopicPartitions: DescribeTopicPartitionsRequest => topics::describe_topic_partitions,
        [handler(Describe, Topic)];
    ShareGroupHeartbeat: ShareGroupHeartbeatRequest => share_groups::share_group_heartbeat,
        [request(Read, Group, group_id), handler(Describe, Topic), names()];
    ShareGroupDescribe: ShareGroupDescribeRequest => share_groups::share_group_describe,
        [handler(Describe, Group), handler(Describe, Topic)];
    ShareFetch: ShareFetchRequest => share_groups::share_fetch,
        [handler(Read, Group), handler(Read, Topic)];
    ShareAcknowledge: ShareAcknowledgeRequest => share_groups::share_acknowledge,
        [handler(Read, Group), handler(Read, Topic)];
    AddRaftVoter: AddRaftVoterRequest => cluster::add_raft_voter, [request(Alter, Cluster)];
    RemoveRaftVoter: RemoveRaftVoterRequest => cluster::remove_raft_voter,
        [request(Alter, Cluster)];
    UpdateRaftVoter: UpdateRaftVoterRequest => cluster::update_raft_voter,
        [request(ClusterAction, Cluster)];
    StreamsGroupHeartbeat: StreamsGroupHeartbeatRequest => groups::streams_group_heartbeat,
        [request(Read, Group, group_id), handler(Describe, Topic), handler(Create, Cluster),
         handler(Create, Topic), handler(DescribeConfigs, Topic), names()];
    StreamsGroupDescribe: StreamsGroupDescribeRequest => groups::streams_group_describe,
        [handler(Describe, Group), handler(Describe, Topic)];
    DescribeShareGroupOffsets: DescribeShareGroupOffsetsRequest =>
        share_groups::describe_share_group_offsets,
        [handler(Describe, Group), handler(Describe, Topic)];
    AlterShareGroupOffsets: AlterShareGroupOffsetsRequest =>
        share_groups::alter_share_group_offsets after hosted_topics_barrier,
        [request(Read, Group, group_id), handler(Read, Topic)];
    DeleteShareGroupOffsets: DeleteShareGroupOffsetsRequest =>
        share_groups::delete_share_group_offsets,
        [request(Delete, Group, group_id), handler(Read, Topic)];
    DescribeBalancer: DescribeBalancerRequest => replicas::describe_balancer,
        [request(Describe, Cluster)];
    AlterBrokerStates: AlterBrokerStatesRequest =>
        cluster::alter_broker_states after metadata_barrier,
        [request(Alter, Cluster)];
    AlterTopicPin: AlterTopicPinRequest => replicas::alter_topic_pin after metadata_barrier,
        [request(Alter, Cluster)];
    ReleasePrincipal: ReleasePrincipalRequest => clients::release_principal after metadata_barrier,
        [request(Alter, Cluster)];
    DescribeMirrors: DescribeMirrorsRequest => mirrors::describe_mirrors,
        [handler(Describe, Topic)];
    AlterMirrors: AlterMirrorsRequest => mirrors::alter_mirrors after hosted_topics_barrier,
        [handler(Alter, Topic), handler(Write, Topic), handler(Delete, Topic),
         handler(Create, Cluster)];
    MirrorAppend: MirrorAppendRequest => mirrors::mirror_append,
        [handler(Alter, Topic), handler(Write, Topic), handler(Delete, Topic),
         handler(Create, Cluster)];
    DescribeCaller: DescribeCallerRequest => security::describe_caller, [none()];
    DescribeGroupActivity: DescribeGroupActivityRequest => groups::describe_group_activity,
        [handler(Describe, Group), handler(Describe, Topic)];
    DescribeClients: DescribeClientsRequest => clients::describe_clients,
        [handler(Describe, Cluster), handler(Describe, Topic)];
    DescribeTopicTraffic: DescribeTopicTrafficRequest => topics::describe_topic_traffic,
        [handler(Describe, Topic)];
    DescribeStorage: DescribeStorageRequest => replicas::describe_storage,
        [request(Describe, Cluster)];
    DiscardDamagedRecords: DiscardDamagedRecordsRequest => replicas::discard_damaged_records,
        [request(Alter, Cluster), request(Delete, Topic, topic)];
    AlterBrokerDemotions: AlterBrokerDemotionsRequest => cluster::alter_broker_demotions,
        [request(Alter, Cluster)];
    ListDeletedTopics: ListDeletedTopicsRequest =>
        topics::list_deleted_topics after metadata_barrier,
        [handler(Alter, Cluster), handler(Describe, Topic)];
    UndeleteTopic: UndeleteTopicRequest => topics::undelete_topic after metadata_barrier,
        [request(Alter, Cluster), handler(Delete, Cluster), handler(Delete, Topic)];
    PurgeTopic: PurgeTopicRequest => topics::purge_topic after metadata_barrier,
        [handler(Delete, Cluster), handler(Delete, Topic)];
    DescribeSavedOffsets: DescribeSavedOffsetsRequest => groups::describe_saved_offsets,
        [request(Describe, Group, group_id), handler(Describe, Topic)];
    DescribeRestorePoints: DescribeRestorePointsRequest => cluster::describe_restore_points,
        [request(Describe, Cluster)];
    CreateRestorePoint: CreateRestorePointRequest => cluster::create_restore_point,
        [request(Alter, Cluster)];
}
