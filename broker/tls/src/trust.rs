//! Whom the other side of a connection is believed to be.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// Authorities, and what is asked of a certificate beside their signature.
#[derive(Debug)]
pub struct Authorities {
    pub(super) roots: Arc<RootCertStore>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// Whether a certificate must be for the host at which its owner is found.
    pub(super) checks_hosts: bool,
}

impl Authorities {
    /// Whether who connected is a broker of these hosts. Its certificate has been accepted as a client's; one that is just that is a user's,
    /// and proves nothing here. Of a broker without a host nothing more is known.
    pub fn check_broker(
        &self,
        shown: &[CertificateDer<'_>],
        hosts: &[String],
    ) -> Result<(), Error> {
        let [own, others @ ..] = shown else {
            return Err(Error::NoCertificatesPresented);
        };
        let certificate = ParsedCertificate::try_from(own)?;
        self.check_signature(&certificate, others, UnixTime::now())?;
        if !self.checks_hosts || hosts.is_empty() {
            return Ok(());
        }
        let mut refused = Error::General(format!("no certificate can be for {hosts:?}"));
        for host in hosts {
            let Ok(name) = ServerName::try_from(host.as_str()) else {
                continue;
            };
            match verify_server_name(&certificate, &name) {
                Ok(()) => return Ok(()),
                Err(error) => refused = error,
            }
        }
        Err(refused)
    }

    fn check_signature(
        &self,
        certificate: &ParsedCertificate<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(certificate, &self.roots, others, now, algorithms)
    }
}

/// What a broker that connects asks of the one that it reaches.
impl ServerCertVerifier for Authorities {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = ParsedCertificate::try_from(own)?;
        self.check_signature(&certificate, others, now)?;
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
