//! The console's login, kept in an encrypted cookie so that every replica can serve it.
//!
//! The login is serialized as JSON, encrypted with AES-256-GCM, and split over the cookies
//! `millrace_session_0`, `millrace_session_1` and so on. Its expiry time is part of the encrypted
//! data, so a client cannot extend it.

use super::{Credentials, random_bytes, random_text};
use crate::error::{ApiError, Result};
use crate::http::RequestContext;
use anyhow::anyhow;
use axum::http::HeaderMap;
use axum::http::header::COOKIE;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use millrace_process::clock::now_ms;
use millrace_tls::Password;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const NAME: &str = "millrace_session";
const LIFETIME_MS: i64 = 8 * 60 * 60 * 1000;

/// Browsers limit a cookie to 4,096 bytes, which two tokens can exceed.
const PART_BYTES: usize = 3800;
const MAX_PARTS: usize = 4;

/// Encrypts and authenticates cookies with a key that is derived from `session.secret`. Without
/// that setting the key is random, and only this process can read its cookies.
pub struct CookieCipher(LessSafeKey);

impl CookieCipher {
    pub fn new(secret: Option<&Password>) -> anyhow::Result<CookieCipher> {
        let secret = secret.map_or_else(random_text, |secret| Ok(secret.0.clone()))?;
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, b"").extract(secret.as_bytes());
        let key = secret
            .expand(&[b"millrace-gateway cookie"], &AES_256_GCM)
            .map_err(|_| anyhow!("cannot derive a key from session.secret"))?;
        Ok(CookieCipher(LessSafeKey::new(UnboundKey::from(key))))
    }

    /// Encrypts the value of the cookie `name`. The name is authenticated too, so that one kind of
    /// cookie cannot be passed off as another.
    pub fn seal(&self, name: &str, value: &impl Serialize) -> Result<String> {
        let nonce = random_bytes::<NONCE_LEN>()?;
        let mut bytes =
            serde_json::to_vec(value).map_err(|error| ApiError::Internal(error.to_string()))?;
        let unique = Nonce::assume_unique_for_key(nonce);
        let sealed = self
            .0
            .seal_in_place_append_tag(unique, Aad::from(name), &mut bytes);
        sealed.map_err(|_| ApiError::Internal("cannot encrypt the cookie".into()))?;
        Ok(URL_SAFE_NO_PAD.encode([&nonce[..], &bytes].concat()))
    }

    /// Decrypts the result of [`Self::seal`]. Returns `None` if the text, name or key differs.
    pub fn open<T: DeserializeOwned>(&self, name: &str, text: &str) -> Option<T> {
        let mut bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        serde_json::from_slice(self.0.open_in_place(nonce, Aad::from(name), sealed).ok()?).ok()
    }
}

/// Returns the value of a request's cookie.
pub fn find<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers
        .get_all(COOKIE)
        .iter()
        .filter_map(|line| line.to_str().ok());
    let mut cookies = lines.flat_map(|line| line.split(';'));
    cookies.find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('='))
}

/// The content of the session cookie: a console user's credentials and, after an OIDC login, the
/// token for renewing them.
#[derive(Serialize, Deserialize)]
pub struct Login {
    pub credentials: Credentials,
    pub refresh_token: Option<String>,
    expires_at_ms: i64,
}

impl Login {
    pub fn new(credentials: Credentials, refresh_token: Option<String>) -> Login {
        Login {
            credentials,
            refresh_token,
            expires_at_ms: now_ms() + LIFETIME_MS,
        }
    }

    pub fn read(cipher: &CookieCipher, headers: &HeaderMap) -> Option<Login> {
        let parts = (0..MAX_PARTS).map_while(|part| find(headers, &format!("{NAME}_{part}")));
        let login: Login = cipher.open(NAME, &String::from_iter(parts))?;
        (now_ms() < login.expires_at_ms).then_some(login)
    }

    pub fn write(&self, cipher: &CookieCipher, context: &RequestContext) -> Result<()> {
        let sealed = cipher.seal(NAME, self)?;
        if sealed.len() > MAX_PARTS * PART_BYTES {
            return Err(ApiError::BadRequest(
                "the tokens are too large for a cookie".into(),
            ));
        }
        set_parts(context, &sealed);
        Ok(())
    }

    pub fn clear(context: &RequestContext) {
        set_parts(context, "");
    }
}

/// Spreads `text` over the numbered cookies, and removes the cookies that it does not need.
fn set_parts(context: &RequestContext, mut text: &str) {
    for part in 0..MAX_PARTS {
        let value;
        (value, text) = text.split_at(text.len().min(PART_BYTES));
        let removal = if value.is_empty() { "; Max-Age=0" } else { "" };
        context.set_cookie(format!("{NAME}_{part}={value}; SameSite=Strict{removal}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(cipher: &CookieCipher, value: &str) -> Option<Login> {
        let cookie = format!("other=1; {NAME}_0={value}").parse().ok()?;
        Login::read(cipher, &HeaderMap::from_iter([(COOKIE, cookie)]))
    }

    #[test]
    fn only_an_intact_and_current_cookie_is_accepted() -> anyhow::Result<()> {
        let cipher = CookieCipher::new(None)?;
        let mut login = Login::new(Credentials::Token("t".to_owned()), None);
        let sealed = cipher.seal(NAME, &login)?;
        assert!(read(&cipher, &sealed).is_some());
        assert!(read(&cipher, &format!("AAAA{sealed}")).is_none());
        assert!(read(&CookieCipher::new(None)?, &sealed).is_none());
        assert!(read(&cipher, &cipher.seal("another cookie", &login)?).is_none());
        login.expires_at_ms = now_ms() - 1;
        assert!(read(&cipher, &cipher.seal(NAME, &login)?).is_none());
        Ok(())
    }
}
