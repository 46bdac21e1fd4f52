//! Changes the metadata on behalf of a client: within its allowances, and with an audit line.
//!
//! A command names its requester, so the active controller enforces the allowances and every
//! replica audits the commit.

use super::audit::Uncancellable;
use crate::{Broker, RequestContext};
use millrace_common::metrics::Limit;
use millrace_limits::{Holder, Ledger};
use millrace_metadata::MetadataRejection;
use millrace_metadata::{
    self as metadata, MetadataCommand, MetadataError, MetadataImage, MetadataLimits,
    MetadataOutput, NewTopic, Placement, Requester,
};
use millrace_security::AuditedChange;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use tokio::time::{Instant, timeout_at};

/// The size of the commands that one broker has in progress. It is well below the limits of the
/// active controller's queue, which brokers also need for their own commands.
pub(crate) const COMMAND_POOL_BYTES: usize = 4 << 20;

/// The least that a command is charged, which bounds their number.
const MIN_COMMAND_BYTES: usize = 8 << 10;

impl RequestContext {
    /// Runs [`Broker::change_metadata`] for the caller, and also audits a failure. That line
    /// records what the caller was told. After a timeout or a change of controller the command can
    /// still commit, and then has a second line with the outcome `ok`.
    pub(crate) async fn change_metadata(
        &self,
        command: MetadataCommand,
        deadline: Instant,
    ) -> Result<MetadataOutput, ApiError> {
        let broker = &self.broker;
        let requester = self.requester();
        let changes = AuditedChange::of_command(&command, &broker.metadata.image());
        let result = broker.change_metadata(&requester, command, deadline).await;
        if let Err(error) = &result {
            for change in &changes {
                self.caller.audit.rejected(&requester, change, error.code);
            }
        }
        result
    }

    /// Returns the result that `command` would have against `image`, without changing anything.
    pub(crate) fn preview_metadata(
        &self,
        image: &MetadataImage,
        command: MetadataCommand,
    ) -> Result<MetadataOutput, ApiError> {
        self.broker.check_topic_rules(image, &command)?;

        let command = command.requested_by(self.requester());
        Ok(metadata::preview(
            image,
            command,
            self.broker.metadata_limits(),
        )?)
    }
}

impl Broker {
    /// Returns the label and the ledger of each pool that metadata changes draw on.
    pub fn metadata_pools(&self) -> [(&'static str, Ledger); 3] {
        let image = self.metadata.image();
        let [bytes, replicas] = self.metadata_limits().pools(&image, self.id());
        let commands = ("metadata_commands", self.metadata_commands.ledger());
        [bytes, replicas, commands]
    }

    fn metadata_limits(&self) -> MetadataLimits {
        MetadataLimits::from_config(&self.static_config)
    }

    /// Submits a metadata command and waits for it until `deadline`. A command that times out may
    /// still take effect, and is then audited like any other.
    pub(crate) async fn change_metadata(
        &self,
        requester: &Requester,
        mut command: MetadataCommand,
        deadline: Instant,
    ) -> Result<MetadataOutput, ApiError> {
        self.check_topic_rules(&self.metadata.image(), &command)?;
        if let MetadataCommand::CreateTopic(NewTopic { placement, .. })
        | MetadataCommand::AddPartitions { placement, .. } = &mut command
        {
            self.check_placement(placement)?;
            self.exclude_down_brokers(placement);
        }
        match timeout_at(deadline, self.submit(requester.clone(), command, deadline)).await {
            Ok(Err(MetadataError::NotLeader { .. })) if Instant::now() >= deadline => {
                Err(ErrorCode::RequestTimedOut.into())
            }
            Ok(result) => {
                if let Err(MetadataError::Rejected(MetadataRejection::LimitExceeded(reason))) =
                    &result
                {
                    let refusals = &self.metrics.refusals;
                    refusals.record(Limit::Metadata, &requester.principal, reason);
                }
                Ok(result?)
            }
            Err(_) => Err(ErrorCode::RequestTimedOut.into()),
        }
    }

    async fn submit(
        &self,
        requester: Requester,
        command: MetadataCommand,
        deadline: Instant,
    ) -> Result<MetadataOutput, MetadataError> {
        let holder = if requester.is_administrator {
            Holder::administrator(&*requester.principal)
        } else {
            Holder::tenant(&*requester.principal)
        };
        let bytes = command.estimated_bytes().max(MIN_COMMAND_BYTES);
        let reservation = self.metadata_commands.reserve(&holder, bytes).await;

        let command = command.requested_by(requester);
        let metadata = self.metadata.clone();
        // The reservation lasts as long as the command, so a short timeout does not evade the pool.
        let submission = Uncancellable::new(async move {
            let result = metadata.submit_until(command, Some(deadline)).await;
            drop(reservation);
            result
        });
        submission.await
    }

    /// Checks that each manually assigned partition has at least one live broker to create it.
    fn check_placement(&self, placement: &Placement) -> Result<(), ApiError> {
        let Placement::Manual(assignment) = placement else {
            return Ok(());
        };
        let cluster = self.replicas.cluster();
        let image = self.metadata.image();
        let is_down = |id: &i32| image.brokers.contains_key(id) && !cluster.may_be_up(*id);
        let all_down = |brokers: &Vec<i32>| !brokers.is_empty() && brokers.iter().all(is_down);
        match assignment.iter().position(all_down) {
            None => Ok(()),
            Some(partition) => Err(ApiError::new(
                ErrorCode::InvalidReplicaAssignment,
                format!(
                    "Every broker assigned to partition {partition} is down; assign at least one \
                     running broker."
                ),
            )),
        }
    }

    /// Excludes brokers that appear to be down from automatic replica placement.
    fn exclude_down_brokers(&self, placement: &mut Placement) {
        if let Placement::Automatic { down, .. } = placement {
            *down = self.replicas.cluster().down();
        }
    }
}
