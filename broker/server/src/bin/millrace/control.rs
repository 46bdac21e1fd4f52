//! Sends a request to a running broker's control port; see `admin/request_file.rs`.

use axum::BoxError;
use axum::http::{Request, StatusCode, header};
use millrace_config::{BrokerConfig, HostPort};
use millrace_http_client::{HttpClient, Response};
use millrace_server::admin::request_file::Endpoint;
use millrace_wire::meta_properties::{self, MetaProperties};
use serde::Serialize;
use tokio::time::timeout;
use uuid::Uuid;

/// A response takes a few hundred bytes for each stray or restored topic.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// Has the broker execute `request`, and returns the body of its response.
pub fn send(
    config: &BrokerConfig,
    endpoint: Endpoint,
    request: &impl Serialize,
) -> Result<String, String> {
    // Nothing may be written to a directory of another format.
    for directory in &config.log_dirs {
        if let Err(error @ meta_properties::Error::Malformed { .. }) =
            MetaProperties::read(directory)
        {
            return Err(error.to_string());
        }
    }
    let address = config.control_listener.as_ref().ok_or(
        "millrace.control.listener is empty, but this command needs it: set it, and restart the \
         broker",
    )?;

    let id = Uuid::new_v4();
    let path = endpoint.request_path(&config.log_dirs[0], id);
    let bytes = serde_json::to_vec(request).map_err(|error| error.to_string())?;
    std::fs::write(&path, bytes).map_err(|error| format!("{}: {error}", path.display()))?;
    let response = post(address, endpoint, id.to_string());
    std::fs::remove_file(&path).map_err(|error| format!("{}: {error}", path.display()))?;

    let (status, body) = response.map_err(|error| {
        format!("no response from the control port {address}: {error}; the broker must be running")
    })?;
    let body = String::from_utf8(body).map_err(|error| format!("{address}: {error}"))?;
    if status != StatusCode::OK {
        return Err(body.trim().to_owned());
    }
    Ok(body)
}

fn post(address: &HostPort, endpoint: Endpoint, body: String) -> Result<Response, BoxError> {
    let host = match address.host.as_str() {
        "" => "localhost",
        host => host,
    };
    let client = HttpClient::new(host, address.port, MAX_RESPONSE_BYTES);
    let request = Request::post(format!("/{}", endpoint.name))
        .header(header::HOST, "localhost")
        .body(body)?;

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async { Ok(timeout(endpoint.timeout * 2, client.send(request)).await??) })
}
