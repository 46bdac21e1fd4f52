//! The writer task and the reader task of a connection.
//!
//! The writer takes encoded requests from a channel, appends them to the in-flight queue, and
//! writes them to the socket. The reader matches each response with the oldest request in that
//! queue, checks its correlation ID, and enforces its deadline. After any failure, the reader stops
//! the writer and fails all requests in flight.

use super::meter::Metering;
use super::{MAX_IN_FLIGHT, transport};
use crate::address::Address;
use crate::error::TIMED_OUT;
use crate::{ClientConfig, Error};
use bytes::{Buf, Bytes, BytesMut};
use millrace_wire::{ApiKey, FrameParts, frame};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

/// The reader's sleep interval while no request is in flight and there is no deadline to enforce.
const IDLE_WAKEUP_INTERVAL: Duration = Duration::from_secs(3600);

/// How long the writer waits to send the TLS alert that announces the end of the connection.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// An encoded request on its way to the writer task.
pub(super) struct OutgoingRequest {
    pub frame: BytesMut,
    pub outcome: RequestOutcome,
}

/// The event that completes a request: its response, or only its write to the socket.
pub(super) enum RequestOutcome {
    Response(InFlightRequest),
    /// The request gets no response, as for Produce with `acks=0`.
    Written(oneshot::Sender<()>),
}

/// A request that awaits its response, with the channel on which the reader delivers the body.
pub(super) struct InFlightRequest {
    pub api: ApiKey,
    pub version: i16,
    pub correlation_id: i32,
    pub deadline: Instant,
    pub reply: oneshot::Sender<Result<Bytes, Error>>,
}

/// The in-flight requests in send order. The writer pushes and the reader pops.
#[derive(Default)]
struct InFlightQueue {
    queue: Mutex<VecDeque<InFlightRequest>>,
    /// Wakes the reader after a push, so that it enforces the new request's deadline.
    appended: Notify,
}

/// Starts both tasks, and returns the writer's queue.
pub(super) fn spawn(
    read: impl AsyncRead + Send + Unpin + 'static,
    write: impl AsyncWrite + Send + Unpin + 'static,
    address: &Address,
    config: &ClientConfig,
) -> mpsc::Sender<OutgoingRequest> {
    let (requests, outgoing) = mpsc::channel(MAX_IN_FLIGHT);
    let pending = Arc::new(InFlightQueue::default());
    let writer = tokio::spawn(write_requests(
        write,
        outgoing,
        Arc::clone(&pending),
        config.request_timeout,
    ));
    let reader = ResponseReader {
        address: address.clone(),
        read,
        buffer: BytesMut::new(),
        max_frame_bytes: config.max_frame_bytes,
        metering: Metering(config.memory_meter.clone()),
        is_frame_charged: false,
        pending,
        may_need_sasl: config.security.sasl().is_none(),
    };
    tokio::spawn(reader.run(writer));
    requests
}

/// Runs the writer task until all connection handles are dropped or the socket fails.
async fn write_requests(
    mut write: impl AsyncWrite + Unpin,
    mut outgoing: mpsc::Receiver<OutgoingRequest>,
    pending: Arc<InFlightQueue>,
    request_timeout: Duration,
) {
    let mut requests = Vec::new();
    while outgoing.recv_many(&mut requests, MAX_IN_FLIGHT).await > 0 {
        let mut frames = FrameParts::default();
        for OutgoingRequest { frame, outcome } in requests.drain(..) {
            frames.push(frame.freeze());
            match outcome {
                // Register the request before writing it, so that its response cannot arrive first.
                RequestOutcome::Response(in_flight) => {
                    pending.queue.lock().push_back(in_flight);
                    pending.appended.notify_one();
                }
                // The writer enforces the timeout, because no response is expected. Success is
                // reported before the next write, so that a later failure causes no duplicate.
                RequestOutcome::Written(written) => {
                    let writing = write_frames(&mut write, std::mem::take(&mut frames));
                    let Ok(Ok(())) = timeout(request_timeout, writing).await else {
                        return;
                    };
                    let _ = written.send(());
                }
            }
        }
        if write_frames(&mut write, frames).await.is_err() {
            return;
        }
    }
    let _ = timeout(SHUTDOWN_TIMEOUT, write.shutdown()).await;
}

async fn write_frames(
    write: &mut (impl AsyncWrite + Unpin),
    mut frames: FrameParts,
) -> io::Result<()> {
    write.write_all_buf(&mut frames).await?;
    // TLS buffers what it cannot write at once. For TCP, flushing does nothing.
    write.flush().await
}

/// The buffer space reserved between responses, so that several small responses can be read with
/// one system call.
const READ_BUFFER_BYTES: usize = 4 << 10;

/// How much buffer space is reserved for a response based on its length prefix alone. A typical
/// fetch response fits, and so is not copied as the buffer grows.
const MAX_PREALLOCATED_BYTES: usize = 2 << 20;

struct ResponseReader<R> {
    address: Address,
    read: R,
    buffer: BytesMut,
    max_frame_bytes: usize,
    metering: Metering,
    /// Whether the frame at the start of the buffer has been charged to the meter.
    is_frame_charged: bool,
    pending: Arc<InFlightQueue>,
    /// Whether the client does not use SASL and the broker has responded only to ApiVersions, which
    /// needs no authentication.
    may_need_sasl: bool,
}

impl<R: AsyncRead + Unpin> ResponseReader<R> {
    async fn run(mut self, mut writer: JoinHandle<()>) {
        let mut has_writer = true;
        let error = loop {
            let head = self.pending.queue.lock().front().map(|head| head.deadline);
            if self.buffer.is_empty() {
                self.buffer.reserve(READ_BUFFER_BYTES);
            }
            let deadline = head.unwrap_or_else(|| Instant::now() + IDLE_WAKEUP_INTERVAL);
            tokio::select! {
                read = self.read.read_buf(&mut self.buffer) => match read {
                    Ok(0) => break self.read_error(&io::ErrorKind::UnexpectedEof.into()),
                    Ok(_) => if let Err(error) = self.dispatch_responses() { break error },
                    Err(error) => break self.read_error(&error),
                },
                () = sleep_until(deadline) => {
                    if head.is_some() {
                        break self.disconnected_error(&format!("request {TIMED_OUT}"));
                    }
                }
                () = self.pending.appended.notified() => {}
                _ = &mut writer => {
                    has_writer = false;
                    break self.disconnected_error("connection was closed");
                }
            }
        };
        // Stop the writer before draining the queue, so that nothing is pushed afterward.
        if has_writer {
            writer.abort();
            let _ = writer.await;
        }
        let in_flight: Vec<InFlightRequest> = self.pending.queue.lock().drain(..).collect();
        for in_flight in in_flight {
            let _ = in_flight.reply.send(Err(error.clone()));
        }
    }

    /// Delivers every complete frame in the buffer to the request that is waiting for it.
    fn dispatch_responses(&mut self) -> Result<(), Error> {
        while let Some(mut length) = self.buffer.get(..frame::LENGTH_BYTES) {
            let length = length.get_i32();
            if transport::is_tls_alert(length)
                && let Some(ApiKey::ApiVersions) = self.oldest_request()
            {
                return Err(transport::tls_required_error(&self.address));
            }
            if length.to_be_bytes() == *b"HTTP"
                && let Some(ApiKey::ApiVersions) = self.oldest_request()
            {
                return Err(Error::Invalid(format!(
                    "{} is an HTTP server, such as the console or a schema registry; use a \
                     broker's Kafka port, which is 9092 by default",
                    self.address
                )));
            }
            let bytes = usize::try_from(length).ok();
            let Some(bytes) = bytes.filter(|&bytes| bytes <= self.max_frame_bytes) else {
                return Err(Error::FrameTooLarge {
                    address: self.address.to_string(),
                    bytes: i64::from(length),
                    limit: self.max_frame_bytes,
                });
            };

            if !std::mem::replace(&mut self.is_frame_charged, true) {
                self.metering.charge_frame(&self.address, bytes)?;
            }
            let frame_bytes = frame::LENGTH_BYTES + bytes;
            if self.buffer.len() < frame_bytes {
                // Grow by doubling instead of trusting the length prefix, so that memory use is
                // proportional to the bytes actually received.
                let additional = (frame_bytes - self.buffer.len())
                    .min(self.buffer.len().max(MAX_PREALLOCATED_BYTES));
                self.buffer.reserve(additional);
                return Ok(());
            }

            let mut frame = self.buffer.split_to(frame_bytes).freeze();
            frame.advance(frame::LENGTH_BYTES);
            self.is_frame_charged = false;

            let Some(head) = self.pending.queue.lock().pop_front() else {
                return Err(
                    self.disconnected_error("received a response with no request in flight")
                );
            };
            let correlation_id = frame::decode_response_header(&mut frame, head.api, head.version)?;
            if correlation_id != head.correlation_id {
                let _ = head.reply.send(Err(
                    self.disconnected_error("responses arrived out of order")
                ));
                return Err(self.disconnected_error("responses arrived out of order"));
            }
            self.may_need_sasl &= head.api == ApiKey::ApiVersions;
            let _ = head.reply.send(Ok(frame));
        }
        Ok(())
    }

    fn oldest_request(&self) -> Option<ApiKey> {
        self.pending.queue.lock().front().map(|request| request.api)
    }

    fn read_error(&self, error: &io::Error) -> Error {
        // With TLS 1.3, the broker rejects a client's certificate only after the handshake.
        if let Some(rejection) = transport::tls_rejection(&self.address, error) {
            return rejection;
        }
        let reason = match error.kind() {
            io::ErrorKind::UnexpectedEof => "closed by the broker".to_owned(),
            _ => error.to_string(),
        };
        match self.oldest_request() {
            Some(api) if api != ApiKey::ApiVersions && self.may_need_sasl => self
                .disconnected_error(&format!(
                    "{reason} at the first request; if the listener requires SASL, set \
                     security.protocol to SASL_PLAINTEXT or SASL_SSL"
                )),
            _ => self.disconnected_error(&reason),
        }
    }

    fn disconnected_error(&self, reason: &str) -> Error {
        Error::Disconnected {
            address: self.address.to_string(),
            reason: reason.to_owned(),
        }
    }
}
