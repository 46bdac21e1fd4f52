//! Without faults, the cluster settles: all brokers give the same answers, every replica is in
//! sync, and no move is left.

use super::{ReportedPartitions, ask_broker};
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::plan::BrokerId;
use crate::run::World;
use millrace_client::{Client, TopicPartition};

/// Returns the partitions, on which all brokers agree.
pub async fn wait_until_settled(world: &World) -> ReportedPartitions {
    let client = world.new_client();
    eventually("the cluster has settled", RECOVERY_LIMIT, async || {
        let partitions = agreed_partitions(world.plan.brokers(), |_| true).await?;
        check_in_sync(&partitions)?;
        check_membership(world, &client).await?;
        Ok::<_, String>(partitions)
    })
    .await
}

/// Returns the selected partitions if the brokers report the same about all of them.
pub(super) async fn agreed_partitions(
    brokers: impl IntoIterator<Item = BrokerId>,
    is_selected: impl Fn(&TopicPartition) -> bool,
) -> Result<ReportedPartitions, String> {
    let mut brokers = brokers.into_iter();
    let first = brokers.next().expect("there are brokers");
    let ask = async |broker| {
        let mut reported = ask_broker(broker).await?;
        reported.retain(|partition, _| is_selected(partition));
        Ok::<_, String>(reported)
    };
    let expected = ask(first).await?;

    for broker in brokers {
        let found = ask(broker).await?;
        for partition in expected.keys().chain(found.keys()) {
            let expected = expected.get(partition);
            let found = found.get(partition);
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
