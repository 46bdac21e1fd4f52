//! An object store in memory, with the part of S3's API that tiered storage uses for small objects.
//! It has a host of its own, so the brokers' real S3 client meets the faults of the network.

use crate::os::{self, Host};
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use jiff::Timestamp;
use millrace_http::HttpServer;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::sync::Arc;

pub const HOST: Host = Host::new(10, 0, 2, 1);
const ADDRESS: SocketAddrV4 = SocketAddrV4::new(HOST, 9000);
const NAME: &str = "bucket";

/// The S3 client insists on a certificate authority, although it uses no TLS here. Loading those of
/// the machine would take long, and would make a run depend on them.
const CA_CERTIFICATE: &str = include_str!("../../../../libs/tls/src/tests/fixtures/ca.pem");
const CA_FILE: &str = "ca.pem";

/// The environment of the brokers' S3 client.
pub const CLIENT_ENVIRONMENT: [(&str, &str); 2] =
    [("AWS_SKIP_SIGNATURE", "true"), ("SSL_CERT_FILE", CA_FILE)];

struct Object {
    bytes: Bytes,
    modified: Timestamp,
}

type Objects = BTreeMap<String, Object>;

pub fn broker_settings() -> [String; 3] {
    [
        "remote.log.storage.system.enable=true".to_owned(),
        format!("millrace.remote.storage.url=s3://{NAME}"),
        format!("millrace.remote.storage.endpoint=http://{ADDRESS}"),
    ]
}

pub fn start() {
    std::fs::write(CA_FILE, CA_CERTIFICATE).expect("a writable directory");

    let serve = async {
        let objects = Arc::new(Mutex::new(Objects::new()));
        let router = Router::new().fallback(handle).with_state(objects);
        let listener = tokio::net::TcpListener::bind(ADDRESS).await?;
        let _server = HttpServer::spawn("bucket", listener, router)?;
        std::future::pending::<std::io::Result<()>>().await
    };

    os::spawn_process(HOST, || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().expect("a runtime");
        runtime.block_on(serve).expect("the bucket is served");
    });
}

async fn handle(
    State(objects): State<Arc<Mutex<Objects>>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let modified = Timestamp::now();
    let key = key_of(uri.path());
    let query = uri.query().unwrap_or_default().as_bytes();
    let query = BTreeMap::from_iter(url::form_urlencoded::parse(query).into_owned());

    let objects = &mut *objects.lock();
    match method {
        Method::GET if key.is_empty() => list(objects, &query).into_response(),
        Method::GET | Method::HEAD => match objects.get(key) {
            Some(object) => get(object, &headers),
            None => StatusCode::NOT_FOUND.into_response(),
        },
        Method::PUT if let Some(source) = headers.get("x-amz-copy-source") => {
            let source = key_of(source.to_str().expect("a key is ASCII"));
            let Some(bytes) = objects.get(source).map(|object| object.bytes.clone()) else {
                return StatusCode::NOT_FOUND.into_response();
            };
            objects.insert(key.to_owned(), Object { bytes, modified });
            "<CopyObjectResult><ETag>1</ETag></CopyObjectResult>".into_response()
        }
        Method::PUT if query.is_empty() => {
            let bytes = Bytes::copy_from_slice(&body);
            objects.insert(key.to_owned(), Object { bytes, modified });
            [(header::ETAG, "\"1\"")].into_response()
        }
        Method::POST if query.contains_key("delete") => {
            delete(objects, &String::from_utf8_lossy(&body)).into_response()
        }
        _ => fail!("the simulated bucket does not implement {method} {uri}"),
    }
}

/// Returns the key in a path that begins with the name of the bucket.
fn key_of(path: &str) -> &str {
    let path = path.trim_start_matches('/').trim_start_matches(NAME);
    path.trim_start_matches('/')
}

fn get(object: &Object, headers: &HeaderMap) -> Response {
    let modified = object.modified.strftime("%a, %d %b %Y %H:%M:%S GMT");
    let metadata = [
        (header::ETAG, "\"1\"".to_owned()),
        (header::LAST_MODIFIED, modified.to_string()),
    ];

    let range = headers
        .get(header::RANGE)
        .and_then(|value| value.to_str().ok());
    let Some((first, last)) = range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-'))
    else {
        return (metadata, object.bytes.clone()).into_response();
    };

    let len = object.bytes.len();
    let first: usize = first.parse().expect("the range has a start");
    let last = last.parse().unwrap_or(usize::MAX).min(len - 1);
    let range = [(header::CONTENT_RANGE, format!("bytes {first}-{last}/{len}"))];
    let part = object.bytes.slice(first..=last);
    (StatusCode::PARTIAL_CONTENT, metadata, range, part).into_response()
}

fn list(objects: &Objects, query: &BTreeMap<String, String>) -> String {
    let prefix = query.get("prefix").map_or("", String::as_str);
    let mut contents = String::new();
    let mut directories = BTreeSet::new();

    for (key, object) in objects.iter().filter(|(key, _)| key.starts_with(prefix)) {
        if query.contains_key("delimiter")
            && let Some((directory, _)) = key[prefix.len()..].split_once('/')
        {
            directories.insert(format!(
                "<CommonPrefixes><Prefix>{prefix}{directory}/</Prefix></CommonPrefixes>"
            ));
        } else {
            contents += &format!(
                "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>{}</LastModified></Contents>",
                object.bytes.len(),
                object.modified
            );
        }
    }

    contents.extend(directories);
    format!("<ListBucketResult>{contents}</ListBucketResult>")
}

fn delete(objects: &mut Objects, request: &str) -> String {
    let mut deleted = String::new();
    for (key, _) in request
        .split("<Key>")
        .filter_map(|part| part.split_once("</Key>"))
    {
        objects.remove(key);
        deleted += &format!("<Deleted><Key>{key}</Key></Deleted>");
    }
    format!("<DeleteResult>{deleted}</DeleteResult>")
}
