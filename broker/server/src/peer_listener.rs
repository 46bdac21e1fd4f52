//! Binds the inter-broker listener, and rejects one that any host could use to join the cluster, or
//! that lacks the encryption that the settings ask for.

use crate::identity::BrokerIdentity;
use crate::server::ServerError;
use millrace_config::{BrokerConfig, Listener, SecurityProtocol, is_wildcard};
use millrace_process::net::bind_with;
use millrace_tls::ClientAuth;
use std::net::{IpAddr, SocketAddr};
use tokio::net::TcpListener;

pub struct PeerListener {
    /// The configured listener, with the host that was actually bound.
    pub listener: Listener,
    pub socket: TcpListener,
    pub address: SocketAddr,
}

/// Binds the inter-broker listener. If the settings name none, it uses an ephemeral port. A
/// standalone broker needs no such listener.
pub async fn bind(
    config: &BrokerConfig,
    identity: &BrokerIdentity,
) -> Result<Option<PeerListener>, ServerError> {
    let mut listener = match config.peer_listeners.first() {
        Some(listener) => listener.clone(),
        None if config.has_other_controllers() => implicit_listener(config),
        None => return Ok(None),
    };
    if (is_wildcard(&listener.host) || config.peer_listeners.is_empty())
        && let Some(host) = loopback_host(config, identity)
    {
        tracing::info!(
            host,
            "all voter addresses are loopback, so the inter-broker listener binds to loopback"
        );
        listener.host = host.to_owned();
    }
    let failed = |error| ServerError::Listen {
        listener: listener.to_string(),
        error,
    };
    let socket = bind_with(&listener.host, listener.port, TcpListener::bind)
        .await
        .map_err(failed)?;
    let address = socket.local_addr().map_err(failed)?;
    Ok(Some(PeerListener {
        listener,
        socket,
        address,
    }))
}

/// Returns a listener on an ephemeral port, on the host of `inter.broker.listener.name`.
fn implicit_listener(config: &BrokerConfig) -> Listener {
    let client = config
        .listeners
        .iter()
        .find(|listener| listener.name == config.inter_broker_listener);
    let tls = config.peer_tls.as_ref();
    Listener {
        name: tls.map_or("CONTROLLER", |tls| &tls.listener).to_owned(),
        protocol: tls.map_or(SecurityProtocol::Plaintext, |_| SecurityProtocol::Ssl),
        host: client.map_or_else(String::new, |listener| listener.host.clone()),
        port: 0,
    }
}

/// If every known voter address is loopback, the whole cluster is on this machine. Returns the host
/// at which the other brokers then expect this one.
fn loopback_host<'a>(config: &'a BrokerConfig, identity: &'a BrokerIdentity) -> Option<&'a str> {
    let voters = identity.initial_controllers.iter();
    let own = voters.clone().filter(|voter| voter.id == config.node_id);
    let advertised = config
        .peer_advertised
        .iter()
        .map(|address| address.host.as_str());
    // This broker's own addresses come first. An empty host names no address.
    let hosts: Vec<&str> = own
        .map(|voter| voter.host.as_str())
        .chain(advertised)
        .chain(voters.map(|voter| voter.host.as_str()))
        .chain(
            config
                .quorum_bootstrap
                .iter()
                .map(|address| address.host.as_str()),
        )
        .filter(|host| !host.is_empty())
        .collect();
    let is_local = hosts.iter().all(|host| is_loopback(host));
    hosts.first().copied().filter(|_| is_local)
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host
            .parse()
            .is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
}

/// Returns true if brokers must present certificates to each other.
pub fn requires_certificates(config: &BrokerConfig) -> bool {
    let is_mutual = config
        .peer_tls
        .as_ref()
        .is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    is_mutual && !config.peer_allow_plaintext
}

/// Returns true if a client could join as a broker, with the cluster ID that any client can read.
/// With ACLs, certificates do not count as protection, because the same CA often signs those of
/// clients.
fn is_unauthenticated(config: &BrokerConfig) -> bool {
    config.peer_secret_files.is_empty()
        && (config.has_authorizer() || !requires_certificates(config))
}

/// Returns true if a client on another machine could join through the listener at `address`.
pub fn is_exposed(config: &BrokerConfig, address: SocketAddr) -> bool {
    is_unauthenticated(config) && !address.ip().to_canonical().is_loopback()
}

/// Returns true if a process could bypass the security of the client listeners by joining as a
/// broker, even if only from this machine. A standalone broker then admits no other broker.
pub fn needs_secret(config: &BrokerConfig) -> bool {
    config.restricts_access() && is_unauthenticated(config) && !config.peer_allow_unauthenticated
}

/// Rejects an unencrypted or exposed listener in a cluster of several brokers, unless the settings
/// allow it.
pub fn check_security(
    config: &BrokerConfig,
    address: Option<SocketAddr>,
    has_other_brokers: bool,
) -> Result<(), ServerError> {
    if !has_other_brokers {
        return Ok(());
    }
    if let Some(setting) = config.unmet_encryption_setting() {
        return Err(ServerError::UnencryptedPeers { setting });
    }

    match address.filter(|address| is_exposed(config, *address)) {
        Some(address) if !config.peer_allow_unauthenticated => {
            Err(ServerError::UnauthenticatedPeers { address })
        }
        _ => Ok(()),
    }
}

/// Returns whether the listener at `address` also serves administrative clients (KIP-919). Fails if
/// the settings ask for that, but a client could then bypass the cluster's security.
pub fn serves_clients(config: &BrokerConfig, address: SocketAddr) -> Result<bool, ServerError> {
    let mut listeners = config.listener_settings.values();
    let Some(settings) = listeners.find(|settings| settings.is_controller) else {
        return Ok(false);
    };
    let has_secret = !config.peer_secret_files.is_empty();

    // By default, clients are served only where any process may already join as a broker.
    if config.controller_admin_enabled.is_none() {
        let is_trusted_network = !is_exposed(config, address) || config.peer_allow_unauthenticated;
        return Ok(is_trusted_network && !has_secret && !config.restricts_access());
    }

    if config.restricts_access() && !settings.requires_login() {
        return Err(ServerError::UnsafeControllerAdmin(
            "a controller listener with SASL or with ssl.client.auth=required",
        ));
    }
    if config.restricts_access() && !has_secret {
        return Err(ServerError::UnsafeControllerAdmin(
            "millrace.peer.secret.files, so that a client cannot join as a broker",
        ));
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use millrace_config::{BrokerConfig, ConfigSources};

    fn controller(protocol: &str, more: &[&str]) -> BrokerConfig {
        let settings = format!(
            "node.id=1 process.roles=controller controller.listener.names=C \
             controller.quorum.voters=1@one:9093 listeners=C://:9093 \
             listener.security.protocol.map=C:{protocol} {}",
            more.join(" ")
        );
        let sources = ConfigSources {
            overrides: settings.split_whitespace().map(str::to_owned).collect(),
            environment: Vec::new(),
            file: None,
        };
        BrokerConfig::load(&sources).expect("valid settings").config
    }

    const SECRET: &str = "millrace.peer.secret.files=secret";

    #[test]
    fn only_an_open_controller_serves_clients_by_default() {
        let serves = |address: &str, protocol: &str, more: &[&str]| {
            let address = address.parse().expect("a valid address");
            super::serves_clients(&controller(protocol, more), address).expect("safe settings")
        };
        let consent = "millrace.peer.allow.unauthenticated=true";
        let disabled = "millrace.controller.admin.enabled=false";

        assert!(serves("127.0.0.1:1", "PLAINTEXT", &[]));
        assert!(serves("0.0.0.0:1", "PLAINTEXT", &[consent]));
        assert!(!serves("0.0.0.0:1", "PLAINTEXT", &[]));
        assert!(!serves("127.0.0.1:1", "PLAINTEXT", &[disabled]));
        assert!(!serves("127.0.0.1:1", "PLAINTEXT", &[SECRET]));
        assert!(!serves("127.0.0.1:1", "PLAINTEXT,B:SSL", &[]));
        assert!(!serves("127.0.0.1:1", "SASL_PLAINTEXT", &[]));
    }

    #[test]
    fn secured_controller_needs_a_login_and_a_secret_to_serve_clients() {
        let serves = |protocol: &str, more: &[&str]| {
            let settings = [more, &["millrace.controller.admin.enabled=true"]].concat();
            let address = "0.0.0.0:1".parse().expect("a valid address");
            super::serves_clients(&controller(protocol, &settings), address).ok()
        };
        let stores = "ssl.keystore.location=key ssl.truststore.location=ca";
        let required = "ssl.client.auth=required";
        let requested = "ssl.client.auth=requested";

        assert_eq!(serves("PLAINTEXT", &[SECRET]), Some(true));
        assert_eq!(serves("PLAINTEXT,B:SSL", &[SECRET]), None);
        assert_eq!(serves("SSL", &[stores, required, SECRET]), Some(true));
        assert_eq!(serves("SSL", &[stores, requested, SECRET]), None);
        assert_eq!(serves("SSL", &[stores, required]), None);
    }

    #[test]
    fn controller_with_a_secured_listener_needs_a_secret() {
        for (protocol, expected) in [
            ("PLAINTEXT", false),
            ("PLAINTEXT,SSL:SSL", false),
            ("PLAINTEXT,BROKERS:SASL_SSL", true),
            ("SASL_PLAINTEXT", true),
        ] {
            let config = controller(protocol, &[]);
            assert_eq!(super::needs_secret(&config), expected, "{protocol}");
        }
    }
}
