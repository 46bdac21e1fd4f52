//! A bound HTTP port.

use millrace_config::HostPort;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::net::TcpListener;

pub struct HttpPort {
    pub listener: TcpListener,
    pub address: SocketAddr,
}

impl HttpPort {
    pub async fn bind(address: &HostPort) -> io::Result<HttpPort> {
        let listener = match address.host.as_str() {
            // Bind all interfaces: dual-stack if IPv6 is available, otherwise IPv4.
            "" => match TcpListener::bind((Ipv6Addr::UNSPECIFIED, address.port)).await {
                Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
                    TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port)).await?
                }
                bound => bound?,
            },
            host => TcpListener::bind((host, address.port)).await?,
        };
        Ok(HttpPort {
            address: listener.local_addr()?,
            listener,
        })
    }
}
