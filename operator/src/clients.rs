//! Kafka clients for the managed clusters. Each connects to the cluster's operator listener with a
//! certificate from its internal CA, which exists only in memory.

use crate::api::KafkaCluster;
use crate::api::security::{AuthorityRole, generated_authority_secret};
use crate::api_client::FencedError;
use crate::lease::Fence;
use crate::object_key::ObjectKey;
use crate::objects::names;
use crate::pki::{Authority, CertificateRequest, ORGANIZATION, Usage};
use crate::untrusted::memory::Account;
use crate::untrusted::{MAX_NAME_BYTES, MAX_NODES, cut};
use crate::{http, secrets};
use anyhow::Context as _;
use futures_util::future::BoxFuture;
use jiff::Timestamp;
use millrace_client::address::Address;
use millrace_client::security::Security;
use millrace_client::{Client, ClientConfig, Error, TopicSelection};
use millrace_limits::{KeyedLocks, Pool};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio_util::task::LocalPoolHandle;

/// The time limit for one Kafka operation, including retries. The next reconcile retries an
/// operation that times out.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for all operations of one call. A broker's responses can prolong their sequence.
const CALL_TIMEOUT: Duration = Duration::from_secs(45);
/// The memory that all cached clients together may have been charged. A client's account only
/// grows, so the largest client is replaced from time to time.
const MAX_CACHED_BYTES: usize = 6 << 20;
/// A broker may wait five seconds for other brokers before it responds on its admin port.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(8);

/// The means by which requests reach the brokers.
#[derive(Clone)]
pub struct KafkaTransport {
    /// The thread that runs all operations, whose futures are not `Send`.
    pub thread: LocalPoolHandle,
    /// Creates a client. Tests redirect it, because a Service's name resolves only in Kubernetes.
    pub new_client: Arc<dyn Fn(ClientConfig) -> Client + Send + Sync>,
    /// Sends a GET request to a broker's admin port. Tests answer in the broker's place.
    pub admin_get: Arc<dyn Fn(IpAddr, String) -> AdminResponse + Send + Sync>,
    /// Sends a request to a gateway's schema registry. Tests answer in the registry's place.
    pub registry_call:
        Arc<dyn Fn(http::Endpoint, http::JsonRequest) -> AdminResponse + Send + Sync>,
}

pub type AdminResponse = BoxFuture<'static, Result<Value, http::Error>>;

fn admin_get(ip: IpAddr, path: String) -> AdminResponse {
    let endpoint = http::Endpoint {
        timeout: ADMIN_TIMEOUT,
        ..http::Endpoint::new(SocketAddr::new(ip, names::ADMIN_PORT))
    };
    Box::pin(async move { endpoint.get(&path).await })
}

fn registry_call(endpoint: http::Endpoint, request: http::JsonRequest) -> AdminResponse {
    let http::JsonRequest { method, path, body } = request;
    Box::pin(async move { endpoint.call(method, &path, body.as_ref()).await })
}

impl Default for KafkaTransport {
    fn default() -> KafkaTransport {
        KafkaTransport {
            thread: LocalPoolHandle::new(1),
            new_client: Arc::new(Client::new),
            admin_get: Arc::new(admin_get),
            registry_call: Arc::new(registry_call),
        }
    }
}

/// One Kafka client per cluster.
pub struct KafkaClients {
    clients: Mutex<HashMap<ObjectKey, CachedClient>>,
    /// Held while a cluster's client is created, so that concurrent reconciles share one.
    creating: KeyedLocks<ObjectKey>,
    response_memory: Pool,
    transport: KafkaTransport,
    fence: Fence,
    kubernetes: kube::Client,
}

#[derive(Clone)]
struct CachedClient {
    endpoint: ClusterEndpoint,
    client: Client,
    account: Arc<Account>,
}

/// Maps each broker ID to its rack.
pub type BrokerRacks = BTreeMap<i32, Option<String>>;

/// Fetches the brokers that are currently in the cluster.
pub async fn brokers(client: &Client) -> Result<BrokerRacks, Error> {
    let metadata = client.refresh(TopicSelection::None, false).await?;
    if metadata.brokers.len() > MAX_NODES {
        return Err(Error::Records(format!(
            "the cluster reports more than {MAX_NODES} brokers"
        )));
    }
    Ok(metadata
        .brokers
        .values()
        .map(|broker| {
            (
                broker.id,
                broker.rack.as_ref().map(|rack| cut(rack, MAX_NAME_BYTES)),
            )
        })
        .collect())
}

/// Identifies a cluster and the CA with which to authenticate to it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterEndpoint {
    key: ObjectKey,
    /// The client is replaced when this changes.
    authority_fingerprint: String,
}

impl ClusterEndpoint {
    /// Returns the cluster's endpoint, or `None` while no broker is ready.
    pub fn of(cluster: &KafkaCluster) -> Option<ClusterEndpoint> {
        let status = cluster.status.as_ref()?;
        status.brokers.iter().find(|broker| broker.ready)?;
        let authority = cluster.authority_status(AuthorityRole::Internal)?;
        Some(ClusterEndpoint {
            key: ObjectKey::of(cluster),
            authority_fingerprint: authority.fingerprint.clone(),
        })
    }

    fn address(&self) -> Address {
        let service = names::bootstrap_service(&self.key.name);
        Address::new(
            format!("{service}.{}.svc", self.key.namespace),
            names::OPERATOR_PORT,
        )
    }
}

impl KafkaClients {
    pub fn new(
        transport: KafkaTransport,
        fence: Fence,
        kubernetes: kube::Client,
        response_memory: Pool,
    ) -> KafkaClients {
        KafkaClients {
            clients: Mutex::default(),
            creating: KeyedLocks::default(),
            response_memory,
            transport,
            fence,
            kubernetes,
        }
    }

    /// Runs `operation` with the cluster's client. Fails without sending anything if this operator
    /// may have lost the lease, and pauses the operation if that happens later.
    pub async fn call<T: Send + 'static, Fut>(
        &self,
        cluster: &ClusterEndpoint,
        operation: impl FnOnce(Client) -> Fut + Send + 'static,
    ) -> Result<T, Error>
    where
        Fut: Future<Output = Result<T, Error>> + 'static,
    {
        let CachedClient {
            client, account, ..
        } = self.client(cluster).await?;

        // The wait for a client can outlast the lease, because both depend on the API server.
        if !self.fence.is_open() {
            // The error must be retriable, or callers would take it for a rejection by the brokers.
            return Err(Error::Connect {
                address: cluster.address().to_string(),
                reason: FencedError.to_string(),
            });
        }

        account.retain();
        let fence = self.fence.clone();
        let lease_runtime = Handle::current();
        // The task has its own timeout, because it continues if the reconcile is canceled.
        let task = self.transport.thread.spawn_pinned(move || {
            millrace_process::contain_panic(async move {
                let operation = fence.run_while_open(&lease_runtime, operation(client));
                let result = tokio::time::timeout(CALL_TIMEOUT, operation).await;
                result.map_err(|_| Error::TimedOut {
                    operation: "the requests to the brokers".to_owned(),
                    after: CALL_TIMEOUT,
                })?
            })
        });

        let result = task.await;
        self.evict_largest();

        let Ok(Some(result)) = result else {
            return Err(Error::Connect {
                address: cluster.address().to_string(),
                reason: "the operation panicked; the operator's log has the reason".to_owned(),
            });
        };
        match result {
            // After the internal CA was lost, the brokers need a moment to load the new one.
            Err(Error::Tls { address, reason }) => Err(Error::Connect { address, reason }),
            result => result,
        }
    }

    /// Like [`KafkaClients::call`], and drops `guard` only when the operation has ended. The
    /// operation outlives a reconcile that times out, so the reconcile's own guard is not enough.
    pub async fn call_holding<T: Send + 'static, Fut>(
        &self,
        cluster: &ClusterEndpoint,
        guard: impl Send + 'static,
        operation: impl FnOnce(Client) -> Fut + Send + 'static,
    ) -> Result<T, Error>
    where
        Fut: Future<Output = Result<T, Error>> + 'static,
    {
        let operation = move |client| async move {
            let _guard = guard;
            operation(client).await
        };
        self.call(cluster, operation).await
    }

    pub fn admin_get(&self, ip: IpAddr, path: &str) -> AdminResponse {
        (self.transport.admin_get)(ip, path.to_owned())
    }

    /// Sends a request to a schema registry, unless this operator may have lost the lease.
    pub async fn registry_call(
        &self,
        endpoint: &http::Endpoint,
        request: http::JsonRequest,
    ) -> Result<Value, http::Error> {
        if !self.fence.is_open() {
            return Err(http::Error::Transport(FencedError.to_string()));
        }
        (self.transport.registry_call)(endpoint.clone(), request).await
    }

    /// Drops the client of a deleted cluster, closing its connections.
    pub fn forget(&self, cluster: &ObjectKey) {
        self.clients.lock().remove(cluster);
    }

    /// Returns an empty account for the responses of a namespace's pods.
    pub fn new_account(&self, namespace: &str) -> Account {
        Account::new(&self.response_memory, namespace)
    }

    /// Drops clients until the rest fit in `MAX_CACHED_BYTES`. Running operations keep theirs.
    fn evict_largest(&self) {
        let mut clients = self.clients.lock();
        // The earlier charges of such a client may be all that fills its allowance.
        clients.retain(|_, cached| !cached.account.was_refused());
        let mut sizes = Vec::from_iter(
            clients
                .iter()
                .map(|(key, cached)| (cached.account.bytes(), key.clone())),
        );
        sizes.sort();
        let mut total_bytes = 0;
        for (bytes, key) in sizes {
            total_bytes += bytes;
            if total_bytes > MAX_CACHED_BYTES {
                clients.remove(&key);
            }
        }
    }

    async fn client(&self, cluster: &ClusterEndpoint) -> Result<CachedClient, Error> {
        let _creating = self.creating.lock(cluster.key.clone()).await;
        if let Some(cached) = self.clients.lock().get(&cluster.key)
            && cached.endpoint == *cluster
        {
            return Ok(cached.clone());
        }
        let security = self
            .security(&cluster.key)
            .await
            .map_err(|error| Error::Connect {
                address: cluster.address().to_string(),
                reason: format!("cannot load the internal CA: {error}"),
            })?;
        let mut config = ClientConfig::new(vec![cluster.address()]).with_security(security);
        config.client_id = names::MANAGER.to_owned();
        config.request_timeout = OPERATION_TIMEOUT;
        config.api_timeout = OPERATION_TIMEOUT;
        config.connect_timeout = OPERATION_TIMEOUT / 2;
        Ok(self.insert(cluster, config))
    }

    fn insert(&self, cluster: &ClusterEndpoint, mut config: ClientConfig) -> CachedClient {
        let account = Arc::new(self.new_account(&cluster.key.namespace));
        config.memory_meter = Some(account.clone());
        let cached = CachedClient {
            endpoint: cluster.clone(),
            client: (self.transport.new_client)(config),
            account,
        };
        self.clients
            .lock()
            .insert(cluster.key.clone(), cached.clone());
        cached
    }

    /// Issues a certificate that lasts as long as the CA. The CA is rotated before it expires, and
    /// that replaces the client.
    async fn security(&self, cluster: &ObjectKey) -> anyhow::Result<Security> {
        let name = generated_authority_secret(&cluster.name, AuthorityRole::Internal);
        let data = secrets::read(&self.kubernetes, &cluster.namespace, &name)
            .await?
            .with_context(|| format!("Secret {name} does not exist"))?;
        let request = CertificateRequest {
            common_name: names::OPERATOR_COMMON_NAME,
            organization: Some(ORGANIZATION),
            hosts: Default::default(),
            usage: Usage::Client,
        };
        let identity =
            Authority::from_secret(&data)?.issue(&request, Timestamp::now(), Timestamp::MAX)?;
        let settings = identity.client_settings(&Authority::trusted(&data)?);
        Ok(Security::default().with_tls(&settings)?)
    }
}

#[cfg(test)]
mod tests;
