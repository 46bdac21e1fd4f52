//! Administration through a controller listener (KIP-919).
//!
//! The client recognizes such a listener by its APIs. The controllers then take the place of the
//! brokers in the cached metadata, and operations that need a broker fail.

use crate::connection::Connection;
use crate::wire::messages::metadata_response::MetadataResponseBroker;
use crate::wire::messages::{DescribeClusterRequest, MetadataResponse};
use crate::{Client, Error};

pub(crate) const ENDPOINT_TYPE_BROKER: i8 = 1;
pub(crate) const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

impl Client {
    /// Returns whether the bootstrap servers are controller listeners.
    pub async fn uses_controllers(&self) -> Result<bool, Error> {
        let connection = self.retry("apiVersions", || self.any_broker()).await?;
        Ok(connection.versions().is_controller())
    }
}

/// Lists the controllers, in the form in which a broker lists the brokers.
pub(crate) async fn request_controllers(
    connection: &Connection,
) -> Result<MetadataResponse, Error> {
    let request = DescribeClusterRequest::default().with_endpoint_type(ENDPOINT_TYPE_CONTROLLER);
    let cluster = connection.send(&request).await?;
    Error::check(cluster.error_code, cluster.error_message.as_deref())?;

    let controllers = cluster.brokers.into_iter().map(|controller| {
        MetadataResponseBroker::default()
            .with_node_id(controller.broker_id)
            .with_host(controller.host)
            .with_port(controller.port)
    });
    Ok(MetadataResponse::default()
        .with_cluster_id(Some(cluster.cluster_id))
        .with_controller_id(cluster.controller_id)
        .with_brokers(controllers.collect()))
}
