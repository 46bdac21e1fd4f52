//! What the bytes of a link go through: TLS, or nothing.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::handshake::HandshakeError;
use super::settings::Tls;

/// How records of TLS begin: their kind, and the version that all of them name.
pub(super) const HANDSHAKE: u8 = 22;
pub(super) const ALERT: u8 = 21;
pub(super) const MAJOR_VERSION: u8 = 3;
/// What who does not speak TLS is told in TLS: that its version does not do.
const NO_PLAINTEXT: [u8; 7] = [ALERT, MAJOR_VERSION, 3, 0, 2, 2, 70];

/// How long one who is refused may take to hear why, and how much he may still say.
const PARTING: Duration = Duration::from_secs(1);
const PARTING_BYTES: u64 = 64 << 10;

/// What only the two ends of a TLS session know. `None` without TLS.
pub(super) type Binding = Option<[u8; 32]>;
const BINDING_LABEL: &[u8] = b"EXPORTER-millrace-peers";

pub(super) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// The acceptor's side: whoever says something else than TLS is refused, or taken as he is where that is allowed.
pub(super) async fn accept(tls: &Tls, mut stream: TcpStream) -> Result<Stream, HandshakeError> {
    let mut first = [0; 1];
    if stream.peek(&mut first).await? == 0 {
        return Err(HandshakeError::HungUp);
    }
    if first != [HANDSHAKE] {
        if tls.allows_plaintext {
            return Ok(Stream::Plain(stream));
        }
        stream.write_all(&NO_PLAINTEXT).await?;
        part(stream).await;
        return Err(HandshakeError::NoTls);
    }
    let acceptor = TlsAcceptor::from(tls.certificates.server());
    match acceptor.accept(stream).into_fallible().await {
        Ok(stream) => Ok(Stream::Tls(Box::new(stream.into()))),
        Err((error, stream)) => {
            part(stream).await;
            Err(error.into())
        }
    }
}

/// Closed while something is unread, a connection is reset, and the reason may never arrive.
async fn part(mut stream: TcpStream) {
    let _ = stream.shutdown().await;
    let mut rest = stream.take(PARTING_BYTES);
    let _ = timeout(PARTING, tokio::io::copy(&mut rest, &mut tokio::io::sink())).await;
}

/// The dialer's side. Whether its own certificate is accepted it hears with the first answer.
pub(super) async fn dial(
    tls: &Tls,
    stream: TcpStream,
    host: &str,
) -> Result<Stream, HandshakeError> {
    let name = ServerName::try_from(host.to_owned());
    let name = name.map_err(|_| HandshakeError::NoHost(host.to_owned()))?;
    let connector = TlsConnector::from(tls.certificates.client());
    match connector.connect(name, stream).await {
        Ok(stream) => Ok(Stream::Tls(Box::new(stream.into()))),
        Err(error) => Err(match HandshakeError::from(error) {
            HandshakeError::HungUp => HandshakeError::HungUpOnTls,
            error => error,
        }),
    }
}

impl Stream {
    pub(super) fn binding(&self) -> Result<Binding, HandshakeError> {
        let Stream::Tls(stream) = self else {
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

    /// The other side's certificate, and those that vouch for it.
    pub(super) fn shown(&self) -> Option<&[CertificateDer<'static>]> {
        match self {
            Stream::Plain(_) => None,
            Stream::Tls(stream) => Some(stream.get_ref().1.peer_certificates().unwrap_or_default()),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Tls(stream) => match Pin::new(stream).poll_read(context, buffer) {
                // Brokers end without a farewell. Whether something is missing their frames tell.
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    Poll::Ready(Ok(()))
                }
                read => read,
            },
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write_vectored(context, parts),
            Stream::Tls(stream) => Pin::new(stream).poll_write_vectored(context, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(context),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
