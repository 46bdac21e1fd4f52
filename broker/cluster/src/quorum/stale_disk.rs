//! Keeps apart brokers whose disks are copies from different times, such as volume snapshots. An
//! old copy lacks records and votes that its broker has acknowledged.
//!
//! The frames between brokers carry the positions up to which the sender's logs are synced, and the
//! receiver stores them; see [`SyncedPosition`]. In the handshake, each broker states what it
//! remembers of the other, which compares that with its own directories.
//!
//! **Invariant:** a broker exchanges no frames with a peer that remembers more of it than it has.
//! One of the two stops, and neither changes its data.

use super::Quorum;
use crate::peers::BrokerInfo;
use bytes::Bytes;
use millrace_metadata::BrokerId;
use millrace_rpc::{Body, Notification, Refusal, kinds};
use millrace_storage::log_dir::SyncedPosition;

const GUIDE: &str = "see \"Continue from copies of the volumes\" in docs/operations/recover.md";

/// The positions up to which the sender's logs are synced. It precedes the sender's other frames.
pub(crate) struct SyncedPositionsNotification {
    positions: Vec<SyncedPosition>,
}

impl Notification for SyncedPositionsNotification {
    const KIND: u16 = kinds::SYNCED_POSITIONS;
}

impl Body for SyncedPositionsNotification {
    fn encode(&self) -> Bytes {
        SyncedPosition::encode_all(&self.positions)
    }

    fn decode(_from: BrokerId, body: Bytes) -> Option<Self> {
        let positions = SyncedPosition::decode_all(&body).ok()?;
        Some(SyncedPositionsNotification { positions })
    }
}

impl Quorum {
    /// Returns the positions that precede this broker's frames, if it has synced anything.
    pub(crate) fn synced_positions(&self) -> Option<SyncedPositionsNotification> {
        let positions = self.context.engine()?.synced_positions();
        (!positions.is_empty()).then_some(SyncedPositionsNotification { positions })
    }

    pub(crate) fn on_synced_positions(&self, from: BrokerId, synced: &SyncedPositionsNotification) {
        if let Some(engine) = self.context.engine() {
            engine.remember_positions(from, &synced.positions);
        }
    }

    /// Returns the value of [`BrokerInfo::remembered_positions`] for a handshake with `broker`.
    pub(crate) fn remembered_positions(&self, broker: BrokerId) -> Vec<u8> {
        let positions = self
            .context
            .engine()
            .map_or_default(|engine| engine.remembered_positions(broker));
        SyncedPosition::encode_all(&positions).into()
    }

    /// Refuses `broker` if it remembers a later position of one of this broker's logs, and decides
    /// which of the two stops.
    pub(crate) fn check_own_disks(
        &self,
        broker: BrokerId,
        info: &BrokerInfo,
    ) -> Result<(), Refusal> {
        let remembered = SyncedPosition::decode_all(&info.remembered_positions).unwrap_or_default();
        let engine = self.context.engine();
        let Some((path, synced)) = engine.and_then(|engine| engine.find_old_copy(&remembered))
        else {
            return Ok(());
        };

        let me = self.context.me;
        let finding = format!(
            "the log directory {path} of broker {me} is an old copy: broker {broker} has seen its \
             log up to byte {} of segment {}, and the copy was taken before that",
            synced.position.offset, synced.position.segment
        );

        // The running cluster has clients, and the returning broker loses nothing by stopping.
        if self.has_registered() && !info.has_registered {
            return Err(Refusal::MustStop(format!(
                "{finding}. Broker {me} already serves, so broker {broker} stops, and may have \
                 records that the cluster lacks. To keep those, stop all brokers, restore the \
                 same copies again, and run `millrace recover` with --old-copies before any broker \
                 starts. To discard them, give broker {broker} empty, formatted log directories; \
                 {GUIDE}"
            )));
        }

        self.stop_broker(&format!(
            "{finding}. If only this broker was restored, move its log directories aside and \
             format empty ones, and it is rebuilt from the others. If several were, or if it has \
             the only replica of a partition, stop all brokers and run `millrace recover` with \
             --old-copies; {GUIDE}"
        ));
        Err(Refusal::Other(finding))
    }
}
