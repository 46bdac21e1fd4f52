//! Sends a request to a running broker's control port; see `admin/request_file.rs`.

use millrace_config::{BrokerConfig, HostPort};
use millrace_server::admin::request_file::Endpoint;
use millrace_wire::meta_properties::{self, MetaProperties};
use serde::Serialize;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use uuid::Uuid;

/// A response takes a few hundred bytes for each stray or restored topic.
const MAX_RESPONSE_BYTES: u64 = 256 << 20;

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
    let response = post(address, endpoint, &id.to_string());
    std::fs::remove_file(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let response = response.map_err(|error| {
        format!("no response from the control port {address}: {error}; the broker must be running")
    })?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200") => Ok(body.to_owned()),
        Some((_, reason)) => Err(reason.trim().to_owned()),
        None => Err(format!("{address} did not send an HTTP response")),
    }
}

fn post(address: &HostPort, endpoint: Endpoint, body: &str) -> std::io::Result<String> {
    let host = match address.host.as_str() {
        "" => "localhost",
        host => host,
    };
    let mut stream = TcpStream::connect((host, address.port))?;
    stream.set_read_timeout(Some(endpoint.timeout * 2))?;
    let request = format!(
        "POST /{} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Length: {}\r\n\r\n{body}",
        endpoint.name,
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream
        .take(MAX_RESPONSE_BYTES)
        .read_to_string(&mut response)?;
    Ok(response)
}
