//! Dynamic broker settings, which are stored as cluster-wide defaults and take effect without a
//! restart.

use crate::clients::{ClusterEndpoint, KafkaClients};
use crate::kafka_settings::{self, Properties};
use millrace_client::admin::{ConfigResource, ConfigSource, ResourceType};
use millrace_client::{Client, Error};

/// Sets the cluster-wide defaults to exactly `desired`. Per-broker overrides are left unchanged.
pub async fn apply(
    clients: &KafkaClients,
    cluster: &ClusterEndpoint,
    desired: Properties,
) -> Result<(), Error> {
    let operation = async move |client: Client| {
        let all_brokers = ConfigResource {
            kind: ResourceType::Broker,
            name: String::new(),
        };
        let source = ConfigSource::DynamicDefaultBroker;
        let current = kafka_settings::describe_overrides(&client, &all_brokers, source).await?;
        let changes = kafka_settings::changes(&current, &desired);
        if changes.is_empty() {
            return Ok(());
        }
        tracing::info!(
            ?changes,
            "updating the cluster-wide dynamic broker settings"
        );
        client.alter_configs(&all_brokers, &changes, false).await
    };
    clients.call(cluster, operation).await
}
