//! An HTTP/1.1 client that opens a connection for each request, follows no redirects and uses no
//! proxy. Its errors quote neither the request nor the response.
//!
//! It uses `hyper` directly, because `reqwest` cannot limit its read buffer, and the operator reads
//! from pods that it does not trust. For a connection pool, see `millrace_admin::http`.

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{ClientConfig, pki_types::ServerName};
use tokio_util::either::Either;

pub use hyper::http;

/// The default of `hyper`, which leaves room for large cookies.
const DEFAULT_MAX_BUFFER_BYTES: usize = 408 << 10;

/// The status and the body of a response.
pub type Response = (StatusCode, Vec<u8>);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Connect(io::Error),
    #[error("the TLS handshake failed: {0}")]
    Tls(#[source] io::Error),
    #[error(transparent)]
    Http(#[from] hyper::Error),
    /// The connection failed after it delivered `body`.
    #[error("{source}")]
    Truncated {
        status: StatusCode,
        body: Vec<u8>,
        source: hyper::Error,
    },
    #[error("the response is longer than {limit} bytes")]
    TooLarge { status: StatusCode, limit: usize },
    /// The error of [`HttpClient::charge_memory`].
    #[error("{0}")]
    OutOfMemory(String),
}

/// The address of one server, and the limits for its responses.
pub struct HttpClient {
    host: String,
    port: u16,
    max_body_bytes: usize,
    /// The TLS settings, and the name that the server's certificate must have.
    pub tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    /// Limits the read buffer, and so the headers of a response. At least 8 KiB.
    pub max_buffer_bytes: usize,
    /// Called with a number of bytes before the body's buffer grows. An error fails the request.
    pub charge_memory: fn(usize) -> Result<(), String>,
}

impl HttpClient {
    pub fn new(host: &str, port: u16, max_body_bytes: usize) -> HttpClient {
        HttpClient {
            host: host.to_owned(),
            port,
            max_body_bytes,
            tls: None,
            max_buffer_bytes: DEFAULT_MAX_BUFFER_BYTES,
            charge_memory: |_| Ok(()),
        }
    }

    /// Sends a request. The caller must set the `Host` header and apply a timeout.
    ///
    /// The future is boxed so that it is compiled once, and not in each caller's crate.
    pub fn send(
        &self,
        request: Request<String>,
    ) -> Pin<Box<dyn Future<Output = Result<Response, Error>> + Send + '_>> {
        Box::pin(self.exchange(request))
    }

    async fn exchange(&self, request: Request<String>) -> Result<Response, Error> {
        let socket = TcpStream::connect((self.host.as_str(), self.port))
            .await
            .map_err(Error::Connect)?;
        let stream = match self.tls.clone() {
            None => Either::Left(socket),
            Some((config, name)) => {
                let handshake = TlsConnector::from(config).connect(name, socket);
                Either::Right(handshake.await.map_err(Error::Tls)?)
            }
        };
        let (mut sender, connection) = http1::Builder::new()
            .max_buf_size(self.max_buffer_bytes)
            .handshake(TokioIo::new(stream))
            .await?;

        // The connection is driven here instead of in a task, so that a timeout closes it. Its
        // errors also reach `response`.
        let response = async { self.read(sender.send_request(request).await?).await };
        let drive = async {
            connection.await.ok();
            std::future::pending().await
        };
        tokio::select! {
            result = response => result,
            never = drive => never,
        }
    }

    async fn read(&self, mut response: http::Response<Incoming>) -> Result<Response, Error> {
        let status = response.status();
        let limit = self.max_body_bytes;
        let mut body = Vec::new();
        while let Some(frame) = response.body_mut().frame().await {
            let data = match frame {
                Ok(frame) => frame.into_data().unwrap_or_default(),
                Err(source) => {
                    return Err(Error::Truncated {
                        status,
                        body,
                        source,
                    });
                }
            };
            if body.len() + data.len() > limit {
                return Err(Error::TooLarge { status, limit });
            }

            // The frames are copied, because each tiny frame could keep a whole read buffer alive.
            // The copy grows by doubling.
            (self.charge_memory)(2 * data.len()).map_err(Error::OutOfMemory)?;
            body.extend_from_slice(&data);
        }
        Ok((status, body))
    }
}
