//! Logging in to the console with OpenID Connect: the authorization code flow with PKCE (RFC 7636).
//!
//! `/api/oidc/login` stores a [`LoginAttempt`] in a cookie, and redirects the browser to the
//! provider. The provider sends the browser back to `/api/oidc/callback` with a code. The gateway
//! exchanges the code for tokens, and stores them in the [`Login`] cookie.
//!
//! The gateway ignores the ID token. It passes the access token to the brokers, which validate it.

use super::{Credentials, Login, cookie, random_text};
use crate::Gateway;
use crate::config::OidcConfig;
use crate::error::{ApiError, Result};
use crate::http::{Query, RequestContext, escape, read_response};
use anyhow::{Context as _, bail, ensure};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::Redirect;
use axum::routing::get;
use axum::{Extension, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use millrace_process::clock::now_ms;
use reqwest::{RequestBuilder, Url};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const ATTEMPT_COOKIE: &str = "millrace_login";
const ATTEMPT_LIFETIME_SECONDS: u32 = 600;

/// An access token is refreshed when it expires within this time.
const REFRESH_MARGIN_MS: i64 = 30_000;

const MAX_RESPONSE_BYTES: usize = 256 * 1024;
const MAX_RETURN_PATH_BYTES: usize = 2000;

/// A login in progress. Its cookie ties the provider's response to the browser that started it.
#[derive(Serialize, Deserialize)]
struct LoginAttempt {
    state: String,
    verifier: String,
    redirect_url: String,
    return_to: String,
}

#[derive(Deserialize)]
struct ProviderEndpoints {
    authorization_endpoint: String,
    token_endpoint: String,
}

#[derive(Deserialize)]
struct Tokens {
    access_token: String,
    refresh_token: Option<String>,
}

#[derive(Deserialize)]
struct LoginQuery {
    return_to: Option<String>,
}

#[derive(Deserialize)]
struct CallbackQuery {
    code: Option<String>,
    state: Option<String>,
    error: Option<String>,
}

pub fn router() -> Router<Arc<Gateway>> {
    Router::new()
        .route("/api/oidc/login", get(login))
        .route("/api/oidc/callback", get(callback))
}

fn settings(gateway: &Gateway) -> Result<&OidcConfig> {
    let oidc = gateway.config.oidc.as_ref();
    oidc.ok_or_else(|| ApiError::NotFound("OIDC is not configured; see oidc.issuer.url".into()))
}

async fn login(
    State(gateway): State<Arc<Gateway>>,
    Extension(context): Extension<Arc<RequestContext>>,
    Query(query): Query<LoginQuery>,
) -> Result<Redirect> {
    let oidc = settings(&gateway)?;
    let own_url = || format!("{}/api/oidc/callback", context.base_url);
    let attempt = LoginAttempt {
        state: random_text()?,
        verifier: random_text()?,
        redirect_url: oidc.redirect_url.clone().unwrap_or_else(own_url),
        return_to: console_path(&query.return_to.unwrap_or_default()),
    };
    context.set_cookie(format!(
        "{ATTEMPT_COOKIE}={}; SameSite=Lax; Max-Age={ATTEMPT_LIFETIME_SECONDS}",
        gateway.cookies.seal(ATTEMPT_COOKIE, &attempt)?
    ));
    Ok(redirect(authorization_url(&gateway, oidc, &attempt).await))
}

/// Returns a path in the console, so that a link to the login cannot lead to another site.
fn console_path(path: &str) -> String {
    let path = path.strip_prefix("/ui/").or(path.strip_prefix('/'));
    let is_plain = |path: &&str| {
        path.len() < MAX_RETURN_PATH_BYTES
            && path
                .bytes()
                .all(|byte| byte.is_ascii_graphic() && byte != b'\\')
    };
    format!("/ui/{}", path.filter(is_plain).unwrap_or_default())
}

async fn authorization_url(
    gateway: &Gateway,
    oidc: &OidcConfig,
    attempt: &LoginAttempt,
) -> anyhow::Result<String> {
    let challenge = ring::digest::digest(&ring::digest::SHA256, attempt.verifier.as_bytes());
    let parameters = [
        ("response_type", "code"),
        ("client_id", &oidc.client_id),
        ("scope", &oidc.scope),
        ("redirect_uri", &attempt.redirect_url),
        ("state", &attempt.state),
        ("code_challenge", &URL_SAFE_NO_PAD.encode(challenge)),
        ("code_challenge_method", "S256"),
    ];
    let provider = discover(gateway, oidc).await?;
    Ok(Url::parse_with_params(&provider.authorization_endpoint, parameters)?.into())
}

async fn callback(
    State(gateway): State<Arc<Gateway>>,
    Extension(context): Extension<Arc<RequestContext>>,
    headers: HeaderMap,
    Query(query): Query<CallbackQuery>,
) -> Result<Redirect> {
    let oidc = settings(&gateway)?;
    let attempt = cookie::find(&headers, ATTEMPT_COOKIE)
        .and_then(|text| gateway.cookies.open::<LoginAttempt>(ATTEMPT_COOKIE, text))
        .filter(|attempt| Some(&attempt.state) == query.state.as_ref());
    context.set_cookie(format!("{ATTEMPT_COOKIE}=; Max-Age=0"));

    let finish = async {
        let attempt = attempt.context("the login has expired or was started elsewhere")?;
        let Some(code) = &query.code else {
            bail!(
                "the provider responded with {}",
                query.error.unwrap_or_default()
            );
        };

        let grant = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &attempt.redirect_url),
            ("code_verifier", &attempt.verifier),
        ];
        let tokens = request_tokens(&gateway, oidc, &grant).await?;

        let credentials = Credentials::Token(tokens.access_token);
        let session = gateway
            .sessions
            .open(&gateway, context.holder(), credentials.clone());
        session
            .await
            .context("the brokers did not accept the access token")?;
        Login::new(credentials, tokens.refresh_token).write(&gateway.cookies, &context)?;
        Ok(attempt.return_to)
    };

    Ok(redirect(finish.await))
}

fn redirect(target: anyhow::Result<String>) -> Redirect {
    Redirect::to(&target.unwrap_or_else(|error| {
        let error = format!("{error:#}");
        tracing::info!(error, "an OIDC login failed");
        format!("/ui/?login_error={}", escape(&error))
    }))
}

/// Replaces an access token that is about to expire. After a failure the old token stays in use,
/// because a concurrent request may have spent the refresh token.
pub async fn refresh_if_due(
    gateway: &Gateway,
    context: &RequestContext,
    mut login: Login,
) -> Login {
    let expires_at_ms = login.credentials.expires_at_ms().unwrap_or(i64::MAX);
    if let (Some(oidc), Some(token)) = (&gateway.config.oidc, &login.refresh_token)
        && expires_at_ms < now_ms() + REFRESH_MARGIN_MS
    {
        let grant = [("grant_type", "refresh_token"), ("refresh_token", token)];
        match request_tokens(gateway, oidc, &grant).await {
            Ok(tokens) => {
                login.credentials = Credentials::Token(tokens.access_token);
                login.refresh_token = tokens.refresh_token.or(login.refresh_token);
                let _ = login.write(&gateway.cookies, context);
            }
            Err(error) => tracing::debug!("cannot refresh an access token: {error:#}"),
        }
    }
    login
}

async fn discover(gateway: &Gateway, oidc: &OidcConfig) -> anyhow::Result<ProviderEndpoints> {
    let url = format!("{}/.well-known/openid-configuration", oidc.issuer);
    let provider = fetch(gateway.outbound.client.get(url)).await;
    provider.context("cannot read the provider's configuration")
}

async fn request_tokens(
    gateway: &Gateway,
    oidc: &OidcConfig,
    grant: &[(&str, &str)],
) -> anyhow::Result<Tokens> {
    let url = discover(gateway, oidc).await?.token_endpoint;
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(grant)
        .append_pair("client_id", &oidc.client_id)
        .finish();
    let mut request = gateway.outbound.client.post(url).body(form);
    request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    if let Some(secret) = &oidc.client_secret {
        request = request.basic_auth(escape(&oidc.client_id), Some(escape(&secret.0)));
    }
    fetch(request).await.context("cannot get a token")
}

async fn fetch<T: DeserializeOwned>(request: RequestBuilder) -> anyhow::Result<T> {
    let response = request.send().await?;
    let status = response.status();
    let body = read_response(response, MAX_RESPONSE_BYTES).await?;
    let json: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let reason = json["error"].as_str().unwrap_or_default();
    ensure!(
        status.is_success(),
        "the provider responded with {status} {reason}"
    );
    Ok(T::deserialize(json)?)
}

#[cfg(test)]
mod tests {
    use super::console_path;

    #[test]
    fn login_returns_only_to_the_console() {
        assert_eq!(console_path("/ui/topics?q=a"), "/ui/topics?q=a");
        assert_eq!(console_path("/topics"), "/ui/topics");
        for path in [
            "https://evil.test",
            "//evil.test",
            "/\\evil.test",
            "/a\r\nb",
            "",
        ] {
            let result = console_path(path);
            assert!(result.starts_with("/ui/") && !result.contains(['\\', '\n']));
        }
    }
}
