//! The ports for Kafka clients. They are reserved at the beginning of startup, so that a conflict
//! is found early, and accept connections only at its end.

use super::ServerError;
use millrace_api::Broker;
use millrace_api::net::{self, BoundListener, ConnectionLimits, ReservedPort};
use millrace_common::memory_plan::MemoryPlan;
use millrace_config::{BrokerConfig, Listener};
use millrace_metadata::Endpoint;
use millrace_process::net::bind_with;
use rustix::process::{Resource, getrlimit};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(super) async fn reserve_all(
    config: &BrokerConfig,
) -> Result<Vec<(Listener, ReservedPort)>, ServerError> {
    let mut reserved = Vec::new();
    for listener in &config.listeners {
        let reserve = |address| async move { ReservedPort::bind(address) };
        let port = bind_with(&listener.host, listener.port, reserve)
            .await
            .map_err(listen_error(listener))?;
        reserved.push((listener.clone(), port));
    }
    Ok(reserved)
}

/// Starts accepting clients on the reserved ports, and on the inter-broker listener if
/// `controller_address` names it. Returns the address of each listener, by name.
pub(super) fn serve_clients(
    reserved: Vec<(Listener, ReservedPort)>,
    controller_address: Option<SocketAddr>,
    broker: &Arc<Broker>,
    stop: &CancellationToken,
    tasks: &TaskTracker,
) -> Result<Vec<(String, SocketAddr)>, ServerError> {
    // The order is that of `broker.listeners`.
    let mut listeners = Vec::new();
    for (listener, port) in reserved {
        let bound = port
            .listen(broker.connections.backlog)
            .map_err(listen_error(&listener))?;
        listeners.push((listener, bound));
    }
    if let Some(address) = controller_address {
        let clients = broker.replicas.cluster().peers().accept_clients();
        let bound = BoundListener::shared_with_peers(clients, address);
        listeners.push((broker.static_config.peer_listeners[0].clone(), bound));
    }

    let mut addresses = Vec::new();
    for ((listener, bound), security) in listeners.into_iter().zip(&broker.listeners) {
        tracing::info!(
            listener = listener.name,
            protocol = listener.protocol.name(),
            address = %bound.address,
            "listening"
        );
        addresses.push((listener.name, bound.address));
        tasks.spawn(bound.serve(
            broker.clone(),
            security.clone(),
            stop.clone(),
            tasks.clone(),
        ));
    }
    Ok(addresses)
}

fn listen_error(listener: &Listener) -> impl FnOnce(std::io::Error) -> ServerError {
    move |error| ServerError::Listen {
        listener: listener.to_string(),
        error,
    }
}

pub(super) fn connection_limits(config: &BrokerConfig, plan: MemoryPlan) -> ConnectionLimits {
    ConnectionLimits {
        idle: Duration::from_millis(
            u64::try_from(config.connections_max_idle_ms).unwrap_or(u64::MAX / 4),
        ),
        max_request_bytes: config.socket_request_max_bytes,
        backlog: u32::try_from(config.socket_listen_backlog_size).unwrap_or(1024),
        max_open: net::max_connections_for(getrlimit(Resource::Nofile).current),
        max_by_memory: plan.max_connections(),
        max_logins: plan.max_logins(),
        open: Default::default(),
        throttle: Default::default(),
    }
}

/// Returns the endpoints that are advertised to clients.
pub(super) async fn endpoints(
    config: &BrokerConfig,
    reserved: &[(Listener, ReservedPort)],
) -> Vec<Endpoint> {
    let mut endpoints = Vec::new();
    for advertised in &config.advertised_listeners {
        let bound = reserved
            .iter()
            .find(|(listener, _)| listener.name == advertised.name);
        let port = match (advertised.port, bound) {
            (0, Some((_, bound))) => bound.address.port(),
            (port, _) => port,
        };
        endpoints.push(Endpoint {
            listener: advertised.name.clone(),
            protocol: advertised.protocol.name().to_owned(),
            host: match advertised.host.as_str() {
                "" => local_host_name().await,
                host => host.to_owned(),
            },
            port,
        });
    }
    endpoints
}

/// Returns this machine's host name if it resolves, and otherwise `localhost`, which works for
/// local clients.
pub(super) async fn local_host_name() -> String {
    let name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let resolves = match tokio::net::lookup_host((name.as_str(), 0)).await {
        Ok(mut addresses) => addresses.next().is_some(),
        Err(_) => false,
    };
    if resolves {
        name
    } else {
        "localhost".to_owned()
    }
}
