//! Verification of peer certificates.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// The trusted CAs and the rules for verifying a peer's certificate.
#[derive(Debug)]
pub struct TrustStore {
    pub(super) roots: Arc<RootCertStore>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// Whether a certificate must match the host at which the peer is reached.
    pub(super) checks_hosts: bool,
}

impl TrustStore {
    /// Verifies that an accepted connection comes from a broker at one of `hosts`. The chain was
    /// already accepted as a client certificate, but a client-only certificate could belong to a
    /// user, so it must also be valid as a server certificate. The host check is skipped if no
    /// hosts are known for the broker.
    pub fn check_broker(
        &self,
        chain: &[CertificateDer<'_>],
        hosts: &[String],
    ) -> Result<(), Error> {
        let [end_entity, intermediates @ ..] = chain else {
            return Err(Error::NoCertificatesPresented);
        };
        let certificate = ParsedCertificate::try_from(end_entity)?;
        self.check_signature(&certificate, intermediates, UnixTime::now())?;
        if !self.checks_hosts || hosts.is_empty() {
            return Ok(());
        }
        let mut last_error = Error::General(format!(
            "none of {hosts:?} is a valid host name for a certificate"
        ));
        for host in hosts {
            let Ok(name) = ServerName::try_from(host.as_str()) else {
                continue;
            };
            match verify_server_name(&certificate, &name) {
                Ok(()) => return Ok(()),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    fn check_signature(
        &self,
        certificate: &ParsedCertificate<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            certificate,
            &self.roots,
            intermediates,
            now,
            algorithms,
        )
    }
}

/// Verifies the accepting broker's certificate on an outbound connection.
impl ServerCertVerifier for TrustStore {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        self.check_signature(&certificate, intermediates, now)?;
        if self.checks_hosts {
            verify_server_name(&certificate, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
