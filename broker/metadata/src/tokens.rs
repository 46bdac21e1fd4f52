//! Delegation tokens (KIP-48): short-lived credentials with which a client acts as their owner.
//!
//! The metadata holds nothing that is derived from a token's secret, so the log, snapshots and
//! backups cannot reveal one. Commands carry the time, because the state machine has no clock.

use crate::{MetadataRejection, usage};
use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize};

/// The most expired tokens that one log entry removes.
const MAX_REMOVALS: usize = 1_000;

/// A delegation token without its secret. Users are named without the prefix `User:`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct DelegationToken {
    #[prost(string, tag = "1")]
    pub id: String,
    /// The user whose rights the token gives.
    #[prost(string, tag = "2")]
    pub owner: String,
    /// The user that created the token, possibly for another owner (KIP-373).
    #[prost(string, tag = "3")]
    pub requester: String,
    #[prost(string, repeated, tag = "4")]
    pub renewers: Vec<String>,
    #[prost(int64, tag = "5")]
    pub issued_ms: i64,
    #[prost(int64, tag = "6")]
    pub expiry_ms: i64,
    /// The time beyond which no renewal extends the token.
    #[prost(int64, tag = "7")]
    pub max_expiry_ms: i64,
}

impl DelegationToken {
    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expiry_ms <= now_ms
    }

    /// Returns the time at which a period from now ends, within the token's maximum lifetime.
    pub fn expiry_after(&self, now_ms: i64, period_ms: i64) -> i64 {
        now_ms.saturating_add(period_ms).min(self.max_expiry_ms)
    }

    /// Returns whether a user may renew or expire the token. As in Kafka, the requester has no
    /// such right of its own.
    pub fn is_renewable_by(&self, user: &str) -> bool {
        self.owner == user || self.renewers.iter().any(|renewer| renewer == user)
    }

    /// Returns the owner, the requester and the renewers.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        [&self.owner, &self.requester]
            .into_iter()
            .chain(&self.renewers)
            .map(String::as_str)
    }
}

/// A change of the tokens. The broker that submits it has checked the caller's rights.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TokenCommand {
    Create(DelegationToken),
    /// Moves the expiry of a token that is still valid at `now_ms`.
    SetExpiry {
        id: String,
        expiry_ms: i64,
        now_ms: i64,
    },
    Revoke(String),
    /// Removes a bounded number of the expired tokens.
    RemoveExpired {
        now_ms: i64,
    },
}

/// The metadata record. It names each token at most once.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TokensChanged {
    #[prost(message, repeated, tag = "1")]
    pub upserted: Vec<DelegationToken>,
    #[prost(string, repeated, tag = "2")]
    pub removed: Vec<String>,
}

impl TokensChanged {
    pub(crate) fn ids(&self) -> impl Iterator<Item = &String> {
        self.upserted
            .iter()
            .map(|token| &token.id)
            .chain(&self.removed)
    }
}

/// All tokens by ID, including expired ones that have yet to be removed. A clone shares them.
#[derive(Clone, Debug, Default)]
pub struct DelegationTokens(RedBlackTreeMapSync<String, DelegationToken>);

impl DelegationTokens {
    pub fn get(&self, id: &str) -> Option<&DelegationToken> {
        self.0.get(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &DelegationToken> {
        self.0.values()
    }

    /// Returns whether any token has expired.
    pub fn has_expired(&self, now_ms: i64) -> bool {
        self.iter().any(|token| token.is_expired(now_ms))
    }

    /// Returns the record for a command, or `None` if the tokens already reflect it.
    pub(crate) fn decide(
        &self,
        command: TokenCommand,
    ) -> Result<Option<TokensChanged>, MetadataRejection> {
        let mut change = TokensChanged::default();
        match command {
            TokenCommand::Create(token) if self.get(&token.id).is_some() => {}
            TokenCommand::Create(token) => change.upserted.push(token),
            TokenCommand::SetExpiry {
                id,
                expiry_ms,
                now_ms,
            } => {
                let token = self.get(&id).ok_or(MetadataRejection::UnknownToken)?;
                if token.is_expired(now_ms) {
                    return Err(MetadataRejection::TokenExpired);
                }
                change.upserted.push(DelegationToken {
                    expiry_ms,
                    ..token.clone()
                });
            }
            TokenCommand::Revoke(id) if self.get(&id).is_none() => {}
            TokenCommand::Revoke(id) => change.removed.push(id),
            TokenCommand::RemoveExpired { now_ms } => {
                change.removed = self
                    .iter()
                    .filter(|token| token.is_expired(now_ms))
                    .take(MAX_REMOVALS)
                    .map(|token| token.id.clone())
                    .collect();
            }
        }
        Ok((change != TokensChanged::default()).then_some(change))
    }

    /// Returns the estimated memory of the affected tokens, without and with the change.
    pub(crate) fn bytes_before_and_after(&self, change: &TokensChanged) -> (usize, usize) {
        let before = change.ids().filter_map(|id| self.get(id));
        (
            before.map(usage::token_bytes).sum(),
            change.upserted.iter().map(usage::token_bytes).sum(),
        )
    }

    pub(crate) fn apply(&mut self, change: &TokensChanged) {
        for id in &change.removed {
            self.0.remove_mut(id);
        }
        for token in &change.upserted {
            self.0.insert_mut(token.id.clone(), token.clone());
        }
    }
}
