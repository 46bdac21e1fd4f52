//! Forwards metadata commands to the active controller.

use super::Quorum;
use crate::dispatcher::{FORWARD_COMMAND, decode, encode};
use millrace_common::ports::PeerId;
use millrace_metadata::{self as metadata, CommandResponse, MetadataCommand};
use millrace_raft::RaftError;
use std::sync::Arc;
use std::time::Duration;

/// How long the active controller may take to commit a command.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);

impl Quorum {
    pub(crate) fn enable_forwarding(self: &Arc<Self>, metadata: &metadata::MetadataHandle) {
        // A weak reference avoids a cycle, because the context holds the metadata handle.
        let this = Arc::downgrade(self);
        metadata.set_forwarder(Box::new(move |leader, command| {
            let this = this.upgrade();
            Box::pin(async move {
                match this {
                    Some(this) => this.forward_command(leader, command).await,
                    None => Err(RaftError::Stopped),
                }
            })
        }));
    }

    async fn forward_command(
        &self,
        leader: PeerId,
        command: MetadataCommand,
    ) -> Result<CommandResponse, metadata::MetadataError> {
        let unknown = || RaftError::NotLeader {
            leader: PeerId::NONE,
        };
        let broker = self.context.broker_of(leader).ok_or_else(unknown)?;
        let peers = self.context.peers();
        let body = encode(&command);
        let response = peers
            .request(broker, FORWARD_COMMAND, body, FORWARD_TIMEOUT)
            .await.map_err(|error| {
            tracing::debug!(broker, %error, "cannot forward a command to the active controller");
            RaftError::Stopped
        })?;
        decode::<Result<CommandResponse, metadata::MetadataError>>(broker, &response)
            .unwrap_or(Err(RaftError::Stopped))
    }
}
