//! Obtains a client's tokens, with the client credentials grant (RFC 6749, section 4.4) or from a
//! file.

use super::endpoint::{Endpoint, FetchError, FormPost};
use super::{claims, exchange, jwt};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use millrace_tls::{ClientTlsSettings, Password};
use serde_json::Value;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::Mutex;

/// A token is replaced after this fraction of its lifetime, as with Kafka's default for
/// `sasl.login.refresh.window.factor`.
const REFRESH_FACTOR: f64 = 0.8;

const MAX_CACHE_TIME: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenSourceSettings {
    /// The `http` or `https` URL of a token endpoint, or the `file` URL of a token.
    pub url: String,
    /// Required unless the URL is a file.
    pub credentials: Option<ClientCredentials>,
    pub timeout: Duration,
    pub tls: ClientTlsSettings,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCredentials {
    pub client_id: String,
    pub client_secret: Password,
    pub scope: Option<String>,
    /// Whether the id and the secret are URL-encoded in the Authorization header. RFC 6749 requires
    /// that, but not every provider decodes them.
    pub encodes_header: bool,
}

pub struct TokenSource {
    endpoint: Endpoint,
    credentials: Option<ClientCredentials>,
    timeout: Duration,
    /// Locked during a request, so that connections that log in together share one token.
    cached: Mutex<Option<CachedToken>>,
}

/// The times are wall-clock times, because a token also ages while the machine is suspended.
struct CachedToken {
    token: Password,
    refresh_at: SystemTime,
    expires_at: SystemTime,
}

impl TokenSource {
    pub fn new(settings: &TokenSourceSettings) -> Result<TokenSource, String> {
        let endpoint = Endpoint::new(&settings.url, &settings.tls)?;
        if matches!(endpoint, Endpoint::Http(_)) && settings.credentials.is_none() {
            return Err("an HTTP token endpoint needs a client id and a client secret".to_owned());
        }
        Ok(TokenSource {
            endpoint,
            credentials: settings.credentials.clone(),
            timeout: settings.timeout,
            cached: Mutex::new(None),
        })
    }

    /// Returns the token for a login. A file is read every time, because it may be replaced.
    pub async fn token(&self) -> Result<Password, FetchError> {
        self.token_at(SystemTime::now())
            .await
            .map_err(|error| FetchError {
                message: format!("cannot get an OAuth token from {}: {error}", self.endpoint),
                ..error
            })
    }

    pub(super) async fn token_at(&self, now: SystemTime) -> Result<Password, FetchError> {
        let (Endpoint::Http(_), Some(credentials)) = (&self.endpoint, &self.credentials) else {
            let bytes = self.endpoint.fetch(None, self.timeout).await?;
            return bearer_token(str::from_utf8(&bytes).ok());
        };
        let mut cached = self.cached.lock().await;
        if let Some(cached) = cached.as_ref().filter(|cached| now < cached.refresh_at) {
            return Ok(cached.token.clone());
        }
        match self.request(credentials, now).await {
            Ok(fresh) => Ok(cached.insert(fresh).token.clone()),
            Err(error) => {
                let usable = cached.as_ref().filter(|cached| now < cached.expires_at);
                usable.map(|cached| cached.token.clone()).ok_or(error)
            }
        }
    }

    async fn request(
        &self,
        credentials: &ClientCredentials,
        now: SystemTime,
    ) -> Result<CachedToken, FetchError> {
        let body = self
            .endpoint
            .fetch(Some(credentials.post()), self.timeout)
            .await?;
        let response: Value = serde_json::from_slice(&body).unwrap_or_default();
        let token = response["access_token"].as_str();
        let token = bearer_token(token.or(response["id_token"].as_str()))?;
        // A token of unknown lifetime is not reused.
        let lifetime = remaining_lifetime(&token.0, now)
            .into_iter()
            .chain(response["expires_in"].as_u64().map(Duration::from_secs))
            .min()
            .unwrap_or_default()
            .min(MAX_CACHE_TIME);
        Ok(CachedToken {
            token,
            refresh_at: now + lifetime.mul_f64(REFRESH_FACTOR),
            expires_at: now + lifetime,
        })
    }
}

impl ClientCredentials {
    fn post(&self) -> FormPost {
        let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect();
        let pair = [&self.client_id, &self.client_secret.0].map(|text| {
            if self.encodes_header {
                encode(text)
            } else {
                text.clone()
            }
        });
        let mut form = "grant_type=client_credentials".to_owned();
        if let Some(scope) = &self.scope {
            form += &format!("&scope={}", encode(scope));
        }
        FormPost {
            authorization: format!("Basic {}", BASE64.encode(pair.join(":"))),
            form,
        }
    }
}

fn bearer_token(text: Option<&str>) -> Result<Password, FetchError> {
    match text.map(str::trim) {
        Some(token) if exchange::is_bearer_token(token) => Ok(Password(token.to_owned())),
        _ => Err(FetchError::fatal(
            "it did not provide a well-formed bearer token",
        )),
    }
}

/// Reads the `exp` claim without verifying the token. Returns `None` if the token is not a JWT.
fn remaining_lifetime(token: &str, now: SystemTime) -> Option<Duration> {
    let claims = jwt::decode_object(token.split('.').nth(1)?)?;
    let expires_at = UNIX_EPOCH + claims::time(&claims, "exp").ok()??;
    Some(expires_at.duration_since(now).unwrap_or_default())
}
