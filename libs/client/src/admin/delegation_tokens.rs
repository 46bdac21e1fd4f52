//! Creating, renewing, expiring and describing delegation tokens (KIP-48). A token's secret, which
//! the protocol calls its HMAC, identifies it in a request.

use crate::Error;
use crate::client::Client;
use crate::wire::messages::create_delegation_token_request::CreatableRenewers;
use crate::wire::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use crate::wire::messages::describe_delegation_token_response::DescribedDelegationToken;
use crate::wire::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest, StrBytes,
};
use bytes::Bytes;
use std::fmt;
use std::str::FromStr;

/// A principal's type and name, written as in `User:alice`.
#[derive(Clone, Debug)]
pub struct KafkaPrincipal {
    kind: StrBytes,
    name: StrBytes,
}

impl KafkaPrincipal {
    fn new(kind: &str, name: &str) -> KafkaPrincipal {
        KafkaPrincipal {
            kind: StrBytes::from_string(kind.to_owned()),
            name: StrBytes::from_string(name.to_owned()),
        }
    }
}

impl FromStr for KafkaPrincipal {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<KafkaPrincipal, Self::Err> {
        // To a broker, an owner without a name means the caller, who may be an administrator.
        match text.trim().split_once(':') {
            Some((kind, name)) if !name.is_empty() => Ok(KafkaPrincipal::new(kind, name)),
            _ => Err("expected a type and a name, such as User:alice"),
        }
    }
}

impl fmt::Display for KafkaPrincipal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind.as_str(), self.name.as_str())
    }
}

/// A token with its secret. It does not implement `Debug`, so that it cannot be logged.
pub struct DelegationToken {
    pub id: String,
    pub secret: Bytes,
    pub owner: KafkaPrincipal,
    pub requester: KafkaPrincipal,
    pub renewers: Vec<KafkaPrincipal>,
    pub issued_ms: i64,
    pub expiry_ms: i64,
    pub max_expiry_ms: i64,
}

impl Client {
    /// Creates a token for `owner`, or else for the caller. A lifetime of -1 means the longest one
    /// that the broker allows.
    pub async fn create_delegation_token(
        &self,
        owner: Option<&KafkaPrincipal>,
        renewers: &[KafkaPrincipal],
        max_lifetime_ms: i64,
    ) -> Result<DelegationToken, Error> {
        let mut request = CreateDelegationTokenRequest::default();
        request.max_lifetime_ms = max_lifetime_ms;
        if let Some(owner) = owner {
            request.owner_principal_type = Some(owner.kind.clone());
            request.owner_principal_name = Some(owner.name.clone());
        }
        request.renewers.extend(renewers.iter().map(|renewer| {
            CreatableRenewers::default()
                .with_principal_type(renewer.kind.clone())
                .with_principal_name(renewer.name.clone())
        }));

        self.retry("createDelegationToken", || async {
            let response = self.any_broker().await?.send(&request).await?;
            Error::check(response.error_code, None)?;
            Ok(DelegationToken {
                id: response.token_id.to_string(),
                secret: response.hmac,
                owner: KafkaPrincipal::new(&response.principal_type, &response.principal_name),
                requester: KafkaPrincipal::new(
                    &response.token_requester_principal_type,
                    &response.token_requester_principal_name,
                ),
                renewers: renewers.to_vec(),
                issued_ms: response.issue_timestamp_ms,
                expiry_ms: response.expiry_timestamp_ms,
                max_expiry_ms: response.max_timestamp_ms,
            })
        })
        .await
    }

    /// Returns the token's new expiry. A period of -1 means the longest one that the broker allows.
    pub async fn renew_delegation_token(
        &self,
        secret: Bytes,
        period_ms: i64,
    ) -> Result<i64, Error> {
        let request = RenewDelegationTokenRequest::default()
            .with_hmac(secret)
            .with_renew_period_ms(period_ms);
        self.retry("renewDelegationToken", || async {
            let response = self.any_broker().await?.send(&request).await?;
            Error::check(response.error_code, None)?;
            Ok(response.expiry_timestamp_ms)
        })
        .await
    }

    /// Returns the token's new expiry. A period of -1 revokes the token.
    pub async fn expire_delegation_token(
        &self,
        secret: Bytes,
        period_ms: i64,
    ) -> Result<i64, Error> {
        let request = ExpireDelegationTokenRequest::default()
            .with_hmac(secret)
            .with_expiry_time_period_ms(period_ms);
        self.retry("expireDelegationToken", || async {
            let response = self.any_broker().await?.send(&request).await?;
            Error::check(response.error_code, None)?;
            Ok(response.expiry_timestamp_ms)
        })
        .await
    }

    /// Returns the tokens that the caller may see. Unless `users` is empty, a token must have one
    /// of them as its owner, requester or renewer.
    pub async fn describe_delegation_tokens(
        &self,
        users: &[KafkaPrincipal],
    ) -> Result<Vec<DelegationToken>, Error> {
        let mut request = DescribeDelegationTokenRequest::default();
        request.owners = (!users.is_empty()).then(|| users.iter().map(to_owner).collect());
        self.retry("describeDelegationToken", || async {
            let response = self.query(&request).await?;
            Error::check(response.error_code, None)?;
            Ok(response.tokens.iter().map(from_described).collect())
        })
        .await
    }
}

fn to_owner(user: &KafkaPrincipal) -> DescribeDelegationTokenOwner {
    DescribeDelegationTokenOwner::default()
        .with_principal_type(user.kind.clone())
        .with_principal_name(user.name.clone())
}

fn from_described(token: &DescribedDelegationToken) -> DelegationToken {
    let renewers = token
        .renewers
        .iter()
        .map(|renewer| KafkaPrincipal::new(&renewer.principal_type, &renewer.principal_name));
    DelegationToken {
        id: token.token_id.to_string(),
        secret: token.hmac.clone(),
        owner: KafkaPrincipal::new(&token.principal_type, &token.principal_name),
        requester: KafkaPrincipal::new(
            &token.token_requester_principal_type,
            &token.token_requester_principal_name,
        ),
        renewers: renewers.collect(),
        issued_ms: token.issue_timestamp,
        expiry_ms: token.expiry_timestamp,
        max_expiry_ms: token.max_timestamp,
    }
}
