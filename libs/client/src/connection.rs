//! A single broker connection with pipelined requests, in-order responses and per-request
//! deadlines.
//!
//! A writer task and a reader task each own half of the socket and share the queue of in-flight
//! requests. When either task stops, so does the other, and all in-flight requests fail
//! immediately. A missed deadline closes the connection: responses arrive in order, so every later
//! request would be stuck behind the late one.

use crate::address::Address;
use crate::versions::Versions;
use crate::wire::messages::traits::Request;
use crate::wire::messages::{ApiVersionsRequest, ApiVersionsResponse, StrBytes};
use crate::{ClientConfig, Error};
use bytes::{Buf, Bytes, BytesMut};
use millrace_wire::FrameParts;
use millrace_wire::{ApiKey, ErrorCode, decode_response, encode_request, frame};
use std::collections::VecDeque;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

/// The maximum number of in-flight requests per connection. Further requests wait for a permit.
const MAX_IN_FLIGHT: usize = 64;

/// The reader's sleep interval while no request is in flight and there is no deadline to enforce.
const IDLE_WAKEUP_INTERVAL: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug)]
pub struct Connection {
    shared: Arc<Shared>,
    versions: Arc<Versions>,
}

#[derive(Debug)]
struct Shared {
    address: Address,
    client_id: String,
    request_timeout: Duration,
    next_correlation_id: AtomicI32,
    requests: mpsc::Sender<OutgoingRequest>,
    in_flight_permits: Arc<Semaphore>,
}

struct OutgoingRequest {
    frame: BytesMut,
    /// `None` if the request gets no response, as for Produce with `acks=0`.
    in_flight: Option<InFlightRequest>,
}

struct InFlightRequest {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    deadline: Instant,
    reply: oneshot::Sender<Result<Bytes, Error>>,
}

/// The in-flight requests in send order. The writer pushes and the reader pops.
#[derive(Default)]
struct InFlightQueue {
    queue: Mutex<VecDeque<InFlightRequest>>,
    /// Wakes the reader after a push, so that it enforces the new request's deadline.
    appended: Notify,
}

impl InFlightQueue {
    fn queue(&self) -> MutexGuard<'_, VecDeque<InFlightRequest>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connection {
    /// Connects to a broker and negotiates API versions.
    pub async fn open(address: &Address, config: &ClientConfig) -> Result<Connection, Error> {
        let connect_error = |reason: String| Error::Connect {
            address: address.to_string(),
            reason,
        };
        let connecting = TcpStream::connect((address.host.as_str(), address.port));
        let stream = timeout(config.connect_timeout, connecting)
            .await
            .map_err(|_| connect_error(format!("timed out after {:?}", config.connect_timeout)))?
            .map_err(|error| connect_error(error.to_string()))?;
        stream
            .set_nodelay(true)
            .map_err(|error| connect_error(error.to_string()))?;
        let (read, write) = stream.into_split();
        let (requests, outgoing) = mpsc::channel(MAX_IN_FLIGHT);
        let pending = Arc::new(InFlightQueue::default());
        let writer = tokio::spawn(write_requests(write, outgoing, Arc::clone(&pending)));
        let reader = ResponseReader {
            address: address.clone(),
            read,
            buffer: BytesMut::new(),
            max_frame_bytes: config.max_frame_bytes,
            pending,
        };
        tokio::spawn(reader.run(writer));
        let mut connection = Connection {
            shared: Arc::new(Shared {
                address: address.clone(),
                client_id: config.client_id.clone(),
                request_timeout: config.request_timeout,
                next_correlation_id: AtomicI32::new(0),
                requests,
                in_flight_permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            }),
            versions: Arc::new(Versions::default()),
        };
        connection.versions = Arc::new(connection.negotiate().await?);
        Ok(connection)
    }

    /// Fetches the broker's supported API versions. A broker that does not support our ApiVersions
    /// version responds in version 0 with `UNSUPPORTED_VERSION` (35) and the versions that it does
    /// support, and the request is then repeated with one of those.
    async fn negotiate(&self) -> Result<Versions, Error> {
        let mut request = ApiVersionsRequest::default();
        request.client_software_name = StrBytes::from_static_str("millrace-client");
        request.client_software_version = StrBytes::from_static_str(env!("CARGO_PKG_VERSION"));
        let newest = *ApiKey::ApiVersions.versions().end();
        let response = self.request_api_versions(newest, &request).await?;
        if ErrorCode::from(response.error_code) != ErrorCode::UnsupportedVersion {
            Error::check(response.error_code, None)?;
            return Ok(Versions::from_response(&response));
        }
        let known = Versions::from_response(&response).choose(ApiKey::ApiVersions, newest);
        let request = match known {
            Some(version) if version >= 3 => request,
            _ => ApiVersionsRequest::default(),
        };
        let response = self
            .request_api_versions(known.unwrap_or(0), &request)
            .await?;
        Error::check(response.error_code, None)?;
        Ok(Versions::from_response(&response))
    }

    async fn request_api_versions(
        &self,
        version: i16,
        request: &ApiVersionsRequest,
    ) -> Result<ApiVersionsResponse, Error> {
        let mut body = self.enqueue(version, request).await?.body().await?;
        let code = body.get(..2).map(|mut code| code.get_i16());
        let version = match code.map(ErrorCode::from) {
            Some(ErrorCode::UnsupportedVersion) => 0,
            _ => version,
        };
        Ok(decode_response::<ApiVersionsRequest>(&mut body, version)?)
    }

    pub fn address(&self) -> &Address {
        &self.shared.address
    }

    pub fn versions(&self) -> &Versions {
        &self.versions
    }

    pub fn is_closed(&self) -> bool {
        self.shared.requests.is_closed()
    }

    /// Returns the highest version of `R` that both sides support, at most `cap`.
    pub fn negotiated_version<R: Request>(&self, cap: i16) -> Result<i16, Error> {
        let api = ApiKey::try_from(R::KEY)?;
        let chosen = self.versions.choose(api, cap);
        chosen.ok_or_else(|| Error::Unsupported {
            address: self.shared.address.to_string(),
            api,
        })
    }

    /// Sends a request at the highest mutually supported version and waits for the response.
    pub async fn send<R: Request>(&self, request: &R) -> Result<R::Response, Error> {
        let version = self.negotiated_version::<R>(i16::MAX)?;
        self.send_version(version, request).await
    }

    pub async fn send_version<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.enqueue(version, request).await?.response().await
    }

    /// Queues a request behind all previously queued ones. Returns a handle with which to await the
    /// response separately.
    pub async fn enqueue<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<PendingResponse<R>, Error> {
        let permit = Arc::clone(&self.shared.in_flight_permits)
            .acquire_owned()
            .await;
        let permit = permit.map_err(|_| self.disconnected_error("connection is closed"))?;
        let correlation_id = self
            .shared
            .next_correlation_id
            .fetch_add(1, Ordering::Relaxed);
        let client_id = Some(self.shared.client_id.as_str());
        let frame = encode_request(correlation_id, client_id, version, request)?;
        let (reply, body) = oneshot::channel();
        let in_flight = InFlightRequest {
            api: ApiKey::try_from(R::KEY)?,
            version,
            correlation_id,
            deadline: Instant::now() + self.shared.request_timeout,
            reply,
        };
        let outgoing = OutgoingRequest {
            frame,
            in_flight: Some(in_flight),
        };
        self.send_to_writer(outgoing).await?;
        Ok(PendingResponse {
            address: self.shared.address.clone(),
            version,
            body,
            _permit: permit,
            request: PhantomData,
        })
    }

    /// Sends a request to which the broker does not respond (Produce with `acks=0`).
    pub async fn send_without_response<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<(), Error> {
        let correlation_id = self
            .shared
            .next_correlation_id
            .fetch_add(1, Ordering::Relaxed);
        let client_id = Some(self.shared.client_id.as_str());
        let frame = encode_request(correlation_id, client_id, version, request)?;
        self.send_to_writer(OutgoingRequest {
            frame,
            in_flight: None,
        })
        .await
    }

    async fn send_to_writer(&self, outgoing: OutgoingRequest) -> Result<(), Error> {
        let sent = self.shared.requests.send(outgoing).await;
        sent.map_err(|_| self.disconnected_error("connection is closed"))
    }

    fn disconnected_error(&self, reason: &str) -> Error {
        Error::Disconnected {
            address: self.shared.address.to_string(),
            reason: reason.to_owned(),
        }
    }
}

/// A handle to the response of a queued request.
#[derive(Debug)]
pub struct PendingResponse<R> {
    address: Address,
    version: i16,
    body: oneshot::Receiver<Result<Bytes, Error>>,
    _permit: tokio::sync::OwnedSemaphorePermit,
    request: PhantomData<fn() -> R>,
}

impl<R: Request> PendingResponse<R> {
    pub async fn response(self) -> Result<R::Response, Error> {
        let version = self.version;
        let mut body = self.body().await?;
        Ok(decode_response::<R>(&mut body, version)?)
    }

    async fn body(self) -> Result<Bytes, Error> {
        match self.body.await {
            Ok(result) => result,
            Err(_) => Err(Error::Disconnected {
                address: self.address.to_string(),
                reason: "connection closed before the response arrived".to_owned(),
            }),
        }
    }
}

/// Runs the writer task until all connection handles are dropped or the socket fails.
async fn write_requests(
    mut write: OwnedWriteHalf,
    mut outgoing: mpsc::Receiver<OutgoingRequest>,
    pending: Arc<InFlightQueue>,
) {
    let mut requests = Vec::new();
    while outgoing.recv_many(&mut requests, MAX_IN_FLIGHT).await > 0 {
        let mut frames = FrameParts::default();
        for OutgoingRequest { frame, in_flight } in requests.drain(..) {
            // Register the request before writing it, so that its response cannot arrive first.
            if let Some(in_flight) = in_flight {
                pending.queue().push_back(in_flight);
                pending.appended.notify_one();
            }
            frames.push(frame.freeze());
        }
        if write.write_all_buf(&mut frames).await.is_err() {
            break;
        }
    }
}

/// The buffer space reserved between responses, so that several small responses can be read with
/// one system call.
const READ_BUFFER_BYTES: usize = 4 << 10;

/// How much buffer space is reserved for a response based on its length prefix alone. A typical
/// fetch response fits, and so is not copied as the buffer grows.
const MAX_PREALLOCATED_BYTES: usize = 2 << 20;

struct ResponseReader {
    address: Address,
    read: OwnedReadHalf,
    buffer: BytesMut,
    max_frame_bytes: usize,
    pending: Arc<InFlightQueue>,
}

impl ResponseReader {
    async fn run(mut self, mut writer: JoinHandle<()>) {
        let mut has_writer = true;
        let error = loop {
            let head = self.pending.queue().front().map(|head| head.deadline);
            if self.buffer.is_empty() {
                self.buffer.reserve(READ_BUFFER_BYTES);
            }
            let deadline = head.unwrap_or_else(|| Instant::now() + IDLE_WAKEUP_INTERVAL);
            tokio::select! {
                read = self.read.read_buf(&mut self.buffer) => match read {
                    Ok(0) => break self.disconnected_error("closed by the broker"),
                    Ok(_) => if let Err(error) = self.dispatch_responses() { break error },
                    Err(error) => break self.disconnected_error(&error.to_string()),
                },
                () = sleep_until(deadline) => {
                    if head.is_some() {
                        break self.disconnected_error("request timed out");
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
        let in_flight: Vec<InFlightRequest> = self.pending.queue().drain(..).collect();
        for in_flight in in_flight {
            let _ = in_flight.reply.send(Err(error.clone()));
        }
    }

    /// Delivers every complete frame in the buffer to the request that is waiting for it.
    fn dispatch_responses(&mut self) -> Result<(), Error> {
        while let Some(mut length) = self.buffer.get(..frame::LENGTH_BYTES) {
            let length = length.get_i32();
            let bytes = usize::try_from(length).ok();
            let Some(bytes) = bytes.filter(|&bytes| bytes <= self.max_frame_bytes) else {
                return Err(Error::FrameTooLarge {
                    address: self.address.to_string(),
                    bytes: i64::from(length),
                    limit: self.max_frame_bytes,
                });
            };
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
            let Some(head) = self.pending.queue().pop_front() else {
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
            let _ = head.reply.send(Ok(frame));
        }
        Ok(())
    }

    fn disconnected_error(&self, reason: &str) -> Error {
        Error::Disconnected {
            address: self.address.to_string(),
            reason: reason.to_owned(),
        }
    }
}
