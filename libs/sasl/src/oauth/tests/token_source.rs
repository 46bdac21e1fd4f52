use super::provider::Provider;
use crate::oauth::{ClientCredentials, TokenSource, TokenSourceSettings};
use crate::test_util::unsigned_token;
use base64::Engine as _;
use millrace_tls::Password;
use serde_json::json;
use std::time::{Duration, UNIX_EPOCH};

fn source(url: &str, encodes_header: bool) -> TokenSource {
    let settings = TokenSourceSettings {
        url: url.to_owned(),
        credentials: Some(ClientCredentials {
            client_id: "app".to_owned(),
            client_secret: Password("s/cret".to_owned()),
            scope: Some("a b".to_owned()),
            encodes_header,
        }),
        timeout: Duration::from_secs(30),
        tls: Default::default(),
    };
    TokenSource::new(&settings).expect("valid settings")
}

async fn token_at(source: &TokenSource, seconds: u64) -> Option<String> {
    let now = UNIX_EPOCH + Duration::from_secs(seconds);
    source.token_at(now).await.ok().map(|token| token.0)
}

#[tokio::test]
async fn request_is_a_client_credentials_grant() {
    for (encodes_header, pair) in [(false, "app:s/cret"), (true, "app:s%2Fcret")] {
        let provider = Provider::start(r#"{"access_token":"abc"}"#).await;
        let token = source(&provider.url, encodes_header).token().await;
        assert_eq!(token.expect("token").0, "abc");
        let request = &provider.requests()[0];
        let pair = base64::prelude::BASE64_STANDARD.encode(pair);
        assert!(request.starts_with("POST /path?q=1 "));
        assert!(request.contains(&format!("authorization: Basic {pair}\r\n")));
        assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a+b"));
    }
}

#[tokio::test]
async fn token_is_reused_and_replaced_before_it_expires() {
    let first = unsigned_token(&json!({ "exp": 100 }));
    let provider = Provider::start(&json!({ "access_token": first }).to_string()).await;
    let source = source(&provider.url, false);
    assert_eq!(token_at(&source, 0).await, Some(first.clone()));
    provider.respond(200, r#"{"access_token":"second","expires_in":100}"#);
    assert_eq!(token_at(&source, 79).await, Some(first));
    assert_eq!(token_at(&source, 81).await.as_deref(), Some("second"));

    provider.respond(503, "");
    assert_eq!(token_at(&source, 180).await.as_deref(), Some("second"));
    assert_eq!(token_at(&source, 182).await, None);
}

#[tokio::test]
async fn rejected_credentials_are_fatal_and_the_response_is_not_quoted() {
    let provider = Provider::start("").await;
    let source = source(&provider.url, false);
    provider.respond(
        401,
        r#"{"error":"invalid_client","error_description":"s/cret"}"#,
    );
    let error = source.token().await.expect_err("rejected");
    assert!(!error.is_retriable);
    assert!(
        error
            .message
            .ends_with("/path: HTTP status 401 Unauthorized (invalid_client)")
    );
    provider.respond(503, "");
    assert!(source.token().await.expect_err("unavailable").is_retriable);
}

#[tokio::test]
async fn file_is_read_for_every_login() {
    let file = tempfile::NamedTempFile::new().expect("temporary file");
    let source = source(&format!("file:{}", file.path().display()), false);
    for (text, expected) in [
        ("one\n", Some("one")),
        ("two", Some("two")),
        ("a\x01b", None),
    ] {
        std::fs::write(file.path(), text).expect("write");
        assert_eq!(token_at(&source, 0).await.as_deref(), expected);
    }
}
