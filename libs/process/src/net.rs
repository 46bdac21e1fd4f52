//! Binds TCP ports. An empty host or `::` means all interfaces: a dual-stack socket if the machine
//! has IPv6, and an IPv4 socket otherwise.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::net::{TcpListener, lookup_host};

/// Listens on `host:port`, `[IPv6 address]:port` or `:port`.
pub async fn listen(address: &str) -> io::Result<TcpListener> {
    let port = address.trim_start_matches("[::]").strip_prefix(':');
    match port.map(str::parse) {
        Some(Ok(port)) => bind_with("", port, TcpListener::bind).await,
        _ => TcpListener::bind(address).await,
    }
}

/// Calls `bind` with each address of `host`, and returns the first socket or the last error.
pub async fn bind_with<T, F: Future<Output = io::Result<T>>>(
    host: &str,
    port: u16,
    bind: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    if matches!(host, "" | "::") {
        return match bind((Ipv6Addr::UNSPECIFIED, port).into()).await {
            // If the port is in use, falling back would leave IPv6 clients to the other process.
            Err(error) if error.kind() != ErrorKind::AddrInUse => {
                bind((Ipv4Addr::UNSPECIFIED, port).into()).await
            }
            bound => bound,
        };
    }
    let mut last_error = io::Error::other("the host name resolved to no addresses");
    for address in lookup_host((host, port)).await? {
        match bind(address).await {
            Ok(socket) => return Ok(socket),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn bind_when_ipv6_fails(kind: ErrorKind) -> Result<String, ErrorKind> {
        let bind = |address| async move {
            match address {
                SocketAddr::V4(address) => Ok(address.to_string()),
                SocketAddr::V6(_) => Err(kind.into()),
            }
        };
        bind_with("", 80, bind).await.map_err(|error| error.kind())
    }

    #[tokio::test]
    async fn machine_without_ipv6_falls_back_to_ipv4() {
        let bound = bind_when_ipv6_fails(ErrorKind::Unsupported).await;
        assert_eq!(bound.as_deref(), Ok("0.0.0.0:80"));
    }

    #[tokio::test]
    async fn port_in_use_does_not_fall_back_to_ipv4() {
        let bound = bind_when_ipv6_fails(ErrorKind::AddrInUse).await;
        assert_eq!(bound, Err(ErrorKind::AddrInUse));
    }
}
