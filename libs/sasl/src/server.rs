//! The server's side of a SASL exchange.

use crate::kerberos::server::{KerberosAcceptor, KerberosExchange};
use crate::oauth::{self, TokenValidator};
use crate::plain::{self, PlainUsers};
use crate::scram::token::TokenCredential;
use crate::scram::{self, ScramCredential, ScramMechanism};
use crate::{Mechanism, random};
use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::SystemTime;

/// A longer claimed name is truncated, so that a failed login cannot write a huge audit line.
const MAX_CLAIMED_NAME_CHARS: usize = 256;

pub(crate) const AUTHORIZATION_ID_MISMATCH: &str =
    "Authentication failed: Client requested an authorization id that is different from username";

/// What one listener checks credentials against.
pub trait CredentialSource: Send + Sync {
    fn plain_users(&self) -> &PlainUsers;

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential>;

    /// Returns the delegation token with this ID, even if it has expired.
    fn delegation_token(&self, _id: &str) -> Option<TokenCredential> {
        None
    }

    /// Returns the time by which delegation tokens expire.
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn token_validator(&self) -> Option<&TokenValidator>;

    fn kerberos(&self) -> Option<&KerberosAcceptor> {
        None
    }

    /// The secret from which the SCRAM salts of unknown users are derived. A real user has the same
    /// salt on every broker and after every restart, so a cluster should return a shared, durable
    /// secret. The default is random for each process.
    fn decoy_secret(&self) -> &[u8] {
        static SECRET: LazyLock<[u8; 32]> = LazyLock::new(random::bytes);
        &*SECRET
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaslStep {
    /// Send these bytes, and pass the client's next message to [`SaslServer::step`].
    Challenge(Vec<u8>),
    Complete {
        response: Vec<u8>,
        user: String,
        /// The names of the user's groups. Only an OAuth token can have any.
        groups: BTreeSet<String>,
        /// When the credential expires. This is in the past for a token that was accepted only
        /// because of the allowed clock skew.
        expires_at: Option<SystemTime>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaslFailure {
    /// The name that the client claimed, for the audit log. It may contain any characters.
    pub user: Option<String>,
    /// The cause, for the audit log.
    pub reason: String,
    /// The error message of the response. It does not reveal which users exist.
    pub client_message: String,
}

impl SaslFailure {
    pub(crate) fn new(user: Option<&str>, reason: &str, client_message: &str) -> SaslFailure {
        SaslFailure {
            user: user.map(|name| name.chars().take(MAX_CLAIMED_NAME_CHARS).collect()),
            reason: reason.to_owned(),
            client_message: client_message.to_owned(),
        }
    }

    /// A failure with Kafka's general message, which does not state the cause.
    pub(crate) fn opaque(mechanism: Mechanism, user: Option<&str>, reason: &str) -> SaslFailure {
        let client_message = format!(
            "Authentication failed during authentication due to invalid credentials with SASL \
             mechanism {mechanism}"
        );
        SaslFailure::new(user, reason, &client_message)
    }
}

/// One exchange. After it has completed or failed, every further message fails.
pub struct SaslServer {
    mechanism: Mechanism,
    state: ServerState,
    token_id: Option<String>,
}

enum ServerState {
    Start,
    ScramChallenged(Box<scram::server::ScramChallenge>),
    /// RFC 7628 sends the error as a challenge, and fails after the client has acknowledged it.
    TokenRejected(SaslFailure),
    TicketAccepted(KerberosExchange),
    Finished,
}

impl SaslServer {
    pub fn new(mechanism: Mechanism) -> SaslServer {
        SaslServer {
            mechanism,
            state: ServerState::Start,
            token_id: None,
        }
    }

    /// The ID of the delegation token that the client has named. It is only a claim until the
    /// exchange has completed.
    pub fn token_id(&self) -> Option<&str> {
        self.token_id.as_deref()
    }

    /// The failure that the next step will return, if the last challenge reported an invalid token.
    /// Some clients disconnect instead of acknowledging that challenge.
    pub fn pending_failure(&self) -> Option<&SaslFailure> {
        match &self.state {
            ServerState::TokenRejected(failure) => Some(failure),
            _ => None,
        }
    }

    /// Handles the client's next message. OAUTHBEARER may wait a few seconds for a refresh of the
    /// signing keys, and PLAIN for the hashing of a SCRAM user's password.
    pub async fn step(
        &mut self,
        message: &[u8],
        credentials: &dyn CredentialSource,
    ) -> Result<SaslStep, SaslFailure> {
        match std::mem::replace(&mut self.state, ServerState::Finished) {
            ServerState::Start => self.first_step(message, credentials).await,
            ServerState::ScramChallenged(challenge) => challenge.verify(message, credentials),
            ServerState::TokenRejected(failure) => Err(failure),
            ServerState::TicketAccepted(mut exchange) => {
                let step = exchange.step(message)?;
                if matches!(step, SaslStep::Challenge(_)) {
                    self.state = ServerState::TicketAccepted(exchange);
                }
                Ok(step)
            }
            ServerState::Finished => {
                let reason = "a message followed the end of the exchange";
                Err(SaslFailure::opaque(self.mechanism, None, reason))
            }
        }
    }

    async fn first_step(
        &mut self,
        message: &[u8],
        credentials: &dyn CredentialSource,
    ) -> Result<SaslStep, SaslFailure> {
        if let Some(mechanism) = self.mechanism.scram() {
            self.token_id = scram::token::claimed_id(message);
            let nonce = scram::random_nonce();
            let challenge =
                scram::server::ScramChallenge::new(mechanism, message, &nonce, credentials)?;
            let step = SaslStep::Challenge(challenge.message());
            self.state = ServerState::ScramChallenged(Box::new(challenge));
            return Ok(step);
        }
        if self.mechanism == Mechanism::Gssapi {
            let (exchange, step) = KerberosExchange::start(message, credentials.kerberos()).await?;
            self.state = ServerState::TicketAccepted(exchange);
            return Ok(step);
        }
        if self.mechanism == Mechanism::Plain {
            return plain::authenticate(message, credentials).await;
        }
        match oauth::exchange::authenticate(message, credentials.token_validator()).await? {
            oauth::exchange::TokenOutcome::Accepted(step) => Ok(step),
            oauth::exchange::TokenOutcome::Rejected(failure) => {
                let step = SaslStep::Challenge(failure.client_message.clone().into_bytes());
                self.state = ServerState::TokenRejected(failure);
                Ok(step)
            }
        }
    }
}
