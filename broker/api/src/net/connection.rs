//! One client connection. Requests are started in arrival order, and responses are written in the
//! same order.
//!
//! Like Kafka, the broker handles one request per connection at a time. The exception is Produce,
//! which is pipelined: appends are submitted in order and then wait for the disk together.

use super::frame::{self, ReadFrameError};
use super::limits::ConnectionLimits;
use super::login::ClientStream;
use crate::{Broker, Caller, RequestOutcome, ResponseFrame, ResponseFuture, StartedFlag};
use bytes::Buf as _;
use futures_util::future::poll_immediate;
use millrace_common::budget::Reservation;
use millrace_wire::frame::decode_request_header;
use millrace_wire::{ApiKey, FrameParts};
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Maximum requests per connection awaiting a response. At this limit, reading pauses.
const MAX_IN_FLIGHT: usize = 32;

/// How long a client may leave a response unread while other requests wait for its memory. Short
/// pauses are normal, since Java clients only read inside `poll()`.
const CONTENDED_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that sends a large response lets other tasks run after this many chunks, which take
/// about half a millisecond.
const CHUNKS_PER_YIELD: usize = 4;

/// Controls whether other requests may run alongside a request. Held until its response is written.
enum PipelineGuard {
    Shared { _guard: OwnedRwLockReadGuard<()> },
    Exclusive { _guard: OwnedRwLockWriteGuard<()> },
}

struct InFlight {
    future: ResponseFuture,
    /// Set if the request completed before it was queued.
    outcome: Option<RequestOutcome>,
    guard: PipelineGuard,
}

/// Serves a connection until the client disconnects, an error occurs or [`Caller::closing`] is
/// canceled. Requests in flight still get their responses. Returns the reason for closing, if it
/// should be logged.
pub async fn serve(
    stream: ClientStream,
    broker: Arc<Broker>,
    caller: Arc<Caller>,
    limits: Arc<ConnectionLimits>,
) -> Option<String> {
    match stream {
        ClientStream::Plain(socket) => {
            let (reader, writer) = socket.into_split();
            let arrived = |reader: &OwnedReadHalf| {
                rustix::io::ioctl_fionread(reader.as_ref()).unwrap_or(0) as usize
            };
            serve_halves(reader, arrived, writer, broker, caller, limits).await
        }
        ClientStream::Tls(socket) => {
            let (reader, writer) = tokio::io::split(socket);
            serve_halves(reader, |_| 0, writer, broker, caller, limits).await
        }
    }
}

/// `arrived` returns how many bytes are known to be readable without waiting.
async fn serve_halves<R: AsyncRead + Unpin>(
    reader: R,
    arrived: fn(&R) -> usize,
    writer: impl AsyncWrite + Unpin,
    broker: Arc<Broker>,
    caller: Arc<Caller>,
    limits: Arc<ConnectionLimits>,
) -> Option<String> {
    let (queue, queued) = mpsc::channel(MAX_IN_FLIGHT);
    let reads = read_all(reader, arrived, broker, caller, limits.clone(), queue);
    let writes = write_all(writer, queued, limits.idle);
    let (reads, writes) = (std::pin::pin!(reads), std::pin::pin!(writes));
    match futures_util::future::select(reads, writes).await {
        futures_util::future::Either::Left((result, writes)) => {
            // The queue is closed. Finish writing the responses that are still in it.
            match writes.await {
                Err(reason) => Some(reason),
                Ok(()) => loggable_reason(result),
            }
        }
        futures_util::future::Either::Right((reason, _)) => reason.err(),
    }
}

fn loggable_reason(result: Result<(), ReadFrameError>) -> Option<String> {
    match result {
        Ok(())
        | Err(ReadFrameError::Closed | ReadFrameError::Truncated | ReadFrameError::Idle(_)) => None,
        // Most clients close a TLS connection without a `close_notify` alert.
        Err(ReadFrameError::Io(error))
            if matches!(
                error.kind(),
                io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof
            ) =>
        {
            None
        }
        Err(reason) => Some(reason.to_string()),
    }
}

async fn read_all<R: AsyncRead + Unpin>(
    mut reader: R,
    arrived: fn(&R) -> usize,
    broker: Arc<Broker>,
    caller: Arc<Caller>,
    limits: Arc<ConnectionLimits>,
    queue: mpsc::Sender<InFlight>,
) -> Result<(), ReadFrameError> {
    let stop = &caller.closing;
    let pipeline_lock = Arc::new(RwLock::new(()));
    loop {
        let length = tokio::select! {
            () = stop.cancelled() => return Ok(()),
            length = next_length(&mut reader, &limits, &queue) => length?,
        };
        // A throttled client is not read from. If it keeps sending, the socket buffers fill up.
        if !wait_until_unmuted(&broker, &caller, &limits, stop).await? {
            return Ok(());
        }
        // Do not reserve memory while an earlier request that may wait for a long time, such as a
        // Fetch, keeps this one from starting.
        drop(pipeline_lock.read().await);
        let (mut request, memory) = if length > frame::UNRESERVED_BYTES {
            let key = frame::read_api_key(&mut reader).await?;
            let frames = &broker.memory.for_api(i16::from_be_bytes(key)).frames;
            let arrived = key.len() + arrived(&reader);
            frame::read_body(
                &mut AsyncReadExt::chain(&key[..], &mut reader),
                length,
                arrived,
                frames,
            )
            .await?
        } else {
            frame::read_body(&mut reader, length, 0, &broker.memory.data.frames).await?
        };
        let header = decode_request_header(&mut request);
        let is_pipelined = header
            .as_ref()
            .is_ok_and(|header| crate::can_pipeline(header.api_key));
        // A connection has only one request at a time that is not pipelined. If that request is
        // small, it counts as connection overhead.
        let memory = (is_pipelined || length > frame::UNRESERVED_BYTES).then_some(memory);
        let pipeline_guard = if is_pipelined {
            PipelineGuard::Shared {
                _guard: pipeline_lock.clone().read_owned().await,
            }
        } else {
            PipelineGuard::Exclusive {
                _guard: pipeline_lock.clone().write_owned().await,
            }
        };
        // The previous request may have muted the connection in the meantime.
        if !wait_until_unmuted(&broker, &caller, &limits, stop).await? {
            return Ok(());
        }
        // The pipeline guard has ordered this check after any earlier SASL request.
        if let (Some(session), Ok(header)) = (&caller.sasl, &header)
            && let Ok(api) = ApiKey::try_from(header.api_key)
        {
            session
                .lock()
                .await
                .admit(api)
                .map_err(ReadFrameError::NotAdmitted)?;
        }
        let started = StartedFlag::default();
        let mut future: ResponseFuture = match header {
            Ok(header) => crate::serve(&broker, &caller, header, request, memory, started.clone()),
            Err(error) => Box::pin(std::future::ready(RequestOutcome::Close(error.to_string()))),
        };
        // Poll a pipelined request until it has started before reading the next one, so that
        // appends happen in arrival order.
        let outcome = poll_fn(|context| match future.as_mut().poll(context) {
            Poll::Ready(outcome) => Poll::Ready(Some(outcome)),
            Poll::Pending if is_pipelined && !started.is_started() => Poll::Pending,
            Poll::Pending => Poll::Ready(None),
        })
        .await;
        let in_flight = InFlight {
            future,
            outcome,
            guard: pipeline_guard,
        };
        if queue.send(in_flight).await.is_err() {
            return Ok(());
        }
    }
}

/// Waits until the connection is unmuted, and returns false if `stop` is canceled first. A
/// connection that stays muted for the whole idle timeout is closed as idle.
async fn wait_until_unmuted(
    broker: &Broker,
    caller: &Caller,
    limits: &ConnectionLimits,
    stop: &CancellationToken,
) -> Result<bool, ReadFrameError> {
    let mut idle_left = limits.idle;
    while let Some(mute_left) = caller.mute.remaining(&broker.quotas) {
        let _muted = broker.metrics.throttles.mute();
        let step = mute_left.min(idle_left);
        tokio::select! {
            () = stop.cancelled() => return Ok(false),
            () = tokio::time::sleep(step) => idle_left -= step,
        }
        if idle_left.is_zero() {
            return Err(ReadFrameError::Idle(limits.idle));
        }
    }
    Ok(true)
}

/// Reads the next frame's length. The idle timeout does not apply while requests are in flight.
async fn next_length(
    reader: &mut (impl AsyncRead + Unpin),
    limits: &ConnectionLimits,
    queue: &mpsc::Sender<InFlight>,
) -> Result<usize, ReadFrameError> {
    loop {
        match frame::read_length(reader, limits.idle, limits.max_request_bytes).await {
            Err(ReadFrameError::Idle(_)) if queue.capacity() < MAX_IN_FLIGHT => {}
            length => return length,
        }
    }
}

/// Writes responses in request order. Responses that are ready together are written together, so
/// appends that shared an fsync wake their producer only once.
async fn write_all(
    mut writer: impl AsyncWrite + Unpin,
    mut queued: mpsc::Receiver<InFlight>,
    write_timeout: Duration,
) -> Result<(), String> {
    let mut batch = ResponseBatch::default();
    loop {
        let mut next = std::pin::pin!(next_outcome(&mut queued));
        let ready = poll_immediate(&mut next).await;
        let extends_batch = matches!(ready, Some(Some((RequestOutcome::Response { .. }, _))));
        if !extends_batch
            && !std::mem::take(&mut batch)
                .send(&mut writer, write_timeout)
                .await?
        {
            return Ok(());
        }
        let next = match ready {
            Some(next) => next,
            None => next.await,
        };
        match next {
            None => return Ok(()),
            Some((RequestOutcome::NoResponse, _)) => {}
            Some((RequestOutcome::Close(reason), _)) => return Err(reason),
            Some((
                RequestOutcome::Response {
                    frame,
                    reservations: reservation,
                },
                guard,
            )) => {
                batch.frames.append(frame);
                batch.memory.extend(reservation);
                batch.guards.push(guard);
            }
        }
    }
}

async fn next_outcome(
    queued: &mut mpsc::Receiver<InFlight>,
) -> Option<(RequestOutcome, PipelineGuard)> {
    let in_flight = queued.recv().await?;
    let outcome = match in_flight.outcome {
        Some(outcome) => outcome,
        None => in_flight.future.await,
    };
    Some((outcome, in_flight.guard))
}

/// Responses to write together. Their number is bounded by the requests in flight, because no
/// request is read while they are collected.
#[derive(Default)]
struct ResponseBatch {
    frames: ResponseFrame,
    memory: Vec<Reservation>,
    guards: Vec<PipelineGuard>,
}

impl ResponseBatch {
    /// Writes the responses. Returns false if the client has disconnected.
    async fn send(
        self,
        writer: &mut (impl AsyncWrite + Unpin),
        write_timeout: Duration,
    ) -> Result<bool, String> {
        let is_contended = || self.memory.iter().any(Reservation::has_waiters);
        match write(writer, self.frames, write_timeout, is_contended).await {
            Ok(WriteResult::Complete) => Ok(true),
            Err(_) => Ok(false),
            Ok(WriteResult::Unreadable(reason)) => Err(reason),
            Ok(WriteResult::TooSlow) => Err(
                "the client read a response too slowly while other requests waited for its memory"
                    .to_owned(),
            ),
            Ok(WriteResult::TimedOut) => Err(format!(
                "the client did not read a response for {write_timeout:?}"
            )),
            Ok(WriteResult::TimedOutContended) => Err(format!(
                "the client did not read a response for {CONTENDED_WRITE_TIMEOUT:?} while other \
                 requests waited for its memory"
            )),
        }
    }
}

enum WriteResult {
    Complete,
    TimedOut,
    TimedOutContended,
    TooSlow,
    /// The records that the response announced could not be read.
    Unreadable(String),
}

/// Writes `frame`, and stops if the client reads nothing for `write_timeout`. A shorter timeout
/// applies while `is_contended` is true.
async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    mut frame: ResponseFrame,
    write_timeout: Duration,
    is_contended: impl Fn() -> bool,
) -> io::Result<WriteResult> {
    let mut stalled_for = Duration::ZERO;
    let mut deadline = Instant::now() + frame::contended_time_limit(frame.remaining_bytes());
    let (mut chunk, mut chunks) = (FrameParts::default(), 0usize);
    let mut is_flushed = frame.is_empty();
    while !is_flushed {
        if !chunk.has_remaining() && !frame.is_empty() {
            chunks += 1;
            if chunks.is_multiple_of(CHUNKS_PER_YIELD) {
                tokio::task::yield_now().await;
            }
            let started = Instant::now();
            chunk = match frame.next_chunk().await {
                Ok(chunk) => chunk,
                Err(reason) => return Ok(WriteResult::Unreadable(reason)),
            };
            // A slow disk does not count against the client.
            deadline += started.elapsed();
        }
        if Instant::now() > deadline && is_contended() {
            return Ok(WriteResult::TooSlow);
        }
        let step = CONTENDED_WRITE_TIMEOUT.min(write_timeout);
        let progress = async {
            if chunk.has_remaining() {
                writer.write_buf(&mut chunk).await.map(Some)
            } else {
                // TLS buffers what the socket has not accepted yet.
                writer.flush().await.map(|()| None)
            }
        };
        match tokio::time::timeout(step, progress).await {
            Ok(Ok(Some(0))) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                is_flushed = written?.is_none();
                stalled_for = Duration::ZERO;
            }
            Err(_) if is_contended() => return Ok(WriteResult::TimedOutContended),
            Err(_) => {
                stalled_for += step;
                if stalled_for >= write_timeout {
                    return Ok(WriteResult::TimedOut);
                }
            }
        }
    }
    Ok(WriteResult::Complete)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BytesMut;
    use millrace_common::budget::MemoryBudget;

    const WRITE_TIMEOUT: Duration = Duration::from_secs(600);

    async fn write_to_stalled_client(reservation: &Reservation) -> (WriteResult, Duration) {
        let (_client, mut server) = tokio::io::duplex(10);
        let frame = ResponseFrame::from(BytesMut::zeroed(100));
        let start_time = tokio::time::Instant::now();
        let written = write(&mut server, frame, WRITE_TIMEOUT, || {
            reservation.has_waiters()
        })
        .await;
        (
            written.expect("the write should not fail"),
            start_time.elapsed(),
        )
    }

    /// Queues two responses, then `third`, then a last response. Returns the bytes written within a
    /// second, and the writer's result if it has finished.
    async fn written_before(third: ResponseFuture) -> (Vec<u8>, Option<Result<(), String>>) {
        let respond = |bytes: &str| -> ResponseFuture {
            let (frame, reservation) = (ResponseFrame::from(BytesMut::from(bytes)), Vec::new());
            Box::pin(std::future::ready(RequestOutcome::Response {
                frame,
                reservations: reservation,
            }))
        };
        let (queue, queued) = mpsc::channel(MAX_IN_FLIGHT);
        for future in [respond("one"), respond("two"), third, respond("last")] {
            let _guard = Arc::new(RwLock::new(())).read_owned().await;
            let guard = PipelineGuard::Shared { _guard };
            assert!(
                queue
                    .try_send(InFlight {
                        future,
                        outcome: None,
                        guard
                    })
                    .is_ok()
            );
        }
        drop(queue);
        let mut written = Vec::new();
        let writes = write_all(&mut written, queued, WRITE_TIMEOUT);
        let result = tokio::time::timeout(Duration::from_secs(1), writes).await;
        (written, result.ok())
    }

    #[tokio::test(start_paused = true)]
    async fn responses_are_written_in_order_regardless_of_the_next_request() {
        let waits_for_others = written_before(Box::pin(std::future::pending())).await;
        assert_eq!(waits_for_others, (b"onetwo".to_vec(), None));
        let closes = written_before(Box::pin(async { RequestOutcome::Close("why".into()) })).await;
        assert_eq!(closes, (b"onetwo".to_vec(), Some(Err("why".into()))));
        let silent = written_before(Box::pin(async { RequestOutcome::NoResponse })).await;
        assert_eq!(silent, (b"onetwolast".to_vec(), Some(Ok(()))));
    }

    #[tokio::test(start_paused = true)]
    async fn unread_response_times_out_sooner_under_memory_pressure() {
        let budget = MemoryBudget::new(0);
        let reservation = budget.reserve(1).await;
        assert!(matches!(
            write_to_stalled_client(&reservation).await,
            (WriteResult::TimedOut, WRITE_TIMEOUT)
        ));
        let wait = tokio::spawn(async move { budget.reserve(1).await });
        tokio::task::yield_now().await;
        assert!(matches!(
            write_to_stalled_client(&reservation).await,
            (WriteResult::TimedOutContended, CONTENDED_WRITE_TIMEOUT)
        ));
        wait.abort();
    }
}
