//! Tells Kafka clients from brokers, so that both can use a controller's port (KIP-919).
//!
//! Without TLS, an administrative request begins with a zero byte, and a broker's handshake with
//! its magic bytes. With TLS, a broker names its protocol through ALPN (RFC 7301). No byte is
//! consumed, so each kind of connection then runs its own handshakes with its own certificates.
//! Posing as the other kind therefore gains nothing.

use std::io;
use std::time::Duration;

use rustls::server::Acceptor;
use tokio::net::TcpStream;

use super::secure::{ALPN_PROTOCOL, HANDSHAKE};

/// Maximum number of connections that wait for the client listener. Further ones are closed.
pub(super) const MAX_WAITING: usize = 128;
/// A broker's ClientHello is smaller than this.
const MAX_HELLO_BYTES: usize = 4096;
/// Peeking cannot wait for more bytes than have arrived, so a partial ClientHello is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns whether a Kafka client has opened the connection. The caller must limit the time.
pub(super) async fn is_client(stream: &TcpStream, has_tls: bool) -> io::Result<bool> {
    let mut buffer = vec![0; MAX_HELLO_BYTES];
    loop {
        let length = stream.peek(&mut buffer).await?;
        let arrived = &buffer[..length];
        if !has_tls || !arrived.starts_with(&[HANDSHAKE]) {
            return Ok(arrived.starts_with(&[0]));
        }

        match names_peer_protocol(arrived) {
            Some(is_broker) => return Ok(!is_broker),
            None if length == MAX_HELLO_BYTES => return Ok(true),
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Returns `None` if the ClientHello is incomplete.
fn names_peer_protocol(mut hello: &[u8]) -> Option<bool> {
    let mut acceptor = Acceptor::default();
    acceptor.read_tls(&mut hello).ok()?;
    let Ok(accepted) = acceptor.accept().transpose()? else {
        return Some(false);
    };

    let hello = accepted.client_hello();
    let mut protocols = hello.alpn().into_iter().flatten();
    Some(protocols.any(|protocol| protocol == ALPN_PROTOCOL))
}
