//! A fake broker with Kafka's rules for TLS, SASL and session expiry. It leads the only partition
//! of the topic `t`.

use bytes::Bytes;
use millrace_client::address::Address;
use millrace_client::wire::messages::api_versions_response::ApiVersion;
use millrace_client::wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use millrace_client::wire::messages::*;
use millrace_client::wire::{ApiKey, ErrorCode, decode_request, encode_response, frame};
use millrace_sasl::Mechanism;
use millrace_sasl::plain::PlainUsers;
use millrace_sasl::scram::{ScramCredential, ScramMechanism};
use millrace_sasl::server::{SaslServer, SaslStep};
use millrace_sasl::test_util::FixedCredentials;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// The settings and the state of the fake broker, which a test shares with its connections.
#[derive(Default)]
pub struct FakeBroker {
    pub tls: Option<TlsAcceptor>,
    /// The user `alice` has the password `secret`, for PLAIN and SCRAM-SHA-512.
    pub requires_sasl: bool,
    pub session_lifetime: Option<Duration>,
    pub login_delay: Duration,
    /// Runs when a login starts.
    pub on_handshake: Option<Box<dyn Fn() + Send + Sync>>,
    /// If set, the user no longer exists.
    pub is_user_deleted: AtomicBool,
    /// If set, Metadata reports that the client may not use the topic.
    pub is_topic_denied: AtomicBool,
    pub connections: AtomicUsize,
    pub logins: AtomicUsize,
}

impl FakeBroker {
    pub async fn start(self) -> (Arc<FakeBroker>, Address) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let broker = Arc::new(self);
        let accepting = Arc::clone(&broker);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let broker = Arc::clone(&accepting);
                broker.connections.fetch_add(1, SeqCst);
                tokio::spawn(async move {
                    match &broker.tls {
                        None => broker.serve(stream, port).await,
                        Some(tls) => broker.serve(tls.accept(stream).await.ok()?, port).await,
                    }
                });
            }
        });
        (broker, Address::new("127.0.0.1", port))
    }

    /// Returns when the connection is to be closed.
    async fn serve(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        port: u16,
    ) -> Option<()> {
        let mut exchange: Option<SaslServer> = None;
        let mut logged_in_at: Option<Instant> = None;
        loop {
            let length = stream
                .read_u32()
                .await
                .ok()
                .filter(|&length| length < 1 << 24)?;
            let mut body = vec![0; length as usize];
            stream.read_exact(&mut body).await.ok()?;
            let mut body = Bytes::from(body);
            let header = frame::decode_request_header(&mut body).ok()?;
            let api = ApiKey::try_from(header.api_key).ok()?;
            let version = header.api_version;
            let id = header.correlation_id;
            let lifetime = self.session_lifetime.unwrap_or(Duration::MAX);
            let has_session = logged_in_at.is_some_and(|at| at.elapsed() < lifetime);
            let mut is_rejected = false;
            let response = match api {
                ApiKey::ApiVersions => encode_response(api, version, id, &versions()),
                ApiKey::SaslHandshake => {
                    let request: SaslHandshakeRequest = decode_request(&mut body, version).ok()?;
                    let response = self.handshake(&request.mechanism);
                    exchange = Some(SaslServer::new(Mechanism::from_name(&request.mechanism)?));
                    logged_in_at = None;
                    encode_response(api, version, id, &response)
                }
                ApiKey::SaslAuthenticate => {
                    tokio::time::sleep(self.login_delay).await;
                    let request: SaslAuthenticateRequest =
                        decode_request(&mut body, version).ok()?;
                    let mut response = SaslAuthenticateResponse::default();
                    match exchange
                        .as_mut()?
                        .step(&request.auth_bytes, &self.users())
                        .await
                    {
                        Ok(SaslStep::Challenge(bytes)) => response.auth_bytes = bytes.into(),
                        Ok(SaslStep::Complete {
                            response: bytes, ..
                        }) => {
                            self.logins.fetch_add(1, SeqCst);
                            logged_in_at = Some(Instant::now());
                            response.auth_bytes = bytes.into();
                            let lifetime = self.session_lifetime.unwrap_or_default();
                            response.session_lifetime_ms = lifetime.as_millis() as i64;
                        }
                        Err(failure) => {
                            is_rejected = true;
                            response.error_code = ErrorCode::SaslAuthenticationFailed.code();
                            response.error_message = Some(failure.client_message.into());
                        }
                    }
                    encode_response(api, version, id, &response)
                }
                _ if self.requires_sasl && !has_session => return None,
                ApiKey::Metadata => encode_response(api, version, id, &self.metadata(port)),
                _ => return None,
            };
            stream.write_all(&response.expect("encoded")).await.ok()?;
            stream.flush().await.ok()?;
            if is_rejected {
                return None;
            }
        }
    }

    fn handshake(&self, mechanism: &str) -> SaslHandshakeResponse {
        if let Some(on_handshake) = &self.on_handshake {
            on_handshake();
        }
        let enabled = ["PLAIN", "SCRAM-SHA-512"];
        let mut response = SaslHandshakeResponse::default();
        response.mechanisms = enabled.map(StrBytes::from_static_str).to_vec();
        if !self.requires_sasl {
            response.error_code = ErrorCode::IllegalSaslState.code();
        } else if !enabled.contains(&mechanism) {
            response.error_code = ErrorCode::UnsupportedSaslMechanism.code();
        }
        response
    }

    fn users(&self) -> FixedCredentials {
        static SCRAM: std::sync::LazyLock<ScramCredential> = std::sync::LazyLock::new(|| {
            ScramCredential::from_password(ScramMechanism::Sha512, "secret", 4096)
        });
        if self.is_user_deleted.load(SeqCst) {
            return FixedCredentials::default();
        }
        let module = millrace_sasl::jaas::parse("M required user_alice=secret;").expect("valid");
        FixedCredentials {
            plain: PlainUsers::from_jaas(&module),
            scram: [((ScramMechanism::Sha512, "alice".to_owned()), SCRAM.clone())].into(),
            validator: None,
        }
    }

    fn metadata(&self, port: u16) -> MetadataResponse {
        let mut broker = MetadataResponseBroker::default();
        (broker.host, broker.port) = ("127.0.0.1".into(), port.into());
        let mut topic = MetadataResponseTopic::default();
        topic.name = Some(TopicName("t".into()));
        if self.is_topic_denied.load(SeqCst) {
            topic.error_code = ErrorCode::TopicAuthorizationFailed.code()
        } else {
            topic.partitions.push(MetadataResponsePartition::default())
        }
        let mut response = MetadataResponse::default();
        (response.brokers, response.topics) = (vec![broker], vec![topic]);
        response
    }
}

fn versions() -> ApiVersionsResponse {
    let mut response = ApiVersionsResponse::default();
    for (api, max) in [
        (ApiKey::Produce, 12),
        (ApiKey::Metadata, 12),
        (ApiKey::SaslHandshake, 1),
        (ApiKey::SaslAuthenticate, 2),
    ] {
        let mut range = ApiVersion::default();
        (range.api_key, range.max_version) = (i16::from(api), max);
        response.api_keys.push(range);
    }
    response
}
