//! Discovery probes: finds out which broker is at an address that is configured without a broker
//! ID.

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::BrokerId;
use super::context::PeerContext;
use super::handshake::{self, HandshakeError};
use super::hello::Hello;
use super::secrets::Secret;
use super::secure::{self, PeerStream};
use super::settings::{PeerAddress, PeerTls};

/// Maximum number of IP addresses probed per host name. The brokers found there know the rest of
/// the cluster.
const MAX_RESOLVED_ADDRESSES: usize = 16;

/// A broker of this cluster found by a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbedBroker {
    pub broker: BrokerId,
    /// Whether the probe reached this same process.
    pub is_self: bool,
    /// The broker's advertised address, followed by the address at which it was found.
    pub addresses: Vec<PeerAddress>,
    pub broker_info: Bytes,
}

/// The result of probing one address.
#[derive(Debug)]
pub struct ProbeResult {
    pub address: PeerAddress,
    /// The broker that was found, or an error message for the log.
    pub outcome: Result<ProbedBroker, String>,
}

pub(super) async fn probe(context: &PeerContext, configured: &PeerAddress) -> Vec<ProbeResult> {
    let time_limit = context.settings.idle_timeout;
    let resolved = timeout(
        time_limit,
        lookup_host((configured.host.as_str(), configured.port)),
    )
    .await;
    let socket_addrs: Vec<SocketAddr> = match resolved {
        Ok(Ok(socket_addrs)) => socket_addrs.take(MAX_RESOLVED_ADDRESSES).collect(),
        Ok(Err(error)) => return vec![failure(configured, &HandshakeError::Io(error))],
        Err(_) => return vec![failure(configured, &HandshakeError::TimedOut)],
    };
    if socket_addrs.is_empty() {
        let unresolved =
            HandshakeError::Io(io::Error::other("the host name resolved to no addresses"));
        return vec![failure(configured, &unresolved)];
    }
    let mut results = Vec::new();
    for socket_addr in socket_addrs {
        let address = PeerAddress {
            host: socket_addr.ip().to_string(),
            port: socket_addr.port(),
        };
        let outcome = timeout(
            time_limit,
            probe_socket(context, socket_addr, &configured.host),
        )
        .await;
        results.push(match outcome.unwrap_or(Err(HandshakeError::TimedOut)) {
            Ok(hello) => success(context, address, hello),
            Err(error) => failure(&address, &error),
        });
    }
    results
}

fn success(context: &PeerContext, address: PeerAddress, hello: Hello) -> ProbeResult {
    let is_self = hello.instance == context.instance;
    if hello.broker == context.settings.broker && !is_self {
        let reason = format!(
            "another process at this address is also broker {}: each broker needs a unique node.id",
            hello.broker
        );
        return ProbeResult {
            address,
            outcome: Err(reason),
        };
    }
    let advertised = hello
        .advertised_address
        .filter(|advertised| *advertised != address);
    let outcome = Ok(ProbedBroker {
        broker: hello.broker,
        is_self,
        addresses: advertised.into_iter().chain([address.clone()]).collect(),
        broker_info: hello.broker_info,
    });
    ProbeResult { address, outcome }
}

fn failure(address: &PeerAddress, error: &HandshakeError) -> ProbeResult {
    let hint = match error {
        // A client listener reads the magic bytes as an oversized request and closes the
        // connection.
        HandshakeError::Closed | HandshakeError::ClosedDuringTls => {
            "; check that the address is a listener in controller.listener.names and not a client \
             listener"
        }
        _ => "",
    };
    ProbeResult {
        address: address.clone(),
        outcome: Err(format!("{error}{hint}")),
    }
}

async fn probe_socket(
    context: &PeerContext,
    socket_addr: SocketAddr,
    host: &str,
) -> Result<Hello, HandshakeError> {
    let secrets = context.settings.secrets.current();
    let tls = context.settings.tls.as_ref();
    let allows_plaintext = tls.is_none_or(|tls| tls.allows_plaintext);
    let mut attempt = 0;
    let mut use_plaintext = tls.is_none();
    loop {
        let stream = TcpStream::connect(socket_addr)
            .await
            .map_err(HandshakeError::Io)?;
        stream.set_nodelay(true)?;
        let tls = tls.filter(|_| !use_plaintext);
        match run_handshake(context, stream, tls, secrets.at(attempt), host).await {
            Err(HandshakeError::UnknownSecret) if attempt + 1 < secrets.count() => attempt += 1,
            Err(HandshakeError::ClosedDuringTls) if allows_plaintext => use_plaintext = true,
            result => return result,
        }
    }
}

async fn run_handshake(
    context: &PeerContext,
    stream: TcpStream,
    tls: Option<&PeerTls>,
    secret: &Secret,
    host: &str,
) -> Result<Hello, HandshakeError> {
    let mut stream = match tls {
        Some(tls) => secure::dial(tls, stream, host).await?,
        None => PeerStream::Plain(stream),
    };
    let binding = stream.binding()?;
    let (hello, _) = handshake::dial(&mut stream, binding, secret, &context.hello()).await?;
    Ok(hello)
}
