//! The TLS and SASL handshakes of a new connection.
//!
//! Until they succeed, a connection reaches no request handler, reserves nothing from the memory
//! pools and is charged to no quota. Its frames are small, and all steps share one deadline.

use super::frame::{self, ReadFrameError};
use crate::handlers::clients::api_versions;
use crate::handlers::security::sasl_handshake::FIRST_VERSION_WITH_SASL_AUTHENTICATE;
use crate::{Broker, Caller};
use bytes::Bytes;
use millrace_limits::Holder;
use millrace_security::{Access, AuditLog, ListenerSecurity, Principal, SaslSession};
use millrace_tls::{ClientChain, Withdrawals};
use millrace_wire::frame::{RequestHeader, decode_request_header};
use millrace_wire::messages::traits::Encodable;
use millrace_wire::messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use millrace_wire::{ApiKey, decode_request, encode_response};
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A shorter wait for a thread is the usual cost of a hand-off, and no sign of overload.
const MIN_QUEUE_TIME: Duration = Duration::from_millis(10);

/// How long a login has waited for the broker's threads. This time extends its deadline. Otherwise,
/// with more handshakes than the cores can finish in time, each would fail after its costly step.
#[derive(Clone, Default)]
pub struct QueueTime(Arc<Mutex<Duration>>);

impl QueueTime {
    pub fn add(&self, wait: Duration) {
        if wait >= MIN_QUEUE_TIME {
            *self.0.lock() += wait;
        }
    }

    /// Runs `future`, unless that takes longer than `timeout` plus this time.
    async fn timeout<T>(&self, timeout: Duration, future: impl Future<Output = T>) -> Option<T> {
        let started_at = Instant::now();
        let earlier_waits = *self.0.lock();
        let deadline = || started_at + timeout + (*self.0.lock() - earlier_waits);

        let mut future = std::pin::pin!(future);
        while Instant::now() < deadline() {
            if let Ok(output) = timeout_at(deadline(), &mut future).await {
                return Some(output);
            }
        }
        None
    }
}

pub enum ClientStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

enum LoginError {
    /// The client disconnected, as probes do, or the failure has already been audited.
    Closed,
    Failed(String),
}

impl From<io::Error> for LoginError {
    fn from(_: io::Error) -> LoginError {
        LoginError::Closed
    }
}

impl From<millrace_wire::Error> for LoginError {
    fn from(error: millrace_wire::Error) -> LoginError {
        LoginError::Failed(error.to_string())
    }
}

/// A connection that has not been established yet.
pub struct Handshake<'a> {
    broker: &'a Broker,
    listener: &'a ListenerSecurity,
    address: SocketAddr,
    audit: Arc<AuditLog>,
    software: OnceLock<(String, String)>,
}

/// Runs the handshakes that the listener requires. Returns `None` if the connection must be closed.
pub async fn run(
    handshake: Handshake<'_>,
    socket: TcpStream,
    closing: CancellationToken,
    ended: DropGuard,
    queue_time: &QueueTime,
) -> Option<(ClientStream, Caller)> {
    let config = &handshake.broker.static_config;
    let timeout = Duration::from_millis(config.authentication_timeout_ms);
    let mut session = SaslSession::new(&handshake.audit, &handshake.broker.metadata);
    let certificates = handshake.listener.certificates.as_ref();
    let withdrawals = certificates.map(|certificates| certificates.withdrawals());
    let login = queue_time.timeout(timeout, handshake.log_in(socket, session.as_mut()));
    let result = closing
        .run_until_cancelled(login)
        .await?
        .unwrap_or_else(|| {
            Err(LoginError::Failed(format!(
                "the handshake took more than {timeout:?} (millrace.authentication.timeout.ms)"
            )))
        });

    let (stream, principal) = match result {
        Ok(established) => established,
        Err(LoginError::Closed) => return None,
        Err(LoginError::Failed(reason)) => {
            handshake.audit.login_failed(None, None, &reason);
            return None;
        }
    };

    let ip = handshake.address.ip();
    let anonymous_name = principal
        .is_anonymous()
        .then(|| Holder::address(ip).name().clone());
    let access = Access::new(config, &handshake.listener.settings, principal, ip);
    if let Some(login) = session.as_mut().and_then(SaslSession::take_login) {
        access.set_login(login);
    }

    let caller = Caller {
        anonymous_name,
        certificate: withdrawals.and_then(|before| handshake.client_chain(&stream, before)),
        listener: handshake.listener.name.clone(),
        is_on_controller_listener: handshake.listener.settings.is_controller,
        address: handshake.address,
        access,
        audit: handshake.audit,
        sasl: session.map(tokio::sync::Mutex::new),
        closing,
        _ended: ended,
        mute: Default::default(),
        waits_for_quota: Default::default(),
        read_ahead: Default::default(),
        deferred_appends: Default::default(),
        early_batches: Default::default(),
        backpressure: Default::default(),
        software: handshake.software,
        last_resort_since: Default::default(),
        client: Default::default(),
    };
    Some((stream, caller))
}

impl<'a> Handshake<'a> {
    pub fn new(
        broker: &'a Broker,
        listener: &'a Arc<ListenerSecurity>,
        address: SocketAddr,
    ) -> Handshake<'a> {
        Handshake {
            broker,
            listener,
            address,
            audit: Arc::new(AuditLog::new(listener.clone(), address)),
            software: OnceLock::new(),
        }
    }

    /// Returns the client's certificates, if it has presented any that must be checked again.
    fn client_chain(&self, stream: &ClientStream, before: Withdrawals) -> Option<ClientChain> {
        let ClientStream::Tls(socket) = stream else {
            return None;
        };
        let chain = socket.get_ref().1.peer_certificates()?;
        ClientChain::new(self.listener.certificates.as_ref()?, before, chain)
    }

    /// A SASL identity takes precedence over a certificate. With neither, the client is anonymous.
    async fn log_in(
        &self,
        socket: TcpStream,
        session: Option<&mut SaslSession>,
    ) -> Result<(ClientStream, Principal), LoginError> {
        let mut stream = match &self.listener.certificates {
            None => ClientStream::Plain(socket),
            Some(certificates) => {
                let accepted = TlsAcceptor::from(certificates.server())
                    .accept(socket)
                    .await;
                ClientStream::Tls(Box::new(accepted.map_err(tls_error)?))
            }
        };
        let principal = match (session, &mut stream) {
            (Some(session), ClientStream::Plain(socket)) => self.sasl(socket, session).await?,
            (Some(session), ClientStream::Tls(socket)) => self.sasl(socket, session).await?,
            (None, ClientStream::Tls(socket)) => match socket.get_ref().1.peer_certificates() {
                Some([certificate, ..]) => self
                    .listener
                    .log_in(certificate, &self.audit)
                    .ok_or(LoginError::Closed)?,
                _ => Principal::anonymous(),
            },
            (None, ClientStream::Plain(_)) => Principal::anonymous(),
        };
        Ok((stream, principal))
    }

    async fn sasl(
        &self,
        socket: &mut dyn Socket,
        session: &mut SaslSession,
    ) -> Result<Principal, LoginError> {
        let mut has_headers = true;
        loop {
            let mut request = read_frame(socket, session.max_request_bytes()).await?;
            let response = if has_headers {
                let header = decode_request_header(&mut request)?;
                has_headers = header.api_key != ApiKey::SaslHandshake as i16
                    || header.api_version >= FIRST_VERSION_WITH_SASL_AUTHENTICATE;
                self.respond(session, &header, request).await?
            } else {
                // This framing has no errors, so a failure only closes the connection.
                // The last message of GSSAPI gets no response either.
                let message = session.authenticate(&request).await.auth_bytes;
                if session.has_failed() || session.has_kerberos_login() {
                    Bytes::new()
                } else {
                    [&(message.len() as u32).to_be_bytes()[..], &message]
                        .concat()
                        .into()
                }
            };

            socket.write_all(&response).await?;
            socket.flush().await?;

            if session.has_failed() {
                return Err(LoginError::Closed);
            }
            if let Some(principal) = session.principal() {
                return Ok(principal.clone());
            }
            // A client that pipelines its requests must not keep the thread or evade the deadline.
            tokio::task::yield_now().await;
        }
    }

    async fn respond(
        &self,
        session: &mut SaslSession,
        header: &RequestHeader,
        mut body: Bytes,
    ) -> Result<Bytes, LoginError> {
        fn encode(
            api: ApiKey,
            version: i16,
            id: i32,
            response: &impl Encodable,
        ) -> Result<Bytes, LoginError> {
            Ok(encode_response(api, version, id, response)?.freeze())
        }

        let api = ApiKey::try_from(header.api_key)?;
        let version = header.api_version;
        let id = header.correlation_id;
        session.admit(api).map_err(LoginError::Failed)?;

        match api {
            ApiKey::ApiVersions if !api.versions().contains(&version) => {
                encode(api, 0, id, &api_versions::unsupported())
            }
            ApiKey::ApiVersions => {
                let request: ApiVersionsRequest = decode_request(&mut body, version)?;
                let response = api_versions::respond(
                    self.broker,
                    self.listener.settings.is_controller,
                    version,
                    &request,
                    &self.software,
                );
                encode(api, version, id, &response)
            }
            ApiKey::SaslHandshake => {
                // A request's tagged fields can take much memory, so they are dropped before waiting.
                let mechanism =
                    decode_request::<SaslHandshakeRequest>(&mut body, version)?.mechanism;
                encode(api, version, id, &session.handshake(&mechanism).await)
            }
            // The session admits no other API before authentication.
            _ => {
                let message =
                    decode_request::<SaslAuthenticateRequest>(&mut body, version)?.auth_bytes;
                encode(api, version, id, &session.authenticate(&message).await)
            }
        }
    }
}

fn tls_error(error: io::Error) -> LoginError {
    match error.kind() {
        io::ErrorKind::InvalidData => LoginError::Failed(millrace_tls::explain_client(&error)),
        _ => LoginError::Closed,
    }
}

/// Reads one frame. Its buffer grows only as its bytes arrive.
async fn read_frame(mut socket: &mut dyn Socket, max_bytes: usize) -> Result<Bytes, LoginError> {
    let length = match frame::read_length(&mut socket, Duration::MAX, i32::MAX).await {
        Ok(length) if length <= max_bytes => length,
        Ok(length) => return Err(LoginError::Failed(oversized(length, max_bytes))),
        Err(error @ ReadFrameError::InvalidLength { .. }) => {
            return Err(LoginError::Failed(error.to_string()));
        }
        Err(_) => return Err(LoginError::Closed),
    };
    let mut frame = Vec::new();
    if socket.take(length as u64).read_to_end(&mut frame).await? == length {
        Ok(frame.into())
    } else {
        Err(LoginError::Closed)
    }
}

fn oversized(length: usize, max_bytes: usize) -> String {
    frame::other_protocol(length as i32).map_or_else(
        || format!("a request has {length} bytes, but sasl.server.max.receive.size is {max_bytes}"),
        str::to_owned,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_waits_for_a_busy_broker_extend_the_deadline() {
        let seconds = Duration::from_secs;
        let completes = async |waits: &[Duration]| {
            let queue_time = QueueTime::default();
            let login = async {
                waits.iter().for_each(|wait| queue_time.add(*wait));
                tokio::time::sleep(seconds(12)).await;
            };
            queue_time.timeout(seconds(10), login).await.is_some()
        };

        assert!(completes(&[seconds(3)]).await);
        assert!(!completes(&[seconds(1)]).await);
        assert!(!completes(&[MIN_QUEUE_TIME / 2; 1000]).await);
    }
}
