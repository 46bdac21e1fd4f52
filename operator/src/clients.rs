//! Kafka clients for the managed clusters.

use crate::api::KafkaCluster;
use crate::lease::Fence;
use crate::object_key::ObjectKey;
use crate::objects::names;
use millrace_client::address::Address;
use millrace_client::{Client, ClientConfig, Error, TopicSelection};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio_util::task::LocalPoolHandle;

/// The time limit for one Kafka operation, including retries. The next reconcile retries an
/// operation that times out.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(10);

/// One Kafka client per cluster. All operations run on one dedicated thread, because their futures
/// are not `Send`.
#[derive(Debug)]
pub struct KafkaClients {
    clients: Mutex<HashMap<ObjectKey, (ClusterEndpoint, Client)>>,
    thread: LocalPoolHandle,
    fence: Fence,
}

/// Maps each broker ID to its rack.
pub type BrokerRacks = BTreeMap<i32, Option<String>>;

/// Fetches the brokers that are currently in the cluster.
pub async fn brokers(client: &Client) -> Result<BrokerRacks, Error> {
    let metadata = client.refresh(TopicSelection::None, false).await?;
    let brokers = metadata.brokers.values();
    Ok(brokers
        .map(|broker| (broker.id, broker.rack.clone()))
        .collect())
}

/// A cluster's key and bootstrap address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEndpoint {
    key: ObjectKey,
    address: Address,
}

impl ClusterEndpoint {
    /// Returns the cluster's endpoint, or `None` while no broker is ready.
    pub fn of(cluster: &KafkaCluster) -> Option<ClusterEndpoint> {
        let status = cluster.status.as_ref()?;
        status.brokers.iter().find(|broker| broker.ready)?;
        let listener = cluster.spec.listeners.first()?;
        let key = ObjectKey::of(cluster);
        let service = names::bootstrap_service(&key.name);
        let host = format!("{service}.{}.svc", key.namespace);
        Some(ClusterEndpoint {
            key,
            address: Address::new(host, listener.port.try_into().ok()?),
        })
    }
}

impl KafkaClients {
    pub fn new(fence: Fence) -> KafkaClients {
        KafkaClients {
            clients: Mutex::default(),
            thread: LocalPoolHandle::new(1),
            fence,
        }
    }

    /// Runs `operation` with the cluster's client. Fails without sending anything if this operator
    /// may have lost the lease.
    pub async fn call<T: Send + 'static, Fut>(
        &self,
        cluster: &ClusterEndpoint,
        operation: impl FnOnce(Client) -> Fut + Send + 'static,
    ) -> Result<T, Error>
    where
        Fut: Future<Output = Result<T, Error>> + 'static,
    {
        if !self.fence.is_open() {
            return Err(Error::Closed);
        }
        let client = self.client(cluster);
        let task = self.thread.spawn_pinned(move || operation(client));
        task.await.unwrap_or(Err(Error::Closed))
    }

    /// Drops the client of a deleted cluster, closing its connections.
    pub fn forget(&self, cluster: &ObjectKey) {
        let clients = self.clients.lock();
        clients
            .unwrap_or_else(PoisonError::into_inner)
            .remove(cluster);
    }

    fn client(&self, cluster: &ClusterEndpoint) -> Client {
        let clients = self.clients.lock();
        let mut clients = clients.unwrap_or_else(PoisonError::into_inner);
        if let Some((_, client)) = clients
            .get(&cluster.key)
            .filter(|(endpoint, _)| endpoint == cluster)
        {
            return client.clone();
        }
        let mut config = ClientConfig::new(vec![cluster.address.clone()]);
        config.client_id = names::MANAGER.to_owned();
        config.request_timeout = OPERATION_TIMEOUT;
        config.api_timeout = OPERATION_TIMEOUT;
        config.connect_timeout = OPERATION_TIMEOUT / 2;
        let client = Client::new(config);
        clients.insert(cluster.key.clone(), (cluster.clone(), client.clone()));
        client
    }
}
