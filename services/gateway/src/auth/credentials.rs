//! A caller's credentials, and their translation to SASL.
//!
//! HTTP Basic becomes a SCRAM or PLAIN login, as `client.sasl.mechanism` selects, and a bearer
//! token becomes an OAUTHBEARER login. The gateway reads a token's JWT claims to learn its user and
//! its expiry time, but only the brokers verify the token.

use super::digest;
use crate::config::{Config, PasswordMechanism};
use crate::error::{ApiError, Result};
use axum::http::HeaderValue;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use millrace_client::ClientConfig;
use millrace_client::security::{Password, SaslLogin};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;

const MAX_PASSWORD_BYTES: usize = 1024;

/// The password or token that a caller has presented. It is not necessarily valid.
#[derive(Clone, Serialize, Deserialize)]
pub enum Credentials {
    /// The brokers' listener does not authenticate.
    Anonymous,
    Password {
        user: String,
        password: String,
    },
    Token(String),
}

impl Credentials {
    pub fn parse(header: &HeaderValue) -> Result<Credentials> {
        let parse = || {
            let (scheme, value) = header.to_str().ok()?.split_once(' ')?;
            if scheme.eq_ignore_ascii_case("bearer") {
                return Some(Credentials::Token(value.trim().to_owned()));
            }
            let decoded = STANDARD.decode(value.trim()).ok()?;
            let (user, password) = str::from_utf8(&decoded).ok()?.split_once(':')?;
            let user = user.to_owned();
            let password = password.to_owned();
            let is_basic = scheme.eq_ignore_ascii_case("basic");
            is_basic.then_some(Credentials::Password { user, password })
        };
        let message = "Authorization: expected Basic with a user and password, or Bearer";
        parse().ok_or_else(|| ApiError::Unauthenticated(message.into()))
    }

    /// Adds these credentials to a request for another replica.
    pub fn authorize(&self, request: reqwest::RequestBuilder) -> reqwest::RequestBuilder {
        match self {
            Credentials::Anonymous => request,
            Credentials::Password { user, password } => request.basic_auth(user, Some(password)),
            Credentials::Token(token) => request.bearer_auth(token),
        }
    }

    /// Returns a hash that covers the password or token. Equal fingerprints share a session.
    pub fn fingerprint(&self) -> String {
        match self {
            Credentials::Anonymous => String::new(),
            Credentials::Password { user, password } => digest(&[user, password]),
            Credentials::Token(token) => digest(&[token]),
        }
    }

    /// Identifies the user across new passwords and tokens. Meaningful only after a broker has
    /// accepted the credentials.
    pub fn identity(&self) -> String {
        let claims = self.claims();
        let claim = |name: &str| claims[name].as_str().unwrap_or_default();
        match self {
            Credentials::Password { user, .. } => digest(&["user", user]),
            _ if claim("sub").is_empty() => self.fingerprint(),
            _ => digest(&["iss", "sub", "azp", "client_id", "preferred_username"].map(claim)),
        }
    }

    /// Returns the principal as the brokers name it, which for a token is the value of `claim`.
    /// Meaningful only after a broker has accepted the credentials. Tokens without the claim all
    /// get the same name, so that a new token never yields a new allowance of a pool.
    pub fn principal(&self, claim: &str) -> String {
        let claims = self.claims();
        let user = match self {
            Credentials::Anonymous => "ANONYMOUS",
            Credentials::Password { user, .. } => user,
            Credentials::Token(_) => {
                let user = claims[claim].as_str().unwrap_or_default();
                user.trim_matches(|character| character <= ' ')
            }
        };
        format!("User:{user}")
    }

    /// A name to display. The brokers may take the principal from another claim.
    pub fn display_name(&self) -> Option<String> {
        if let Credentials::Password { user, .. } = self {
            return Some(user.clone());
        }
        let claims = self.claims();
        ["preferred_username", "email", "sub"]
            .iter()
            .find_map(|name| claims[name].as_str().map(str::to_owned))
    }

    pub fn expires_at_ms(&self) -> Option<i64> {
        Some((self.claims()["exp"].as_f64()? * 1000.0) as i64)
    }

    /// Returns the unverified claims of a JWT, or null for any other credentials.
    fn claims(&self) -> Value {
        let Credentials::Token(token) = self else {
            return Value::Null;
        };
        let payload = token.split('.').nth(1).unwrap_or_default();
        let payload = URL_SAFE_NO_PAD.decode(payload).unwrap_or_default();
        serde_json::from_slice(&payload).unwrap_or_default()
    }

    /// Returns the settings for connecting with these credentials, and a handle for replacing a
    /// token with a newer one.
    pub fn client_config(
        &self,
        config: &Config,
    ) -> Result<(ClientConfig, watch::Sender<Password>)> {
        let (tokens, latest_token) = watch::channel(Password(String::new()));
        let mut kafka = config.kafka.clone();
        let rejection = |message: &str| Err(ApiError::Unauthenticated(message.into()));
        let login = match (self, config.password_mechanism) {
            (Credentials::Anonymous, _) => return Ok((kafka, tokens)),
            (Credentials::Token(token), _) => {
                tokens.send_replace(Password(token.clone()));
                SaslLogin::Token(latest_token)
            }
            (Credentials::Password { .. }, None) => {
                return rejection("passwords are not accepted; use a bearer token");
            }
            (Credentials::Password { user, password }, Some(mechanism)) => {
                let is_valid = |text: &str| {
                    (1..=MAX_PASSWORD_BYTES).contains(&text.len()) && !text.contains('\0')
                };
                if !is_valid(user) || !is_valid(password) {
                    return rejection("the user name or password is empty, too long or malformed");
                }
                match mechanism {
                    PasswordMechanism::Plain => SaslLogin::plain(user, password),
                    PasswordMechanism::Scram(hash) => SaslLogin::scram(hash, user, password),
                }
            }
        };
        kafka.security = kafka.security.with_sasl(login);
        Ok((kafka, tokens))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principal_of_a_token_depends_only_on_the_configured_claim() {
        for (claims, expected) in [
            (r#"{"sub":"alice","azp":"first"}"#, "User:alice"),
            (
                r#"{"sub":" alice","preferred_username":"bob"}"#,
                "User:alice",
            ),
            (r#"{"preferred_username":"bob"}"#, "User:"),
        ] {
            let token = Credentials::Token(format!("a.{}.c", URL_SAFE_NO_PAD.encode(claims)));
            assert_eq!(token.principal("sub"), expected);
        }
    }
}
