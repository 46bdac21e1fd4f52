//! The error codes of Kafka 4.4. Numbers, names and retriability match the Java client's `Errors`;
//! the default messages are Millrace's own.

use std::fmt;

macro_rules! error_codes {
    ($($variant:ident = $code:literal, $name:literal, $kind:ident, $message:literal;)*) => {
        /// A Kafka error code. Codes unknown to Kafka 4.4 are preserved as [`ErrorCode::Other`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $($variant,)*
            Other(i16),
        }

        impl ErrorCode {
            /// All codes defined in Kafka 4.4, in ascending order.
            pub const ALL: &[ErrorCode] = &[$(ErrorCode::$variant,)*];

            pub fn code(self) -> i16 {
                match self {
                    $(ErrorCode::$variant => $code,)*
                    ErrorCode::Other(code) => code,
                }
            }

            /// Returns Kafka's name for the code, such as `UNKNOWN_TOPIC_OR_PARTITION`.
            pub fn name(self) -> &'static str {
                match self {
                    $(ErrorCode::$variant => $name,)*
                    ErrorCode::Other(_) => "UNKNOWN_CODE",
                }
            }

            /// Returns the default error message, used when there is no more specific one.
            pub fn message(self) -> &'static str {
                match self {
                    $(ErrorCode::$variant => $message,)*
                    ErrorCode::Other(_) => "This version of Millrace does not recognize the error \
                         code.",
                }
            }

            /// Returns whether the same request may succeed if the client retries it.
            pub fn is_retriable(self) -> bool {
                match self {
                    $(ErrorCode::$variant => error_codes!(@ $kind),)*
                    ErrorCode::Other(_) => false,
                }
            }
        }

        impl From<i16> for ErrorCode {
            fn from(code: i16) -> ErrorCode {
                match code {
                    $($code => ErrorCode::$variant,)*
                    code => ErrorCode::Other(code),
                }
            }
        }
    };
    (@ retriable) => { true };
    (@ final) => { false };
}

impl ErrorCode {
    pub fn is_none(self) -> bool {
        self == ErrorCode::None
    }
}

impl From<ErrorCode> for i16 {
    fn from(error: ErrorCode) -> i16 {
        error.code()
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ErrorCode::Other(code) => write!(f, "UNKNOWN_CODE({code})"),
            known => f.write_str(known.name()),
        }
    }
}

error_codes! {
    UnknownServerError = -1, "UNKNOWN_SERVER_ERROR", final, "The broker hit an internal error; its \
         log has the details.";
    None = 0, "NONE", final, "";
    OffsetOutOfRange = 1, "OFFSET_OUT_OF_RANGE", final, "The offset is before the start or past \
         the end of the partition.";
    CorruptMessage = 2, "CORRUPT_MESSAGE", retriable, "The record batch is malformed or its \
         checksum is wrong.";
    UnknownTopicOrPartition = 3, "UNKNOWN_TOPIC_OR_PARTITION", retriable, "The topic or partition \
         is unknown to this broker.";
    InvalidFetchSize = 4, "INVALID_FETCH_SIZE", final, "The fetch asks for an unusable number of bytes.";
    LeaderNotAvailable = 5, "LEADER_NOT_AVAILABLE", retriable, "The partition has no leader right \
         now; retry after the election.";
    NotLeaderOrFollower = 6, "NOT_LEADER_OR_FOLLOWER", retriable, "This broker cannot serve the \
         partition; refresh metadata to find its leader.";
    RequestTimedOut = 7, "REQUEST_TIMED_OUT", retriable, "The operation did not finish before its \
         deadline.";
    BrokerNotAvailable = 8, "BROKER_NOT_AVAILABLE", final, "The target broker is down or unreachable.";
    ReplicaNotAvailable = 9, "REPLICA_NOT_AVAILABLE", retriable, "This broker has no usable \
         replica of the partition right now.";
    MessageTooLarge = 10, "MESSAGE_TOO_LARGE", final, "The record batch exceeds the size limit \
         (max.message.bytes).";
    StaleControllerEpoch = 11, "STALE_CONTROLLER_EPOCH", final, "The request came from a \
         controller that has been replaced.";
    OffsetMetadataTooLarge = 12, "OFFSET_METADATA_TOO_LARGE", final, "The commit's metadata string \
         exceeds offset.metadata.max.bytes.";
    NetworkException = 13, "NETWORK_EXCEPTION", retriable, "The connection closed while the \
         request was in flight.";
    CoordinatorLoadInProgress = 14, "COORDINATOR_LOAD_IN_PROGRESS", retriable, "The coordinator is \
         still restoring its state; retry shortly.";
    CoordinatorNotAvailable = 15, "COORDINATOR_NOT_AVAILABLE", retriable, "No coordinator can \
         serve this request right now; retry shortly.";
    NotCoordinator = 16, "NOT_COORDINATOR", retriable, "Another broker coordinates this key; look \
         up the coordinator again.";
    InvalidTopicException = 17, "INVALID_TOPIC_EXCEPTION", final, "The topic name is illegal, or \
         the topic does not allow this operation.";
    RecordListTooLarge = 18, "RECORD_LIST_TOO_LARGE", final, "The record batch does not fit into \
         one log segment.";
    NotEnoughReplicas = 19, "NOT_ENOUGH_REPLICAS", retriable, "Nothing was written because the ISR \
         is smaller than min.insync.replicas.";
    NotEnoughReplicasAfterAppend = 20, "NOT_ENOUGH_REPLICAS_AFTER_APPEND", retriable, "The records \
         were appended, but the ISR then fell below min.insync.replicas.";
    InvalidRequiredAcks = 21, "INVALID_REQUIRED_ACKS", final, "The acks value must be 0, 1 or -1.";
    IllegalGeneration = 22, "ILLEGAL_GENERATION", final, "The group has moved to another \
         generation; rejoin it.";
    InconsistentGroupProtocol = 23, "INCONSISTENT_GROUP_PROTOCOL", final, "The member must offer a \
         protocol type and a protocol that the whole group supports.";
    InvalidGroupId = 24, "INVALID_GROUP_ID", final, "The group ID is empty or malformed.";
    UnknownMemberId = 25, "UNKNOWN_MEMBER_ID", final, "The group has no member with this ID; \
         rejoin as a new member.";
    InvalidSessionTimeout = 26, "INVALID_SESSION_TIMEOUT", final, "Choose a session timeout \
         between the broker's configured minimum and maximum.";
    RebalanceInProgress = 27, "REBALANCE_IN_PROGRESS", final, "A rebalance has started; send JoinGroup again.";
    InvalidCommitOffsetSize = 28, "INVALID_COMMIT_OFFSET_SIZE", final, "The offset commit is too large to store.";
    TopicAuthorizationFailed = 29, "TOPIC_AUTHORIZATION_FAILED", final, "The client lacks permission for this topic.";
    GroupAuthorizationFailed = 30, "GROUP_AUTHORIZATION_FAILED", final, "The client lacks permission for this group.";
    ClusterAuthorizationFailed = 31, "CLUSTER_AUTHORIZATION_FAILED", final, "The client lacks \
         permission for this cluster operation.";
    InvalidTimestamp = 32, "INVALID_TIMESTAMP", final, "A record's timestamp is too far from the \
         broker's clock.";
    UnsupportedSaslMechanism = 33, "UNSUPPORTED_SASL_MECHANISM", final, "This SASL mechanism is \
         not enabled on the listener.";
    IllegalSaslState = 34, "ILLEGAL_SASL_STATE", final, "The request arrived at the wrong step of \
         SASL authentication.";
    UnsupportedVersion = 35, "UNSUPPORTED_VERSION", final, "The broker does not implement this \
         version of the request.";
    TopicAlreadyExists = 36, "TOPIC_ALREADY_EXISTS", final, "The topic name is already taken.";
    InvalidPartitions = 37, "INVALID_PARTITIONS", final, "The partition count must be positive and \
         can only grow.";
    InvalidReplicationFactor = 38, "INVALID_REPLICATION_FACTOR", final, "The replication factor \
         must be positive and cannot exceed the broker count.";
    InvalidReplicaAssignment = 39, "INVALID_REPLICA_ASSIGNMENT", final, "Replicas cannot be placed \
         on the brokers as listed.";
    InvalidConfig = 40, "INVALID_CONFIG", final, "A config name or value was rejected.";
    NotController = 41, "NOT_CONTROLLER", retriable, "This node is not the active controller; \
         refresh metadata and retry.";
    InvalidRequest = 42, "INVALID_REQUEST", final, "The request is malformed or its fields \
         contradict each other.";
    UnsupportedForMessageFormat = 43, "UNSUPPORTED_FOR_MESSAGE_FORMAT", final, "The stored record \
         format cannot represent this request.";
    PolicyViolation = 44, "POLICY_VIOLATION", final, "A cluster policy forbids this request.";
    OutOfOrderSequenceNumber = 45, "OUT_OF_ORDER_SEQUENCE_NUMBER", final, "The batch's sequence \
         number does not follow the producer's previous one.";
    DuplicateSequenceNumber = 46, "DUPLICATE_SEQUENCE_NUMBER", final, "A batch with this sequence \
         number was already written.";
    InvalidProducerEpoch = 47, "INVALID_PRODUCER_EPOCH", final, "The producer's epoch has been superseded.";
    InvalidTxnState = 48, "INVALID_TXN_STATE", final, "The transaction's current state does not \
         allow this operation.";
    InvalidProducerIdMapping = 49, "INVALID_PRODUCER_ID_MAPPING", final, "The producer ID does not \
         belong to this transactional ID.";
    InvalidTransactionTimeout = 50, "INVALID_TRANSACTION_TIMEOUT", final, "Choose a transaction \
         timeout no greater than transaction.max.timeout.ms.";
    ConcurrentTransactions = 51, "CONCURRENT_TRANSACTIONS", retriable, "The transaction is busy \
         with an earlier operation; retry shortly.";
    TransactionCoordinatorFenced = 52, "TRANSACTION_COORDINATOR_FENCED", final, "The marker came \
         from a transaction coordinator that has been replaced.";
    TransactionalIdAuthorizationFailed = 53, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", final, "The \
         client lacks permission for this transactional ID.";
    SecurityDisabled = 54, "SECURITY_DISABLED", final, "The request needs a security feature that \
         is turned off.";
    OperationNotAttempted = 55, "OPERATION_NOT_ATTEMPTED", final, "This operation was skipped \
         because another one in the same request failed.";
    KafkaStorageError = 56, "KAFKA_STORAGE_ERROR", retriable, "The broker cannot read or write the \
         partition's log directory.";
    LogDirNotFound = 57, "LOG_DIR_NOT_FOUND", final, "The path is not one of the broker's log.dirs.";
    SaslAuthenticationFailed = 58, "SASL_AUTHENTICATION_FAILED", final, "The SASL credentials were rejected.";
    UnknownProducerId = 59, "UNKNOWN_PRODUCER_ID", final, "The partition has no state for this \
         producer ID; it may have expired.";
    ReassignmentInProgress = 60, "REASSIGNMENT_IN_PROGRESS", final, "The partition's replicas are still being moved.";
    DelegationTokenAuthDisabled = 61, "DELEGATION_TOKEN_AUTH_DISABLED", final, "Delegation tokens \
         are turned off on this broker.";
    DelegationTokenNotFound = 62, "DELEGATION_TOKEN_NOT_FOUND", final, "No such delegation token exists.";
    DelegationTokenOwnerMismatch = 63, "DELEGATION_TOKEN_OWNER_MISMATCH", final, "Only the token's \
         owner or one of its renewers may do this.";
    DelegationTokenRequestNotAllowed = 64, "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", final, "Managing \
         delegation tokens needs a connection authenticated by other means.";
    DelegationTokenAuthorizationFailed = 65, "DELEGATION_TOKEN_AUTHORIZATION_FAILED", final, "The \
         client lacks permission for this delegation token.";
    DelegationTokenExpired = 66, "DELEGATION_TOKEN_EXPIRED", final, "The delegation token's lifetime has ended.";
    InvalidPrincipalType = 67, "INVALID_PRINCIPAL_TYPE", final, "The broker does not accept this \
         kind of principal.";
    NonEmptyGroup = 68, "NON_EMPTY_GROUP", final, "The group still has members.";
    GroupIdNotFound = 69, "GROUP_ID_NOT_FOUND", final, "No group with this ID exists.";
    FetchSessionIdNotFound = 70, "FETCH_SESSION_ID_NOT_FOUND", retriable, "The broker has no such \
         fetch session; start a new one with a full fetch.";
    InvalidFetchSessionEpoch = 71, "INVALID_FETCH_SESSION_EPOCH", retriable, "The fetch is out of \
         sequence for its session; start a new one with a full fetch.";
    ListenerNotFound = 72, "LISTENER_NOT_FOUND", retriable, "The partition's leader does not \
         expose the listener that this client uses.";
    TopicDeletionDisabled = 73, "TOPIC_DELETION_DISABLED", final, "Topics cannot be deleted while \
         delete.topic.enable is false.";
    FencedLeaderEpoch = 74, "FENCED_LEADER_EPOCH", retriable, "The client's leader epoch is out of \
         date; refresh metadata.";
    UnknownLeaderEpoch = 75, "UNKNOWN_LEADER_EPOCH", retriable, "The broker has not reached the \
         client's leader epoch yet; retry shortly.";
    UnsupportedCompressionType = 76, "UNSUPPORTED_COMPRESSION_TYPE", final, "This request version \
         cannot carry the batch's compression codec.";
    StaleBrokerEpoch = 77, "STALE_BROKER_EPOCH", final, "The broker has registered again since \
         this epoch was issued.";
    OffsetNotAvailable = 78, "OFFSET_NOT_AVAILABLE", retriable, "The new leader cannot report \
         offsets until its high watermark catches up; retry shortly.";
    MemberIdRequired = 79, "MEMBER_ID_REQUIRED", final, "Join again with the member ID in this response.";
    PreferredLeaderNotAvailable = 80, "PREFERRED_LEADER_NOT_AVAILABLE", retriable, "The preferred \
         replica is down or out of sync, so it cannot lead.";
    GroupMaxSizeReached = 81, "GROUP_MAX_SIZE_REACHED", final, "The group is full and accepts no more members.";
    FencedInstanceId = 82, "FENCED_INSTANCE_ID", final, "A newer member with the same \
         group.instance.id has replaced this one.";
    EligibleLeadersNotAvailable = 83, "ELIGIBLE_LEADERS_NOT_AVAILABLE", retriable, "No replica can take over as leader.";
    ElectionNotNeeded = 84, "ELECTION_NOT_NEEDED", retriable, "The partition already has the \
         leader that this election would choose.";
    NoReassignmentInProgress = 85, "NO_REASSIGNMENT_IN_PROGRESS", final, "The partition is not being reassigned.";
    GroupSubscribedToTopic = 86, "GROUP_SUBSCRIBED_TO_TOPIC", final, "The group is actively \
         subscribed to the topic; stop its consumers first.";
    InvalidRecord = 87, "INVALID_RECORD", final, "A record in the batch is not acceptable for this \
         topic.";
    UnstableOffsetCommit = 88, "UNSTABLE_OFFSET_COMMIT", retriable, "A pending commit may still \
         change these offsets; retry shortly.";
    ThrottlingQuotaExceeded = 89, "THROTTLING_QUOTA_EXCEEDED", retriable, "The client is over its \
         quota; retry after the throttle time.";
    ProducerFenced = 90, "PRODUCER_FENCED", final, "Another producer has taken over this \
         transactional ID.";
    ResourceNotFound = 91, "RESOURCE_NOT_FOUND", final, "The named resource was not found.";
    DuplicateResource = 92, "DUPLICATE_RESOURCE", final, "Each resource may appear only once in \
         the request.";
    UnacceptableCredential = 93, "UNACCEPTABLE_CREDENTIAL", final, "The credential does not \
         satisfy the broker's requirements.";
    InconsistentVoterSet = 94, "INCONSISTENT_VOTER_SET", final, "The two nodes disagree about \
         which nodes are voters.";
    InvalidUpdateVersion = 95, "INVALID_UPDATE_VERSION", final, "The feature or metadata cannot be \
         changed to this version.";
    FeatureUpdateFailed = 96, "FEATURE_UPDATE_FAILED", final, "An internal error prevented the feature update.";
    PrincipalDeserializationFailure = 97, "PRINCIPAL_DESERIALIZATION_FAILURE", final, "The \
         principal in the forwarded request cannot be decoded.";
    SnapshotNotFound = 98, "SNAPSHOT_NOT_FOUND", final, "This node has no snapshot with that ID.";
    PositionOutOfRange = 99, "POSITION_OUT_OF_RANGE", final, "The position lies outside the snapshot.";
    UnknownTopicId = 100, "UNKNOWN_TOPIC_ID", retriable, "The topic ID is unknown to this broker.";
    DuplicateBrokerRegistration = 101, "DUPLICATE_BROKER_REGISTRATION", final, "Another running \
         broker is registered with this ID.";
    BrokerIdNotRegistered = 102, "BROKER_ID_NOT_REGISTERED", final, "The cluster has no broker with this ID.";
    InconsistentTopicId = 103, "INCONSISTENT_TOPIC_ID", retriable, "The partition belongs to a \
         topic with a different ID; refresh metadata.";
    InconsistentClusterId = 104, "INCONSISTENT_CLUSTER_ID", final, "The request was meant for a different cluster.";
    TransactionalIdNotFound = 105, "TRANSACTIONAL_ID_NOT_FOUND", final, "The coordinator has no \
         state for this transactional ID.";
    FetchSessionTopicIdError = 106, "FETCH_SESSION_TOPIC_ID_ERROR", retriable, "A fetch session \
         cannot switch between topic names and topic IDs.";
    IneligibleReplica = 107, "INELIGIBLE_REPLICA", final, "A proposed replica is not allowed to \
         join the ISR.";
    NewLeaderElected = 108, "NEW_LEADER_ELECTED", final, "The partition change was applied, and \
         another replica now leads.";
    OffsetMovedToTieredStorage = 109, "OFFSET_MOVED_TO_TIERED_STORAGE", final, "The offset is only \
         available from remote storage.";
    FencedMemberEpoch = 110, "FENCED_MEMBER_EPOCH", final, "The member's epoch is no longer valid; \
         release all partitions and join again.";
    UnreleasedInstanceId = 111, "UNRELEASED_INSTANCE_ID", final, "The previous member with this \
         instance ID has not left the group yet.";
    UnsupportedAssignor = 112, "UNSUPPORTED_ASSIGNOR", final, "The coordinator does not offer this assignor.";
    StaleMemberEpoch = 113, "STALE_MEMBER_EPOCH", final, "The member's epoch is behind; retry with \
         the epoch from the next heartbeat.";
    MismatchedEndpointType = 114, "MISMATCHED_ENDPOINT_TYPE", final, "A broker request reached a \
         controller endpoint, or the reverse.";
    UnsupportedEndpointType = 115, "UNSUPPORTED_ENDPOINT_TYPE", final, "The node cannot describe \
         endpoints of this type.";
    UnknownControllerId = 116, "UNKNOWN_CONTROLLER_ID", final, "The cluster has no controller with this ID.";
    UnknownSubscriptionId = 117, "UNKNOWN_SUBSCRIPTION_ID", final, "The telemetry subscription has \
         changed; fetch it again.";
    TelemetryTooLarge = 118, "TELEMETRY_TOO_LARGE", final, "The metrics payload exceeds \
         telemetry.max.bytes.";
    InvalidRegistration = 119, "INVALID_REGISTRATION", final, "The controller rejected the \
         broker's registration.";
    TransactionAbortable = 120, "TRANSACTION_ABORTABLE", final, "The transaction cannot be \
         committed; abort it and start a new one.";
    InvalidRecordState = 121, "INVALID_RECORD_STATE", final, "The record cannot be acknowledged in \
         its current delivery state.";
    ShareSessionNotFound = 122, "SHARE_SESSION_NOT_FOUND", retriable, "The broker has no such \
         share session; open a new one.";
    InvalidShareSessionEpoch = 123, "INVALID_SHARE_SESSION_EPOCH", retriable, "The request is out \
         of sequence for its share session; open a new one.";
    FencedStateEpoch = 124, "FENCED_STATE_EPOCH", final, "The share partition's state epoch has \
         been superseded.";
    InvalidVoterKey = 125, "INVALID_VOTER_KEY", final, "The request was addressed to a different \
         voter ID or directory ID.";
    DuplicateVoter = 126, "DUPLICATE_VOTER", final, "The quorum already has this voter.";
    VoterNotFound = 127, "VOTER_NOT_FOUND", final, "The quorum has no such voter.";
    InvalidRegularExpression = 128, "INVALID_REGULAR_EXPRESSION", final, "The pattern cannot be \
         compiled as a regular expression.";
    RebootstrapRequired = 129, "REBOOTSTRAP_REQUIRED", final, "Reconnect through the bootstrap \
         servers and reload metadata.";
    StreamsInvalidTopology = 130, "STREAMS_INVALID_TOPOLOGY", final, "The Streams topology failed validation.";
    StreamsInvalidTopologyEpoch = 131, "STREAMS_INVALID_TOPOLOGY_EPOCH", final, "The topology \
         epoch does not fit the group's current topology.";
    StreamsTopologyFenced = 132, "STREAMS_TOPOLOGY_FENCED", final, "The group has moved to a newer topology epoch.";
    ShareSessionLimitReached = 133, "SHARE_SESSION_LIMIT_REACHED", retriable, "The broker has no \
         capacity for another share session.";
    GroupDeletionFailed = 134, "GROUP_DELETION_FAILED", final, "The group could not be deleted.";
    StreamsTopologyDescriptionUpdateFailed = 135, "STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED", final, "The topology description could not be stored.";
    ControllerIdNotRegistered = 136, "CONTROLLER_ID_NOT_REGISTERED", final, "No controller has registered with this ID.";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_round_trips() {
        for code in i16::MIN..=i16::MAX {
            let error = ErrorCode::from(code);
            assert_eq!(i16::from(error), code);
            assert_eq!(
                matches!(error, ErrorCode::Other(_)),
                !(-1..=MAX_KNOWN_CODE).contains(&code),
                "{code}"
            );
        }
    }

    #[test]
    fn code_has_name_message_and_retriability() {
        let error = ErrorCode::from(3);
        assert_eq!(error.to_string(), "UNKNOWN_TOPIC_OR_PARTITION");
        assert_eq!(
            error.message(),
            "The topic or partition is unknown to this broker."
        );
        assert!(error.is_retriable());
        assert!(!ErrorCode::UnsupportedVersion.is_retriable());
        assert_eq!(i16::from(ErrorCode::UnsupportedVersion), 35);
        assert_eq!(ErrorCode::from(9999).to_string(), "UNKNOWN_CODE(9999)");
    }

    const MAX_KNOWN_CODE: i16 = 136;
}
