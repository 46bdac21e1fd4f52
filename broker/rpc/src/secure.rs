//! The byte stream under a peer connection: TLS or plain TCP.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::handshake::HandshakeError;
use super::settings::PeerTls;

/// The first bytes of a TLS record: its content type, then the major version.
pub(super) const HANDSHAKE: u8 = 22;
pub(super) const ALERT: u8 = 21;
pub(super) const MAJOR_VERSION: u8 = 3;
/// A TLS `protocol_version` alert, sent to peers that connect without TLS.
const PROTOCOL_VERSION_ALERT: [u8; 7] = [ALERT, MAJOR_VERSION, 3, 0, 2, 2, 70];

/// The protocol name by which a controller tells a broker from a client; see `clients.rs`.
pub(super) const ALPN_PROTOCOL: &[u8] = b"millrace-peers";

/// Limits on how long and how much to keep reading from a rejected peer, so that it receives the
/// reason.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_DRAIN_BYTES: u64 = 64 << 10;

/// The channel binding, a value known only to the two ends of a TLS session. `None` without TLS.
pub(super) type ChannelBinding = Option<[u8; 32]>;
const BINDING_LABEL: &[u8] = b"EXPORTER-millrace-peers";

pub(super) enum PeerStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// Runs the server side of the TLS handshake. A plaintext peer is rejected unless plaintext is
/// allowed.
pub(super) async fn accept(
    tls: &PeerTls,
    mut stream: TcpStream,
) -> Result<PeerStream, HandshakeError> {
    let mut first = [0; 1];
    if stream.peek(&mut first).await? == 0 {
        return Err(HandshakeError::Closed);
    }
    if first != [HANDSHAKE] {
        if tls.allows_plaintext {
            return Ok(PeerStream::Plain(stream));
        }
        stream.write_all(&PROTOCOL_VERSION_ALERT).await?;
        close_gracefully(stream).await;
        return Err(HandshakeError::PeerLacksTls);
    }
    let acceptor = TlsAcceptor::from(tls.certificates.server());
    match acceptor.accept(stream).into_fallible().await {
        Ok(stream) => Ok(PeerStream::Tls(Box::new(stream.into()))),
        Err((error, stream)) => {
            close_gracefully(stream).await;
            Err(error.into())
        }
    }
}

/// Shuts down and drains the connection. Closing with unread data would reset it, and the peer
/// might never see the alert.
async fn close_gracefully(mut stream: TcpStream) {
    let _ = stream.shutdown().await;
    let mut rest = stream.take(MAX_DRAIN_BYTES);
    let _ = timeout(
        DRAIN_TIMEOUT,
        tokio::io::copy(&mut rest, &mut tokio::io::sink()),
    )
    .await;
}

/// Runs the client side of the TLS handshake. A rejection of this broker's certificate only
/// surfaces on the first read.
pub(super) async fn dial(
    tls: &PeerTls,
    stream: TcpStream,
    host: &str,
) -> Result<PeerStream, HandshakeError> {
    let name = ServerName::try_from(host.to_owned())
        .map_err(|_| HandshakeError::InvalidHost(host.to_owned()))?;
    let mut config = Arc::unwrap_or_clone(tls.certificates.client());
    config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];

    let connector = TlsConnector::from(Arc::new(config));
    match connector.connect(name, stream).await {
        Ok(stream) => Ok(PeerStream::Tls(Box::new(stream.into()))),
        Err(error) => Err(match HandshakeError::from(error) {
            HandshakeError::Closed => HandshakeError::ClosedDuringTls,
            error => error,
        }),
    }
}

impl PeerStream {
    pub(super) fn binding(&self) -> Result<ChannelBinding, HandshakeError> {
        let PeerStream::Tls(stream) = self else {
            return Ok(None);
        };
        let exported = match &**stream {
            TlsStream::Client(stream) => {
                let session = stream.get_ref().1;
                session.export_keying_material([0; 32], BINDING_LABEL, None)
            }
            TlsStream::Server(stream) => {
                let session = stream.get_ref().1;
                session.export_keying_material([0; 32], BINDING_LABEL, None)
            }
        };
        match exported {
            Ok(binding) => Ok(Some(binding)),
            Err(error) => Err(HandshakeError::Tls(error.to_string())),
        }
    }

    /// Returns the peer's certificate chain, or `None` without TLS.
    pub(super) fn peer_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        match self {
            PeerStream::Plain(_) => None,
            PeerStream::Tls(stream) => {
                Some(stream.get_ref().1.peer_certificates().unwrap_or_default())
            }
        }
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            PeerStream::Tls(stream) => match Pin::new(stream).poll_read(context, buffer) {
                // Brokers close connections without a TLS `close_notify`. The frame reader detects
                // truncation.
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    Poll::Ready(Ok(()))
                }
                read => read,
            },
        }
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            PeerStream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_write_vectored(context, parts),
            PeerStream::Tls(stream) => Pin::new(stream).poll_write_vectored(context, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_flush(context),
            PeerStream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            PeerStream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
