//! TLS listeners and client certificates.

use super::AUTHORIZER;
use crate::harness::{Broker, Client, batch, error, new_topic, text};
use millrace_tls::test_util::authority::{CertificateAuthority, CertificateFlaw};
use millrace_tls::test_util::{keystore, truststore};
use millrace_tls::{ClientTlsSettings, StoreSource, client_config};
use millrace_wire::ErrorCode;
use millrace_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use millrace_wire::messages::{ApiVersionsRequest, IncrementalAlterConfigsRequest};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

struct TlsBroker {
    broker: Broker,
    authority: CertificateAuthority,
    stores: TempDir,
}

impl TlsBroker {
    async fn start(client_auth: &str) -> TlsBroker {
        TlsBroker::start_with(client_auth, &[]).await
    }

    async fn start_with(client_auth: &str, more: &[&str]) -> TlsBroker {
        let authority = CertificateAuthority::new("test");
        let stores = tempfile::tempdir().unwrap();
        let files = authority.settings(
            stores.path(),
            &authority.sign("localhost", CertificateFlaw::None),
        );
        let client_auth = format!("ssl.client.auth={client_auth}");
        let mut settings = vec![
            "listeners=SSL://127.0.0.1:0",
            &client_auth,
            "ssl.principal.mapping.rules=RULE:^CN=user-(.*)$/$1/L",
            AUTHORIZER,
            "super.users=User:admin",
        ];
        settings.extend(files.lines());
        settings.extend_from_slice(more);
        TlsBroker {
            broker: Broker::start(&settings).await,
            authority,
            stores,
        }
    }

    /// Returns `None` if either side rejects the connection.
    async fn connect(&self, identity: Option<String>) -> Option<Client> {
        let settings = ClientTlsSettings {
            keystore: identity.map(|pem| keystore(StoreSource::Text(pem))),
            truststore: Some(truststore(StoreSource::Text(self.authority.pem.clone()))),
            ..ClientTlsSettings::default()
        };
        let socket = TcpStream::connect(self.broker.server.addresses[0].1)
            .await
            .unwrap();
        let connector = TlsConnector::from(client_config(&settings).unwrap());
        let mut stream = connector
            .connect("localhost".try_into().unwrap(), socket)
            .await
            .ok()?;
        // In TLS 1.3, the client learns only on its first read that it was rejected.
        let request = millrace_wire::encode_request(0, None, 0, &ApiVersionsRequest::default());
        stream.write_all(&request.unwrap()).await.ok()?;
        let mut client = Client::over(stream);
        client.read_frame().await.map(|_| client)
    }

    async fn connect_as(&self, common_name: &str) -> Option<Client> {
        self.connect(Some(
            self.authority
                .sign_client(common_name, CertificateFlaw::None),
        ))
        .await
    }

    /// Overwrites the keystore and the truststore with those of a new CA.
    fn replace_authority(&mut self) {
        self.authority = CertificateAuthority::new("next");
        let keystore = self.authority.sign("localhost", CertificateFlaw::None);
        self.authority.settings(self.stores.path(), &keystore);
    }

    async fn set_keystore_location(&self, admin: &mut Client, file: &str) -> ErrorCode {
        let config = AlterableConfig::default()
            .with_name(text("listener.name.ssl.ssl.keystore.location"))
            .with_value(Some(text(self.stores.path().join(file).to_str().unwrap())));
        let resource = AlterConfigsResource::default()
            .with_resource_type(4)
            .with_resource_name(text("1"))
            .with_configs(vec![config]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        error(admin.call(1, &request).await.responses[0].error_code)
    }
}

#[tokio::test]
async fn large_records_round_trip_over_tls() {
    let tls = TlsBroker::start("required").await;
    let mut client = tls.connect_as("user-admin").await.unwrap();
    client.create_topic("t", 1, &[]).await;
    let value = "v".repeat(900_000);
    assert_eq!(client.produce("t", 0, batch(&[&value])).await.error_code, 0);
    assert_eq!(client.values("t", 0, 0).await, [value]);
}

#[tokio::test]
async fn certificate_subject_is_mapped_to_the_principal() {
    let tls = TlsBroker::start("requested").await;
    let create = async |client: Option<Client>| {
        error(
            client
                .unwrap()
                .try_create_topic(new_topic("t", 1, 1, &[]))
                .await
                .error_code,
        )
    };
    assert_eq!(
        create(tls.connect(None).await).await,
        ErrorCode::TopicAuthorizationFailed
    );
    assert_eq!(
        create(tls.connect_as("user-bob").await).await,
        ErrorCode::TopicAuthorizationFailed
    );
    assert_eq!(
        create(tls.connect_as("user-ADMIN").await).await,
        ErrorCode::None
    );
    assert!(
        tls.connect_as("admin").await.is_none(),
        "no rule matches this subject"
    );
}

#[tokio::test]
async fn missing_expired_and_foreign_certificates_are_rejected() {
    let tls = TlsBroker::start("required").await;
    let expired = tls
        .authority
        .sign_client("user-admin", CertificateFlaw::Expired);
    let foreign =
        CertificateAuthority::new("test").sign_client("user-admin", CertificateFlaw::None);
    for identity in [None, Some(expired), Some(foreign)] {
        assert!(tls.connect(identity).await.is_none());
    }
    assert!(tls.connect_as("user-admin").await.is_some());
}

#[tokio::test]
async fn restating_the_keystore_reloads_the_stores() {
    let mut tls = TlsBroker::start("required").await;
    let mut admin = tls.connect_as("user-admin").await.unwrap();
    tls.replace_authority();

    let restated = tls.set_keystore_location(&mut admin, "keystore.pem").await;
    assert_eq!(restated, ErrorCode::None);

    // Only the new CA is trusted now.
    let mut admin = tls.connect_as("user-admin").await.unwrap();
    let moved = tls.set_keystore_location(&mut admin, "other.pem").await;
    assert_eq!(moved, ErrorCode::InvalidRequest);
}

#[tokio::test]
async fn listener_without_rechecks_keeps_a_connection_whose_ca_is_removed() {
    let setting = "listener.name.ssl.millrace.ssl.recheck.connections=false";
    let mut tls = TlsBroker::start_with("required", &[setting]).await;
    let identity = tls
        .authority
        .sign_client("user-admin", CertificateFlaw::None);
    let mut admin = tls.connect(Some(identity.clone())).await.unwrap();

    tls.replace_authority();
    let restated = tls.set_keystore_location(&mut admin, "keystore.pem").await;
    assert_eq!(restated, ErrorCode::None);

    assert!(tls.connect_as("user-admin").await.is_some());
    assert!(tls.connect(Some(identity)).await.is_none());
    assert!(admin.is_served().await);
}
