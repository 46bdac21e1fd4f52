//! Checks the certificate of an open connection again, after the listener has withdrawn trust.
//!
//! A handshake only shows that a certificate was acceptable at that time. The listener therefore
//! counts its *withdrawals*: truststores that lack an earlier certificate, and new revocation
//! lists. A connection compares these counts before each request, and repeats a check only if its
//! count has changed. A certificate's expiry withdraws nothing, so that a renewal ends no
//! connection.

use std::sync::Arc;

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};

use crate::Certificates;
use crate::trust::Role;

/// How often a listener may have stopped accepting some certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Withdrawals {
    pub(crate) by_truststore: u64,
    pub(crate) by_revocation: u64,
}

/// The reason why the certificate of an open connection is no longer accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustWithdrawn {
    #[error("the client's certificate has been revoked")]
    Revoked,
    #[error("the CA of the client's certificate has been removed from the truststore")]
    AuthorityRemoved,
}

/// The certificate chain with which a client has completed its handshake.
#[derive(Debug)]
pub struct ClientChain {
    listener: Arc<Certificates>,
    certificate: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    pub(crate) accepted_at: UnixTime,
    /// The withdrawals that the chain is known to have survived.
    survived: Mutex<Withdrawals>,
}

impl ClientChain {
    /// `before_handshake` is the result of [`Certificates::withdrawals`] before the handshake
    /// began. Returns `None` if the chain is empty, or if the listener does not check again.
    pub fn new(
        listener: &Arc<Certificates>,
        before_handshake: Withdrawals,
        chain: &[CertificateDer<'static>],
    ) -> Option<ClientChain> {
        let (certificate, intermediates) = chain.split_first()?;
        listener.rechecks_clients().then(|| ClientChain {
            listener: listener.clone(),
            certificate: certificate.clone(),
            intermediates: intermediates.to_vec(),
            accepted_at: UnixTime::now(),
            survived: Mutex::new(before_handshake),
        })
    }

    /// Checks that the listener would still have accepted the chain at the time of the handshake.
    pub fn check(&self) -> Result<(), TrustWithdrawn> {
        let current = self.listener.withdrawals();
        let mut survived = self.survived.lock();

        if current.by_revocation != survived.by_revocation {
            let chain = self.intermediates.iter().chain([&self.certificate]);
            if self.listener.revocation_lists().revokes(chain) {
                return Err(TrustWithdrawn::Revoked);
            }
        }
        if current.by_truststore != survived.by_truststore {
            let trust = self.listener.authorities();
            let role = Role::Client;
            trust
                .check_chain(
                    &self.certificate,
                    &self.intermediates,
                    role,
                    self.accepted_at,
                )
                .map_err(|_| TrustWithdrawn::AuthorityRemoved)?;
        }

        *survived = current;
        Ok(())
    }
}
