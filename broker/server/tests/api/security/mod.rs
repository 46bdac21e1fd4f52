//! TLS, SASL and ACLs.

mod acls;
mod allowances;
mod coordinator_allowances;
mod delegation_tokens;
mod fleet;
mod metadata_allowances;
mod sasl;
mod share_delivery;
mod tls;
mod work;

use crate::harness::{Broker, Client, error, text};
use millrace_metadata::acls::{Operation, PatternType, Permission, ResourceType};
use millrace_sasl::client::SaslClient;
use millrace_wire::ErrorCode;
use millrace_wire::messages::create_acls_request::AclCreation;
use millrace_wire::messages::{
    CreateAclsRequest, MetadataRequest, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest,
};

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// A SASL listener with the PLAIN users admin, alice and bob. Each password is the user's name.
const SASL: [&str; 5] = [
    "listeners=SASL_PLAINTEXT://127.0.0.1:0",
    "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
     org.apache.kafka.common.security.plain.PlainLoginModule required \
     user_admin=\"admin\" user_alice=\"alice\" user_bob=\"bob\";",
    AUTHORIZER,
    "super.users=User:admin",
];

async fn start(more: &[&str]) -> Broker {
    Broker::start(&[&SASL, more].concat()).await
}

async fn connect_as(broker: &Broker, user: &str) -> Client {
    let mut client = broker.connect().await;
    let response = client.log_in("PLAIN", SaslClient::plain(user, user)).await;
    assert_eq!(error(response.error_code), ErrorCode::None, "{response:?}");
    client
}

impl Client {
    async fn handshake(&mut self, mechanism: &str) -> ErrorCode {
        let request = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
        error(self.call(1, &request).await.error_code)
    }

    async fn sasl_message(&mut self, message: Vec<u8>) -> SaslAuthenticateResponse {
        self.call(
            2,
            &SaslAuthenticateRequest::default().with_auth_bytes(message.into()),
        )
        .await
    }

    /// Runs a SASL exchange and returns its last response.
    async fn log_in(
        &mut self,
        mechanism: &str,
        (mut sasl, mut message): (SaslClient, Vec<u8>),
    ) -> SaslAuthenticateResponse {
        assert_eq!(self.handshake(mechanism).await, ErrorCode::None);
        loop {
            let response = self.sasl_message(message).await;
            if response.error_code != 0 {
                return response;
            }
            match sasl.step(&response.auth_bytes).unwrap() {
                Some(next) => message = next,
                None => return response,
            }
        }
    }

    /// Returns false if the broker closes the connection instead of responding to a request.
    async fn is_served(&mut self) -> bool {
        self.send(12, &MetadataRequest::default()).await;
        self.read_frame().await.is_some()
    }

    async fn allow(&mut self, user: &str, operation: Operation, kind: ResourceType, name: &str) {
        let acl = AclCreation::default()
            .with_resource_type(kind.code())
            .with_resource_name(text(name))
            .with_resource_pattern_type(PatternType::Literal.code())
            .with_principal(text(&format!("User:{user}")))
            .with_host(text("*"))
            .with_operation(operation.code())
            .with_permission_type(Permission::Allow.code());
        let response = self
            .call(3, &CreateAclsRequest::default().with_creations(vec![acl]))
            .await;
        assert_eq!(
            error(response.results[0].error_code),
            ErrorCode::None,
            "{response:?}"
        );
    }
}
