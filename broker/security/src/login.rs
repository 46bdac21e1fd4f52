//! What a SASL login establishes besides the principal: its groups, and its credential.
//!
//! A connection is served only while the credential with which it logged in exists. That covers the
//! credentials in the metadata. The others end with the session's lifetime.

use millrace_metadata::{MetadataImage, ScramLogin};
use millrace_process::clock;
use std::collections::BTreeSet;

/// The result of a connection's latest SASL exchange. The default is for connections without one.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// The names of the client's groups, without the prefix `Group:`. Only OAuth provides them.
    pub groups: BTreeSet<String>,
    pub credential: Option<StoredCredential>,
}

/// A credential in the cluster metadata, which an administrator can delete.
#[derive(Clone, Debug)]
pub enum StoredCredential {
    Scram(ScramLogin),
    /// A delegation token, by its ID.
    Token(String),
}

/// The reason why a connection that has logged in is no longer served.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AccessRevoked {
    #[error("the user's SCRAM credential has been deleted")]
    UserDeleted,
    #[error("delegation token {0} is no longer valid")]
    TokenInvalid(String),
    #[error(transparent)]
    Certificate(#[from] millrace_tls::TrustWithdrawn),
}

impl StoredCredential {
    /// Checks that the credential of `user` has not been deleted, revoked or cut short.
    pub fn check(&self, user: &str, image: &MetadataImage) -> Result<(), AccessRevoked> {
        match self {
            StoredCredential::Scram(login) if image.scram.has(user, *login) => Ok(()),
            StoredCredential::Scram(_) => Err(AccessRevoked::UserDeleted),
            StoredCredential::Token(id) => match image.tokens.get(id) {
                Some(token) if token.expiry_ms > clock::now_ms() => Ok(()),
                _ => Err(AccessRevoked::TokenInvalid(id.clone())),
            },
        }
    }
}

impl Login {
    pub fn scram_login(&self) -> Option<ScramLogin> {
        match self.credential {
            Some(StoredCredential::Scram(login)) => Some(login),
            _ => None,
        }
    }
}
