//! Reads request frames from a socket: a four-byte length, followed by that many bytes. Memory is
//! reserved as bytes arrive, not based on the announced length.

use super::pace::{RequiredPace, SlowTransfer, Transfer};
use bytes::Bytes;
use millrace_limits::{Holder, MemoryBudget, Reservation};
use millrace_wire::buffer::PooledBuffer;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

/// This much of a frame is read before any memory is reserved. Most requests fit in it, and a
/// client that stalls within it holds no shared memory.
pub const UNRESERVED_BYTES: usize = 4 * 1024;

/// Once this much of a frame has arrived, memory is reserved for all of it. Until then, the
/// reservation is twice the bytes received. A connection that waits for memory keeps up to this
/// much outside the pools.
const FULL_RESERVATION_THRESHOLD_BYTES: usize = 16 * 1024;

/// The connection is closed if a partial frame makes no progress for this long, because it holds
/// shared memory.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The reason that no further frame can be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadFrameError {
    /// A clean disconnect between two frames.
    #[error("the client closed the connection")]
    Closed,
    #[error("the connection was idle for {0:?}")]
    Idle(Duration),
    #[error("the connection was closed in the middle of a request")]
    Truncated,
    #[error("a partial request stalled for {STALL_TIMEOUT:?}")]
    Stalled,
    #[error("a request arrived too slowly while other requests waited for its memory")]
    TooSlow,
    #[error("invalid request length of {length} bytes: {}", explain_length(*.length, *.limit))]
    InvalidLength { length: i32, limit: i32 },
    /// The SASL session does not admit the request.
    #[error("{0}")]
    NotAdmitted(String),
    #[error("read failed: {0}")]
    Io(#[from] io::Error),
}

fn explain_length(length: i32, limit: i32) -> String {
    match other_protocol(length) {
        Some(explanation) => explanation.to_owned(),
        None if length < 0 => "the length must not be negative".to_owned(),
        None => format!("the maximum is {limit} (socket.request.max.bytes)"),
    }
}

/// Recognizes the first bytes of another protocol in a frame length.
pub fn other_protocol(length: i32) -> Option<&'static str> {
    match &length.to_be_bytes() {
        [0x16, 0x03, ..] => Some("this looks like a TLS handshake, but the listener is plaintext"),
        b"GET " | b"POST" | b"HEAD" | b"PUT " => {
            Some("this looks like an HTTP request, but the listener expects the Kafka protocol")
        }
        _ => None,
    }
}

/// Reads the length of the next frame.
pub async fn read_length(
    socket: &mut (impl AsyncRead + Unpin),
    idle: Duration,
    limit: i32,
) -> Result<usize, ReadFrameError> {
    let mut length = [0; 4];
    let first = timeout(idle, socket.read(&mut length)).await;
    let mut received = first.map_err(|_| ReadFrameError::Idle(idle))??;
    if received == 0 {
        return Err(ReadFrameError::Closed);
    }
    while received < length.len() {
        received +=
            require_progress(timeout(STALL_TIMEOUT, socket.read(&mut length[received..])).await)?;
    }
    let length = i32::from_be_bytes(length);
    match usize::try_from(length) {
        Ok(bytes) if length <= limit => Ok(bytes),
        _ => Err(ReadFrameError::InvalidLength { length, limit }),
    }
}

/// Reads the API key at the start of a frame body.
pub async fn read_api_key(
    socket: &mut (impl AsyncRead + Unpin),
) -> Result<[u8; 2], ReadFrameError> {
    let mut key = [0; 2];
    require_progress(timeout(STALL_TIMEOUT, socket.read_exact(&mut key)).await)?;
    Ok(key)
}

/// Reads a frame body of `bytes` bytes. Memory is reserved in one step if enough of them have
/// already `arrived`.
pub async fn read_body(
    socket: &mut (impl AsyncRead + Unpin),
    bytes: usize,
    arrived: usize,
    budget: &MemoryBudget,
    holder: &Holder,
) -> Result<(Bytes, Reservation), ReadFrameError> {
    if arrived >= bytes.min(FULL_RESERVATION_THRESHOLD_BYTES) {
        let reservation = budget.reserve(holder, bytes).await;
        let mut frame = PooledBuffer::with_capacity(bytes);
        fill(socket, &mut frame, bytes, Some(&reservation)).await?;
        return Ok((frame.freeze(), reservation));
    }

    // The reservation grows in several steps, but the buffer is replaced at most once.
    let mut frame = PooledBuffer::with_capacity(bytes.min(FULL_RESERVATION_THRESHOLD_BYTES));
    let mut reserved = bytes.min(UNRESERVED_BYTES);
    fill(socket, &mut frame, reserved, None).await?;
    let mut reservation = budget.reserve(holder, reserved).await;
    while reserved < bytes {
        reserved = if reserved < FULL_RESERVATION_THRESHOLD_BYTES {
            bytes.min(2 * reserved)
        } else {
            bytes
        };
        // To avoid deadlock, release the reservation before waiting for a larger one.
        drop(reservation);
        reservation = budget.reserve(holder, reserved).await;
        frame.grow_to(reserved);
        fill(socket, &mut frame, reserved, Some(&reservation)).await?;
    }
    Ok((frame.freeze(), reservation))
}

/// Reads until the frame has `bytes` bytes. `holding` is the memory reservation held in the
/// meantime.
async fn fill(
    socket: &mut (impl AsyncRead + Unpin),
    frame: &mut Vec<u8>,
    bytes: usize,
    holding: Option<&Reservation>,
) -> Result<(), ReadFrameError> {
    let mut transfer = Transfer::new(bytes, RequiredPace::DEFAULT, STALL_TIMEOUT);
    let is_contended = || holding.is_some_and(Reservation::has_waiters);
    while frame.len() < bytes {
        let mut remaining = (&mut *socket).take((bytes - frame.len()) as u64);
        match transfer.wait(remaining.read_buf(frame), is_contended).await {
            Ok(read) => transfer.record(require_progress(Ok(read))?),
            Err(SlowTransfer::Stalled) => return Err(ReadFrameError::Stalled),
            Err(SlowTransfer::Lagging) => return Err(ReadFrameError::TooSlow),
        }
    }
    Ok(())
}

fn require_progress(
    read: Result<io::Result<usize>, tokio::time::error::Elapsed>,
) -> Result<usize, ReadFrameError> {
    match read {
        Err(_) => Err(ReadFrameError::Stalled),
        Ok(Ok(0)) => Err(ReadFrameError::Truncated),
        Ok(read) => Ok(read?),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_limits::AllowanceRule;
    use std::assert_matches;
    use std::sync::LazyLock;
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::Instant;

    const IDLE: Duration = Duration::from_secs(600);
    const LIMIT: i32 = 1 << 20;

    static HOLDER: LazyLock<Holder> = LazyLock::new(|| Holder::administrator("admin"));

    async fn read(mut bytes: &[u8]) -> Result<Bytes, ReadFrameError> {
        let budget = MemoryBudget::new(1 << 20, AllowanceRule::DEFAULT);
        let length = read_length(&mut bytes, IDLE, LIMIT).await?;
        Ok(read_body(&mut bytes, length, 0, &budget, &HOLDER).await?.0)
    }

    fn frame(body: &[u8]) -> Vec<u8> {
        let mut frame = (body.len() as i32).to_be_bytes().to_vec();
        frame.extend_from_slice(body);
        frame
    }

    #[tokio::test]
    async fn frames_round_trip() {
        for length in [
            0,
            1,
            UNRESERVED_BYTES,
            UNRESERVED_BYTES + 1,
            FULL_RESERVATION_THRESHOLD_BYTES + 1,
            300_000,
        ] {
            let body: Vec<u8> = (0..length).map(|n| n as u8).collect();
            assert_eq!(read(&frame(&body)).await.unwrap(), body);
            let sent = [&body[..], b"next"].concat();
            let mut socket = &sent[..];
            let budget = MemoryBudget::new(8 << 20, AllowanceRule::DEFAULT);
            let whole = read_body(&mut socket, length, sent.len(), &budget, &HOLDER).await;
            assert!(budget.reserved_bytes() >= length);
            assert_eq!(whole.unwrap().0, body);
            assert_eq!(socket, b"next");
        }
    }

    #[tokio::test]
    async fn clean_close_is_distinguished_from_truncated_frame() {
        assert_matches!(read(&[]).await, Err(ReadFrameError::Closed));
        assert_matches!(read(&[0, 0]).await, Err(ReadFrameError::Truncated));
        assert_matches!(
            read(&frame(b"abc")[..6]).await,
            Err(ReadFrameError::Truncated)
        );
    }

    #[tokio::test]
    async fn invalid_length_is_explained() {
        let error_for = async |bytes: &[u8]| read(bytes).await.unwrap_err().to_string();
        assert!(error_for(b"GET / HTTP/1.1\r\n").await.contains("HTTP"));
        assert!(
            error_for(&[0x16, 0x03, 0x01, 0x02, 0x00])
                .await
                .contains("TLS")
        );
        assert!(error_for(&[0xff; 4]).await.contains("must not be negative"));
        assert!(
            error_for(&i32::MAX.to_be_bytes())
                .await
                .contains("socket.request.max.bytes")
        );
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_frame_times_out_and_releases_memory() {
        let (mut client, mut server) = tokio::io::duplex(1 << 20);
        let budget = MemoryBudget::new(1 << 20, AllowanceRule::DEFAULT);
        let sent = frame(&vec![7; 2 * FULL_RESERVATION_THRESHOLD_BYTES]);
        client
            .write_all(&sent[..FULL_RESERVATION_THRESHOLD_BYTES + 9])
            .await
            .unwrap();
        let length = read_length(&mut server, IDLE, LIMIT).await.unwrap();
        let result = read_body(&mut server, length, 0, &budget, &HOLDER)
            .await
            .map(|_| ());
        assert_matches!(result, Err(ReadFrameError::Stalled));
        assert_eq!(budget.reserved_bytes(), 0);
        let result = read_length(&mut server, IDLE, LIMIT).await;
        assert_matches!(result, Err(ReadFrameError::Idle(_)));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_frame_times_out_sooner_under_memory_pressure() {
        let (mut client, mut server) = tokio::io::duplex(1 << 20);
        // The budget is too small for this frame and all the other requests.
        let budget = MemoryBudget::new(512 << 10, AllowanceRule::DEFAULT);
        let sent = frame(&vec![7; 40_000]);
        client.write_all(&sent[..39_000]).await.unwrap();
        let length = read_length(&mut server, IDLE, LIMIT).await.unwrap();
        let half = read_body(&mut server, length, 0, &budget, &HOLDER);
        let others = async {
            tokio::time::sleep(Duration::from_millis(10)).await;
            let mut others = Vec::new();
            for _ in 0..3 {
                others.push(budget.reserve(&HOLDER, 40_000).await);
            }
        };
        let started = tokio::time::Instant::now();
        let (result, ()) = tokio::join!(half, others);
        assert_matches!(result.map(|_| ()), Err(ReadFrameError::TooSlow));
        assert!(started.elapsed() <= 2 * RequiredPace::DEFAULT.max_lag);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_sender_is_disconnected_under_memory_pressure() {
        let (mut client, mut server) = tokio::io::duplex(1 << 20);
        let budget = MemoryBudget::new(512 << 10, AllowanceRule::DEFAULT);
        let sent = frame(&vec![7; 40_000]);
        let drip = async {
            client.write_all(&sent[..39_000]).await.unwrap();
            for byte in &sent[39_000..] {
                tokio::time::sleep(RequiredPace::DEFAULT.max_lag / 2).await;
                if client.write_all(&[*byte]).await.is_err() {
                    return;
                }
            }
        };
        let read = async {
            let length = read_length(&mut server, IDLE, LIMIT).await.unwrap();
            let read = read_body(&mut server, length, 0, &budget, &HOLDER)
                .await
                .map(|_| ());
            drop(server);
            read
        };
        let others = async {
            tokio::time::sleep(Duration::from_millis(10)).await;
            for _ in 0..3 {
                std::mem::forget(budget.reserve(&HOLDER, 40_000).await);
            }
        };
        let started = Instant::now();
        let (result, (), ()) = tokio::join!(read, others, drip);
        assert_matches!(result, Err(ReadFrameError::TooSlow));
        assert!(started.elapsed() <= 2 * RequiredPace::DEFAULT.max_lag);
    }

    #[tokio::test(start_paused = true)]
    async fn partial_frame_reserves_at_most_twice_the_received_bytes() {
        let (mut client, mut server) = tokio::io::duplex(1 << 20);
        let budget = MemoryBudget::new(64 << 20, AllowanceRule::DEFAULT);
        let mut sent = (100_i32 << 20).to_be_bytes().to_vec();
        sent.resize(4 + 10_000, 0);
        client.write_all(&sent).await.unwrap();
        let length = read_length(&mut server, IDLE, i32::MAX).await.unwrap();
        let read = read_body(&mut server, length, 10_000, &budget, &HOLDER);
        tokio::pin!(read);
        assert!(timeout(STALL_TIMEOUT / 2, &mut read).await.is_err());
        assert!(
            budget.reserved_bytes() <= 2 * 10_000,
            "{}",
            budget.reserved_bytes()
        );
    }
}
