//! The certificates in use, and those that take their place.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};
use tokio_util::sync::CancellationToken;

use super::material::{self, Error, Identity, Reason, Texts};
use super::trust::Authorities;
use super::validity::{Validity, shown};
use millrace_config::TlsSettings;

/// How often files are looked at. They are read whole: what a volume of Kubernetes shows changes by a link above them.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Between two lines about a certificate that ends soon.
const REMINDER_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Of one listener.
pub struct Certificates {
    settings: TlsSettings,
    current: RwLock<Arc<Current>>,
}

struct Current {
    digest: [u8; 32],
    validity: Validity,
    authorities: Arc<Authorities>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates")
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

impl Certificates {
    /// Reads files.
    pub fn load(settings: TlsSettings) -> Result<Certificates, Error> {
        let current = Current::load(&settings, &Texts::read(&settings)?)?;
        Ok(Certificates {
            current: RwLock::new(Arc::new(current)),
            settings,
        })
    }

    /// Reads the files again. Whether something new is in use; what cannot be used changes nothing.
    pub fn refresh(&self) -> Result<bool, Error> {
        let texts = Texts::read(&self.settings)?;
        if texts.digest() == self.current().digest {
            return Ok(false);
        }
        let new = Arc::new(Current::load(&self.settings, &texts)?);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(true)
    }

    /// Looks at the files until the end, and tells of what changed, of what cannot be used, and of what ends soon.
    pub async fn keep_fresh(self: Arc<Self>, stop: CancellationToken) {
        let listener = self.settings.listener.clone();
        let mut complained_of = String::new();
        let mut reminded: Option<Instant> = None;
        loop {
            let is_due = reminded.is_none_or(|at| at.elapsed() >= REMINDER_INTERVAL);
            if is_due && self.remind() {
                reminded = Some(Instant::now());
            }
            tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
                () = stop.cancelled() => return,
            }
            let certificates = self.clone();
            let Ok(refreshed) = tokio::task::spawn_blocking(move || certificates.refresh()).await
            else {
                continue;
            };
            match refreshed {
                Ok(false) => complained_of.clear(),
                Ok(true) => {
                    let valid_until = shown(self.valid_until());
                    tracing::info!(listener, valid_until, "new certificates are in use");
                    complained_of.clear();
                    reminded = None;
                }
                Err(error) if error.to_string() == complained_of => {}
                Err(error) => {
                    tracing::error!(listener, %error, "new certificates cannot be used: those before stay");
                    complained_of = error.to_string();
                }
            }
        }
    }

    /// Whether there was something to say.
    fn remind(&self) -> bool {
        let validity = self.current().validity;
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = since_1970.map_or(0, |since| since.as_secs());
        let (listener, until) = (&self.settings.listener, shown(validity.until));
        if now >= validity.until {
            tracing::error!(
                listener,
                until,
                "the certificate has expired: no new connection comes about before it is renewed"
            );
        } else if validity.ends_soon(now) {
            tracing::warn!(listener, until, "the certificate expires soon: renew it");
        }
        validity.ends_soon(now)
    }

    pub fn listener(&self) -> &str {
        &self.settings.listener
    }

    /// When the first of the certificates that are shown expires, in seconds since 1970.
    pub fn valid_until(&self) -> u64 {
        self.current().validity.until
    }

    /// Who is believed.
    pub fn authorities(&self) -> Arc<Authorities> {
        self.current().authorities.clone()
    }

    /// For connections that are accepted from who shows a certificate, too.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.current().server.clone()
    }

    /// For connections to others with certificates of the same authorities.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.current().client.clone()
    }

    fn current(&self) -> Arc<Current> {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.clone()
    }
}

impl Current {
    fn load(settings: &TlsSettings, texts: &Texts) -> Result<Current, Error> {
        let of_keystore = |reason| material::error(settings, &settings.keystore, reason);
        let of_truststore = |reason| material::error(settings, &settings.truststore, reason);
        let password = settings.key_password.as_ref();
        let password = password.map(|password| password.0.as_str());
        let identity = Identity::parse(&texts.keystore, password).map_err(of_keystore)?;
        let roots = material::authorities(&texts.truststore).map_err(of_truststore)?;
        let provider = Arc::new(provider());
        let authorities = Arc::new(Authorities {
            roots: Arc::new(roots),
            algorithms: provider.signature_verification_algorithms,
            checks_hosts: settings.checks_hosts,
        });
        let validity = identity.validity;
        let client = client(&provider, &authorities, &identity).map_err(of_keystore)?;
        let server = server(&provider, &authorities, identity).map_err(of_keystore)?;
        Ok(Current {
            digest: texts.digest(),
            validity,
            authorities,
            server: Arc::new(server),
            client: Arc::new(client),
        })
    }
}

#[expect(
    deprecated,
    reason = "it has no key exchange that withstands quantum computers; `aws-lc-rs` has, and takes three times as long to build"
)]
pub(super) fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn client(
    provider: &Arc<CryptoProvider>,
    authorities: &Arc<Authorities>,
    identity: &Identity,
) -> Result<ClientConfig, Reason> {
    let mut client = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(Reason::Tls)?
        .dangerous()
        .with_custom_certificate_verifier(authorities.clone())
        .with_client_auth_cert(identity.chain.clone(), identity.key.clone_key())
        .map_err(of_key)?;
    client.resumption = Resumption::disabled();
    Ok(client)
}

fn server(
    provider: &Arc<CryptoProvider>,
    authorities: &Authorities,
    identity: Identity,
) -> Result<ServerConfig, Reason> {
    let roots = authorities.roots.clone();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider.clone());
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(Reason::Tls)?
        .with_client_cert_verifier(verifier.build().map_err(Reason::Verifier)?)
        .with_single_cert(identity.chain, identity.key)
        .map_err(of_key)?;
    // A session that is resumed is begun without certificates.
    server.send_tls13_tickets = 0;
    server.session_storage = Arc::new(NoServerSessionStorage {});
    Ok(server)
}

fn of_key(error: rustls::Error) -> Reason {
    match error {
        rustls::Error::InconsistentKeys(_) => Reason::OtherKey,
        error => Reason::Tls(error),
    }
}
