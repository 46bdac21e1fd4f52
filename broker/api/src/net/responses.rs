//! Writes the responses of one connection, in the order of its requests.

use super::pace::{RequiredPace, SlowTransfer, Transfer};
use crate::{RequestOutcome, ResponseFrame, ResponseFuture};
use bytes::Buf as _;
use futures_util::future::poll_immediate;
use millrace_limits::Reservation;
use millrace_wire::FrameParts;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, mpsc};

/// A connection that sends a large response lets other tasks run after this many chunks, which take
/// about half a millisecond.
const CHUNKS_PER_YIELD: usize = 4;

/// Controls whether other requests may run alongside a request. Held until its response is written.
pub enum PipelineGuard {
    Shared {
        _guard: OwnedRwLockReadGuard<()>,
    },
    Exclusive {
        _guard: OwnedRwLockWriteGuard<()>,
        /// How fast the client must read the response.
        pace: RequiredPace,
    },
}

pub struct InFlight {
    pub future: ResponseFuture,
    /// Set if the request completed before it was queued.
    pub outcome: Option<RequestOutcome>,
    pub guard: PipelineGuard,
}

/// Writes responses in request order. Responses that are ready together are written together, so
/// appends that shared an fsync wake their producer only once.
///
/// `blocks_others` returns whether a request waits for any memory of this client's holder.
pub async fn write_all(
    mut writer: impl AsyncWrite + Unpin,
    mut queued: mpsc::Receiver<InFlight>,
    write_timeout: Duration,
    blocks_others: impl Fn() -> bool,
) -> Result<(), String> {
    let mut batch = ResponseBatch::default();
    loop {
        let mut next = std::pin::pin!(next_outcome(&mut queued));
        let ready = poll_immediate(&mut next).await;
        let extends_batch = matches!(ready, Some(Some((RequestOutcome::Response { .. }, _))));
        if !extends_batch
            && !std::mem::take(&mut batch)
                .send(&mut writer, write_timeout, &blocks_others)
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
        blocks_others: impl Fn() -> bool,
    ) -> Result<bool, String> {
        let (pace, is_pipelined) = match self.guards.first() {
            Some(PipelineGuard::Exclusive { pace, .. }) => (*pace, false),
            _ => (RequiredPace::DEFAULT, true),
        };
        // The requests behind a pipelined response also keep their memory until it is written.
        let is_contended = || {
            self.memory.iter().any(Reservation::has_waiters) || (is_pipelined && blocks_others())
        };
        let transfer = Transfer::new(self.frames.remaining_bytes(), pace, write_timeout);
        match write(writer, self.frames, transfer, is_contended).await {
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
        }
    }
}

enum WriteResult {
    Complete,
    TimedOut,
    TooSlow,
    /// The records that the response announced could not be read.
    Unreadable(String),
}

/// Writes `frame`, unless the client reads it too slowly.
async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    mut frame: ResponseFrame,
    mut transfer: Transfer,
    is_contended: impl Fn() -> bool,
) -> io::Result<WriteResult> {
    let mut chunk = FrameParts::default();
    let mut chunks = 0usize;
    let mut is_flushed = frame.is_empty();
    while !is_flushed {
        if !chunk.has_remaining() && !frame.is_empty() {
            chunks += 1;
            if chunks.is_multiple_of(CHUNKS_PER_YIELD) {
                tokio::task::yield_now().await;
            }
            chunk = match frame.next_chunk().await {
                Ok(chunk) => chunk,
                Err(reason) => return Ok(WriteResult::Unreadable(reason)),
            };
        }

        let progress = async {
            if chunk.has_remaining() {
                writer.write_buf(&mut chunk).await.map(Some)
            } else {
                // TLS buffers what the socket has not accepted yet.
                writer.flush().await.map(|()| None)
            }
        };
        match transfer.wait(progress, &is_contended).await {
            Ok(written) => match written? {
                Some(0) => return Err(io::ErrorKind::WriteZero.into()),
                Some(bytes) => transfer.record(bytes),
                None => is_flushed = true,
            },
            Err(SlowTransfer::Stalled) => return Ok(WriteResult::TimedOut),
            Err(SlowTransfer::Lagging) => return Ok(WriteResult::TooSlow),
        }
    }
    Ok(WriteResult::Complete)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BytesMut;
    use millrace_limits::{AllowanceRule, Holder, MemoryBudget};
    use std::sync::Arc;
    use tokio::sync::RwLock;

    const WRITE_TIMEOUT: Duration = Duration::from_secs(600);
    const CONTENDED_WRITE_TIMEOUT: Duration = RequiredPace::FETCH_RESPONSE.max_lag;

    async fn write_to_stalled_client(reservation: &Reservation) -> (WriteResult, Duration) {
        let (_client, mut server) = tokio::io::duplex(10);
        let frame = ResponseFrame::from(BytesMut::zeroed(100));
        let start_time = tokio::time::Instant::now();
        let transfer = Transfer::new(100, RequiredPace::FETCH_RESPONSE, WRITE_TIMEOUT);
        let written = write(&mut server, frame, transfer, || reservation.has_waiters()).await;
        (
            written.expect("the write should not fail"),
            start_time.elapsed(),
        )
    }

    /// Queues two responses, then `third`, then a last response. Returns the bytes written within a
    /// second, and the writer's result if it has finished.
    async fn written_before(third: ResponseFuture) -> (Vec<u8>, Option<Result<(), String>>) {
        let respond = |bytes: &str| -> ResponseFuture {
            let frame = ResponseFrame::from(BytesMut::from(bytes));
            let reservation = Vec::new();
            Box::pin(std::future::ready(RequestOutcome::Response {
                frame,
                reservations: reservation,
            }))
        };
        let (queue, queued) = mpsc::channel(4);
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
        let writes = write_all(&mut written, queued, WRITE_TIMEOUT, || false);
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
        let budget = MemoryBudget::new(0, AllowanceRule::DEFAULT);
        let holder = Holder::tenant("a");
        let reservation = budget.reserve(&holder, 1).await;
        assert!(matches!(
            write_to_stalled_client(&reservation).await,
            (WriteResult::TimedOut, WRITE_TIMEOUT)
        ));
        let wait = tokio::spawn(async move { budget.reserve(&holder, 1).await });
        tokio::task::yield_now().await;
        assert!(matches!(
            write_to_stalled_client(&reservation).await,
            (WriteResult::TooSlow, CONTENDED_WRITE_TIMEOUT)
        ));
        wait.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn unread_produce_response_cannot_pin_the_requests_behind_it() {
        let (_client, mut server) = tokio::io::duplex(10);
        let _guard = Arc::new(RwLock::new(())).read_owned().await;
        let batch = ResponseBatch {
            frames: ResponseFrame::from(BytesMut::zeroed(100)),
            memory: Vec::new(),
            guards: vec![PipelineGuard::Shared { _guard }],
        };
        let sent = batch.send(&mut server, WRITE_TIMEOUT, || true).await;
        assert!(sent.is_err_and(|reason| reason.contains("too slowly")));
    }
}
