//! The OAUTHBEARER messages (RFC 7628, section 3). `^A` is the byte 1:
//!
//! ```text
//! client: n,,^Aauth=Bearer TOKEN^Aname=value^A^A
//! server: an empty response, or {"status":"invalid_token"}
//! client: ^A, only after an error
//! ```

use super::{Jwt, TokenError, TokenValidator};
use crate::server::{SaslFailure, SaslStep};
use crate::{Mechanism, gs2};
use std::collections::BTreeMap;
use std::fmt;

const SEPARATOR: char = '\x01';
pub(crate) const ERROR_ACKNOWLEDGEMENT: &[u8] = b"\x01";
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// Pairs that a client sends with its token (KIP-342). Our server ignores them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Extensions(BTreeMap<String, String>);

impl Extensions {
    pub fn insert(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name == "auth" || !is_valid_pair(name, value) {
            return Err(format!(
                "the SASL extension {name:?} is invalid; its name must be letters other than \
                 \"auth\", and its value must be printable ASCII"
            ));
        }
        self.0.insert(name.to_owned(), value.to_owned());
        Ok(())
    }
}

impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Extensions").field(&self.0.keys()).finish()
    }
}

fn is_valid_pair(name: &str, value: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphabetic())
        && !value.is_empty()
        && (value.bytes()).all(|byte| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte))
}

/// Whether the text is a `b64token` (RFC 6750, section 2.1).
pub(super) fn is_bearer_token(text: &str) -> bool {
    let text = text.trim_end_matches('=');
    !text.is_empty()
        && (text.bytes()).all(|byte| byte.is_ascii_alphanumeric() || b"-._~+/".contains(&byte))
}

pub(crate) fn client_message(token: &str, extensions: &Extensions) -> Vec<u8> {
    let mut message = format!(
        "{}{SEPARATOR}auth=Bearer {token}{SEPARATOR}",
        gs2::DEFAULT_HEADER
    );
    for (name, value) in &extensions.0 {
        message += &format!("{name}={value}{SEPARATOR}");
    }
    message.push(SEPARATOR);
    message.into_bytes()
}

/// Returns the authorization id and the token.
fn parse_client_message(message: &[u8]) -> Option<(Option<String>, &str)> {
    let (header, rest) = gs2::split_header(str::from_utf8(message).ok()?)?;
    let pairs = rest.strip_circumfix(SEPARATOR, "\x01\x01")?;
    let mut auth = None;
    for pair in pairs.split(SEPARATOR) {
        let (name, value) = pair.split_once('=')?;
        if !is_valid_pair(name, value) || (name == "auth" && auth.replace(value).is_some()) {
            return None;
        }
    }
    let (scheme, token) = auth?.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    (scheme.eq_ignore_ascii_case("bearer") && is_bearer_token(token))
        .then_some((header.authorization_id, token))
}

pub(crate) enum TokenOutcome {
    Accepted(SaslStep),
    /// The failure's client message must first be sent as a challenge.
    Rejected(SaslFailure),
}

pub(crate) async fn authenticate(
    message: &[u8],
    validator: Option<&TokenValidator>,
) -> Result<TokenOutcome, SaslFailure> {
    let Some((authorization_id, token)) = parse_client_message(message) else {
        return Err(SaslFailure::opaque(
            Mechanism::OAuthBearer,
            None,
            "malformed message",
        ));
    };
    let reject = |user, error: TokenError| {
        let failure = SaslFailure::new(user, &error.to_string(), INVALID_TOKEN);
        Ok(TokenOutcome::Rejected(failure))
    };
    let (jwt, validator) = match (Jwt::parse(token), validator) {
        (Ok(jwt), Some(validator)) => (jwt, validator),
        (Ok(_), None) => return reject(None, TokenError::KeysNotLoaded),
        (Err(error), _) => return reject(None, error),
    };
    let token = match validator.validate(&jwt).await {
        Ok(token) => token,
        Err(error) => return reject(validator.claimed_subject(&jwt), error),
    };
    if authorization_id.is_some_and(|id| id != token.subject) {
        return Err(SaslFailure::new(
            Some(&token.subject),
            "the authorization id is not the token's subject",
            "Authentication failed: Client requested an authorization id that is different from \
             the token's principal name",
        ));
    }
    Ok(TokenOutcome::Accepted(SaslStep::Complete {
        response: Vec::new(),
        user: token.subject,
        groups: token.groups,
        expires_at: Some(token.expires_at),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rfc_7628_example_is_parsed() {
        let message = b"n,a=user@example.com,\x01host=server.example.com\x01port=143\x01\
                        auth=Bearer vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==\x01\x01";
        let token = "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==";
        let expected = (Some("user@example.com".to_owned()), token);
        assert_eq!(parse_client_message(message), Some(expected));
    }

    #[test]
    fn malformed_messages_are_rejected() {
        for message in [
            "n,,\x01\x01",
            "n,,\x01auth=Bearer a\x01",
            "n,,\x01auth=Basic a\x01\x01",
            "n,,\x01auth=Bearer a b\x01\x01",
            "n,,\x01auth=Bearer a\x01auth=Bearer b\x01\x01",
            "n,,\x01auth=Bearer a\x01x1=b\x01\x01",
        ] {
            assert_eq!(
                parse_client_message(message.as_bytes()),
                None,
                "{message:?}"
            );
        }
    }

    #[test]
    fn extensions_follow_the_token_and_cannot_replace_it() {
        let mut extensions = Extensions::default();
        assert!(extensions.insert("auth", "Bearer b").is_err());
        assert!(extensions.insert("a", "b\x01auth=c").is_err());
        extensions.insert("cluster", "one").expect("valid");
        let expected = b"n,,\x01auth=Bearer t\x01cluster=one\x01\x01";
        assert_eq!(client_message("t", &extensions), expected);
    }
}
