//! An HTTP server for liveness probes, which other traffic cannot starve.
//!
//! - The server has its own thread, so a busy application runtime does not delay it.
//! - It never stops accepting. At its connection limit, it closes another connection instead (see
//!   `connections.rs`).
//!
//! [`guard`] protects this server and the gateway's from requests of other web sites.
//!
//! **Invariant:** handlers do not block the server's thread. They move expensive work to a blocking
//! thread or to another runtime.

mod connections;
pub mod guard;

pub use connections::{ConnectionLease, OpenConnections};

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use millrace_limits::Holder;
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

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

/// How long shutdown waits for requests in progress.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// A running server. Dropping it closes the port.
pub struct HttpServer {
    stop: DropGuard,
    stopped: oneshot::Receiver<()>,
}

impl HttpServer {
    /// Serves `router` on a new thread with the given name.
    pub fn spawn(name: &str, listener: TcpListener, router: Router) -> io::Result<HttpServer> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name(name)
            .build()?;
        let listener = listener.into_std()?;
        let listener = {
            let _context = runtime.enter();
            TcpListener::from_std(listener)?
        };
        let stop = CancellationToken::new();
        let (done, stopped) = oneshot::channel();
        let serving = serve(listener, router, stop.clone());
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                runtime.block_on(serving);
                // A handler's blocking work may be waiting for a hung disk.
                runtime.shutdown_background();
                let _ = done.send(());
            })?;
        Ok(HttpServer {
            stop: stop.drop_guard(),
            stopped,
        })
    }

    /// Closes the port and finishes the requests in progress.
    pub async fn stop(self) {
        drop(self.stop);
        let _ = self.stopped.await;
    }
}

async fn serve(listener: TcpListener, router: Router, stop: CancellationToken) {
    let open = OpenConnections::new(MAX_CONNECTIONS, None);
    let tasks = TaskTracker::new();
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((socket, peer)) => {
                let lease = open.insert(&Holder::address(peer.ip()), false);
                let serving = serve_connection(socket, router.clone(), stop.clone());
                tasks.spawn(async move { lease.closed.run_until_cancelled(serving).await });
                // Serve the new connection before a flood of later ones can evict it.
                tokio::task::yield_now().await;
            }
            Err(error) => {
                tracing::debug!(%error, "failed to accept an HTTP connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
    drop(listener);
    tasks.close();
    let finished = tokio::time::timeout(SHUTDOWN_GRACE_PERIOD, tasks.wait()).await;
    if finished.is_err() {
        tracing::info!("shutting down with an HTTP request still in progress");
    }
}

async fn serve_connection(socket: TcpStream, router: Router, stop: CancellationToken) {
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
}
