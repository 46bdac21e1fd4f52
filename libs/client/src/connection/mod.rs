//! A single broker connection with pipelined requests, in-order responses and per-request
//! deadlines.
//!
//! A writer task and a reader task each own half of the socket and share the queue of in-flight
//! requests. When either task stops, so does the other, and all in-flight requests fail
//! immediately. A missed deadline closes the connection: responses arrive in order, so every later
//! request would be stuck behind the late one.
//!
//! - `transport`: TCP and TLS.
//! - `tasks`: the writer and the reader.
//! - `login`: SASL authentication and re-authentication.
//! - `meter`: an optional limit on the memory for responses.
//! - `slot`: reuses a connection, or opens a new one.

mod login;
mod meter;
mod slot;
mod tasks;
mod transport;

pub use meter::MemoryMeter;
pub(crate) use slot::ConnectionSlot;
pub(crate) use transport::HANDSHAKE_INTERRUPTED;

use crate::address::Address;
use crate::error::TIMED_OUT;
use crate::versions::Versions;
use crate::wire::messages::traits::Request;
use crate::wire::messages::{ApiVersionsRequest, ApiVersionsResponse, StrBytes};
use crate::{ClientConfig, Error};
use bytes::{Buf, Bytes};
use login::SaslSession;
use meter::Metering;
use millrace_wire::last_resort_tag::LAST_RESORT_TAG;
use millrace_wire::{ApiKey, ErrorCode, encode_request};
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;
use tasks::{InFlightRequest, OutgoingRequest, RequestOutcome};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;

/// The maximum number of in-flight requests per connection. Further requests wait for a permit.
const MAX_IN_FLIGHT: usize = 64;

/// The first version of ApiVersions with the client's software name and with tagged fields.
const FIRST_API_VERSIONS_WITH_TAGS: i16 = 3;

/// A handle to one connection to a broker. Clones share the socket, and may send concurrently. A
/// connection that has closed never reopens.
#[derive(Clone, Debug)]
pub struct Connection {
    shared: Arc<Shared>,
    versions: Arc<Versions>,
    /// `Some` if the connection has a SASL session that expires.
    session: Option<Arc<SaslSession>>,
}

#[derive(Debug)]
struct Shared {
    address: Address,
    client_id: String,
    request_timeout: Duration,
    next_correlation_id: AtomicI32,
    requests: mpsc::Sender<OutgoingRequest>,
    in_flight_permits: Arc<Semaphore>,
    metering: Metering,
}

fn api_versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("millrace-client"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}

impl Connection {
    /// Connects to a broker, negotiates API versions and authenticates.
    pub async fn open(address: &Address, config: &ClientConfig) -> Result<Connection, Error> {
        let requests = transport::connect(address, config).await?;
        let metering = Metering(config.memory_meter.clone());
        metering.charge_connection(address)?;
        let mut connection = Connection {
            shared: Arc::new(Shared {
                address: address.clone(),
                client_id: config.client_id.clone(),
                request_timeout: config.request_timeout,
                next_correlation_id: AtomicI32::new(0),
                requests,
                in_flight_permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
                metering,
            }),
            versions: Arc::new(Versions::default()),
            session: None,
        };
        connection.versions = Arc::new(connection.negotiate().await?);
        if let Some(login) = config.security.sasl() {
            // Boxed so that the login does not enlarge the future of every request.
            connection.session = Box::pin(SaslSession::start(&connection, login)).await?;
        }
        Ok(connection)
    }

    /// Fetches the broker's supported API versions. A broker that does not support our ApiVersions
    /// version responds in version 0 with `UNSUPPORTED_VERSION` (35) and the versions that it does
    /// support, and the request is then repeated with one of those.
    async fn negotiate(&self) -> Result<Versions, Error> {
        let request = api_versions_request();
        let newest = *ApiKey::ApiVersions.versions().end();
        let response = self.request_api_versions(newest, &request).await?;
        if ErrorCode::from(response.error_code) != ErrorCode::UnsupportedVersion {
            Error::check(response.error_code, None)?;
            return Ok(Versions::from_response(&response));
        }
        let known = Versions::from_response(&response).choose(ApiKey::ApiVersions, newest);
        let request = match known {
            Some(version) if version >= FIRST_API_VERSIONS_WITH_TAGS => request,
            _ => ApiVersionsRequest::default(),
        };
        let response = self
            .request_api_versions(known.unwrap_or(0), &request)
            .await?;
        Error::check(response.error_code, None)?;
        Ok(Versions::from_response(&response))
    }

    /// Tells the broker that the client can reach no other one, so that it answers the following
    /// requests even if its metadata is stale.
    pub(crate) async fn declare_last_resort(&self) -> Result<(), Error> {
        let version = self.negotiated_version::<ApiVersionsRequest>(i16::MAX)?;
        if version < FIRST_API_VERSIONS_WITH_TAGS {
            return Ok(());
        }

        let mut request = api_versions_request();
        let tags = &mut request.unknown_tagged_fields;
        tags.insert(LAST_RESORT_TAG, Bytes::new());

        // A broker handles a connection's requests in order, so the response need not be awaited.
        self.enqueue(version, &request).await.map(drop)
    }

    async fn request_api_versions(
        &self,
        version: i16,
        request: &ApiVersionsRequest,
    ) -> Result<ApiVersionsResponse, Error> {
        let body = self.enqueue(version, request).await?.body().await?;
        let code = body.get(..2).map(|mut code| code.get_i16());
        let version = match code.map(ErrorCode::from) {
            Some(ErrorCode::UnsupportedVersion) => 0,
            _ => version,
        };
        self.shared
            .metering
            .decode::<ApiVersionsRequest>(self.address(), body, version)
    }

    pub fn address(&self) -> &Address {
        &self.shared.address
    }

    pub fn versions(&self) -> &Versions {
        &self.versions
    }

    /// Returns whether both handles share one socket.
    pub(crate) fn is_same(&self, other: &Connection) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    pub fn is_closed(&self) -> bool {
        self.shared.requests.is_closed()
            || self.session.as_deref().is_some_and(SaslSession::has_failed)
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
            .await
            .map_err(|_| self.disconnected_error("connection is closed"))?;
        self.enqueue_with(Some(permit), version, request).await
    }

    async fn enqueue_with<R: Request>(
        &self,
        permit: Option<OwnedSemaphorePermit>,
        version: i16,
        request: &R,
    ) -> Result<PendingResponse<R>, Error> {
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
            outcome: RequestOutcome::Response(in_flight),
        };
        self.send_to_writer(outgoing).await?;
        Ok(PendingResponse {
            address: self.shared.address.clone(),
            version,
            body,
            metering: self.shared.metering.clone(),
            _permit: permit,
            request: PhantomData,
        })
    }

    /// Sends a request to which the broker does not respond (Produce with `acks=0`), and waits
    /// until it has been written to the socket.
    pub async fn send_without_response<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<(), Error> {
        self.enqueue_without_response(version, request)
            .await?
            .written()
            .await
    }

    pub(crate) async fn enqueue_without_response<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<PendingWrite, Error> {
        let correlation_id = self
            .shared
            .next_correlation_id
            .fetch_add(1, Ordering::Relaxed);
        let client_id = Some(self.shared.client_id.as_str());
        let frame = encode_request(correlation_id, client_id, version, request)?;
        let (sender, written) = oneshot::channel();
        let deadline = Instant::now() + self.shared.request_timeout;
        let outcome = RequestOutcome::Written(sender);
        self.send_to_writer(OutgoingRequest { frame, outcome })
            .await?;
        Ok(PendingWrite {
            connection: self.clone(),
            written,
            deadline,
        })
    }

    async fn send_to_writer(&self, outgoing: OutgoingRequest) -> Result<(), Error> {
        let _session = match &self.session {
            Some(session) => Some(session.lock_valid().await?),
            None => None,
        };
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

/// A handle to a queued request that gets no response.
pub(crate) struct PendingWrite {
    connection: Connection,
    written: oneshot::Receiver<()>,
    deadline: Instant,
}

impl PendingWrite {
    pub async fn written(self) -> Result<(), Error> {
        self.written.await.map_err(|_| {
            let reason = if Instant::now() >= self.deadline {
                &format!("request {TIMED_OUT}")
            } else {
                "connection closed before the request was written"
            };
            self.connection.disconnected_error(reason)
        })
    }
}

/// A handle to the response of a queued request.
#[derive(Debug)]
pub struct PendingResponse<R> {
    address: Address,
    version: i16,
    body: oneshot::Receiver<Result<Bytes, Error>>,
    metering: Metering,
    _permit: Option<OwnedSemaphorePermit>,
    request: PhantomData<fn() -> R>,
}

impl<R: Request> PendingResponse<R> {
    pub async fn response(mut self) -> Result<R::Response, Error> {
        let body = self.body().await?;
        self.metering.decode::<R>(&self.address, body, self.version)
    }

    async fn body(&mut self) -> Result<Bytes, Error> {
        match (&mut self.body).await {
            Ok(result) => result,
            Err(_) => Err(Error::Disconnected {
                address: self.address.to_string(),
                reason: "connection closed before the response arrived".to_owned(),
            }),
        }
    }
}
