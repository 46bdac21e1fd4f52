//! Who is at an address that the settings name without an id.

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::BrokerId;
use super::handshake::{self, HandshakeError};
use super::hello::Hello;
use super::hub::Hub;
use super::secrets::Secret;
use super::secure::{self, Stream};
use super::settings::{Address, Tls};

/// Of one name. More of a cluster need not be found to find all of it.
const MAX_MACHINES: usize = 16;

/// A broker of this cluster that was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub broker: BrokerId,
    /// Whether this very process answered.
    pub is_self: bool,
    /// Where it is reached: as it says, and as it was.
    pub at: Vec<Address>,
    pub about: Bytes,
}

/// What came of one look.
#[derive(Debug)]
pub struct Sight {
    pub at: Address,
    /// Or why nobody was seen, in words for the log.
    pub who: Result<Seen, String>,
}

pub(super) async fn seek(hub: &Hub, named: &Address) -> Vec<Sight> {
    let patience = hub.settings.silence;
    let resolved = timeout(patience, lookup_host((named.host.as_str(), named.port))).await;
    let machines: Vec<SocketAddr> = match resolved {
        Ok(Ok(machines)) => machines.take(MAX_MACHINES).collect(),
        Ok(Err(error)) => return vec![unseen(named, &HandshakeError::Io(error))],
        Err(_) => return vec![unseen(named, &HandshakeError::TimedOut)],
    };
    if machines.is_empty() {
        let nowhere = HandshakeError::Io(io::Error::other("the name has no address"));
        return vec![unseen(named, &nowhere)];
    }
    let mut sights = Vec::new();
    for machine in machines {
        let at = Address {
            host: machine.ip().to_string(),
            port: machine.port(),
        };
        let who = timeout(patience, look(hub, machine, &named.host)).await;
        sights.push(match who.unwrap_or(Err(HandshakeError::TimedOut)) {
            Ok(hello) => seen(hub, at, hello),
            Err(error) => unseen(&at, &error),
        });
    }
    sights
}

fn seen(hub: &Hub, at: Address, hello: Hello) -> Sight {
    let is_self = hello.instance == hub.instance;
    if hello.broker == hub.settings.broker && !is_self {
        let why = format!(
            "another process there is broker {}, too: each needs a node.id of its own",
            hello.broker
        );
        return Sight { at, who: Err(why) };
    }
    let told = hello.reached_at.filter(|told| *told != at);
    let who = Ok(Seen {
        broker: hello.broker,
        is_self,
        at: told.into_iter().chain([at.clone()]).collect(),
        about: hello.about,
    });
    Sight { at, who }
}

fn unseen(at: &Address, error: &HandshakeError) -> Sight {
    let hint = match error {
        // What clients are served at takes the first bytes for a request that is too long.
        HandshakeError::HungUp | HandshakeError::HungUpOnTls => {
            ": is that a listener of controller.listener.names, and not one for clients?"
        }
        _ => "",
    };
    Sight {
        at: at.clone(),
        who: Err(format!("{error}{hint}")),
    }
}

async fn look(hub: &Hub, machine: SocketAddr, host: &str) -> Result<Hello, HandshakeError> {
    let secrets = &hub.settings.secrets;
    let tls = hub.settings.tls.as_ref();
    let may_go_plain = tls.is_none_or(|tls| tls.allows_plaintext);
    let (mut attempt, mut goes_plain) = (0, tls.is_none());
    loop {
        let stream = TcpStream::connect(machine)
            .await
            .map_err(HandshakeError::Io)?;
        stream.set_nodelay(true)?;
        let tls = tls.filter(|_| !goes_plain);
        match ask(hub, stream, tls, secrets.at(attempt), host).await {
            Err(HandshakeError::UnknownSecret) if attempt + 1 < secrets.count() => attempt += 1,
            Err(HandshakeError::HungUpOnTls) if may_go_plain => goes_plain = true,
            met => return met,
        }
    }
}

async fn ask(
    hub: &Hub,
    stream: TcpStream,
    tls: Option<&Tls>,
    secret: &Secret,
    host: &str,
) -> Result<Hello, HandshakeError> {
    let mut stream = match tls {
        Some(tls) => secure::dial(tls, stream, host).await?,
        None => Stream::Plain(stream),
    };
    let binding = stream.binding()?;
    let (hello, _) = handshake::dial(&mut stream, binding, secret, &hub.hello(None)).await?;
    Ok(hello)
}
