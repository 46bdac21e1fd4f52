//! The handle through which the rest of the broker reads the metadata image, watches it and submits
//! commands.

use super::acls::Acls;
use super::command::{MetadataCommand, MetadataOutput, MetadataRejection};
use super::controller_settings::ControllerSettings;
use super::image::{ConfigResource, MetadataImage};
use super::limits;
use millrace_common::ports::{Index, PeerId};
use millrace_raft::{RaftError, RaftStatus, Reply};
use serde::{Deserialize, Serialize};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

pub type MetadataError = RaftError<MetadataRejection>;

/// How long a command waits for an active controller, and how often it retries.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// How long the local image may lag behind another broker's.
const IMAGE_LAG_TIMEOUT: Duration = Duration::from_secs(1);

/// Passes a command to the metadata raft worker. Must not block.
pub type SubmitFn =
    Arc<dyn Fn(MetadataCommand, Reply<MetadataOutput, MetadataRejection>) + Send + Sync>;

/// Requests the raft status from the metadata worker. Must not block. The sender is dropped if the
/// worker is overloaded or has stopped.
pub type StatusFn = Arc<dyn Fn(oneshot::Sender<Option<RaftStatus>>) + Send + Sync>;

/// Forwards a command to the active controller. [`RaftError::Stopped`] means that no response
/// arrived and the outcome is unknown.
pub type ForwardFn = Box<
    dyn Fn(
            PeerId,
            MetadataCommand,
        ) -> Pin<Box<dyn Future<Output = Result<CommandResponse, MetadataError>> + Send>>
        + Send
        + Sync,
>;

/// The active controller's response to a forwarded command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommandResponse {
    pub output: MetadataOutput,
    /// The version of an image that includes the change.
    pub version: Index,
    pub settings: Arc<ControllerSettings>,
}

#[derive(Clone)]
pub struct MetadataHandle {
    image: watch::Receiver<Arc<MetadataImage>>,
    submit: SubmitFn,
    request_status: StatusFn,
    /// Only set in a cluster with other brokers.
    forward: Arc<OnceLock<ForwardFn>>,
    /// The settings with which this node responds while it is the active controller.
    own_settings: Arc<ControllerSettings>,
    /// The settings in the active controller's latest response.
    controller_settings: watch::Sender<Arc<ControllerSettings>>,
}

impl MetadataHandle {
    pub fn new(
        image: watch::Receiver<Arc<MetadataImage>>,
        submit: SubmitFn,
        request_status: StatusFn,
    ) -> MetadataHandle {
        MetadataHandle {
            image,
            submit,
            request_status,
            forward: Arc::default(),
            own_settings: Arc::default(),
            controller_settings: watch::Sender::default(),
        }
    }

    /// Sets the settings that apply while this node is the active controller.
    pub fn with_settings(self, settings: ControllerSettings) -> MetadataHandle {
        let own_settings = Arc::new(settings);
        MetadataHandle {
            controller_settings: watch::Sender::new(own_settings.clone()),
            own_settings,
            ..self
        }
    }

    /// Returns the active controller's settings as of the last command or read barrier that
    /// succeeded. A broker first learns them when it registers, before it serves clients.
    pub fn controller_settings(&self) -> Arc<ControllerSettings> {
        self.controller_settings.borrow().clone()
    }

    /// Enables forwarding of commands to an active controller on another broker. It applies to all
    /// clones, and only the first call has an effect.
    pub fn set_forwarder(&self, forward: ForwardFn) {
        let _ = self.forward.set(forward);
    }

    /// Returns the raft status of the local metadata replica, or `None` if it is unavailable.
    pub async fn status(&self) -> Option<RaftStatus> {
        let (sender, receiver) = oneshot::channel();
        (self.request_status)(sender);
        receiver.await.ok().flatten()
    }

    /// Returns this broker's current image.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.image.borrow().clone()
    }

    /// Returns the current ACLs. Holding them does not make the next change copy the whole image.
    pub fn acls(&self) -> Acls {
        self.image.borrow().acls.clone()
    }

    /// Subscribes to image changes.
    pub fn watch(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.image.clone()
    }

    /// Submits a command, and returns once its change is committed and visible in this broker's
    /// image. Waits up to `SUBMIT_TIMEOUT` for an active controller, and retries on the next one if
    /// the controller fails.
    pub async fn submit(&self, command: MetadataCommand) -> Result<MetadataOutput, MetadataError> {
        self.submit_until(command, None).await
    }

    /// Like [`MetadataHandle::submit`], but does not retry after `last_retry`. An attempt that has
    /// started by then is awaited, so that its outcome is known.
    pub async fn submit_until(
        &self,
        command: MetadataCommand,
        last_retry: Option<Instant>,
    ) -> Result<MetadataOutput, MetadataError> {
        let mut output = MetadataOutput::Done;
        for part in limits::split(command) {
            limits::check_command(&part).map_err(RaftError::Rejected)?;
            output = self.submit_with_retries(part, last_retry).await?;
        }
        Ok(output)
    }

    /// Returns once the local image has every change that the active controller knows of.
    ///
    /// This writes nothing to the log, so it is cheap enough for every request. A controller that
    /// has not noticed yet that it was deposed completes it with stale metadata. Before an action
    /// that cannot be undone, use [`MetadataHandle::linearizable_read_barrier`].
    pub async fn read_barrier(&self) -> Result<(), MetadataError> {
        self.submit_with_retries(no_change(), None).await.map(drop)
    }

    /// Returns once the local image has every change that was committed before this call.
    pub async fn linearizable_read_barrier(&self) -> Result<(), MetadataError> {
        // This command changes nothing but is written to the log, so a deposed controller cannot
        // complete it.
        let barrier = MetadataCommand::MarkCreated {
            broker: -1,
            topics: Default::default(),
        };
        self.submit_with_retries(barrier, None).await.map(drop)
    }

    async fn submit_with_retries(
        &self,
        command: MetadataCommand,
        last_retry: Option<Instant>,
    ) -> Result<MetadataOutput, MetadataError> {
        let deadline = Instant::now() + SUBMIT_TIMEOUT;
        // Whether an earlier attempt may have succeeded although its response was lost.
        let mut maybe_applied = false;
        loop {
            let leader = match self.submit_local(command.clone()).await {
                Ok(done) => return Ok(self.accept(done)),
                Err(RaftError::NotLeader { leader }) => leader,
                Err(
                    RaftError::Transferring { .. }
                    | RaftError::UnknownGroup
                    | RaftError::Rejected(MetadataRejection::NotLeader { .. }),
                ) => PeerId::NONE,
                Err(error) => return self.resolve_rejection(&command, error, maybe_applied).await,
            };

            let Some(forward) = self.forward.get() else {
                return Err(RaftError::NotLeader { leader });
            };
            if leader != 0 {
                match forward(leader, command.clone()).await {
                    Ok(done) if self.wait_for_version(done.version, deadline).await => {
                        return Ok(self.accept(done));
                    }
                    // Do not succeed before the local image has caught up: a caller would take a
                    // newly created object for a deleted one.
                    Ok(_) | Err(RaftError::Stopped | RaftError::Faulty(_)) => maybe_applied = true,
                    Err(
                        RaftError::NotLeader { .. }
                        | RaftError::Transferring { .. }
                        | RaftError::UnknownGroup
                        | RaftError::Rejected(MetadataRejection::NotLeader { .. }),
                    ) => {}
                    Err(error) => {
                        return self.resolve_rejection(&command, error, maybe_applied).await;
                    }
                }
            }

            tokio::time::sleep(RETRY_INTERVAL).await;
            if Instant::now() >= deadline.min(last_retry.unwrap_or(deadline)) {
                return Err(RaftError::NotLeader {
                    leader: PeerId::NONE,
                });
            }
        }
    }

    /// Records the settings in the active controller's response, and returns the command's output.
    fn accept(&self, response: CommandResponse) -> MetadataOutput {
        self.controller_settings.send_replace(response.settings);
        response.output
    }

    /// Handles a rejection. A retry after a lost response may be rejected because the first attempt
    /// succeeded, which counts as success.
    async fn resolve_rejection(
        &self,
        command: &MetadataCommand,
        error: MetadataError,
        maybe_applied: bool,
    ) -> Result<MetadataOutput, MetadataError> {
        let mut images = self.image.clone();
        let is_done = images.wait_for(|image| is_applied(image, command));
        let is_done = async { tokio::time::timeout(IMAGE_LAG_TIMEOUT, is_done).await };
        if maybe_applied && matches!(is_done.await, Ok(Ok(_))) {
            Ok(MetadataOutput::Done)
        } else {
            Err(error)
        }
    }

    /// Submits a command to the local replica, which rejects it unless it is the leader.
    pub async fn submit_local(
        &self,
        command: MetadataCommand,
    ) -> Result<CommandResponse, MetadataError> {
        // Only the active controller may forbid a command. An empty command in its place finds out
        // whether this node is active, and otherwise redirects the caller.
        let is_forbidden =
            !self.own_settings.delete_topic_enable && is_requested_deletion(&command);
        let command = if is_forbidden { no_change() } else { command };

        let (sender, receiver) = oneshot::channel();
        let reply = Reply::new(move |result| {
            let _ = sender.send(result);
        });
        (self.submit)(command, reply);
        let output = receiver.await.unwrap_or(Err(RaftError::Stopped))?;
        if is_forbidden {
            return Err(RaftError::Rejected(
                MetadataRejection::TopicDeletionDisabled,
            ));
        }

        Ok(CommandResponse {
            output,
            version: self.image().version,
            settings: self.own_settings.clone(),
        })
    }

    /// Waits until the local image has reached `version`. Returns false if `deadline` passes first.
    async fn wait_for_version(&self, version: Index, deadline: Instant) -> bool {
        let mut images = self.image.clone();
        let seen = images.wait_for(|image| image.version >= version);
        matches!(tokio::time::timeout_at(deadline, seen).await, Ok(Ok(_)))
    }
}

/// Returns a command that the active controller completes without writing to the log.
fn no_change() -> MetadataCommand {
    MetadataCommand::ChangeConfigs {
        resource: ConfigResource::AllBrokers,
        changes: Default::default(),
    }
}

/// Returns whether the command deletes a topic for a client.
fn is_requested_deletion(command: &MetadataCommand) -> bool {
    let MetadataCommand::Requested(_, requested) = command else {
        return false;
    };
    matches!(
        **requested,
        MetadataCommand::DeleteTopic(_)
            | MetadataCommand::SoftDeleteTopic(_)
            | MetadataCommand::PurgeTopic { .. }
            | MetadataCommand::UndeleteTopic {
                replaced: Some(_),
                ..
            }
    )
}

/// Returns whether the image already reflects the command.
fn is_applied(image: &MetadataImage, command: &MetadataCommand) -> bool {
    match command {
        MetadataCommand::DeleteTopic(id) | MetadataCommand::PurgeTopic { id, .. } => {
            image.stored_topic(id).is_none()
        }
        MetadataCommand::SoftDeleteTopic(request) => image.topic_by_id(&request.id).is_none(),
        MetadataCommand::AddPartitions { id, total, .. } => {
            let topic = image.topic_by_id(id);
            topic.is_some_and(|topic| topic.partitions.len() == *total as usize)
        }
        MetadataCommand::UnregisterBroker(id) => !image.brokers.contains_key(id),
        MetadataCommand::Requested(_, command) => is_applied(image, command),
        _ => false,
    }
}
