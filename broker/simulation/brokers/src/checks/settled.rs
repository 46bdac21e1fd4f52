//! Without faults, the cluster settles: all brokers give the same answers, every replica is in
//! sync, and no move is left.

use super::{ReportedPartition, ReportedPartitions, ask_broker};
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::plan::BrokerId;
use crate::run::World;
use millrace_client::Client;

/// Returns the partitions, on which all brokers agree.
pub async fn wait_until_settled(world: &World) -> ReportedPartitions {
    let client = world.new_client();
    eventually("the cluster has settled", RECOVERY_LIMIT, async || {
        let partitions = agreed_partitions(world.plan.brokers()).await?;
        check_in_sync(&partitions)?;
        check_membership(world, &client).await?;
        Ok::<_, String>(partitions)
    })
    .await
}

/// Returns the partitions if the brokers report the same about all of them.
pub(super) async fn agreed_partitions(
    brokers: impl IntoIterator<Item = BrokerId>,
) -> Result<ReportedPartitions, String> {
    let mut brokers = brokers.into_iter();
    let first = brokers.next().expect("there are brokers");
    let expected = ask_broker(first).await?;

    // A broker that has started since a partition lost its leader does not know the last epoch.
    let comparable = |state: &ReportedPartition| ReportedPartition {
        epoch: state.leader.map_or(-1, |_| state.epoch),
        ..state.clone()
    };

    for broker in brokers {
        let found = ask_broker(broker).await?;
        for partition in expected.keys().chain(found.keys()) {
            let expected = expected.get(partition).map(comparable);
            let found = found.get(partition).map(comparable);
            if expected != found {
                return Err(format!(
                    "{partition} is {expected:?} on broker {first}, but {found:?} on broker {broker}"
                ));
            }
        }
    }
    Ok(expected)
}

fn check_in_sync(partitions: &ReportedPartitions) -> Result<(), String> {
    for (partition, state) in partitions {
        let is_in_sync = state.replicas.iter().all(|id| state.in_sync.contains(id));
        if state.leader.is_none() || !is_in_sync || !state.offline.is_empty() {
            return Err(format!("{partition} is {state:?}"));
        }
    }
    Ok(())
}

/// Checks that all brokers are registered, that no reassignment runs, and that the metadata quorum
/// survives a failure.
async fn check_membership(world: &World, client: &Client) -> Result<(), String> {
    let to_text = |error: millrace_client::Error| error.to_string();

    let brokers = client
        .describe_cluster(false)
        .await
        .map_err(to_text)?
        .brokers;
    if brokers.len() < world.plan.broker_count as usize {
        return Err(format!("only {} brokers are registered", brokers.len()));
    }

    let reassignments = client.list_reassignments().await.map_err(to_text)?;
    if let Some((partition, reassignment)) = reassignments.first_key_value() {
        return Err(format!("{partition} has the {reassignment:?}"));
    }

    let quorum = client.describe_quorum().await.map_err(to_text)?;
    if quorum.voters.len() < 3 {
        return Err(format!("the metadata has the {quorum:?}"));
    }
    Ok(())
}
