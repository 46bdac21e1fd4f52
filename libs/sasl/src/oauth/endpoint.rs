//! Reads a small document from an `http`, `https` or `file` URL, with a new connection each time.
//! Redirects are not followed and proxies are not used.

use bytes::Bytes;
use millrace_http_client::http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use millrace_http_client::http::{self, Request, StatusCode, Uri};
use millrace_http_client::{Error as HttpError, HttpClient};
use millrace_tls::ClientTlsSettings;
use rustls::pki_types::ServerName;
use serde_json::Value;
use std::fmt;
use std::io::{ErrorKind, Read as _};
use std::path::PathBuf;
use std::time::Duration;

const MAX_BODY_BYTES: usize = 1024 * 1024;

/// The error codes of RFC 6749, section 5.2. Other text from a response is never shown, because it
/// might repeat a secret from the request.
const OAUTH_ERRORS: [&str; 6] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
];

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct FetchError {
    pub message: String,
    /// Whether the same request may succeed later.
    pub is_retriable: bool,
}

impl FetchError {
    pub(super) fn fatal(message: impl fmt::Display) -> FetchError {
        FetchError {
            message: message.to_string(),
            is_retriable: false,
        }
    }

    fn retriable(message: impl fmt::Display) -> FetchError {
        FetchError {
            message: message.to_string(),
            is_retriable: true,
        }
    }
}

impl From<HttpError> for FetchError {
    fn from(error: HttpError) -> FetchError {
        match &error {
            HttpError::Tls(cause) if cause.kind() == ErrorKind::InvalidData => Self::fatal(error),
            HttpError::TooLarge { .. } => Self::fatal(error),
            _ => Self::retriable(error),
        }
    }
}

/// The content of a POST request.
pub(super) struct FormPost {
    pub authorization: String,
    pub form: String,
}

pub(super) enum Endpoint {
    File(PathBuf),
    Http(Box<HttpEndpoint>),
}

pub(super) struct HttpEndpoint {
    uri: Uri,
    client: HttpClient,
}

impl Endpoint {
    /// Errors do not quote the URL, because it might contain a password.
    pub fn new(url: &str, tls: &ClientTlsSettings) -> Result<Endpoint, String> {
        let invalid =
            || "the URL must be of the form https://HOST/PATH, http://HOST/PATH or file:/PATH";
        let (scheme, rest) = url.trim().split_once(':').ok_or_else(invalid)?;
        let is_tls = match scheme.to_ascii_lowercase().as_str() {
            "file" => return Ok(Endpoint::File(file_path(rest).ok_or_else(invalid)?)),
            "http" => false,
            "https" => true,
            _ => return Err(invalid().into()),
        };
        let uri: Uri = url.trim().parse().map_err(|_| invalid())?;
        let authority = uri.authority().ok_or_else(invalid)?;
        if authority.as_str().contains('@') {
            return Err("the URL must not contain a user name or password".to_owned());
        }
        let host = authority.host().trim_matches(['[', ']']);
        let port = match authority.port_u16() {
            _ if host.is_empty() => return Err(invalid().into()),
            Some(port) => port,
            None if authority.as_str() != authority.host() => return Err(invalid().into()),
            None if is_tls => 443,
            None => 80,
        };

        let mut client = HttpClient::new(host, port, MAX_BODY_BYTES);
        if is_tls {
            let config = millrace_tls::client_config(tls).map_err(|error| error.to_string())?;
            let name = ServerName::try_from(host.to_owned()).map_err(|_| invalid())?;
            client.tls = Some((config, name));
        }
        Ok(Endpoint::Http(Box::new(HttpEndpoint { uri, client })))
    }

    /// Reads the file, or sends a GET or POST request.
    pub async fn fetch(
        &self,
        post: Option<FormPost>,
        timeout: Duration,
    ) -> Result<Bytes, FetchError> {
        let fetch = async {
            match self {
                Endpoint::File(path) => read_file(path.clone()).await,
                Endpoint::Http(endpoint) => endpoint.fetch(post).await,
            }
        };
        let timed_out = |_| FetchError::retriable(format!("no response within {timeout:?}"));
        tokio::time::timeout(timeout, fetch)
            .await
            .map_err(timed_out)?
    }
}

/// Omits the query, which might contain a secret.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::File(path) => write!(f, "file:{}", path.display()),
            Endpoint::Http(endpoint) => {
                let url = endpoint.uri.to_string();
                f.write_str(url.split('?').next().unwrap_or_default())
            }
        }
    }
}

/// Accepts `file:/path`, `file:///path` and `file://localhost/path`, without the scheme.
fn file_path(rest: &str) -> Option<PathBuf> {
    let path = match rest.strip_prefix("//") {
        Some(rest) => rest.trim_prefix("localhost"),
        None => rest,
    };
    let path = percent_encoding::percent_decode_str(path)
        .decode_utf8()
        .ok()?;
    path.starts_with('/').then(|| PathBuf::from(&*path))
}

async fn read_file(path: PathBuf) -> Result<Bytes, FetchError> {
    let read = move || {
        let mut bytes = Vec::new();
        let mut file = std::fs::File::open(path)?.take(MAX_BODY_BYTES as u64 + 1);
        file.read_to_end(&mut bytes).map(|_| bytes)
    };
    let result = tokio::task::spawn_blocking(read)
        .await
        .map_err(FetchError::retriable)?;
    match result.map_err(FetchError::fatal)? {
        bytes if bytes.len() <= MAX_BODY_BYTES => Ok(bytes.into()),
        _ => Err(FetchError::fatal(format!(
            "the file is longer than {MAX_BODY_BYTES} bytes"
        ))),
    }
}

impl HttpEndpoint {
    async fn fetch(&self, post: Option<FormPost>) -> Result<Bytes, FetchError> {
        let request = self.request(post).map_err(FetchError::fatal)?;
        let (status, body) = match self.client.send(request).await {
            Ok(response) => response,
            // Some servers end a body by closing the socket without TLS's close_notify. A JSON
            // object shows by itself that it is complete.
            Err(HttpError::Truncated { status, body, .. })
                if serde_json::from_slice(&body).is_ok_and(|json: Value| json.is_object()) =>
            {
                (status, body)
            }
            // An error status is reported even if its body cannot be read.
            Err(HttpError::Truncated { status, .. } | HttpError::TooLarge { status, .. })
                if !status.is_success() =>
            {
                (status, Vec::new())
            }
            Err(error) => return Err(error.into()),
        };
        if status.is_success() {
            return Ok(body.into());
        }

        let document: Value = serde_json::from_slice(&body).unwrap_or_default();
        let detail = match OAUTH_ERRORS.iter().find(|&&code| document["error"] == code) {
            Some(code) => format!(" ({code})"),
            None if status.is_redirection() => " (redirects are not followed)".to_owned(),
            None => String::new(),
        };
        Err(FetchError {
            message: format!("HTTP status {status}{detail}"),
            is_retriable: status.is_server_error()
                || matches!(
                    status,
                    StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
                ),
        })
    }

    fn request(&self, post: Option<FormPost>) -> http::Result<Request<String>> {
        let target = match self.uri.query() {
            Some(query) => format!("{}?{query}", self.uri.path()),
            None => self.uri.path().to_owned(),
        };
        let request = Request::builder()
            .uri(target)
            .header(HOST, self.uri.authority().map_or("", |host| host.as_str()))
            .header(ACCEPT, "application/json, application/jwk-set+json")
            .header(USER_AGENT, "millrace");
        match post {
            None => request.body(String::new()),
            Some(post) => request
                .method("POST")
                .header(AUTHORIZATION, post.authorization)
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(post.form),
        }
    }
}
