//! PLAIN (RFC 4616). The only message is `authorization id NUL user NUL password`.

use crate::jaas::LoginModule;
use crate::server::{AUTHORIZATION_ID_MISMATCH, SaslFailure, SaslStep};
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use std::collections::BTreeMap;
use std::fmt;
use subtle::ConstantTimeEq as _;

const INVALID_LOGIN: &str = "Authentication failed: Invalid username or password";

/// Comparing digests takes the same time for passwords of any length.
type PasswordDigest = [u8; SHA256_OUTPUT_LEN];

/// The users of one listener.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PlainUsers(BTreeMap<String, PasswordDigest>);

impl PlainUsers {
    /// Reads the options of the form `user_<name>="<password>"`.
    pub fn from_jaas(module: &LoginModule) -> PlainUsers {
        let users = module.options.iter().filter_map(|(option, password)| {
            Some((option.strip_prefix("user_")?.to_owned(), hash(password)))
        });
        PlainUsers(users.collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for PlainUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PlainUsers").field(&self.0.keys()).finish()
    }
}

fn hash(password: &str) -> PasswordDigest {
    let mut bytes = PasswordDigest::default();
    bytes.copy_from_slice(digest(&SHA256, password.as_bytes()).as_ref());
    bytes
}

pub(crate) fn client_message(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

pub(crate) fn authenticate(message: &[u8], users: &PlainUsers) -> Result<SaslStep, SaslFailure> {
    let text = str::from_utf8(message).unwrap_or_default();
    let fields: Vec<&str> = text.splitn(4, '\0').collect();
    let [authorization_id, user, password] = fields[..] else {
        let client_message = "Invalid SASL/PLAIN response: expected 3 tokens";
        return Err(SaslFailure::new(None, "malformed message", client_message));
    };
    if user.is_empty() {
        let client_message = "Authentication failed: username not specified";
        return Err(SaslFailure::new(None, "empty user name", client_message));
    }
    let fail = |reason, client_message| Err(SaslFailure::new(Some(user), reason, client_message));
    if password.is_empty() {
        return fail(
            "empty password",
            "Authentication failed: password not specified",
        );
    }
    let expected = users.0.get(user);
    let matches = hash(password).ct_eq(expected.unwrap_or(&PasswordDigest::default()));
    match (expected, bool::from(matches)) {
        (None, _) => return fail("unknown user", INVALID_LOGIN),
        (Some(_), false) => return fail("wrong password", INVALID_LOGIN),
        (Some(_), true) => {}
    }
    if !authorization_id.is_empty() && authorization_id != user {
        return fail(
            "the authorization id is not the user",
            AUTHORIZATION_ID_MISMATCH,
        );
    }
    Ok(SaslStep::Complete {
        response: Vec::new(),
        user: user.to_owned(),
        expires_at: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(message: &str) -> Result<String, SaslFailure> {
        let text = "M required username=admin password=x user_tim=tanstaaftanstaaf user_nil='';";
        let users = PlainUsers::from_jaas(&crate::jaas::parse(text).expect("valid"));
        match authenticate(message.as_bytes(), &users)? {
            SaslStep::Complete { user, .. } => Ok(user),
            SaslStep::Challenge(_) => panic!("PLAIN has no challenge"),
        }
    }

    #[test]
    fn rfc_4616_example_is_accepted() {
        assert_eq!(login("\0tim\0tanstaaftanstaaf"), Ok("tim".to_owned()));
    }

    #[test]
    fn authorization_id_must_be_the_user() {
        assert_eq!(login("tim\0tim\0tanstaaftanstaaf"), Ok("tim".to_owned()));
        let failure = login("admin\0tim\0tanstaaftanstaaf").expect_err("rejected");
        assert_eq!(failure.client_message, AUTHORIZATION_ID_MISMATCH);
    }

    #[test]
    fn only_the_audit_log_tells_an_unknown_user_from_a_wrong_password() {
        let wrong = login("\0tim\0tanstaaf").expect_err("rejected");
        let unknown = login("\0admin\0x").expect_err("rejected");
        assert_eq!(wrong.client_message, INVALID_LOGIN);
        assert_eq!(unknown.client_message, INVALID_LOGIN);
        assert_eq!(wrong.reason, "wrong password");
        assert_eq!(unknown.reason, "unknown user");
    }

    #[test]
    fn missing_empty_and_extra_fields_are_rejected() {
        for message in [
            "",
            "tim\0tanstaaftanstaaf",
            "\0\0x",
            "\0nil\0",
            "\0tim\0tanstaaftanstaaf\0",
        ] {
            assert!(login(message).is_err(), "{message:?}");
        }
    }
}
