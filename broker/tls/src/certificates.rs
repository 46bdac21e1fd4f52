//! The active certificates of a listener, and their reloading.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};
use tokio_util::sync::CancellationToken;

use super::material::{self, LoadFailure, PemSources, TlsIdentity, TlsLoadError};
use super::trust::TrustStore;
use super::validity::{Validity, format_time};
use millrace_config::TlsSettings;

/// How often the files are checked. They are read in full, because a Kubernetes volume is updated
/// by swapping a symlink in a parent directory.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum interval between warnings about an expiring certificate.
const EXPIRY_WARNING_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The key, certificate chain and trusted CAs of one listener.
pub struct Certificates {
    settings: TlsSettings,
    current: RwLock<Arc<LoadedCertificates>>,
}

struct LoadedCertificates {
    digest: [u8; 32],
    validity: Validity,
    authorities: Arc<TrustStore>,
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
    /// Loads the certificates. Performs blocking file I/O.
    pub fn load(settings: TlsSettings) -> Result<Certificates, TlsLoadError> {
        let current = LoadedCertificates::load(&settings, &PemSources::read(&settings)?)?;
        Ok(Certificates {
            current: RwLock::new(Arc::new(current)),
            settings,
        })
    }

    /// Rereads the files and returns whether new certificates are now in use. On error, the current
    /// ones are kept.
    pub fn refresh(&self) -> Result<bool, TlsLoadError> {
        let sources = PemSources::read(&self.settings)?;
        if sources.digest() == self.current().digest {
            return Ok(false);
        }
        let new = Arc::new(LoadedCertificates::load(&self.settings, &sources)?);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(true)
    }

    /// Polls the files until `stop` is cancelled, logging reloads, invalid files and upcoming
    /// expiry.
    pub async fn reload_loop(self: Arc<Self>, stop: CancellationToken) {
        let listener = self.settings.listener.clone();
        let mut last_error = String::new();
        let mut last_warning: Option<Instant> = None;
        loop {
            let is_due = last_warning.is_none_or(|at| at.elapsed() >= EXPIRY_WARNING_INTERVAL);
            if is_due && self.warn_if_expiring() {
                last_warning = Some(Instant::now());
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
                Ok(false) => last_error.clear(),
                Ok(true) => {
                    let valid_until = format_time(self.valid_until());
                    tracing::info!(listener, valid_until, "reloaded TLS certificates");
                    last_error.clear();
                    last_warning = None;
                }
                Err(error) if error.to_string() == last_error => {}
                Err(error) => {
                    tracing::error!(
                        listener,
                        %error,
                        "cannot load the new TLS certificates; keeping the current ones"
                    );
                    last_error = error.to_string();
                }
            }
        }
    }

    /// Logs a message if the certificate has expired or expires soon, and returns whether it did.
    fn warn_if_expiring(&self) -> bool {
        let validity = self.current().validity;
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = since_epoch.map_or(0, |since| since.as_secs());
        let (listener, until) = (&self.settings.listener, format_time(validity.until));
        if now >= validity.until {
            tracing::error!(
                listener,
                until,
                "the certificate has expired: new connections will fail until it is renewed"
            );
        } else if validity.expires_soon(now) {
            tracing::warn!(listener, until, "the certificate expires soon: renew it");
        }
        validity.expires_soon(now)
    }

    pub fn listener(&self) -> &str {
        &self.settings.listener
    }

    /// Returns the earliest expiry time in the certificate chain, in seconds since the Unix epoch.
    pub fn valid_until(&self) -> u64 {
        self.current().validity.until
    }

    /// Returns the trusted CAs.
    pub fn authorities(&self) -> Arc<TrustStore> {
        self.current().authorities.clone()
    }

    /// Returns the configuration for accepted connections, which requires a client certificate.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.current().server.clone()
    }

    /// Returns the configuration for outbound connections to peers with certificates from the
    /// trusted CAs.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.current().client.clone()
    }

    fn current(&self) -> Arc<LoadedCertificates> {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.clone()
    }
}

impl LoadedCertificates {
    fn load(
        settings: &TlsSettings,
        sources: &PemSources,
    ) -> Result<LoadedCertificates, TlsLoadError> {
        let keystore_error = |reason| material::error(settings, &settings.keystore, reason);
        let truststore_error = |reason| material::error(settings, &settings.truststore, reason);
        let password = settings.key_password.as_ref();
        let password = password.map(|password| password.0.as_str());
        let identity = TlsIdentity::parse(&sources.keystore, password).map_err(keystore_error)?;
        let roots = material::authorities(&sources.truststore).map_err(truststore_error)?;
        let provider = Arc::new(provider());
        let authorities = Arc::new(TrustStore {
            roots: Arc::new(roots),
            algorithms: provider.signature_verification_algorithms,
            checks_hosts: settings.verifies_hostnames,
        });
        let validity = identity.validity;
        let client = client(&provider, &authorities, &identity).map_err(keystore_error)?;
        let server = server(&provider, &authorities, identity).map_err(keystore_error)?;
        Ok(LoadedCertificates {
            digest: sources.digest(),
            validity,
            authorities,
            server: Arc::new(server),
            client: Arc::new(client),
        })
    }
}

#[expect(
    deprecated,
    reason = "`ring` has no post-quantum key exchange; `aws-lc-rs` does, but takes three times as \
         long to build"
)]
pub(super) fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn client(
    provider: &Arc<CryptoProvider>,
    authorities: &Arc<TrustStore>,
    identity: &TlsIdentity,
) -> Result<ClientConfig, LoadFailure> {
    let mut client = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(LoadFailure::Tls)?
        .dangerous()
        .with_custom_certificate_verifier(authorities.clone())
        .with_client_auth_cert(identity.chain.clone(), identity.key.clone_key())
        .map_err(key_error)?;
    client.resumption = Resumption::disabled();
    Ok(client)
}

fn server(
    provider: &Arc<CryptoProvider>,
    authorities: &TrustStore,
    identity: TlsIdentity,
) -> Result<ServerConfig, LoadFailure> {
    let roots = authorities.roots.clone();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider.clone());
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(LoadFailure::Tls)?
        .with_client_cert_verifier(verifier.build().map_err(LoadFailure::Verifier)?)
        .with_single_cert(identity.chain, identity.key)
        .map_err(key_error)?;
    // Disable resumption, because a resumed session skips certificate verification.
    server.send_tls13_tickets = 0;
    server.session_storage = Arc::new(NoServerSessionStorage {});
    Ok(server)
}

fn key_error(error: rustls::Error) -> LoadFailure {
    match error {
        rustls::Error::InconsistentKeys(_) => LoadFailure::KeyMismatch,
        error => LoadFailure::Tls(error),
    }
}
