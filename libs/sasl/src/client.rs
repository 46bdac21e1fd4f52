//! The client's side of a SASL exchange.
//!
//! Each constructor returns the exchange and its first message. Pass every response of the server
//! to [`SaslClient::step`] until it returns `None`.

use crate::kerberos::{self, GssContext, GssError, KerberosLogin};
use crate::oauth::{self, Extensions};
use crate::plain;
use crate::scram::client::{ScramProof, ScramRequest};
use crate::scram::{self, ScramMechanism};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SaslClientError {
    #[error("the server sent a malformed or unexpected SASL message")]
    UnexpectedMessage,
    #[error("the server's SCRAM nonce does not extend the client's nonce")]
    WrongNonce,
    #[error(
        "the server asked for {0} SCRAM iterations, but only {min} to {max} are allowed",
        min = scram::MIN_ITERATIONS,
        max = scram::MAX_ITERATIONS
    )]
    Iterations(u32),
    #[error("the server's SCRAM signature is wrong, so it does not have this user's credential")]
    WrongServerSignature,
    #[error("the server rejected the login: {0}")]
    Rejected(String),
    #[error(transparent)]
    Kerberos(#[from] GssError),
}

pub struct SaslClient(ClientState);

enum ClientState {
    PlainSent,
    ScramRequested(ScramRequest),
    ScramProved(ScramProof),
    TokenSent,
    TokenRejected(String),
    TicketSent(Box<dyn GssContext>),
    LayerSelected,
    Finished,
}

impl SaslClient {
    pub fn plain(user: &str, password: &str) -> (SaslClient, Vec<u8>) {
        let message = plain::client_message(user, password);
        (SaslClient(ClientState::PlainSent), message)
    }

    pub fn scram(mechanism: ScramMechanism, user: &str, password: &str) -> (SaslClient, Vec<u8>) {
        let request = ScramRequest::new(mechanism, user, password, &scram::random_nonce());
        let message = request.message();
        (SaslClient(ClientState::ScramRequested(request)), message)
    }

    /// Starts a SCRAM login with a delegation token, whose `secret` is in base64.
    pub fn delegation_token(
        mechanism: ScramMechanism,
        id: &str,
        secret: &str,
    ) -> (SaslClient, Vec<u8>) {
        let nonce = scram::random_nonce();
        let request = ScramRequest::new(mechanism, id, secret, &nonce).for_delegation_token();
        let message = request.message();
        (SaslClient(ClientState::ScramRequested(request)), message)
    }

    pub fn oauth(token: &str, extensions: &Extensions) -> (SaslClient, Vec<u8>) {
        let message = oauth::exchange::client_message(token, extensions);
        (SaslClient(ClientState::TokenSent), message)
    }

    /// May wait for the KDC, to obtain a ticket for the broker at `host`.
    pub async fn kerberos(
        login: &KerberosLogin,
        host: &str,
    ) -> Result<(SaslClient, Vec<u8>), GssError> {
        let (context, message) = kerberos::client::start(login, host).await?;
        Ok((SaslClient(ClientState::TicketSent(context)), message))
    }

    /// Returns the next message to send, or `None` if the login has succeeded.
    pub fn step(&mut self, response: &[u8]) -> Result<Option<Vec<u8>>, SaslClientError> {
        match std::mem::replace(&mut self.0, ClientState::Finished) {
            ClientState::PlainSent | ClientState::TokenSent if response.is_empty() => Ok(None),
            ClientState::ScramRequested(request) => {
                let (proof, message) = request.prove(response)?;
                self.0 = ClientState::ScramProved(proof);
                Ok(Some(message))
            }
            ClientState::ScramProved(proof) => proof.verify_server(response).map(|()| None),
            ClientState::TokenSent => {
                self.0 = ClientState::TokenRejected(String::from_utf8_lossy(response).into());
                Ok(Some(oauth::exchange::ERROR_ACKNOWLEDGEMENT.to_vec()))
            }
            ClientState::TokenRejected(error) => Err(SaslClientError::Rejected(error)),
            ClientState::TicketSent(context) if context.is_established() => {
                let message = kerberos::client::select_layer(context, response)?;
                self.0 = ClientState::LayerSelected;
                Ok(Some(message))
            }
            ClientState::TicketSent(mut context) => {
                let message = context.step(response)?;
                self.0 = ClientState::TicketSent(context);
                Ok(Some(message))
            }
            ClientState::LayerSelected if response.is_empty() => Ok(None),
            ClientState::PlainSent | ClientState::LayerSelected | ClientState::Finished => {
                Err(SaslClientError::UnexpectedMessage)
            }
        }
    }
}
