//! The control record that ends a transaction in a partition.

use crate::{ProducerEpoch, Protocol};
use bytes::Bytes;
use millrace_wire::control::{ControlType, EndMarker};
use millrace_wire::{BatchBuilder, BatchSettings};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    pub producer: ProducerEpoch,
    pub is_commit: bool,
    pub protocol: Protocol,
    /// The coordinator's log position of the decision. Partition leaders use it to recognize a
    /// delayed marker. `None` for an administrator's marker.
    pub prepared_at: Option<i64>,
    /// The time of the decision, which becomes the marker's timestamp. After a recovery, it tells
    /// which decisions a partition has received.
    pub decided_ms: Option<i64>,
}

impl Marker {
    /// Encodes the marker as a control batch.
    pub fn batch(&self, coordinator_epoch: i32, now_ms: i64) -> Bytes {
        let mut builder = BatchBuilder::new(BatchSettings {
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            is_transactional: true,
            is_control: true,
            ..BatchSettings::default()
        });
        let key = if self.is_commit {
            ControlType::Commit
        } else {
            ControlType::Abort
        };
        let value = EndMarker { coordinator_epoch };
        builder.push(
            self.decided_ms.unwrap_or(now_ms),
            Some(&key.encode_key()),
            Some(&value.encode()),
        );
        builder
            .build()
            .expect("one small uncompressed record is a valid batch")
    }
}
