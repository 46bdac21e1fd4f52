//! Maps the errors of the lower layers to Kafka error codes. The matches have no `_` arm, so every
//! new error must be assigned a code.

use millrace_cluster::VoterChangeError;
use millrace_cluster::balancing::BalancerError;
use millrace_config::name_limits::{self, NameTooLong};
use millrace_metadata as metadata;
use millrace_partition::mirror::MirrorRejection;
use millrace_partition::{PartitionRejection, ProducerRejection};
use millrace_raft::RaftError;
use millrace_replica::{AppendError, ReadError};
use millrace_share::{AcknowledgeError, ShareRejection};
use millrace_storage as storage;
use millrace_wire::ErrorCode;

/// Longer messages are cut. Messages quote the request, whose strings can be very long.
const MAX_MESSAGE_BYTES: usize = 2048;

/// An error returned to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    pub code: ErrorCode,
    /// Sent only if the response has a field for it.
    pub message: String,
}

impl ApiError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> ApiError {
        let mut message = message.into();
        if message.len() > MAX_MESSAGE_BYTES {
            message = format!(
                "{}...",
                &message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)]
            );
        }
        ApiError { code, message }
    }
}

/// Uses the error code's default message.
impl From<ErrorCode> for ApiError {
    fn from(code: ErrorCode) -> ApiError {
        ApiError::new(code, code.message())
    }
}

impl From<NameTooLong> for ApiError {
    fn from(error: NameTooLong) -> ApiError {
        let code = match error.limit {
            name_limits::GROUP_ID => ErrorCode::InvalidGroupId,
            _ => ErrorCode::InvalidRequest,
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<AppendError> for ApiError {
    fn from(error: AppendError) -> ApiError {
        let code = match &error {
            AppendError::Failed(failure) => failure_code(failure, partition_code),
            AppendError::DiskFull { .. } | AppendError::ReplicasFull { .. } => {
                ErrorCode::KafkaStorageError
            }
            AppendError::TooLarge { .. } => ErrorCode::RecordListTooLarge,
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<RaftError<PartitionRejection>> for ApiError {
    fn from(failure: RaftError<PartitionRejection>) -> ApiError {
        ApiError::new(failure_code(&failure, partition_code), failure.to_string())
    }
}

impl From<MirrorRejection> for ApiError {
    fn from(rejection: MirrorRejection) -> ApiError {
        ApiError::new(mirror_code(&rejection), rejection.to_string())
    }
}

impl From<AcknowledgeError> for ApiError {
    fn from(error: AcknowledgeError) -> ApiError {
        let code = match error {
            AcknowledgeError::Malformed | AcknowledgeError::BeyondDelivered => {
                ErrorCode::InvalidRequest
            }
            AcknowledgeError::NotHeld => ErrorCode::InvalidRecordState,
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> ApiError {
        let code = match &error {
            ReadError::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            // The replica was deleted while the request had its handle.
            ReadError::Storage(storage::Error::UnknownGroup(_)) => ErrorCode::NotLeaderOrFollower,
            // A retry finds the records in the bucket, or on the leader.
            ReadError::Remote(_) | ReadError::Storage(storage::Error::Hole { .. }) => {
                ErrorCode::NotLeaderOrFollower
            }
            ReadError::Storage(_) => ErrorCode::KafkaStorageError,
            ReadError::Records { .. } => ErrorCode::CorruptMessage,
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<millrace_remote::StoreError> for ApiError {
    /// OFFSET_OUT_OF_RANGE for a missing object would make consumers skip its records. The error
    /// has no message, because the remote reader has already logged it.
    fn from(_: millrace_remote::StoreError) -> ApiError {
        ApiError::new(ErrorCode::KafkaStorageError, "")
    }
}

impl From<tokio::time::error::Elapsed> for ApiError {
    fn from(_: tokio::time::error::Elapsed) -> ApiError {
        ErrorCode::RequestTimedOut.into()
    }
}

impl From<metadata::MetadataRejection> for ApiError {
    fn from(rejection: metadata::MetadataRejection) -> ApiError {
        ApiError::new(metadata_code(&rejection), rejection.to_string())
    }
}

impl From<metadata::MetadataError> for ApiError {
    fn from(failure: metadata::MetadataError) -> ApiError {
        let code = match &failure {
            RaftError::NotLeader { .. } | RaftError::Transferring { .. } => {
                ErrorCode::NotController
            }
            other => failure_code(other, metadata_code),
        };
        ApiError::new(code, failure.to_string())
    }
}

impl From<BalancerError> for ApiError {
    fn from(error: BalancerError) -> ApiError {
        let code = match &error {
            BalancerError::Rejected(_) => ErrorCode::InvalidRequest,
            BalancerError::NoController => ErrorCode::RequestTimedOut,
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<VoterChangeError> for ApiError {
    fn from(rejection: VoterChangeError) -> ApiError {
        let code = match &rejection {
            VoterChangeError::Duplicate(_) => ErrorCode::DuplicateVoter,
            VoterChangeError::NotFound { .. } => ErrorCode::VoterNotFound,
            VoterChangeError::Invalid(_) => ErrorCode::InvalidRequest,
            // Kafka uses this code for retriable failures.
            VoterChangeError::Retriable(_) | VoterChangeError::NotLeader => {
                ErrorCode::RequestTimedOut
            }
        };
        ApiError::new(code, rejection.to_string())
    }
}

fn failure_code<R>(
    failure: &RaftError<R>,
    rejection_code: impl FnOnce(&R) -> ErrorCode,
) -> ErrorCode {
    match failure {
        RaftError::Rejected(rejection) => rejection_code(rejection),
        RaftError::NotLeader { .. } | RaftError::Transferring { .. } | RaftError::UnknownGroup => {
            ErrorCode::NotLeaderOrFollower
        }
        // Nothing was appended, so the client can safely retry.
        RaftError::Overloaded => ErrorCode::NotEnoughReplicas,
        RaftError::Faulty(_) => ErrorCode::KafkaStorageError,
        RaftError::Stopped => ErrorCode::NotLeaderOrFollower,
    }
}

fn partition_code(rejection: &PartitionRejection) -> ErrorCode {
    match rejection {
        // On this code, every client retries its batches in order. On OUT_OF_ORDER_SEQUENCE_NUMBER,
        // librdkafka would bump its epoch and could duplicate in-flight batches.
        PartitionRejection::NotLeader { .. }
        | PartitionRejection::Canceled
        | PartitionRejection::StaleManifest
        | PartitionRejection::Share(ShareRejection::Fenced)
        | PartitionRejection::AwaitingEarlierBatch { .. } => ErrorCode::NotLeaderOrFollower,
        PartitionRejection::TermTooLarge { .. } | PartitionRejection::OffsetsExhausted { .. } => {
            ErrorCode::UnknownServerError
        }
        PartitionRejection::CorruptBatch { .. } | PartitionRejection::CorruptRecords { .. } => {
            ErrorCode::CorruptMessage
        }
        PartitionRejection::InvalidRecord { .. } => ErrorCode::InvalidRecord,
        PartitionRejection::MessageTooLarge { .. } => ErrorCode::MessageTooLarge,
        PartitionRejection::UnsupportedCompression { .. } => ErrorCode::UnsupportedCompressionType,
        PartitionRejection::Producer(rejection) => producer_code(rejection),
        PartitionRejection::Mirror(rejection) => mirror_code(rejection),
        // The retry is verified again, which tells whether the transaction has ended.
        PartitionRejection::TransactionNotVerified { .. } => ErrorCode::NotEnoughReplicas,
        // Every client retries this error.
        PartitionRejection::TooManyProducers => ErrorCode::NotEnoughReplicas,
        PartitionRejection::StaleMarker { .. } => ErrorCode::InvalidProducerEpoch,
        PartitionRejection::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        PartitionRejection::DeletionNotAllowed
        | PartitionRejection::Share(ShareRejection::TooManyGroups) => ErrorCode::PolicyViolation,
        PartitionRejection::FeatureNotFinalized { .. } => ErrorCode::UnsupportedVersion,
    }
}

fn mirror_code(rejection: &MirrorRejection) -> ErrorCode {
    match rejection {
        MirrorRejection::ReadOnly
        | MirrorRejection::NotMirror
        | MirrorRejection::NotEmpty
        | MirrorRejection::Promoted(_)
        | MirrorRejection::Stopped
        | MirrorRejection::Discarded
        | MirrorRejection::OtherSource { .. } => ErrorCode::PolicyViolation,
        MirrorRejection::UnexpectedEnd { .. } => ErrorCode::OffsetOutOfRange,
        MirrorRejection::OpenTransaction => ErrorCode::ConcurrentTransactions,
        MirrorRejection::TooManyTransactions { .. } => ErrorCode::InvalidRecord,
    }
}

fn metadata_code(rejection: &metadata::MetadataRejection) -> ErrorCode {
    match rejection {
        metadata::MetadataRejection::NotLeader { .. } => ErrorCode::NotController,
        metadata::MetadataRejection::TopicExists(_) => ErrorCode::TopicAlreadyExists,
        metadata::MetadataRejection::TopicCollides { .. } => ErrorCode::InvalidTopicException,
        metadata::MetadataRejection::UnknownTopic => ErrorCode::UnknownTopicOrPartition,
        metadata::MetadataRejection::TopicDeletionDisabled => ErrorCode::TopicDeletionDisabled,
        metadata::MetadataRejection::UnknownToken => ErrorCode::DelegationTokenNotFound,
        metadata::MetadataRejection::TokenExpired => ErrorCode::DelegationTokenExpired,
        metadata::MetadataRejection::NoReassignment => ErrorCode::NoReassignmentInProgress,
        metadata::MetadataRejection::NotCreated(_)
        | metadata::MetadataRejection::PartitionChanged => ErrorCode::EligibleLeadersNotAvailable,
        metadata::MetadataRejection::InvalidPartitions(_) => ErrorCode::InvalidPartitions,
        metadata::MetadataRejection::Placement(rejection) => match rejection {
            metadata::PlacementRejection::TooFewBrokers { .. }
            | metadata::PlacementRejection::TooFewUncordoned { .. }
            | metadata::PlacementRejection::NoReplicas => ErrorCode::InvalidReplicationFactor,
            metadata::PlacementRejection::Assignment(_) => ErrorCode::InvalidReplicaAssignment,
        },
        metadata::MetadataRejection::UnknownBroker(_) => ErrorCode::BrokerIdNotRegistered,
        metadata::MetadataRejection::HoldsReplicas { .. }
        | metadata::MetadataRejection::Fenced(_)
        | metadata::MetadataRejection::NeedsBrokerRole { .. } => ErrorCode::InvalidRequest,
        metadata::MetadataRejection::LimitExceeded(_)
        | metadata::MetadataRejection::DeletionProtected(_)
        | metadata::MetadataRejection::CannotDiscard(_) => ErrorCode::PolicyViolation,
        metadata::MetadataRejection::RequesterRevoked => ErrorCode::ClusterAuthorizationFailed,
        metadata::MetadataRejection::Feature(_) => ErrorCode::InvalidUpdateVersion,
        metadata::MetadataRejection::FeatureNotFinalized { .. } => ErrorCode::UnsupportedVersion,
        metadata::MetadataRejection::ControllerTooOld
        | metadata::MetadataRejection::ProducerIdsExhausted => ErrorCode::UnknownServerError,
    }
}

fn producer_code(rejection: &ProducerRejection) -> ErrorCode {
    match rejection {
        ProducerRejection::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
        ProducerRejection::InvalidProducerEpoch { .. }
        | ProducerRejection::NegativeEpoch { .. } => ErrorCode::InvalidProducerEpoch,
        ProducerRejection::InvalidTransactionState { .. } => ErrorCode::InvalidTxnState,
        ProducerRejection::TransactionCoordinatorFenced { .. } => {
            ErrorCode::TransactionCoordinatorFenced
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::RaftGroupId;

    #[test]
    fn read_of_a_deleted_replica_is_not_a_disk_failure() {
        let error = ReadError::Storage(storage::Error::UnknownGroup(RaftGroupId(1)));
        assert_eq!(ApiError::from(error).code, ErrorCode::NotLeaderOrFollower);
    }
}
