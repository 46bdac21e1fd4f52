//! Sets up communication with the other brokers: their addresses, the secrets and certificates that
//! authenticate them, and the address that this broker advertises to them.

use super::ServerError;
use super::client_listeners::local_host_name;
use crate::identity::BrokerIdentity;
use crate::peer_listener::{self, PeerListener};
use crate::peer_secrets;
use millrace_cluster::{self as cluster, ClusterBuilder, InitialController};
use millrace_config::{BrokerConfig, Listener};
use millrace_metadata::Endpoint;
use millrace_rpc::{self as rpc, PeerAddress};
use millrace_security::SecurityLoadError;
use millrace_tls::{Certificates, TlsSettings};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Starts inter-broker communication. Also returns the endpoint at which other brokers reach this
/// one.
pub(super) async fn start_cluster(
    config: &BrokerConfig,
    identity: &BrokerIdentity,
    listener: Option<&PeerListener>,
    stop: &CancellationToken,
    tasks: &TaskTracker,
) -> Result<(ClusterBuilder, Option<Endpoint>), ServerError> {
    let controllers: Vec<InitialController> = identity
        .initial_controllers
        .iter()
        .map(|controller| InitialController {
            id: controller.id,
            address: PeerAddress {
                host: controller.host.clone(),
                port: controller.port,
            },
        })
        .collect();
    let bootstrap: Vec<PeerAddress> = config
        .other_bootstrap_servers()
        .map(|server| PeerAddress {
            host: server.host.clone(),
            port: server.port,
        })
        .collect();
    let is_standalone = bootstrap.is_empty()
        && controllers
            .iter()
            .all(|controller| controller.id == config.node_id);

    let address = listener.map(|listener| listener.address);
    peer_listener::check_security(config, address, !is_standalone)?;
    let is_closed = is_standalone && peer_listener::needs_secret(config);
    let secrets = peer_secrets::load(config, &identity.cluster_id, is_standalone, is_closed)?;

    let mut peers = rpc::PeerSettings::new(config.node_id, identity.cluster_id.clone(), secrets);
    if !config.peer_secret_files.is_empty() {
        let files = config.peer_secret_files.clone();
        let secrets = peers.secrets.clone();
        tasks.spawn(peer_secrets::reload_loop(files, secrets, stop.clone()));
    }
    peers.keepalive_interval = Duration::from_millis(config.peer_keepalive_ms);
    peers.idle_timeout = Duration::from_millis(config.peer_timeout_ms);

    if let Some(settings) = &config.peer_tls {
        let certificates = load_certificates(settings)?;
        tasks.spawn(certificates.clone().reload_loop(stop.clone()));
        if config.peer_allow_plaintext {
            tracing::warn!(
                "millrace.peer.allow.plaintext is set, so brokers without TLS are accepted; unset \
                 it once all brokers use TLS"
            );
        }
        peers.tls = Some(rpc::PeerTls {
            certificates,
            allows_plaintext: config.peer_allow_plaintext,
        });
    }

    let mut endpoint = None;
    if let Some(PeerListener {
        listener, address, ..
    }) = listener
    {
        tracing::info!(listener = listener.name, %address, "listening for brokers");
        if is_closed {
            tracing::info!("millrace.peer.secret.files is not set, so no other broker can join");
        } else if peer_listener::needs_secret(config) || peer_listener::is_exposed(config, *address)
        {
            tracing::warn!(
                "millrace.peer.secret.files is not set: any process that can reach the \
                 inter-broker listener and knows the cluster ID can join as a broker"
            );
        }
        let advertised_address = advertised_address(config, listener, *address).await;
        endpoint = Some(Endpoint {
            listener: listener.name.clone(),
            protocol: listener.protocol.name().to_owned(),
            host: advertised_address.host.clone(),
            port: advertised_address.port,
        });
        peers.advertised_address = Some(advertised_address);
    }

    let settings = cluster::ClusterSettings {
        peers,
        metadata_replica: identity.metadata_replica,
        metadata_directory: config.log_dirs[0].clone(),
        controllers,
        bootstrap,
        is_controller: config.is_controller,
        max_replica_lag: Duration::from_millis(
            u64::try_from(config.replica_lag_time_max_ms).unwrap_or(0),
        ),
        catch_up_bytes_per_second: config.catch_up_bytes_per_second,
        max_catch_up_backpressure: Duration::from_millis(config.catch_up_backpressure_max_ms),
    };
    let cluster = ClusterBuilder::new(settings, stop.clone(), tasks);
    Ok((cluster, endpoint))
}

/// Returns the advertised address, with a missing host or port taken from the bound listener.
async fn advertised_address(
    config: &BrokerConfig,
    listener: &Listener,
    address: SocketAddr,
) -> PeerAddress {
    let advertised = config.peer_advertised.as_ref();
    let host = advertised
        .map(|advertised| &advertised.host)
        .filter(|host| !host.is_empty())
        .unwrap_or(&listener.host);
    PeerAddress {
        host: match host.as_str() {
            "" | "0.0.0.0" | "::" => local_host_name().await,
            host => host.to_owned(),
        },
        port: match advertised.map_or(0, |advertised| advertised.port) {
            0 => address.port(),
            port => port,
        },
    }
}

fn load_certificates(settings: &TlsSettings) -> Result<Arc<Certificates>, ServerError> {
    match Certificates::load(settings.clone()) {
        Ok(certificates) => Ok(Arc::new(certificates)),
        Err(error) => Err(SecurityLoadError::Tls {
            listener: settings.listener.clone(),
            error,
        }
        .into()),
    }
}
