//! Tests of TLS and SASL against a fake broker.

mod broker;

use broker::FakeBroker;
use millrace_client::address::Address;
use millrace_client::connection::Connection;
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::properties::Properties;
use millrace_client::security::{ClientTlsSettings, SaslLogin, ScramMechanism, Security};
use millrace_client::wire::ErrorCode;
use millrace_client::wire::messages::MetadataRequest;
use millrace_client::{Client, ClientConfig, Error};
use millrace_tls::test_util::authority::{CertificateAuthority, CertificateFlaw};
use millrace_tls::{Certificates, ClientAuth, Password, StoreSource, test_util};
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

/// Much shorter than the client's own timeouts, so a test fails if the client keeps retrying.
const DEADLINE: Duration = Duration::from_secs(20);

fn config(address: &Address, security: Security) -> ClientConfig {
    ClientConfig::new(vec![address.clone()]).with_security(security)
}

fn sasl_broker() -> FakeBroker {
    FakeBroker {
        requires_sasl: true,
        ..FakeBroker::default()
    }
}

fn plain(password: &str) -> Security {
    Security::default().with_sasl(SaslLogin::plain("alice", password))
}

fn acceptor(ca: &CertificateAuthority, host: &str, client_auth: ClientAuth) -> Option<TlsAcceptor> {
    let mut settings = test_util::settings(ca.sign(host, CertificateFlaw::None), ca.pem.clone());
    settings.client_auth = client_auth;
    Some(
        Certificates::load(settings)
            .expect("certificates")
            .server()
            .into(),
    )
}

fn tls(ca: &CertificateAuthority, keystore: Option<String>) -> Security {
    let settings = ClientTlsSettings {
        keystore: keystore.map(|pem| test_util::keystore(StoreSource::Text(pem))),
        truststore: Some(test_util::truststore(StoreSource::Text(ca.pem.clone()))),
        ..ClientTlsSettings::default()
    };
    Security::default()
        .with_tls(&settings)
        .expect("valid settings")
}

async fn list_topics(config: ClientConfig) -> Result<(), Error> {
    let listed = timeout(DEADLINE, Client::new(config).list_topics()).await;
    listed.expect("a result without retries").map(drop)
}

async fn assert_fatal(broker: FakeBroker, security: Security, expected: &str) {
    let (_, address) = broker.start().await;
    let error = list_topics(config(&address, security))
        .await
        .expect_err(expected);
    assert!(error.is_authentication_failure(), "{error}");
    assert!(error.to_string().contains(expected), "{error}");
}

#[tokio::test]
async fn properties_configure_mutual_tls_with_scram() {
    let ca = CertificateAuthority::new("ca");
    let tls = acceptor(&ca, "127.0.0.1", ClientAuth::Required);
    let (broker, address) = FakeBroker {
        tls,
        ..sasl_broker()
    }
    .start()
    .await;
    let dir = tempfile::tempdir().expect("a directory");
    let stores = ca.settings(dir.path(), &ca.sign_client("alice", CertificateFlaw::None));
    let text = format!(
        "{stores}security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config=M required username=\"alice\" password=\"secret\";"
    );
    let mut config = config(&address, Security::default());
    config
        .apply(&Properties::parse(&text))
        .expect("valid settings");
    list_topics(config).await.expect("topics");
    assert_eq!(broker.logins.load(SeqCst), 1);
}

#[tokio::test]
async fn wrong_password_is_tried_only_once() {
    let (broker, address) = sasl_broker().start().await;
    let mut config = config(&address, plain("guess"));
    config.bootstrap.push(address);
    let error = list_topics(config).await.expect_err("rejected");
    assert_eq!(
        error.to_string(),
        "Authentication failed: Invalid username or password"
    );
    assert_eq!(broker.connections.load(SeqCst), 1);
}

#[tokio::test]
async fn rejected_certificates_are_fatal() {
    let ca = CertificateAuthority::new("ca");
    let other = CertificateAuthority::new("other");
    let broker = |host, client_auth| FakeBroker {
        tls: acceptor(&ca, host, client_auth),
        ..FakeBroker::default()
    };
    assert_fatal(
        broker("127.0.0.1", ClientAuth::None),
        tls(&other, None),
        "trusted CA",
    )
    .await;
    assert_fatal(
        broker("elsewhere", ClientAuth::None),
        tls(&ca, None),
        "another host",
    )
    .await;
    for keystore in [
        None,
        Some(ca.sign_client("alice", CertificateFlaw::Expired)),
    ] {
        let broker = broker("127.0.0.1", ClientAuth::Required);
        assert_fatal(broker, tls(&ca, keystore), "client's certificate").await;
    }
}

#[tokio::test]
async fn certain_protocol_mismatch_is_fatal_and_names_the_setting() {
    let tls = acceptor(
        &CertificateAuthority::new("ca"),
        "127.0.0.1",
        ClientAuth::None,
    );
    let broker = FakeBroker {
        tls,
        ..FakeBroker::default()
    };
    assert_fatal(
        broker,
        Security::default(),
        "security.protocol to SSL or SASL_SSL",
    )
    .await;
    let expected = "security.protocol to PLAINTEXT or SSL";
    assert_fatal(FakeBroker::default(), plain("secret"), expected).await;
    let login = SaslLogin::scram(ScramMechanism::Sha256, "alice", "secret");
    let expected = "use one of PLAIN, SCRAM-SHA-512";
    assert_fatal(
        sasl_broker(),
        Security::default().with_sasl(login),
        expected,
    )
    .await;
}

#[tokio::test]
async fn possible_protocol_mismatch_is_retriable_and_has_a_hint() {
    let (_, address) = sasl_broker().start().await;
    for (security, hint) in [
        (Security::default(), "if the listener requires SASL"),
        (
            tls(&CertificateAuthority::new("ca"), None),
            "if the listener does not use TLS",
        ),
    ] {
        let mut config = config(&address, security);
        config.api_timeout = Duration::ZERO;
        let error = list_topics(config).await.expect_err(hint);
        assert!(
            error.is_retriable() && error.to_string().contains(hint),
            "{error}"
        );
    }
}

#[tokio::test]
async fn session_is_renewed_without_failing_a_request() {
    let broker = FakeBroker {
        session_lifetime: Some(Duration::from_secs(3)),
        login_delay: Duration::from_millis(20),
        ..sasl_broker()
    };
    let (broker, address) = broker.start().await;
    let login = SaslLogin::scram(ScramMechanism::Sha512, "alice", "secret");
    let config = config(&address, Security::default().with_sasl(login));
    let connection = Connection::open(&address, &config)
        .await
        .expect("connected");
    let started = Instant::now();
    let mut senders = tokio::task::JoinSet::new();
    // There are more senders than in-flight permits, and half of them are cancelled all the time.
    for limit in [DEADLINE, Duration::from_millis(5)].repeat(80) {
        let broker = broker.clone();
        let connection = connection.clone();
        senders.spawn(async move {
            while broker.logins.load(SeqCst) < 3 {
                assert!(started.elapsed() < DEADLINE, "no renewal");
                let request = MetadataRequest::default();
                if let Ok(result) = timeout(limit, connection.send(&request)).await {
                    result.expect("a response");
                }
            }
        });
    }
    senders.join_all().await;
    assert_eq!(broker.connections.load(SeqCst), 1);
}

#[tokio::test]
async fn rejected_renewal_is_fatal_and_closes_the_connection() {
    let session_lifetime = Some(Duration::from_secs(3));
    let (broker, address) = FakeBroker {
        session_lifetime,
        ..sasl_broker()
    }
    .start()
    .await;
    let connection = Connection::open(&address, &config(&address, plain("secret")))
        .await
        .expect("connected");
    broker.is_user_deleted.store(true, SeqCst);
    let first_error = async {
        loop {
            if let Err(error) = connection.send(&MetadataRequest::default()).await {
                return error;
            }
        }
    };
    let error = timeout(DEADLINE, first_error).await.expect("a renewal");
    assert_eq!(error.code(), Some(ErrorCode::SaslAuthenticationFailed));
    assert!(connection.is_closed());
}

#[tokio::test]
async fn login_continues_when_its_caller_is_cancelled() {
    let login_delay = Duration::from_millis(200);
    let (broker, address) = FakeBroker {
        login_delay,
        ..sasl_broker()
    }
    .start()
    .await;
    let client = Client::new(config(&address, plain("secret")));
    let polls = async {
        while timeout(login_delay / 10, client.any_broker())
            .await
            .is_err()
        {}
    };
    timeout(DEADLINE, polls).await.expect("a connection");
    assert_eq!(broker.logins.load(SeqCst), 1);
    assert_eq!(broker.connections.load(SeqCst), 1);
}

#[tokio::test]
async fn queued_records_fail_when_their_topic_is_denied() {
    let (broker, address) = FakeBroker::default().start().await;
    let mut settings = ProducerConfig::default();
    settings.idempotence = false;
    let client = Client::new(config(&address, Security::default()));
    let producer = Producer::new(client, settings).expect("a producer");
    // The broker closes the connection at every Produce request, so the record stays queued.
    let delivery = producer
        .send(ProducerRecord::new("t", "v"))
        .await
        .expect("queued");
    broker.is_topic_denied.store(true, SeqCst);
    let result = timeout(DEADLINE, delivery.wait()).await.expect("a result");
    assert_eq!(
        result.expect_err("denied").code(),
        Some(ErrorCode::TopicAuthorizationFailed)
    );
}

#[tokio::test]
async fn failed_login_is_retriable_only_if_the_token_was_replaced_meanwhile() {
    let (tokens, latest_token) = tokio::sync::watch::channel(Password("old".to_owned()));
    let replace_token = move || drop(tokens.send_replace(Password("new".to_owned())));
    let broker = FakeBroker {
        on_handshake: Some(Box::new(replace_token)),
        ..sasl_broker()
    };
    let (_, address) = broker.start().await;
    let security = Security::default().with_sasl(SaslLogin::Token(latest_token));
    let config = config(&address, security);
    for is_replaced in [true, false] {
        let result = Connection::open(&address, &config).await;
        let error = result.expect_err("the broker accepts no tokens");
        assert_eq!(error.is_retriable(), is_replaced, "{error}");
    }
}
