//! The per-partition error response for a batch that was not appended.
//!
//! The response has the same fields set as Kafka's. Kafka sends an error message only when
//! individual records are at fault, and Millrace also sends one for errors that Kafka does not
//! have. The log start offset is included only where Kafka would have accessed the partition's log
//! before failing.

use crate::{code, text};
use millrace_partition::PartitionRejection;
use millrace_raft::RaftError;
use millrace_replica::AppendError;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::batch::{
    InvalidRecords, NO_TIMESTAMP, ProducedRecordsError, RecompressError, RecordFault, RecordsError,
};
use millrace_wire::compression;
use millrace_wire::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse,
};

const NO_OFFSET: i64 = -1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProduceRejection {
    pub code: ErrorCode,
    /// Logged, and used as the reason for closing an `acks=0` connection.
    pub reason: String,
    /// Whether `reason` is sent to the producer.
    send_reason: bool,
    records: Option<InvalidRecords>,
    /// Whether the response includes the log start offset.
    include_log_start: bool,
}

impl ProduceRejection {
    /// Creates a rejection whose response omits the log start offset.
    pub fn without_log_start(code: ErrorCode, reason: impl Into<String>) -> ProduceRejection {
        ProduceRejection {
            code,
            reason: reason.into(),
            send_reason: false,
            records: None,
            include_log_start: false,
        }
    }

    fn with_log_start(code: ErrorCode, reason: impl Into<String>) -> ProduceRejection {
        ProduceRejection {
            include_log_start: true,
            ..ProduceRejection::without_log_start(code, reason)
        }
    }

    pub fn with_message(self) -> ProduceRejection {
        ProduceRejection {
            send_reason: true,
            ..self
        }
    }

    /// The batch was corrupted after the producer computed its checksum.
    pub fn corrupt(error: millrace_wire::batch::Error) -> ProduceRejection {
        ProduceRejection::without_log_start(ErrorCode::CorruptMessage, error.to_string())
    }

    /// The checksum is valid, but the header has impossible values.
    pub fn invalid(error: millrace_wire::batch::Error) -> ProduceRejection {
        ProduceRejection::with_log_start(ErrorCode::InvalidRecord, error.to_string())
    }

    /// Keeps at most `max` of the listed invalid records, and returns how many are kept.
    pub fn truncate_record_errors(&mut self, max: usize) -> usize {
        self.records.as_mut().map_or(0, |records| {
            records.reported.truncate(max);
            records.reported.shrink_to_fit();
            records.reported.len()
        })
    }

    pub fn into_response(self, index: i32, log_start: Option<i64>) -> PartitionProduceResponse {
        let mut response = PartitionProduceResponse::default();
        response.index = index;
        response.error_code = code(self.code);
        response.base_offset = NO_OFFSET;
        response.log_append_time_ms = NO_TIMESTAMP;
        response.log_start_offset = if self.include_log_start {
            log_start.unwrap_or(NO_OFFSET)
        } else {
            NO_OFFSET
        };
        response.error_message = self.send_reason.then(|| text(self.reason));
        let records = self
            .records
            .into_iter()
            .flat_map(|records| records.reported)
            .map(|record| {
                let mut error = BatchIndexAndErrorMessage::default();
                error.batch_index = i32::try_from(record.index).unwrap_or(i32::MAX);
                error.batch_index_error_message = Some(text(record.to_string()));
                error
            });
        response.record_errors = records.collect();
        response
    }
}

/// Uses the error code's default message.
impl From<ErrorCode> for ProduceRejection {
    fn from(code: ErrorCode) -> ProduceRejection {
        ProduceRejection::without_log_start(code, code.message())
    }
}

impl From<ProducedRecordsError> for ProduceRejection {
    fn from(rejection: ProducedRecordsError) -> ProduceRejection {
        let reason = rejection.to_string();
        match rejection {
            ProducedRecordsError::Records(records) => {
                let is_timestamp_fault = |fault: &RecordFault| match fault {
                    RecordFault::Timestamp { .. } | RecordFault::LogAppendTimeSet => true,
                    RecordFault::NoKey => false,
                };
                // As in Kafka, a timestamp error takes precedence over other record errors.
                let (code, reason) = if records
                    .reported
                    .iter()
                    .any(|record| is_timestamp_fault(&record.fault))
                {
                    (
                    ErrorCode::InvalidTimestamp,
                    "The batch contains at least one record with an invalid timestamp for this \
                     topic."
                        .to_owned(),
                )
                } else {
                    (ErrorCode::InvalidRecord, summary(&records))
                };
                ProduceRejection {
                    records: Some(records),
                    ..ProduceRejection::with_log_start(code, reason).with_message()
                }
            }
            // Kafka accepts such batches, which exposes consumers to wrong offsets.
            ProducedRecordsError::SparseOffset { .. } => {
                ProduceRejection::with_log_start(ErrorCode::InvalidRecord, reason).with_message()
            }
            ProducedRecordsError::Unreadable(error) => match error {
                RecordsError::Record(_) => {
                    ProduceRejection::with_log_start(ErrorCode::InvalidRecord, reason)
                }
                RecordsError::Batch(_) => {
                    ProduceRejection::with_log_start(ErrorCode::UnsupportedCompressionType, reason)
                        .with_message()
                }
                // Producers react to this error by sending smaller batches.
                RecordsError::Compression(compression::Error::TooLarge { .. }) => {
                    ProduceRejection::without_log_start(ErrorCode::MessageTooLarge, reason)
                        .with_message()
                }
                // Kafka returns UNKNOWN_SERVER_ERROR. CORRUPT_MESSAGE would be wrong, because it
                // makes the producer retry the same batch.
                RecordsError::Compression(
                    compression::Error::Malformed { .. } | compression::Error::Compress { .. },
                ) => ProduceRejection::with_log_start(ErrorCode::InvalidRecord, reason)
                    .with_message(),
            },
        }
    }
}

fn summary(records: &InvalidRecords) -> String {
    let first = records.reported.iter().take(3).map(|record| {
        let index = record.index;
        format!("record {index}: {record}")
    });
    format!(
        "The batch contains {} invalid record(s), including: [{}]",
        records.count,
        first.collect::<Vec<_>>().join(", ")
    )
}

impl From<RecompressError> for ProduceRejection {
    fn from(error: RecompressError) -> ProduceRejection {
        let reason = error.to_string();
        match error {
            RecompressError::Records(error) => ProducedRecordsError::Unreadable(error).into(),
            RecompressError::TooLarge { .. } => {
                ProduceRejection::without_log_start(ErrorCode::MessageTooLarge, reason)
            }
            RecompressError::Compress { .. } => {
                ProduceRejection::with_log_start(ErrorCode::UnknownServerError, reason)
            }
        }
    }
}

impl From<AppendError> for ProduceRejection {
    fn from(error: AppendError) -> ProduceRejection {
        let (include_log_start, send_reason) = match &error {
            AppendError::Failed(RaftError::Rejected(rejection)) => match rejection {
                PartitionRejection::NotLeader { .. }
                | PartitionRejection::Canceled
                | PartitionRejection::AwaitingEarlierBatch { .. }
                | PartitionRejection::TransactionNotVerified { .. }
                | PartitionRejection::StaleManifest
                | PartitionRejection::Share(_)
                | PartitionRejection::StaleMarker { .. }
                | PartitionRejection::CorruptBatch { .. }
                | PartitionRejection::CorruptRecords { .. }
                | PartitionRejection::MessageTooLarge { .. } => (false, false),
                PartitionRejection::InvalidRecord { .. }
                | PartitionRejection::Producer(_)
                | PartitionRejection::TermTooLarge { .. }
                | PartitionRejection::OffsetsExhausted { .. }
                | PartitionRejection::OffsetOutOfRange { .. }
                | PartitionRejection::FeatureNotFinalized { .. }
                | PartitionRejection::DeletionNotAllowed => (true, false),
                PartitionRejection::TooManyProducers | PartitionRejection::Mirror(_) => {
                    (false, true)
                }
                PartitionRejection::UnsupportedCompression { .. } => (true, true),
            },
            AppendError::Failed(RaftError::Overloaded)
            | AppendError::DiskFull { .. }
            | AppendError::ReplicasFull { .. }
            | AppendError::TooLarge { .. } => (false, true),
            AppendError::Failed(_) => (false, false),
        };
        let ApiError { code, message } = error.into();
        ProduceRejection {
            code,
            reason: message,
            send_reason,
            records: None,
            include_log_start,
        }
    }
}
