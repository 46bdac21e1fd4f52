//! A bound HTTP port.

use millrace_config::HostPort;
use millrace_process::net::bind_with;
use std::io;
use std::net::SocketAddr;
use tokio::net::TcpListener;

pub struct HttpPort {
    pub listener: TcpListener,
    pub address: SocketAddr,
    /// The host as it was configured, which may be a name.
    pub host: String,
}

impl HttpPort {
    pub async fn bind(address: &HostPort) -> io::Result<HttpPort> {
        let listener = bind_with(&address.host, address.port, TcpListener::bind).await?;
        Ok(HttpPort {
            address: listener.local_addr()?,
            host: address.host.clone(),
            listener,
        })
    }
}
