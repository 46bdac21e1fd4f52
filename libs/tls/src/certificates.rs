//! The active certificates of a listener, and their reloading.

use parking_lot::{Mutex, RwLock};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustls::{ClientConfig, ServerConfig};
use tokio_util::sync::CancellationToken;

use crate::identity::TlsIdentity;
use crate::revocation_file::RevocationFile;
use crate::validity::{Validity, format_time};
use crate::{
    ClientAuth, RevocationLists, RevocationStatus, TlsLoadError, TlsSettings, TrustStore,
    TrustStoreSettings, Withdrawals, config,
};

/// How often the files are checked. They are read in full, because a Kubernetes volume is updated
/// by swapping a symlink in a parent directory.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Minimum interval between warnings about an expiring certificate.
const EXPIRY_WARNING_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The key, certificate chain and trusted CAs of one listener.
pub struct Certificates {
    current: RwLock<Arc<LoadedCertificates>>,
    /// Reloaded on its own, so that a broken keystore cannot delay a revocation.
    revocations: Arc<RevocationFile>,
    /// A withdrawal is counted after it has taken effect for new handshakes.
    withdrawals: RwLock<Withdrawals>,
    /// Serializes reloads, so that a slow refresh cannot undo a later one.
    reloading: Mutex<()>,
}

struct LoadedCertificates {
    settings: TlsSettings,
    digest: [u8; 32],
    validity: Validity,
    authorities: Arc<TrustStore>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates")
            .field("settings", &self.current().settings)
            .finish_non_exhaustive()
    }
}

impl Certificates {
    /// Loads the certificates. Performs blocking file I/O.
    pub fn load(settings: TlsSettings) -> Result<Certificates, TlsLoadError> {
        let contents = StoreContents::read(&settings)?;
        let trust = contents.trust(&settings)?;
        let revocation_file = settings.client_checks.revocation_file.clone();
        let revocations = Arc::new(RevocationFile::load(revocation_file, &trust)?);
        let loaded = LoadedCertificates::load(settings, &contents, trust, &revocations)?;

        Ok(Certificates {
            current: RwLock::new(Arc::new(loaded)),
            revocations,
            withdrawals: RwLock::default(),
            reloading: Mutex::new(()),
        })
    }

    /// Rereads the files and returns whether new certificates are now in use. On error, the current
    /// ones are kept.
    pub fn refresh(&self) -> Result<bool, TlsLoadError> {
        let _reloading = self.reloading.lock();
        let current = self.current();
        let settings = current.settings.clone();
        let contents = StoreContents::read(&settings)?;
        if contents.digest() == current.digest {
            return Ok(false);
        }

        let trust = contents.trust(&settings)?;
        let has_withdrawn = !trust.includes(&current.authorities);
        let new = LoadedCertificates::load(settings, &contents, trust, &self.revocations)?;
        *self.current.write() = Arc::new(new);
        if has_withdrawn {
            self.withdrawals.write().by_truststore += 1;
        }
        Ok(true)
    }

    /// Rereads the revocation lists, and logs a change or an error. Performs blocking file I/O.
    pub fn refresh_revocation_lists(&self) {
        let _reloading = self.reloading.lock();
        let listener = self.listener();
        match self.revocations.refresh(&self.authorities()) {
            Ok(false) => {}
            Ok(true) => {
                self.withdrawals.write().by_revocation += 1;
                let revoked = self.revocation_lists().revoked_count();
                tracing::info!(
                    listener,
                    revoked,
                    "reloaded the certificate revocation lists"
                );
            }
            Err(error) => tracing::error!(
                listener,
                %error,
                "cannot load the certificate revocation lists; keeping the current ones"
            ),
        }
    }

    /// Polls the files until `stop` is cancelled, logging reloads, invalid files and upcoming
    /// expiry.
    pub async fn reload_loop(self: Arc<Self>, stop: CancellationToken) {
        let listener = self.listener();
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
            let refresh = tokio::task::spawn_blocking(move || {
                let refreshed = certificates.refresh();
                certificates.refresh_revocation_lists();
                refreshed
            });
            let Ok(refreshed) = refresh.await else {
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
        let listener = self.listener();
        let until = format_time(validity.until);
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

    pub fn listener(&self) -> String {
        self.current().settings.listener.clone()
    }

    pub fn client_auth(&self) -> ClientAuth {
        self.current().settings.client_auth
    }

    /// Returns the earliest expiry time in the certificate chain, in seconds since the Unix epoch.
    pub fn valid_until(&self) -> u64 {
        self.current().validity.until
    }

    /// Returns the trusted CAs.
    pub fn authorities(&self) -> Arc<TrustStore> {
        self.current().authorities.clone()
    }

    /// Returns `None` if the listener has no revocation lists.
    pub fn revocation_status(&self) -> Option<RevocationStatus> {
        self.revocations.status()
    }

    pub(crate) fn revocation_lists(&self) -> Arc<RevocationLists> {
        self.revocations.in_force()
    }

    pub fn withdrawals(&self) -> Withdrawals {
        *self.withdrawals.read()
    }

    pub(crate) fn rechecks_clients(&self) -> bool {
        self.current().settings.client_checks.rechecks_connections
    }

    /// Returns the configuration for accepted connections.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.current().server.clone()
    }

    /// Returns the configuration for outbound connections to other brokers. It presents this
    /// listener's certificate only if the listener asks its own clients for one.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.current().client.clone()
    }

    fn current(&self) -> Arc<LoadedCertificates> {
        let current = self.current.read();
        current.clone()
    }
}

impl LoadedCertificates {
    fn load(
        settings: TlsSettings,
        contents: &StoreContents,
        trust: Arc<TrustStore>,
        revocations: &Arc<RevocationFile>,
    ) -> Result<Self, TlsLoadError> {
        let identity = TlsIdentity::load(&settings.keystore, &contents.keystore)?;
        let revocations = revocations.clone();
        let protocols = &settings.protocols;
        let client_auth = settings.client_auth;
        Ok(LoadedCertificates {
            digest: contents.digest(),
            validity: identity.validity,
            server: config::server(
                protocols,
                trust.clone(),
                revocations,
                &identity,
                client_auth,
            )?,
            client: config::client(protocols, trust.clone(), Some(&identity))?,
            authorities: trust,
            settings,
        })
    }
}

/// The contents of the keystore and the truststore, read together.
struct StoreContents {
    keystore: Vec<u8>,
    truststore: Option<Vec<u8>>,
}

impl StoreContents {
    fn read(settings: &TlsSettings) -> Result<StoreContents, TlsLoadError> {
        let truststore = settings.truststore.as_ref();
        Ok(StoreContents {
            keystore: settings.keystore.read()?,
            truststore: truststore.map(TrustStoreSettings::read).transpose()?,
        })
    }

    fn trust(&self, settings: &TlsSettings) -> Result<Arc<TrustStore>, TlsLoadError> {
        let truststore = settings.truststore.as_ref().zip(self.truststore.as_deref());
        TrustStore::load(truststore, settings.verifies_hostnames).map(Arc::new)
    }

    /// Returns a hash for detecting changes without keeping a copy of the files.
    fn digest(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&(self.keystore.len() as u64).to_be_bytes());
        hasher.update(&self.keystore);
        hasher.update(self.truststore.as_deref().unwrap_or_default());
        hasher.finalize().into()
    }
}
