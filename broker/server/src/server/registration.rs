//! The metadata that a broker writes while it starts: the feature levels and first users of a new
//! cluster, and its own registration.

use super::ServerError;
use crate::identity::BrokerIdentity;
use millrace_config::BrokerConfig;
use millrace_metadata::{self as metadata, MetadataCommand, MetadataRejection, features};
use millrace_sasl::scram::bootstrap;
use std::path::Path;
use std::time::{Duration, Instant};

/// How long startup waits for an active controller.
pub(super) const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(30);

/// Registers this broker, after choosing the feature levels and first users if the cluster is new.
pub(super) async fn register(
    metadata: &metadata::MetadataHandle,
    config: &BrokerConfig,
    identity: &BrokerIdentity,
    broker: metadata::Broker,
) -> Result<(), ServerError> {
    let levels = features::bootstrap_levels(&identity.initial_features);
    submit_with_retry(metadata, MetadataCommand::BootstrapFeatures(levels)).await?;
    let users = initial_users(&config.log_dirs[0])?;
    if !users.is_empty() {
        let change = metadata::ScramChanged {
            upserted: users,
            ..millrace_security::scram::new_change()
        };
        submit_with_retry(metadata, MetadataCommand::BootstrapScram(change)).await?;
    }
    submit_with_retry(metadata, MetadataCommand::RegisterBroker(broker)).await?;

    for misplaced in metadata.controller_settings().misplaced(config) {
        tracing::warn!(
            setting = misplaced.name,
            broker_value = config.get(misplaced.name),
            controller_value = misplaced.controller_value,
            "this broker and the active controller disagree on a setting; set it on the {}",
            misplaced.belongs_on
        );
    }
    Ok(())
}

/// Reads the users that were given to `kafka-storage.sh format --add-scram`.
fn initial_users(directory: &Path) -> Result<Vec<metadata::ScramRecord>, ServerError> {
    let users = bootstrap::read(directory).map_err(|error| ServerError::Secret {
        path: directory.join(bootstrap::FILE).display().to_string(),
        reason: error.to_string(),
    })?;
    let record = |user: bootstrap::InitialUser| {
        millrace_security::scram::to_record(&user.name, user.mechanism, user.credential)
    };
    Ok(users.into_iter().map(record).collect())
}

/// Submits a command, retrying while the metadata quorum elects a leader.
async fn submit_with_retry(
    metadata: &metadata::MetadataHandle,
    command: MetadataCommand,
) -> Result<(), ServerError> {
    let deadline = Instant::now() + CONTROLLER_TIMEOUT;
    loop {
        match metadata.submit(command.clone()).await {
            Ok(_) => return Ok(()),
            Err(
                millrace_raft::RaftError::NotLeader { .. }
                | millrace_raft::RaftError::Rejected(MetadataRejection::NotLeader { .. }),
            ) => {
                if Instant::now() >= deadline {
                    return Err(ServerError::NoLeader);
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Err(error) => return Err(ServerError::Register(error)),
        }
    }
}
