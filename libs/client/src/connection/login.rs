//! SASL authentication and re-authentication (KIP-368).
//!
//! A broker closes a connection that sends a request after its session has expired, unless that
//! request starts a new login. So the first request late in a session runs a login first, and other
//! requests wait for it. An idle connection sends nothing.

use super::Connection;
use crate::Error;
use crate::security::SaslLogin;
use crate::wire::messages::traits::Request;
use crate::wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest, StrBytes};
use millrace_sasl::Mechanism;
use millrace_sasl::client::SaslClient;
use millrace_wire::ErrorCode;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

/// Version 0 is followed by unframed SASL messages, which this client does not send.
const HANDSHAKE_VERSION: i16 = 1;

/// The part of a session after which it is renewed. The rest is the margin for requests that were
/// sent in time, but that the broker reads only after it has responded to a long poll.
const RENEWAL_FRACTION: f64 = 0.6;

/// Kafka rejects a re-authentication within a second of the previous one.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// Longer sessions are treated as this long, so that adding them to a time cannot overflow.
const MAX_SESSION_LIFETIME: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// When to renew a session, or `None` if it does not expire.
type RenewalTime = Option<Instant>;

/// The expiring login of one connection, with the credentials to renew it.
#[derive(Debug)]
pub(super) struct SaslSession {
    /// A handle without a session, so that the requests of a login do not wait for that login.
    connection: Connection,
    login: SaslLogin,
    /// Locked while a request is queued and during a login, which no request may interrupt.
    renew_at: Arc<Mutex<RenewalTime>>,
    failure: OnceLock<Error>,
}

impl SaslSession {
    /// Logs in. Returns `None` if the session does not expire.
    pub async fn start(
        connection: &Connection,
        login: &SaslLogin,
    ) -> Result<Option<Arc<SaslSession>>, Error> {
        let renew_at = authenticate(connection, login).await?;
        Ok(renew_at.map(|at| {
            Arc::new(SaslSession {
                connection: connection.clone(),
                login: login.clone(),
                renew_at: Arc::new(Mutex::new(Some(at))),
                failure: OnceLock::new(),
            })
        }))
    }

    pub fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Renews the session if that is due. No login starts while the returned guard exists.
    pub async fn lock_valid(self: &Arc<Self>) -> Result<OwnedMutexGuard<RenewalTime>, Error> {
        let mut renew_at = Arc::clone(&self.renew_at).lock_owned().await;
        if !self.has_failed() && renew_at.is_some_and(|at| at <= Instant::now()) {
            renew_at = self
                .spawn_renewal(renew_at)
                .await
                .map_err(|_| Error::Closed)?;
        }
        match self.failure.get() {
            Some(error) => Err(error.clone()),
            None => Ok(renew_at),
        }
    }

    /// The login runs in its own task, so that a cancelled request cannot leave it half done.
    fn spawn_renewal(
        self: &Arc<Self>,
        mut renew_at: OwnedMutexGuard<RenewalTime>,
    ) -> tokio::task::JoinHandle<OwnedMutexGuard<RenewalTime>> {
        let session = Arc::clone(self);
        tokio::spawn(async move {
            match authenticate(&session.connection, &session.login).await {
                Ok(at) => *renew_at = at,
                Err(error) => drop(session.failure.set(error)),
            }
            renew_at
        })
    }
}

/// Logs in. The rejection of a token that the program has replaced in the meantime is retriable,
/// because requests that were made with the new token may be waiting for this login.
async fn authenticate(connection: &Connection, login: &SaslLogin) -> Result<RenewalTime, Error> {
    let latest_token = || match login {
        SaslLogin::Token(token) => Some(token.borrow().clone()),
        _ => None,
    };
    let token = latest_token();
    match exchange(connection, login).await {
        Err(error) if latest_token() != token => Err(Error::Connect {
            address: connection.address().to_string(),
            reason: format!("the token was replaced during a failed login: {error}"),
        }),
        result => result,
    }
}

async fn exchange(connection: &Connection, login: &SaslLogin) -> Result<RenewalTime, Error> {
    let (mut client, mut message) = first_message(connection, login).await?;
    handshake(connection, login.mechanism()).await?;
    let version = connection.negotiated_version::<SaslAuthenticateRequest>(i16::MAX)?;
    loop {
        let mut request = SaslAuthenticateRequest::default();
        request.auth_bytes = message.into();
        let sent_at = Instant::now();
        let response = send(connection, version, &request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        message = match client.step(&response.auth_bytes) {
            Ok(Some(next)) => next,
            Ok(None) => return Ok(renewal_time(sent_at, response.session_lifetime_ms)),
            Err(error) => return Err(authentication_error(&error.to_string())),
        };
    }
}

async fn first_message(
    connection: &Connection,
    login: &SaslLogin,
) -> Result<(SaslClient, Vec<u8>), Error> {
    Ok(match login {
        SaslLogin::Plain { user, password } => SaslClient::plain(user, &password.0),
        SaslLogin::Scram {
            mechanism,
            user,
            password,
        } => SaslClient::scram(*mechanism, user, &password.0),
        SaslLogin::DelegationToken {
            mechanism,
            id,
            secret,
        } => SaslClient::delegation_token(*mechanism, id, &secret.0),
        SaslLogin::Token(token) => SaslClient::oauth(&token.borrow().0, &Default::default()),
        SaslLogin::Kerberos(login) => {
            let address = connection.address();
            match SaslClient::kerberos(login, &address.host).await {
                Ok(started) => started,
                Err(error) if error.is_retriable => {
                    return Err(Error::Connect {
                        address: address.to_string(),
                        reason: error.message,
                    });
                }
                Err(error) => return Err(authentication_error(&error.message)),
            }
        }
        SaslLogin::OAuthBearer { tokens, extensions } => match tokens.token().await {
            Ok(token) => SaslClient::oauth(&token.0, extensions),
            Err(error) if error.is_retriable => {
                return Err(Error::Connect {
                    address: connection.address().to_string(),
                    reason: error.message,
                });
            }
            Err(error) => return Err(authentication_error(&error.message)),
        },
    })
}

async fn handshake(connection: &Connection, mechanism: Mechanism) -> Result<(), Error> {
    let mut request = SaslHandshakeRequest::default();
    request.mechanism = StrBytes::from_static_str(mechanism.name());
    // This fails if the broker has no SASL at all.
    connection.negotiated_version::<SaslHandshakeRequest>(HANDSHAKE_VERSION)?;
    let response = send(connection, HANDSHAKE_VERSION, &request).await?;
    let address = connection.address();
    let message = match ErrorCode::from(response.error_code) {
        ErrorCode::UnsupportedSaslMechanism => {
            let enabled: Vec<&str> = response
                .mechanisms
                .iter()
                .map(|name| name.as_str())
                .collect();
            Some(format!(
                "sasl.mechanism={mechanism} is not enabled at {address}; use one of {}",
                enabled.join(", ")
            ))
        }
        ErrorCode::IllegalSaslState => Some(format!(
            "{address} does not expect a SASL login; if the listener does not use SASL, set \
             security.protocol to PLAINTEXT or SSL"
        )),
        _ => None,
    };
    Error::check(response.error_code, message.as_deref())
}

/// Sends a request of a login. It takes no in-flight permit, because the requests that wait for the
/// login may hold them all.
async fn send<R: Request>(
    connection: &Connection,
    version: i16,
    request: &R,
) -> Result<R::Response, Error> {
    connection
        .enqueue_with(None, version, request)
        .await?
        .response()
        .await
}

fn renewal_time(started_at: Instant, lifetime_ms: i64) -> RenewalTime {
    let lifetime_ms = u64::try_from(lifetime_ms).ok().filter(|&ms| ms > 0)?;
    let lifetime = Duration::from_millis(lifetime_ms).min(MAX_SESSION_LIFETIME);
    let due = started_at + lifetime.mul_f64(RENEWAL_FRACTION);
    Some(due.max(Instant::now() + MIN_RENEWAL_INTERVAL))
}

fn authentication_error(reason: &str) -> Error {
    let message = format!("Authentication failed: {reason}");
    Error::from_code(ErrorCode::SaslAuthenticationFailed, Some(&message))
}
