//! Finalizes `millrace.version` once a rolling upgrade is complete.

use super::roll::PodStates;
use crate::clients::{ClusterEndpoint, KafkaClients};
use millrace_client::admin::{Features, UpgradeType};
use millrace_client::wire::features::MILLRACE_VERSION;
use millrace_client::{Client, Error};
use std::collections::BTreeMap;

/// Returns true if every broker is ready and runs the desired revision.
pub fn is_rolled_out(pods: &PodStates) -> bool {
    pods.outdated.is_empty() && pods.outdated_stopped.is_empty() && pods.unavailable.is_empty()
}

/// Returns the level to finalize, if any. It comes from the brokers, which may run another release
/// than the operator.
fn pending_level(features: &Features) -> Option<i16> {
    let feature = features.by_name.get(MILLRACE_VERSION.name)?;
    let (_, highest) = feature.supported?;
    (highest > feature.finalized.unwrap_or(0)).then_some(highest)
}

/// Raises the level to the highest that the brokers support. Only reads if it is already there.
pub async fn finalize(clients: &KafkaClients, cluster: &ClusterEndpoint) -> Result<(), Error> {
    let operation = async move |client: Client| {
        let features = client.describe_features().await?;
        let Some(level) = pending_level(&features) else {
            return Ok(());
        };
        let levels = BTreeMap::from([(MILLRACE_VERSION.name.to_owned(), level)]);
        let results = client
            .update_features(&levels, UpgradeType::Upgrade, false)
            .await?;
        results.into_values().try_for_each(|result| result)?;
        tracing::info!(?levels, "finalized the feature levels");
        Ok(())
    };
    clients.call(cluster, operation).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::admin::Feature;

    #[test]
    fn level_is_written_only_if_the_brokers_support_a_higher_one() {
        let pending = |supported, finalized| {
            let feature = Feature {
                supported,
                finalized,
            };
            pending_level(&Features {
                by_name: [(MILLRACE_VERSION.name.to_owned(), feature)].into(),
                epoch: None,
            })
        };
        assert_eq!(pending(Some((0, 1)), None), Some(1));
        assert_eq!(pending(Some((0, 9)), Some(1)), Some(9));
        assert_eq!(pending(Some((0, 9)), Some(9)), None);
        assert_eq!(
            pending_level(&Features::default()),
            None,
            "the feature is unknown"
        );
    }

    #[test]
    fn level_waits_for_every_broker() {
        assert!(is_rolled_out(&PodStates::default()));
        let mut states = [(); 3].map(|()| PodStates::default());
        states[0].outdated.insert(1);
        states[1].outdated_stopped.insert(1);
        states[2].unavailable.insert(1);
        assert!(!states.iter().any(is_rolled_out));
    }
}
