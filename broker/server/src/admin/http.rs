//! An HTTP server for one port, with limits on the number, lifetime and idle time of connections.

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use millrace_config::HostPort;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Further connections wait in the listen backlog.
const MAX_CONNECTIONS: usize = 64;

/// Timeout for a connection to send its next request's headers, and for reading the last response
/// during a graceful close.
const IO_TIMEOUT: Duration = Duration::from_secs(30);

/// After this long, a connection is closed once its current response is sent. That allows ten
/// scrapes at one per minute.
const MAX_CONNECTION_LIFETIME: Duration = Duration::from_secs(600);

/// Maximum size of a request's headers. Larger requests get status 431.
const MAX_HEAD_BYTES: usize = 16 * 1024;

/// Backoff after `accept` fails, typically because file descriptors ran out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

pub struct HttpPort {
    listener: TcpListener,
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

    /// Accepts connections until `stop` is canceled. Connection tasks are spawned on `tasks`.
    pub async fn serve(self, router: Router, stop: CancellationToken, tasks: TaskTracker) {
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        loop {
            let next = async {
                let permit = permits.clone().acquire_owned().await;
                let permit = permit.expect("the semaphore is never closed");
                (self.listener.accept().await, permit)
            };
            let (accepted, permit) = tokio::select! {
                () = stop.cancelled() => return,
                next = next => next,
            };
            match accepted {
                Ok((socket, _)) => {
                    tasks.spawn(serve_connection(
                        socket,
                        router.clone(),
                        permit,
                        stop.clone(),
                    ));
                }
                Err(error) => {
                    tracing::debug!(
                        %error,
                        address = %self.address,
                        "failed to accept a connection"
                    );
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
}

async fn serve_connection(
    socket: TcpStream,
    router: Router,
    permit: OwnedSemaphorePermit,
    stop: CancellationToken,
) {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IO_TIMEOUT)
        .max_buf_size(MAX_HEAD_BYTES)
        .serve_connection(TokioIo::new(socket), TowerToHyperService::new(router));
    let mut connection = pin!(connection);
    tokio::select! {
        // Client disconnects and connection errors are not worth logging.
        _ = connection.as_mut() => return,
        () = stop.cancelled() => {}
        () = tokio::time::sleep(MAX_CONNECTION_LIFETIME) => {}
    }
    connection.as_mut().graceful_shutdown();
    let _ = tokio::time::timeout(IO_TIMEOUT, connection).await;
    drop(permit);
}
