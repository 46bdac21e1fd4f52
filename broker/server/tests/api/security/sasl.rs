//! Logins, re-authentication and the limits before authentication.

use super::{connect_as, start};
use crate::harness::{Broker, Client, error, text};
use millrace_sasl::client::SaslClient;
use millrace_sasl::scram::{self, ScramCredential, ScramMechanism::Sha256, bootstrap};
use millrace_sasl::test_util::{TokenIssuer, unsigned_token};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use millrace_wire::messages::{AlterUserScramCredentialsRequest, SaslHandshakeRequest};
use millrace_wire::meta_properties;
use serde_json::json;
use std::path::Path;
use std::time::{Duration, Instant};

async fn add_scram_user(broker: &Broker, user: &str, password: &str) {
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(text(user))
        .with_mechanism(Sha256.code())
        .with_iterations(4096)
        .with_salt("salt".into())
        .with_salted_password(scram::salted_password(Sha256, password, b"salt", 4096).into());
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
    let response = connect_as(broker, "admin").await.call(0, &request).await;
    assert_eq!(error(response.results[0].error_code), ErrorCode::None);
}

async fn scram_login(broker: &Broker, user: &str, password: &str) -> ErrorCode {
    let mut client = broker.connect().await;
    let response = client
        .log_in("SCRAM-SHA-256", SaslClient::scram(Sha256, user, password))
        .await;
    error(response.error_code)
}

async fn assert_closed(client: &mut Client) {
    assert_eq!(
        client.read_frame().await,
        None,
        "the broker closes the connection"
    );
}

#[tokio::test]
async fn request_before_authentication_closes_the_connection() {
    let broker = start(&[]).await;
    assert!(!broker.connect().await.is_served().await);
    let mut client = broker.connect().await;
    assert_eq!(client.handshake("PLAIN").await, ErrorCode::None);
    assert!(!client.is_served().await);
    assert!(connect_as(&broker, "alice").await.is_served().await);
}

#[tokio::test]
async fn wrong_password_is_rejected_after_a_delay() {
    let broker = start(&["connection.failed.authentication.delay.ms=300"]).await;
    let mut client = broker.connect().await;
    let started = Instant::now();
    let response = client
        .log_in("PLAIN", SaslClient::plain("alice", "bob"))
        .await;
    assert_eq!(
        error(response.error_code),
        ErrorCode::SaslAuthenticationFailed
    );
    assert!(started.elapsed() >= Duration::from_millis(300));
    assert_closed(&mut client).await;
}

#[tokio::test]
async fn mechanism_that_is_not_enabled_is_rejected() {
    let broker = start(&[]).await;
    for mechanism in ["GSSAPI", "SCRAM-SHA-512"] {
        let mut client = broker.connect().await;
        assert_eq!(
            client.handshake(mechanism).await,
            ErrorCode::UnsupportedSaslMechanism
        );
        assert_closed(&mut client).await;
    }
}

#[tokio::test]
async fn handshake_version_0_is_followed_by_bare_messages() {
    let broker = start(&[]).await;
    let mut client = broker.connect().await;
    client
        .call(
            0,
            &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")),
        )
        .await;
    client.send_frame(b"\0\0\0\x08\0bob\0bob").await;
    assert_eq!(client.read_frame().await.unwrap(), "");
    assert!(client.is_served().await);
}

#[tokio::test]
async fn scram_user_survives_a_restart() {
    let broker = start(&[]).await;
    add_scram_user(&broker, "carol", "secret").await;
    let broker = broker.restart().await;
    assert_eq!(
        scram_login(&broker, "carol", "secret").await,
        ErrorCode::None
    );
    assert_eq!(
        scram_login(&broker, "carol", "guess").await,
        ErrorCode::SaslAuthenticationFailed
    );
}

#[tokio::test]
async fn replayed_scram_exchange_is_rejected() {
    let broker = start(&[]).await;
    add_scram_user(&broker, "carol", "secret").await;
    let (mut sasl, first) = SaslClient::scram(Sha256, "carol", "secret");
    let mut last = None;
    for expected in [ErrorCode::None, ErrorCode::SaslAuthenticationFailed] {
        let mut client = broker.connect().await;
        client.handshake("SCRAM-SHA-256").await;
        let challenge = client.sasl_message(first.clone()).await.auth_bytes;
        let last = last.get_or_insert_with(|| sasl.step(&challenge).unwrap().unwrap());
        assert_eq!(
            error(client.sasl_message(last.clone()).await.error_code),
            expected
        );
    }
}

#[tokio::test]
async fn deleted_initial_user_is_not_restored_by_a_restart() {
    // Only the identity of this broker is kept, so that its directory is like a newly formatted one.
    let formatted = start(&[]).await;
    let directory = tempfile::tempdir().unwrap();
    let meta = |directory: &std::path::Path| directory.join(meta_properties::FILE);
    std::fs::copy(meta(formatted.directory()), meta(directory.path())).unwrap();
    let credential = ScramCredential::from_password(Sha256, "secret", 4096);
    let user = bootstrap::InitialUser {
        name: "admin".to_owned(),
        mechanism: Sha256,
        credential,
    };
    bootstrap::write(directory.path(), &[user]).unwrap();
    let broker = start(&[&format!("log.dirs={}", directory.path().display())]).await;
    assert_eq!(
        scram_login(&broker, "admin", "secret").await,
        ErrorCode::None
    );

    let deletion = ScramCredentialDeletion::default()
        .with_name(text("admin"))
        .with_mechanism(Sha256.code());
    let request = AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
    connect_as(&broker, "admin").await.call(0, &request).await;
    let broker = broker.restart().await;
    assert_eq!(
        scram_login(&broker, "admin", "secret").await,
        ErrorCode::SaslAuthenticationFailed
    );
}

/// Starts a broker that accepts tokens for the audience `kafka`, signed by a key in the JWKS file.
async fn start_with_oauth(keys: &Path) -> Broker {
    start(&[
        "sasl.enabled.mechanisms=OAUTHBEARER",
        &format!(
            "sasl.oauthbearer.jwks.endpoint.url=file://{}",
            keys.display()
        ),
        "listener.name.sasl_plaintext.sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.allow.unverified.issuer=true",
    ])
    .await
}

#[tokio::test]
async fn only_valid_tokens_are_accepted() {
    let issuer = TokenIssuer::new("key");
    let directory = tempfile::tempdir().unwrap();
    let keys = directory.path().join("jwks.json");
    std::fs::write(&keys, issuer.jwks()).unwrap();
    let broker = start_with_oauth(&keys).await;
    let now = millrace_process::clock::now_ms() / 1000;
    let claims = |audience: &str, exp: i64| json!({"sub": "alice", "aud": audience, "iat": now - 900, "exp": exp});
    let log_in = async |token: &str| {
        let mut client = broker.connect().await;
        client.handshake("OAUTHBEARER").await;
        let response = client
            .sasl_message(SaslClient::oauth(token, &Default::default()).1)
            .await;
        (client, response)
    };
    let (mut client, response) = log_in(&issuer.sign(&claims("kafka", now + 600))).await;
    assert!(
        (1..=600_000).contains(&response.session_lifetime_ms),
        "the session ends with the token"
    );
    assert!(client.is_served().await);
    for token in [
        issuer.sign(&claims("other", now + 600)),
        issuer.sign(&claims("kafka", now - 600)),
        unsigned_token(&claims("kafka", now + 600)),
        TokenIssuer::new("key").sign(&claims("kafka", now + 600)),
    ] {
        let (mut client, challenge) = log_in(&token).await;
        assert!(
            !challenge.auth_bytes.is_empty(),
            "the challenge describes the error"
        );
        assert_eq!(
            error(client.sasl_message(vec![1]).await.error_code),
            ErrorCode::SaslAuthenticationFailed
        );
        assert_closed(&mut client).await;
    }
}

#[tokio::test]
async fn new_signing_keys_end_no_connection() {
    let [old, new] = ["old", "new"].map(TokenIssuer::new);
    let directory = tempfile::tempdir().unwrap();
    let keys = directory.path().join("jwks.json");
    std::fs::write(&keys, old.jwks()).unwrap();
    let broker = start_with_oauth(&keys).await;

    let now = millrace_process::clock::now_ms() / 1000;
    let claims = json!({"sub": "alice", "aud": "kafka", "iat": now, "exp": now + 600});
    let log_in = async |issuer: &TokenIssuer| {
        let mut client = broker.connect().await;
        client.handshake("OAUTHBEARER").await;
        let (_, message) = SaslClient::oauth(&issuer.sign(&claims), &Default::default());
        let response = client.sasl_message(message).await;
        // The broker responds to an invalid token with a challenge.
        (response.error_code == 0 && response.auth_bytes.is_empty()).then_some(client)
    };
    let mut open = log_in(&old).await.unwrap();

    // A login with an unknown key makes the broker reload the JWKS.
    std::fs::write(&keys, new.jwks()).unwrap();
    assert!(log_in(&new).await.is_some());
    assert!(log_in(&old).await.is_none());
    assert!(open.is_served().await);
}

#[tokio::test]
async fn reauthentication_cannot_change_the_principal() {
    let broker = start(&["connections.max.reauth.ms=600000"]).await;
    let mut client = connect_as(&broker, "alice").await;
    let response = client
        .log_in("PLAIN", SaslClient::plain("alice", "alice"))
        .await;
    assert_eq!(
        (response.error_code, response.session_lifetime_ms),
        (0, 600_000)
    );
    assert!(client.is_served().await);

    let mut client = connect_as(&broker, "alice").await;
    let response = client
        .log_in("PLAIN", SaslClient::plain("admin", "admin"))
        .await;
    assert_eq!(
        error(response.error_code),
        ErrorCode::SaslAuthenticationFailed
    );
    assert_closed(&mut client).await;
}

#[tokio::test]
async fn expired_session_admits_only_a_reauthentication() {
    let broker = start(&["listener.name.sasl_plaintext.plain.connections.max.reauth.ms=1"]).await;
    let mut idle = connect_as(&broker, "alice").await;
    let mut renewing = connect_as(&broker, "alice").await;
    tokio::time::sleep(Duration::from_millis(2)).await;
    assert!(!idle.is_served().await);
    assert_eq!(
        renewing
            .log_in("PLAIN", SaslClient::plain("alice", "alice"))
            .await
            .error_code,
        0
    );
}

#[tokio::test]
async fn unauthenticated_connection_has_a_deadline() {
    let broker = start(&["millrace.authentication.timeout.ms=100"]).await;
    assert_closed(&mut broker.connect().await).await;
}

#[tokio::test]
async fn unauthenticated_connection_has_a_small_frame_limit() {
    let broker = start(&["millrace.authentication.timeout.ms=600000"]).await;
    let mut client = broker.connect().await;
    client.send_frame(&65_537_u32.to_be_bytes()).await;
    assert_closed(&mut client).await;
}

#[tokio::test]
async fn unauthenticated_connections_do_not_count_against_the_connection_limit() {
    let broker = start(&["listener.name.sasl_plaintext.max.connections=1"]).await;
    let _stalled = [broker.connect().await, broker.connect().await];
    let mut first = connect_as(&broker, "alice").await;
    assert!(first.is_served().await);
    assert_closed(&mut connect_as(&broker, "bob").await).await;
}
