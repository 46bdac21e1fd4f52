//! Forwards metadata commands to the active controller.

use super::Quorum;
use millrace_common::ports::PeerId;
use millrace_metadata::{self as metadata, CommandResponse, MetadataCommand, MetadataRejection};
use millrace_raft::RaftError;
use millrace_rpc::{Request, RpcError, kinds};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// How long the active controller may take to commit a command.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the active controller to commit a command.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct ForwardCommandRequest {
    pub command: MetadataCommand,
}

impl Request for ForwardCommandRequest {
    const KIND: u16 = kinds::FORWARD_COMMAND;
    type Response = Result<CommandResponse, metadata::MetadataError>;

    /// The command comes from a later release.
    fn response_if_malformed() -> Option<Self::Response> {
        Some(Err(RaftError::Rejected(
            MetadataRejection::ControllerTooOld,
        )))
    }
}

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
        let broker = self.routes.broker_of(leader).ok_or_else(unknown)?;
        let request = ForwardCommandRequest { command };
        match self
            .context
            .peers
            .call(broker, &request, FORWARD_TIMEOUT)
            .await
        {
            Ok(response) => response,
            Err(RpcError::InvalidResponse) => Err(RaftError::Stopped),
            Err(error) => {
                tracing::debug!(
                    broker,
                    %error,
                    "cannot forward a command to the active controller"
                );
                Err(RaftError::Stopped)
            }
        }
    }
}
