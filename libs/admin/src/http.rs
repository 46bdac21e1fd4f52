//! The `reqwest` client of the services and `millracectl`, which keeps a pool of connections.

use reqwest::{Client, ClientBuilder, Response, redirect};
use std::time::Duration;

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Transport(#[from] reqwest::Error),
    #[error("the response exceeds {0} bytes")]
    TooLarge(usize),
}

/// Configures a client that follows no redirects, and uses the proxy that the environment names.
pub fn client_builder(tls: &rustls::ClientConfig, timeout: Duration) -> ClientBuilder {
    Client::builder()
        .tls_backend_preconfigured(tls.clone())
        .redirect(redirect::Policy::none())
        .timeout(timeout)
}

/// Reads a response's body, and fails as soon as it exceeds `limit` bytes.
pub async fn read_response(mut response: Response, limit: usize) -> Result<Vec<u8>, ReadError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > limit {
            return Err(ReadError::TooLarge(limit));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}
