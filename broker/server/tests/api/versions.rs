//! ApiVersions, and the handling of unsupported or malformed requests.

use crate::harness::{Broker, error, text};
use millrace_api::{SERVED, SERVED_BY_CONTROLLERS};
use millrace_wire::frame::decode_response_header;
use millrace_wire::messages::{ApiVersionsRequest, ApiVersionsResponse, MetadataRequest};
use millrace_wire::{ApiKey, ErrorCode, decode_response, encode_request};

fn api_versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(text("test"))
        .with_client_software_version(text("1.0"))
}

#[tokio::test(flavor = "multi_thread")]
async fn supported_apis_are_advertised_in_every_version() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for version in 0..=4 {
        let response = client.call(version, &api_versions_request()).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
        let advertised = response
            .api_keys
            .iter()
            .map(|api| (api.api_key, api.max_version));
        let served = SERVED
            .iter()
            .filter(|api| !api.is_extension())
            .map(|api| (*api as i16, *api.versions().end()));
        assert!(advertised.eq(served), "version {version}");
    }
    let nameless = ApiVersionsRequest::default();
    let code = client.call(3, &nameless).await.error_code;
    assert_eq!(error(code), ErrorCode::InvalidRequest);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_cluster_or_node_id_requires_rebootstrap() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let cluster_id = broker.server.broker.cluster_id.clone();
    for (cluster, node, expected) in [
        (Some(&*cluster_id), 1, ErrorCode::None),
        (Some(&*cluster_id), -1, ErrorCode::None),
        (Some(&*cluster_id), 2, ErrorCode::RebootstrapRequired),
        (Some("another"), 1, ErrorCode::RebootstrapRequired),
        (None, 1, ErrorCode::InvalidRequest),
        (None, -1, ErrorCode::None),
    ] {
        let request = api_versions_request()
            .with_cluster_id(cluster.map(text))
            .with_node_id(node);
        let response = client.call(5, &request).await;
        assert_eq!(error(response.error_code), expected, "{cluster:?} {node}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unsupported_version_gets_version_0_response() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let mut frame = encode_request(9, Some("test"), 4, &api_versions_request()).unwrap();
    frame[6..8].copy_from_slice(&99i16.to_be_bytes());
    client.send_frame(&frame).await;
    let mut response_frame = client.read_frame().await.expect("receive a response");
    assert_eq!(
        decode_response_header(&mut response_frame, ApiKey::ApiVersions, 0),
        Ok(9)
    );
    let response: ApiVersionsResponse =
        decode_response::<ApiVersionsRequest>(&mut response_frame, 0).unwrap();
    assert_eq!(error(response.error_code), ErrorCode::UnsupportedVersion);
    assert_eq!(response.api_keys.len(), 1);
    assert_eq!(response.api_keys[0].api_key, ApiKey::ApiVersions as i16);
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_request_closes_only_its_connection() {
    let broker = Broker::start(&[]).await;
    let good = encode_request(1, Some("test"), 9, &MetadataRequest::default()).unwrap();
    let mut unknown_version = good.clone();
    unknown_version[6..8].copy_from_slice(&99i16.to_be_bytes());
    let mut unknown_api = good.clone();
    unknown_api[4..6].copy_from_slice(&999i16.to_be_bytes());
    // A Metadata request whose body declares 2^32 - 2 topics.
    let mut oversized = good[..19].to_vec();
    oversized.extend([0xff, 0xff, 0xff, 0xff, 0x0f]);
    let length = (oversized.len() - 4) as i32;
    oversized[..4].copy_from_slice(&length.to_be_bytes());
    let mut other = broker.connect().await;
    for frame in [
        &unknown_version[..],
        &unknown_api,
        &oversized,
        &[0xff; 4],
        b"GET / HTTP/1.1\r\n\r\n",
    ] {
        let mut client = broker.connect().await;
        client.send_frame(frame).await;
        assert_eq!(client.read_frame().await, None, "{frame:?}");
    }
    assert_eq!(other.call(4, &api_versions_request()).await.error_code, 0);
}

#[test]
fn reference_page_lists_every_api_of_kafka() {
    let page = include_str!("../../../../docs/reference/apis.md");
    for api in ApiKey::ALL {
        let versions = match api.versions().into_inner() {
            (min, max) if min == max => min.to_string(),
            (min, max) => format!("{min}-{max}"),
        };
        let support = if !SERVED.contains(api) {
            "none | Not needed: ".to_owned()
        } else if SERVED_BY_CONTROLLERS.contains(api) {
            format!("{versions} | Brokers and controllers |")
        } else {
            format!("{versions} | Brokers |")
        };

        let row = format!("| {} | {api} | {support}", *api as i16);
        assert!(page.contains(&row), "apis.md lacks the row {row}");
    }
}
