//! Tests of one connection against a fake broker. Every kind of misbehavior must produce a timely
//! error.

use bytes::Bytes;
use millrace_client::address::Address;
use millrace_client::connection::Connection;
use millrace_client::wire::messages::api_versions_response::ApiVersion;
use millrace_client::wire::messages::{
    ApiVersionsResponse, MetadataRequest, MetadataResponse, SaslAuthenticateRequest,
};
use millrace_client::wire::{ApiKey, ErrorCode, encode_response, frame};
use millrace_client::{Client, ClientConfig, Error};
use std::assert_matches;
use std::future::Future;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The header of a request that the fake broker received.
struct ReceivedRequest {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
}

async fn read_request(stream: &mut TcpStream) -> Option<ReceivedRequest> {
    let length = stream.read_i32().await.ok()?;
    let mut body = vec![0; usize::try_from(length).expect("a length")];
    stream.read_exact(&mut body).await.ok()?;
    let header = frame::decode_request_header(&mut Bytes::from(body)).expect("a header");
    Some(ReceivedRequest {
        api: ApiKey::try_from(header.api_key).expect("an api"),
        version: header.api_version,
        correlation_id: header.correlation_id,
    })
}

fn versions() -> ApiVersionsResponse {
    let mut response = ApiVersionsResponse::default();
    for (api, max) in [(ApiKey::ApiVersions, 3), (ApiKey::Metadata, 12)] {
        let mut range = ApiVersion::default();
        (range.api_key, range.min_version, range.max_version) = (i16::from(api), 0, max);
        response.api_keys.push(range);
    }
    response
}

/// Responds to ApiVersions as Kafka does: an unknown version gets `UNSUPPORTED_VERSION` (35) in a
/// version 0 response.
async fn negotiate(stream: &mut TcpStream) {
    while let Some(received) = read_request(stream).await {
        assert_eq!(received.api, ApiKey::ApiVersions);
        let mut response = versions();
        let is_known = received.version <= 3;
        let version = if is_known { received.version } else { 0 };
        if !is_known {
            response.error_code = ErrorCode::UnsupportedVersion.code();
        }
        let encoded = encode_response(
            ApiKey::ApiVersions,
            version,
            received.correlation_id,
            &response,
        );
        stream
            .write_all(&encoded.expect("an encoded response"))
            .await
            .expect("written");
        if is_known {
            return;
        }
    }
}

fn metadata(correlation_id: i32, version: i16) -> Vec<u8> {
    let response = MetadataResponse::default();
    encode_response(ApiKey::Metadata, version, correlation_id, &response)
        .expect("an encoded response")
        .to_vec()
}

/// Connects to a fake broker that negotiates versions and then runs `then`.
async fn connected<F: Future<Output = ()> + Send + 'static>(
    timeout: Duration,
    then: impl FnOnce(TcpStream) -> F + Send + 'static,
) -> Connection {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        negotiate(&mut stream).await;
        then(stream).await;
    });
    let address = Address::new("127.0.0.1", port);
    let mut config = ClientConfig::new(vec![address.clone()]);
    config.request_timeout = timeout;
    config.max_frame_bytes = 1 << 20;
    Connection::open(&address, &config)
        .await
        .expect("connected")
}

const LONG_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test]
async fn api_versions_is_retried_with_a_supported_version() {
    let connection = connected(LONG_TIMEOUT, |_| async {}).await;
    assert_eq!(
        connection
            .negotiated_version::<MetadataRequest>(i16::MAX)
            .expect("a version"),
        12
    );
}

#[tokio::test]
async fn pipelined_requests_get_responses_in_order() {
    let connection = connected(LONG_TIMEOUT, |mut stream| async move {
        let mut received = Vec::new();
        for _ in 0..3 {
            received.push(read_request(&mut stream).await.expect("a request"));
        }
        let mut responses = Vec::new();
        for received in received {
            responses.extend(metadata(received.correlation_id, received.version));
        }
        // Write in chunks that do not align with frame boundaries.
        for piece in responses.chunks(7) {
            stream.write_all(piece).await.expect("written");
        }
    })
    .await;
    let request = MetadataRequest::default();
    let mut responses = Vec::new();
    for _ in 0..3 {
        responses.push(connection.enqueue(12, &request).await.expect("sent"));
    }
    for pending in responses {
        pending.response().await.expect("a response");
    }
}

async fn send_expecting_error(connection: &Connection) -> Error {
    connection
        .send(&MetadataRequest::default())
        .await
        .expect_err("the request fails")
}

#[tokio::test]
async fn oversized_frame_closes_the_connection() {
    for length in [i32::MAX, -1, (1 << 20) + 1] {
        let connection = connected(LONG_TIMEOUT, move |mut stream| async move {
            read_request(&mut stream).await;
            stream.write_i32(length).await.expect("written");
            // Keep the socket open: the client must fail without waiting for it to close.
            tokio::time::sleep(LONG_TIMEOUT).await;
        })
        .await;
        let error = send_expecting_error(&connection).await;
        assert_matches!(error, Error::FrameTooLarge { bytes, .. } if bytes == i64::from(length));
        assert!(connection.is_closed());
    }
}

#[tokio::test]
async fn wrong_correlation_id_closes_the_connection() {
    let connection = connected(LONG_TIMEOUT, |mut stream| async move {
        let received = read_request(&mut stream).await.expect("a request");
        let response = metadata(received.correlation_id + 1, received.version);
        stream.write_all(&response).await.expect("written");
        tokio::time::sleep(LONG_TIMEOUT).await;
    })
    .await;
    assert_matches!(
        send_expecting_error(&connection).await,
        Error::Disconnected { .. }
    );
}

#[tokio::test]
async fn request_timeout_fails_all_in_flight_requests() {
    let connection = connected(Duration::from_millis(200), |mut stream| async move {
        while read_request(&mut stream).await.is_some() {}
    })
    .await;
    let started = Instant::now();
    let (first, second) = tokio::join!(
        send_expecting_error(&connection),
        send_expecting_error(&connection)
    );
    assert!(
        first.is_retriable() && second.is_retriable(),
        "{first}, {second}"
    );
    assert!(started.elapsed() < Duration::from_secs(10));
    assert!(connection.is_closed());
}

#[tokio::test]
async fn disconnect_fails_in_flight_requests_immediately() {
    let connection = connected(LONG_TIMEOUT, |mut stream| async move {
        read_request(&mut stream).await;
    })
    .await;
    assert_matches!(
        send_expecting_error(&connection).await,
        Error::Disconnected { .. }
    );
}

#[tokio::test]
async fn request_without_a_response_fails_unless_it_is_written() {
    // The broker closes the connection after one byte, long before the request fits in the buffers.
    let connection = connected(LONG_TIMEOUT, |mut stream| async move {
        stream.read_u8().await.expect("a request");
    })
    .await;
    let mut request = SaslAuthenticateRequest::default();
    request.auth_bytes = vec![0; 32 << 20].into();
    let result = connection.send_without_response(1, &request).await;
    assert_matches!(result, Err(Error::Disconnected { .. }));
}

#[tokio::test]
async fn request_without_a_response_times_out_if_the_broker_does_not_read() {
    let connection = connected(Duration::from_secs(2), |stream| async move {
        tokio::time::sleep(2 * LONG_TIMEOUT).await;
        drop(stream);
    })
    .await;
    let mut request = SaslAuthenticateRequest::default();
    request.auth_bytes = vec![0; 32 << 20].into();
    let small_request = SaslAuthenticateRequest::default();
    let writes = futures_util::future::join(
        connection.send_without_response(1, &small_request),
        connection.send_without_response(1, &request),
    );
    let (small, large) = tokio::time::timeout(LONG_TIMEOUT, writes)
        .await
        .expect("results");
    small.expect("the request fits into the socket's buffer");
    let error = large.expect_err("a timeout");
    assert!(error.to_string().contains("timed out"), "{error}");
}

#[tokio::test]
async fn malformed_response_fails_its_request() {
    let connection = connected(LONG_TIMEOUT, |mut stream| async move {
        let received = read_request(&mut stream).await.expect("a request");
        let mut response = metadata(received.correlation_id, received.version);
        // Set the broker count far higher than the remaining bytes allow.
        response[13] = 0xff;
        response.truncate(14);
        let length = u32::try_from(response.len() - 4).expect("a length");
        response[..4].copy_from_slice(&length.to_be_bytes());
        stream.write_all(&response).await.expect("written");
        tokio::time::sleep(LONG_TIMEOUT).await;
    })
    .await;
    let error = send_expecting_error(&connection).await;
    assert_matches!(error, Error::Wire(_));
}

#[tokio::test]
async fn unreachable_broker_fails_after_the_api_timeout() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    drop(listener);
    let mut config = ClientConfig::new(vec![Address::new("127.0.0.1", port)]);
    config.api_timeout = Duration::from_millis(500);
    let client = Client::new(config);
    let error = client
        .list_topics()
        .await
        .expect_err("no broker is listening");
    assert_matches!(error, Error::Connect { .. });
}

/// Returns the address of a fake broker that negotiates versions and keeps the connection open.
async fn responsive_broker() -> Address {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        negotiate(&mut stream).await;
        read_request(&mut stream).await;
    });
    Address::new("127.0.0.1", port)
}

#[tokio::test]
async fn hanging_bootstrap_server_does_not_hide_the_next_one() {
    let hanging = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = hanging.local_addr().expect("an address").port();
    let responsive = responsive_broker().await;
    let mut config = ClientConfig::new(vec![Address::new("127.0.0.1", port), responsive.clone()]);
    config.request_timeout = Duration::from_secs(3600);
    let client = Client::new(config);
    let connection = tokio::time::timeout(Duration::from_secs(30), client.any_broker())
        .await
        .expect("no wait for the first server");
    assert_eq!(connection.expect("a connection").address(), &responsive);
}

#[tokio::test]
async fn preferred_broker_replaces_the_open_connection() {
    let first = responsive_broker().await;
    let second = responsive_broker().await;
    let client = Client::new(ClientConfig::new(vec![first.clone()]));
    let address = async || {
        client
            .any_broker()
            .await
            .expect("a connection")
            .address()
            .clone()
    };
    assert_eq!(address().await, first);
    client.prefer(second.clone());
    assert_eq!(address().await, second);
    assert_eq!(address().await, second);
}
