//! The identity of a client.

use std::sync::Arc;

const USER_PREFIX: &str = "User:";
const ANONYMOUS: &str = "ANONYMOUS";

/// A principal as ACLs name it, such as `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal(Arc<str>);

impl Principal {
    pub fn user(name: &str) -> Principal {
        Principal(format!("{USER_PREFIX}{name}").into())
    }

    /// Returns the principal of clients that did not authenticate.
    pub fn anonymous() -> Principal {
        Principal::user(ANONYMOUS)
    }

    pub fn is_anonymous(&self) -> bool {
        self.name() == ANONYMOUS
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the same text as [`Principal::as_str`], in a form that is cheap to keep.
    pub fn to_shared(&self) -> Arc<str> {
        self.0.clone()
    }

    /// Returns the name without its type, as quotas use it.
    pub fn name(&self) -> &str {
        &self.0[USER_PREFIX.len()..]
    }
}
