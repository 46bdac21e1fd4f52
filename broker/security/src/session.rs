//! The SASL state of one connection: its login (KIP-43, KIP-152) and re-authentications (KIP-368).
//!
//! SaslHandshake selects a mechanism and starts an exchange, and SaslAuthenticate requests continue
//! it. No other request is admitted during an exchange. Once an exchange has failed, no request is
//! admitted at all, and the connection must be closed.

use crate::{AuditLog, ListenerSecurity, Login, Principal, StoredCredential, scram};
use millrace_config::SaslSettings;
use millrace_config::name_limits;
use millrace_metadata::{MetadataHandle, ScramCredentials, ScramLogin};
use millrace_process::clock;
use millrace_sasl::Mechanism;
use millrace_sasl::kerberos::KerberosAcceptor;
use millrace_sasl::oauth::TokenValidator;
use millrace_sasl::plain::PlainUsers;
use millrace_sasl::scram::token::TokenCredential;
use millrace_sasl::scram::{ScramCredential, ScramMechanism};
use millrace_sasl::server::{CredentialSource, SaslServer, SaslStep};
use millrace_wire::messages::{SaslAuthenticateResponse, SaslHandshakeResponse, StrBytes};
use millrace_wire::{ApiKey, ErrorCode};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// The minimum time between the starts of two re-authentications, as in Kafka.
const MIN_REAUTHENTICATION_INTERVAL: Duration = Duration::from_secs(1);

/// The size limit for PLAIN and SCRAM messages, which hold little more than a user name.
const MAX_PASSWORD_MESSAGE_BYTES: usize = 8 << 10;

/// Longer session lifetimes are cut to this, so that clients' timers do not overflow.
const MAX_LIFETIME: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

pub struct SaslSession {
    credentials: Credentials,
    audit: Arc<AuditLog>,
    state: ExchangeState,
    identity: Option<Identity>,
    /// The result of the latest exchange, until the connection has taken it.
    new_login: Option<Login>,
    /// The delegation token that the client named in its latest exchange.
    token_id: Option<String>,
    last_reauthentication: Option<Instant>,
}

enum ExchangeState {
    Idle,
    Running(Mechanism, Box<SaslServer>),
    Failed,
}

/// The client of a session that has logged in, and the end of the session.
struct Identity {
    principal: Principal,
    mechanism: Mechanism,
    expires_at: Option<Instant>,
}

struct Credentials {
    listener: Arc<ListenerSecurity>,
    metadata: MetadataHandle,
    decoy_secret: Arc<[u8]>,
}

impl Credentials {
    fn settings(&self) -> &SaslSettings {
        self.listener
            .settings
            .sasl
            .as_ref()
            .expect("sessions exist only on SASL listeners")
    }
}

impl CredentialSource for Credentials {
    fn plain_users(&self) -> &PlainUsers {
        &self.settings().plain_users
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let image = self.metadata.image();
        image
            .scram
            .get(user, mechanism.code().into())
            .map(scram::from_record)
    }

    fn delegation_token(&self, id: &str) -> Option<TokenCredential> {
        let key = self.listener.token_key.as_ref()?;
        let image = self.metadata.image();
        Some(scram::from_token(image.tokens.get(id)?, key))
    }

    fn now(&self) -> SystemTime {
        clock::now()
    }

    fn decoy_secret(&self) -> &[u8] {
        &self.decoy_secret
    }

    fn token_validator(&self) -> Option<&TokenValidator> {
        self.listener.token_validator.as_deref()
    }

    fn kerberos(&self) -> Option<&KerberosAcceptor> {
        self.listener.kerberos.as_ref()
    }
}

impl SaslSession {
    /// Returns `None` if the connection's listener does not use SASL.
    pub fn new(audit: &Arc<AuditLog>, metadata: &MetadataHandle) -> Option<SaslSession> {
        let listener = audit.listener();
        listener.settings.sasl.as_ref().map(|_| SaslSession {
            credentials: Credentials {
                listener: listener.clone(),
                metadata: metadata.clone(),
                decoy_secret: metadata.image().scram.decoy_secret().clone(),
            },
            audit: audit.clone(),
            state: ExchangeState::Idle,
            identity: None,
            new_login: None,
            token_id: None,
            last_reauthentication: None,
        })
    }

    /// Returns the principal, once the first exchange has succeeded.
    pub fn principal(&self) -> Option<&Principal> {
        self.identity.as_ref().map(|identity| &identity.principal)
    }

    /// Returns the result of an exchange that has just succeeded, for [`crate::Access::set_login`].
    pub fn take_login(&mut self) -> Option<Login> {
        self.new_login.take()
    }

    pub fn uses_delegation_token(&self) -> bool {
        self.token_id.is_some()
    }

    pub fn has_kerberos_login(&self) -> bool {
        self.identity
            .as_ref()
            .is_some_and(|identity| identity.mechanism == Mechanism::Gssapi)
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.state, ExchangeState::Failed)
    }

    /// Returns the size limit for requests before authentication.
    pub fn max_request_bytes(&self) -> usize {
        self.credentials.settings().max_request_bytes
    }

    /// Checks that the connection may send this request now. On an error, it must be closed.
    pub fn admit(&self, api: ApiKey) -> Result<(), String> {
        match (&self.state, &self.identity, api) {
            (ExchangeState::Failed, ..) => Err("authentication has failed".to_owned()),
            (_, _, ApiKey::SaslHandshake)
            | (ExchangeState::Running(..), _, ApiKey::SaslAuthenticate)
            | (ExchangeState::Idle, None, ApiKey::ApiVersions) => Ok(()),
            (ExchangeState::Running(..), ..) => {
                Err(format!("the client sent {api} during a SASL exchange"))
            }
            (ExchangeState::Idle, None, _) => Err(format!(
                "the client sent {api} before authenticating; its security.protocol must use SASL"
            )),
            (ExchangeState::Idle, Some(identity), _)
                if identity.expires_at.is_some_and(|at| at <= Instant::now()) =>
            {
                self.credentials
                    .listener
                    .counters
                    .expired
                    .fetch_add(1, Ordering::Relaxed);
                Err(
                    "the SASL session has expired, and the client did not re-authenticate"
                        .to_owned(),
                )
            }
            (ExchangeState::Idle, Some(_), _) => Ok(()),
        }
    }

    /// Handles a SaslHandshake request.
    pub async fn handshake(&mut self, name: &str) -> SaslHandshakeResponse {
        let mut response = SaslHandshakeResponse::default();
        response.error_code = ErrorCode::IllegalSaslState.code();
        if !matches!(self.state, ExchangeState::Idle) {
            self.fail(
                None,
                None,
                "the client sent SaslHandshake during a SASL exchange",
            )
            .await;
            return response;
        }

        if let Some(identity) = &self.identity {
            let is_too_soon = self
                .last_reauthentication
                .is_some_and(|at| at.elapsed() < MIN_REAUTHENTICATION_INTERVAL);
            if identity.expires_at.is_none() || is_too_soon {
                return response;
            }
            self.last_reauthentication = Some(Instant::now());
        }

        let enabled = &self.credentials.settings().mechanisms;
        response.mechanisms = enabled
            .keys()
            .map(|it| StrBytes::from_static_str(it.name()))
            .collect();
        let error = match Mechanism::from_name(name).filter(|it| enabled.contains_key(it)) {
            Some(mechanism) => {
                self.state =
                    ExchangeState::Running(mechanism, Box::new(SaslServer::new(mechanism)));
                ErrorCode::None
            }
            None => {
                let reason = format!("the mechanism {name:?} is not in sasl.enabled.mechanisms");
                self.fail(None, None, &reason).await;
                ErrorCode::UnsupportedSaslMechanism
            }
        };
        response.with_error_code(error.code())
    }

    /// Handles the client's next SASL message.
    pub async fn authenticate(&mut self, message: &[u8]) -> SaslAuthenticateResponse {
        let max_bytes = self.max_request_bytes();
        let ExchangeState::Running(mechanism, server) = &mut self.state else {
            return error(
                ErrorCode::IllegalSaslState,
                "No SASL exchange is in progress.",
            );
        };
        let mechanism = *mechanism;

        let max_bytes = match mechanism {
            Mechanism::OAuthBearer | Mechanism::Gssapi => max_bytes,
            _ => MAX_PASSWORD_MESSAGE_BYTES,
        };
        if message.len() > max_bytes {
            let reason = format!("the SASL message is larger than {max_bytes} bytes");
            return self.reject(mechanism, None, &reason).await;
        }

        let is_reported = server.pending_failure().is_some();
        let users_before = self.credentials.metadata.image().scram.clone();
        let step = server.step(message, &self.credentials).await;
        self.token_id = server.token_id().map(str::to_owned);
        self.audit.set_token_id(server.token_id());

        match step {
            Ok(SaslStep::Challenge(challenge)) => {
                // This challenge rejects a token. Many clients disconnect instead of responding.
                if let Some(failure) = server.pending_failure().cloned() {
                    let claimed = failure.user.as_deref().map(Principal::user);
                    self.report_failure(Some(mechanism), claimed.as_ref(), &failure.reason)
                        .await;
                }
                success(challenge, None)
            }
            Ok(SaslStep::Complete {
                response,
                user,
                groups,
                expires_at,
            }) => {
                let credential = self.stored_credential(mechanism, &user, &users_before);
                let login = Login { groups, credential };
                let principal = Principal::user(&user);
                self.complete(mechanism, principal, login, expires_at, response)
                    .await
            }
            Err(failure) => {
                self.state = ExchangeState::Failed;
                if !is_reported {
                    let claimed = failure.user.as_deref().map(Principal::user);
                    self.report_failure(Some(mechanism), claimed.as_ref(), &failure.reason)
                        .await;
                }
                error(ErrorCode::SaslAuthenticationFailed, &failure.client_message)
            }
        }
    }

    /// Returns the credential with which `user` has just logged in, if the metadata holds it.
    ///
    /// `users_before` is from before the password was verified. If the user was deleted and created
    /// again meanwhile, the connection is thus tied to the deleted credential.
    fn stored_credential(
        &self,
        mechanism: Mechanism,
        user: &str,
        users_before: &ScramCredentials,
    ) -> Option<StoredCredential> {
        if let Some(id) = &self.token_id {
            return Some(StoredCredential::Token(id.clone()));
        }
        let scram_mechanism = match mechanism {
            Mechanism::Plain if self.credentials.plain_users().is_listed(user) => return None,
            Mechanism::Plain => ScramMechanism::Sha512,
            other => other.scram()?,
        };

        let mechanism = scram_mechanism.code().into();
        let image = self.credentials.metadata.image();
        let record = [users_before, &image.scram]
            .into_iter()
            .find_map(|users| users.get(user, mechanism));
        let id = record.map_or(0, |record| record.id);
        Some(StoredCredential::Scram(ScramLogin { mechanism, id }))
    }

    async fn complete(
        &mut self,
        mechanism: Mechanism,
        principal: Principal,
        login: Login,
        token_expiry: Option<SystemTime>,
        response: Vec<u8>,
    ) -> SaslAuthenticateResponse {
        if let Err(error) = name_limits::USER.check(principal.name()) {
            let reason = error.to_string();
            return self.reject(mechanism, Some(&principal), &reason).await;
        }
        if self.identity.as_ref().is_some_and(|identity| {
            identity.principal != principal || identity.mechanism != mechanism
        }) {
            let reason = "re-authentication must not change the principal or the mechanism";
            return self.reject(mechanism, Some(&principal), reason).await;
        }
        let token_lifetime =
            token_expiry.map(|at| at.duration_since(clock::now()).unwrap_or_default());
        let max_lifetime = self.credentials.settings().mechanisms[&mechanism];
        let lifetime = token_lifetime.into_iter().chain(max_lifetime).min();
        // In the response, a lifetime of 0 means that the session never expires.
        let lifetime = lifetime.map(|it| it.clamp(Duration::from_millis(1), MAX_LIFETIME));
        self.audit.login(&principal, mechanism.name());
        self.state = ExchangeState::Idle;
        self.new_login = Some(login);
        self.identity = Some(Identity {
            principal,
            mechanism,
            expires_at: lifetime.map(|it| Instant::now() + it),
        });
        success(response, lifetime)
    }

    /// Fails the exchange for a reason that the client may know.
    async fn reject(
        &mut self,
        mechanism: Mechanism,
        claimed: Option<&Principal>,
        reason: &str,
    ) -> SaslAuthenticateResponse {
        self.fail(Some(mechanism), claimed, reason).await;
        error(
            ErrorCode::SaslAuthenticationFailed,
            &format!("Authentication failed: {reason}"),
        )
    }

    async fn fail(
        &mut self,
        mechanism: Option<Mechanism>,
        claimed: Option<&Principal>,
        reason: &str,
    ) {
        self.state = ExchangeState::Failed;
        self.report_failure(mechanism, claimed, reason).await;
    }

    /// Audits a failure, and delays the response to slow down password guessing.
    async fn report_failure(
        &self,
        mechanism: Option<Mechanism>,
        claimed: Option<&Principal>,
        reason: &str,
    ) {
        self.audit.login_failed(
            claimed.or(self.principal()),
            mechanism.map(Mechanism::name),
            reason,
        );
        tokio::time::sleep(self.credentials.listener.failure_delay).await;
    }
}

fn success(message: Vec<u8>, lifetime: Option<Duration>) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse::default()
        .with_auth_bytes(message.into())
        .with_session_lifetime_ms(lifetime.map_or(0, |it| it.as_millis() as i64))
}

fn error(code: ErrorCode, message: &str) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse::default()
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_string(message.to_owned())))
}
