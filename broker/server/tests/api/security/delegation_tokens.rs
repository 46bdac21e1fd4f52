//! Logins with delegation tokens, and the rights to manage them.

use super::{SASL, connect_as, start};
use crate::harness::{Broker, Client, error, text};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_sasl::client::SaslClient;
use millrace_sasl::scram::ScramMechanism::Sha256;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse as Token,
    DescribeDelegationTokenRequest, ExpireDelegationTokenRequest, ReleasePrincipalRequest,
    RenewDelegationTokenRequest,
};
use std::time::Duration;

const KEY: &str = "delegation.token.secret.key=grist";

async fn create(client: &mut Client, owner: &str) -> Result<Token, ErrorCode> {
    let (kind, name) = owner.split_once(':').unwrap();
    let request = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(Some(text(kind)))
        .with_owner_principal_name(Some(text(name)));
    let response = client.call(3, &request).await;
    match error(response.error_code) {
        ErrorCode::None => Ok(response),
        code => Err(code),
    }
}

async fn expire(client: &mut Client, token: &Token, period_ms: i64) -> ErrorCode {
    let request = ExpireDelegationTokenRequest::default()
        .with_hmac(token.hmac.clone())
        .with_expiry_time_period_ms(period_ms);
    error(client.call(2, &request).await.error_code)
}

async fn count_visible(client: &mut Client) -> usize {
    let request = DescribeDelegationTokenRequest::default().with_owners(None);
    client.call(1, &request).await.tokens.len()
}

async fn log_in(broker: &Broker, token: &Token) -> Option<Client> {
    let secret = BASE64_STANDARD.encode(&token.hmac);
    let login = SaslClient::delegation_token(Sha256, &token.token_id, &secret);
    let mut client = broker.connect().await;
    let response = client.log_in("SCRAM-SHA-256", login).await;
    (response.error_code == 0).then_some(client)
}

#[tokio::test]
async fn token_survives_a_restart_but_not_a_change_of_the_key() {
    let broker = start(&[KEY]).await;
    let mut alice = connect_as(&broker, "alice").await;
    let token = create(&mut alice, "User:alice").await.unwrap();
    drop(alice);

    let broker = broker.restart().await;
    assert!(log_in(&broker, &token).await.is_some());

    let mut settings = SASL.to_vec();
    settings.push("delegation.token.secret.key=other");
    let broker = broker.restart_with(&settings).await;
    assert!(log_in(&broker, &token).await.is_none());
}

#[tokio::test]
async fn expired_or_revoked_token_loses_its_connections_and_cannot_return() {
    let broker = start(&[KEY]).await;
    let mut alice = connect_as(&broker, "alice").await;
    for (period_ms, expected) in [
        (0, ErrorCode::DelegationTokenExpired),
        (-1, ErrorCode::DelegationTokenNotFound),
    ] {
        let token = create(&mut alice, "User:alice").await.unwrap();
        let mut client = log_in(&broker, &token).await.unwrap();
        assert!(client.is_served().await);

        assert_eq!(expire(&mut alice, &token, period_ms).await, ErrorCode::None);
        assert!(!client.is_served().await);
        assert!(log_in(&broker, &token).await.is_none());

        let renewal = RenewDelegationTokenRequest::default().with_hmac(token.hmac.clone());
        assert_eq!(error(alice.call(2, &renewal).await.error_code), expected);
        assert_eq!(expire(&mut alice, &token, i64::MAX).await, expected);
    }
}

#[tokio::test]
async fn released_principal_loses_its_tokens() {
    let broker = start(&[KEY]).await;
    let mut admin = connect_as(&broker, "admin").await;
    let revoked = create(&mut admin, "User:alice").await.unwrap();
    let kept = create(&mut admin, "User:bob").await.unwrap();

    let request = ReleasePrincipalRequest::default().with_principal(text("User:alice"));
    assert_eq!(admin.call(0, &request).await.error_code, 0);
    assert!(log_in(&broker, &revoked).await.is_none());
    assert!(log_in(&broker, &kept).await.is_some());
}

#[tokio::test]
async fn token_login_cannot_manage_tokens() {
    let broker = start(&[KEY]).await;
    let mut admin = connect_as(&broker, "admin").await;
    let token = create(&mut admin, "User:admin").await.unwrap();
    let mut client = log_in(&broker, &token).await.unwrap();

    let not_allowed = ErrorCode::DelegationTokenRequestNotAllowed;
    assert_eq!(create(&mut client, "User:admin").await, Err(not_allowed));
    assert_eq!(expire(&mut client, &token, i64::MAX).await, not_allowed);
    assert_eq!(count_visible(&mut client).await, 0);
}

#[tokio::test]
async fn tokens_of_another_user_need_a_right_on_that_user() {
    let broker = start(&[KEY, "allow.everyone.if.no.acl.found=true"]).await;
    let mut admin = connect_as(&broker, "admin").await;
    let mut bob = connect_as(&broker, "bob").await;
    let token = create(&mut admin, "User:alice").await.unwrap();

    let denied = Err(ErrorCode::DelegationTokenAuthorizationFailed);
    assert_eq!(create(&mut bob, "User:alice").await, denied);
    assert_eq!(count_visible(&mut bob).await, 0);

    for name in ["User:alice", "Group:admin"] {
        admin
            .allow("bob", Operation::All, ResourceType::User, name)
            .await;
    }
    assert_eq!(count_visible(&mut bob).await, 1);
    assert!(create(&mut bob, "User:alice").await.is_ok());

    let invalid = Err(ErrorCode::InvalidPrincipalType);
    assert_eq!(create(&mut bob, "Group:admin").await, invalid);
    let mismatch = ErrorCode::DelegationTokenOwnerMismatch;
    assert_eq!(expire(&mut bob, &token, -1).await, mismatch);
}

#[tokio::test]
async fn super_user_of_another_listener_gets_no_token() {
    let broker = start(&[
        KEY,
        "listeners=SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
        "listener.name.plaintext.super.users=User:alice",
    ])
    .await;
    let mut alice = connect_as(&broker, "alice").await;
    let result = create(&mut alice, "User:alice").await;
    assert_eq!(result, Err(ErrorCode::DelegationTokenRequestNotAllowed));
}

#[tokio::test]
async fn empty_key_disables_tokens() {
    let broker = start(&["delegation.token.secret.key="]).await;
    let mut alice = connect_as(&broker, "alice").await;
    let result = create(&mut alice, "User:alice").await;
    assert_eq!(result, Err(ErrorCode::DelegationTokenAuthDisabled));
}

#[tokio::test]
async fn expired_token_is_removed() {
    let broker = start(&[KEY, "delegation.token.expiry.check.interval.ms=10"]).await;
    let mut alice = connect_as(&broker, "alice").await;
    let token = create(&mut alice, "User:alice").await.unwrap();
    assert_eq!(expire(&mut alice, &token, 0).await, ErrorCode::None);

    let mut images = broker.server.broker.metadata.watch();
    let removed = images.wait_for(|image| image.tokens.get(&token.token_id).is_none());
    let waited = tokio::time::timeout(Duration::from_secs(30), removed).await;
    assert!(waited.is_ok(), "the expired token was not removed");
}
