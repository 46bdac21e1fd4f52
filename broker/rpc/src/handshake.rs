//! The connection handshake: version negotiation and mutual authentication. See `mod.rs` for the
//! message sequence.

use std::io;

use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::cursor::{Cursor, DecodeError};
use super::hello::Hello;
use super::mac::FrameMac;
use super::secrets::{KeyPurpose, Secret, Secrets};
use super::secure::{self, ChannelBinding};
use super::{PROTOCOL_VERSIONS, Refusal, VersionRange};
use millrace_tls as tls;

/// No Kafka request starts with these bytes, because as a length they would mean 1.3 GB.
pub(super) const MAGIC: [u8; 4] = *b"MLRC";
/// Maximum size of a handshake part, which bounds the memory that an unauthenticated peer can use.
const MAX_PART_BYTES: usize = 32 << 10;
const MAX_REASON_BYTES: usize = 1 << 10;
const NONCE_BYTES: usize = 32;
const PROOF_BYTES: usize = 32;

#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error("{0}")]
    Io(io::Error),
    #[error("the peer closed the connection")]
    Closed,
    #[error("the connection attempt timed out")]
    TimedOut,
    #[error("the peer does not speak the inter-broker protocol: its first bytes are {0:02x?}")]
    NotABroker([u8; 4]),
    #[error(
        "the peer seems to be a Kafka client, which only a controller that has finished starting \
         can serve on this listener (millrace.controller.admin.enabled)"
    )]
    KafkaClient,
    #[error("handshake part of {0} bytes exceeds the limit of {MAX_PART_BYTES}")]
    TooLong(usize),
    #[error("{0}")]
    Malformed(#[from] DecodeError),
    #[error("no common protocol version: this broker supports {ours}, the peer supports {theirs}")]
    NoCommonVersion {
        ours: VersionRange,
        theirs: VersionRange,
    },
    #[error("unknown handshake outcome {0}")]
    UnknownOutcome(u8),
    #[error("the peer chose protocol version {chosen}, but this broker supports {ours}")]
    UnsupportedVersion { ours: VersionRange, chosen: u16 },
    #[error("the peer does not have the same shared secret as this broker")]
    UnknownSecret,
    #[error("the peer failed to prove that it knows the shared secret")]
    InvalidProof,
    #[error("rejected: {0}")]
    Rejected(Refusal),
    #[error("cannot generate random bytes: {0}")]
    NoRandomness(String),
    /// A TLS failure, already formatted for the log.
    #[error("{0}")]
    Tls(String),
    #[error(
        "the peer uses TLS, but this broker does not: configure certificates on this broker (see \
         docs/operations/cluster.md)"
    )]
    PeerRequiresTls,
    #[error(
        "the peer does not use TLS, but this broker does: configure certificates on the peer, or \
         set millrace.peer.allow.plaintext on this broker while migrating to TLS"
    )]
    PeerLacksTls,
    #[error(
        "the peer closed the connection during the TLS handshake and probably does not use TLS: \
         configure certificates on the peer, or set millrace.peer.allow.plaintext on this broker \
         while migrating to TLS"
    )]
    ClosedDuringTls,
    #[error("{0:?} is not a valid host name for a certificate")]
    InvalidHost(String),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> HandshakeError {
        if let Some(reason) = tls::explain(&error) {
            return HandshakeError::Tls(reason);
        }
        match error.kind() {
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::BrokenPipe => HandshakeError::Closed,
            _ => HandshakeError::Io(error),
        }
    }
}

/// The acceptor's response to the opening message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OpeningOutcome {
    Version,
    NoCommonVersion,
    UnknownSecret,
}

impl OpeningOutcome {
    fn code(self) -> u8 {
        match self {
            OpeningOutcome::Version => 0,
            OpeningOutcome::NoCommonVersion => 1,
            OpeningOutcome::UnknownSecret => 2,
        }
    }
}

/// Outcome codes of the acceptor's final message.
const ACCEPTED: u8 = 0;
const REJECTED: u8 = 1;
const REJECTED_AS_DUPLICATE: u8 = 2;
const REJECTED_AND_MUST_STOP: u8 = 3;

/// A running hash of all handshake bytes. Part lengths are included, so different exchanges cannot
/// produce the same input.
struct Transcript(Sha256);

impl Transcript {
    /// Starts with the TLS channel binding, if any, so that a man in the middle cannot relay
    /// proofs.
    fn new(binding: ChannelBinding) -> Transcript {
        let mut transcript = Transcript(Sha256::new());
        if let Some(binding) = binding {
            transcript.add(&binding);
        }
        transcript
    }

    fn add(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn digest(&self) -> [u8; 32] {
        self.0.clone().finalize().into()
    }
}

/// Runs the dialer's side of the handshake. Returns the acceptor's hello and the MAC state for
/// sending frames.
pub(super) async fn dial<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    binding: ChannelBinding,
    secret: &Secret,
    hello: &Hello,
) -> Result<(Hello, FrameMac), HandshakeError> {
    let mut transcript = Transcript::new(binding);
    let mut opening = Vec::new();
    opening.extend(MAGIC);
    opening.extend(PROTOCOL_VERSIONS.min.to_be_bytes());
    opening.extend(PROTOCOL_VERSIONS.max.to_be_bytes());
    put_part(&mut opening, &[&secret.id, &nonce()?]);
    write_recorded(stream, &mut transcript, &opening).await?;

    expect_magic(stream, &mut transcript).await?;
    let [outcome, a, b, c, d] = read_recorded(stream, &mut transcript).await?;
    let (first, second) = (u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]));
    let _nonce = read_part(stream, &mut transcript).await?;
    match outcome {
        code if code == OpeningOutcome::Version.code() => {}
        code if code == OpeningOutcome::NoCommonVersion.code() => {
            return Err(HandshakeError::NoCommonVersion {
                ours: PROTOCOL_VERSIONS,
                theirs: VersionRange {
                    min: first,
                    max: second,
                },
            });
        }
        code if code == OpeningOutcome::UnknownSecret.code() => {
            return Err(HandshakeError::UnknownSecret);
        }
        code => return Err(HandshakeError::UnknownOutcome(code)),
    }
    if !PROTOCOL_VERSIONS.contains(first) {
        return Err(HandshakeError::UnsupportedVersion {
            ours: PROTOCOL_VERSIONS,
            chosen: first,
        });
    }

    let mut hello_bytes = Vec::new();
    put_part(&mut hello_bytes, &[&hello.encode()]);
    transcript.add(&hello_bytes);
    let proof = secret.derive(KeyPurpose::DialerProof, &transcript.digest());
    hello_bytes.extend(proof);
    transcript.add(&proof);
    stream.write_all(&hello_bytes).await?;
    stream.flush().await?;

    let [outcome] = read_recorded(stream, &mut transcript).await?;
    let payload = read_part(stream, &mut transcript).await?;
    let mut proof = [0; PROOF_BYTES];
    stream.read_exact(&mut proof).await?;
    if !secret.verify_proof(KeyPurpose::AcceptorProof, &transcript.digest(), &proof) {
        return Err(HandshakeError::InvalidProof);
    }
    let refusal = match outcome {
        ACCEPTED => {
            let hello = Hello::decode(&payload)?;
            transcript.add(&proof);
            return Ok((hello, frame_mac(binding, secret, &transcript)));
        }
        REJECTED => Refusal::Other,
        REJECTED_AS_DUPLICATE => Refusal::DuplicateId,
        REJECTED_AND_MUST_STOP => Refusal::MustStop,
        code => return Err(HandshakeError::UnknownOutcome(code)),
    };
    let reason = String::from_utf8_lossy(&payload[..payload.len().min(MAX_REASON_BYTES)]);
    Err(HandshakeError::Rejected(refusal(reason.into_owned())))
}

/// A dialer that has proved it knows the secret and is waiting to be accepted or rejected.
pub(super) struct AuthenticatedDialer<'a> {
    pub(super) hello: Hello,
    binding: ChannelBinding,
    secret: &'a Secret,
    transcript: Transcript,
}

/// Runs the acceptor's side of the handshake, up to and including the dialer's proof.
pub(super) async fn accept<'a, S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    binding: ChannelBinding,
    secrets: &'a Secrets,
) -> Result<AuthenticatedDialer<'a>, HandshakeError> {
    let mut transcript = Transcript::new(binding);
    expect_magic(stream, &mut transcript).await?;
    let [a, b, c, d] = read_recorded(stream, &mut transcript).await?;
    let theirs = VersionRange {
        min: u16::from_be_bytes([a, b]),
        max: u16::from_be_bytes([c, d]),
    };
    let opening = read_part(stream, &mut transcript).await?;
    let Some(version) = PROTOCOL_VERSIONS.highest_common(theirs) else {
        let ours = PROTOCOL_VERSIONS;
        let message = opening_response(OpeningOutcome::NoCommonVersion, [ours.min, ours.max], &[]);
        write_recorded(stream, &mut transcript, &message).await?;
        return Err(HandshakeError::NoCommonVersion { ours, theirs });
    };
    let mut cursor = Cursor::new(&opening);
    let id = cursor.array("secret ID")?;
    cursor.take(NONCE_BYTES, "nonce")?;
    let Some(secret) = secrets.by_id(id) else {
        let message = opening_response(OpeningOutcome::UnknownSecret, [version, 0], &[]);
        write_recorded(stream, &mut transcript, &message).await?;
        return Err(HandshakeError::UnknownSecret);
    };
    let message = opening_response(OpeningOutcome::Version, [version, 0], &nonce()?);
    write_recorded(stream, &mut transcript, &message).await?;

    let hello_bytes = read_part(stream, &mut transcript).await?;
    let mut proof = [0; PROOF_BYTES];
    stream.read_exact(&mut proof).await?;
    if !secret.verify_proof(KeyPurpose::DialerProof, &transcript.digest(), &proof) {
        return Err(HandshakeError::InvalidProof);
    }
    transcript.add(&proof);
    Ok(AuthenticatedDialer {
        hello: Hello::decode(&hello_bytes)?,
        binding,
        secret,
        transcript,
    })
}

impl AuthenticatedDialer<'_> {
    pub(super) async fn accept<S: AsyncWrite + Unpin>(
        self,
        stream: &mut S,
        hello: &Hello,
    ) -> io::Result<FrameMac> {
        let binding = self.binding;
        let secret = self.secret;
        let transcript = self.finish(stream, ACCEPTED, &hello.encode()).await?;
        Ok(frame_mac(binding, secret, &transcript))
    }

    pub(super) async fn reject<S: AsyncWrite + Unpin>(
        self,
        stream: &mut S,
        refusal: &Refusal,
    ) -> io::Result<()> {
        let (outcome, reason) = match refusal {
            Refusal::Other(reason) => (REJECTED, reason),
            Refusal::DuplicateId(reason) => (REJECTED_AS_DUPLICATE, reason),
            Refusal::MustStop(reason) => (REJECTED_AND_MUST_STOP, reason),
        };
        self.finish(stream, outcome, reason.as_bytes()).await?;
        Ok(())
    }

    async fn finish<S: AsyncWrite + Unpin>(
        self,
        stream: &mut S,
        outcome: u8,
        payload: &[u8],
    ) -> io::Result<Transcript> {
        let mut transcript = self.transcript;
        let mut message = vec![outcome];
        put_part(&mut message, &[payload]);
        transcript.add(&message);
        let proof = self
            .secret
            .derive(KeyPurpose::AcceptorProof, &transcript.digest());
        message.extend(proof);
        transcript.add(&proof);
        stream.write_all(&message).await?;
        stream.flush().await?;
        Ok(transcript)
    }
}

fn frame_mac(binding: ChannelBinding, secret: &Secret, transcript: &Transcript) -> FrameMac {
    match binding {
        Some(_) => FrameMac::for_tls(),
        None => FrameMac::new(secret.derive(KeyPurpose::FrameKey, &transcript.digest())),
    }
}

fn opening_response(outcome: OpeningOutcome, numbers: [u16; 2], nonce: &[u8]) -> Vec<u8> {
    let mut message = MAGIC.to_vec();
    message.push(outcome.code());
    for number in numbers {
        message.extend(number.to_be_bytes());
    }
    put_part(&mut message, &[nonce]);
    message
}

fn nonce() -> Result<[u8; NONCE_BYTES], HandshakeError> {
    let mut nonce = [0; NONCE_BYTES];
    getrandom::fill(&mut nonce).map_err(|error| HandshakeError::NoRandomness(error.to_string()))?;
    Ok(nonce)
}

fn put_part(out: &mut Vec<u8>, pieces: &[&[u8]]) {
    let length: usize = pieces.iter().map(|piece| piece.len()).sum();
    out.extend((length as u32).to_be_bytes());
    for piece in pieces {
        out.extend_from_slice(piece);
    }
}

async fn write_recorded<S: AsyncWrite + Unpin>(
    stream: &mut S,
    transcript: &mut Transcript,
    bytes: &[u8],
) -> io::Result<()> {
    transcript.add(bytes);
    stream.write_all(bytes).await?;
    stream.flush().await
}

async fn read_recorded<const N: usize, S: AsyncRead + Unpin>(
    stream: &mut S,
    transcript: &mut Transcript,
) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).await?;
    transcript.add(&bytes);
    Ok(bytes)
}

async fn expect_magic<S: AsyncRead + Unpin>(
    stream: &mut S,
    transcript: &mut Transcript,
) -> Result<(), HandshakeError> {
    match read_recorded(stream, transcript).await? {
        MAGIC => Ok(()),
        [secure::HANDSHAKE | secure::ALERT, secure::MAJOR_VERSION, ..] => {
            Err(HandshakeError::PeerRequiresTls)
        }
        [0, ..] => Err(HandshakeError::KafkaClient),
        other => Err(HandshakeError::NotABroker(other)),
    }
}

async fn read_part<S: AsyncRead + Unpin>(
    stream: &mut S,
    transcript: &mut Transcript,
) -> Result<Vec<u8>, HandshakeError> {
    let length = u32::from_be_bytes(read_recorded(stream, transcript).await?) as usize;
    if length > MAX_PART_BYTES {
        return Err(HandshakeError::TooLong(length));
    }
    let mut part = vec![0; length];
    stream.read_exact(&mut part).await?;
    transcript.add(&part);
    Ok(part)
}
