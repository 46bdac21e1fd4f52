//! The brokers' file of certificate revocation lists for the clients CA.
//!
//! The file has up to two parts. The operator signs the first, which has one list for each CA that
//! has issued a revoked certificate. The current CA signs all of them, because the key of a
//! replaced CA is gone. The second part is a copy of `ca.crl` in the Secret of a user's own CA.
//!
//! **Invariants:** the brokers can always load the file, since they do not start otherwise. A
//! certificate that is in the first part stays there until it has expired, even if the operator has
//! lost its own record of it.

use super::authority::{BACKDATE, CERTIFICATE_LIFETIME, date_time};
use super::{Authority, Certificate, Error, SecretData};
use jiff::{SignedDuration, Timestamp};
use millrace_tls::{NO_REVOCATION_LISTS, RevocationLists, TrustStore};
use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use rustls::pki_types::CertificateRevocationListDer;
use rustls::pki_types::pem::PemObject as _;
use std::collections::BTreeSet;

/// The key of the lists that the owner of a CA publishes.
const REVOCATION_LIST_KEY: &str = "ca.crl";
/// The size limit of those lists. They share a Secret of at most 1 MiB with the brokers'
/// certificates, which could not be renewed if it were full.
const MAX_PUBLISHED_BYTES: usize = 512 * 1024;
/// The line between the two parts of the file.
const SEPARATOR: &str = "# From ca.crl\n";
/// A list is never outdated, because it is replaced whenever one of its certificates expires.
const LIST_LIFETIME: SignedDuration = SignedDuration::from_hours(2 * 365 * 24);

/// Identifies a certificate that the operator has issued.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IssuedCertificate {
    /// The issuer's name in DER.
    pub issuer: Vec<u8>,
    pub serial: Vec<u8>,
    /// A list has this time as the date of the revocation, and so shows when the entry may go.
    pub valid_from: Timestamp,
}

impl IssuedCertificate {
    pub fn of(certificate: &Certificate) -> IssuedCertificate {
        let x509 = certificate.x509();
        IssuedCertificate {
            issuer: x509.issuer().as_raw().to_vec(),
            serial: x509.raw_serial().to_vec(),
            valid_from: certificate.not_before(),
        }
    }

    /// Returns whether the certificate has expired, even for a broker whose clock is behind.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        now.duration_since(self.valid_from) > CERTIFICATE_LIFETIME + BACKDATE * 2
    }
}

/// The content of the file, and the reasons why any revocation is missing from it.
pub struct RevocationFile {
    pub content: String,
    pub problems: Vec<Error>,
}

impl RevocationFile {
    /// Updates the `current` file for the Secret of the clients `ca`. An update without news
    /// returns the same content.
    pub fn update(
        current: &str,
        ca: &SecretData,
        revoked: &[IssuedCertificate],
        now: Timestamp,
    ) -> Result<RevocationFile, Error> {
        let trust = TrustStore::from_pem(&Certificate::to_pem(&Authority::trusted(ca)?))?;
        let (own, published) = current.split_once(SEPARATOR).unwrap_or((current, ""));
        let mut file = FileUpdate {
            trust,
            problems: Vec::new(),
        };

        // A part that cannot be replaced stays, unless its signer is no longer trusted.
        let new_published = file.first_loadable(published_lists(ca), published);

        let listed = ListedCertificates::parse(own);
        let mut wanted = listed.certificates.clone();
        wanted.extend(revoked.iter().cloned());
        wanted.retain(|certificate| !certificate.has_expired(now));

        // The brokers refuse a file in which the newest list of a CA is older than before.
        let is_current =
            wanted == listed.certificates && new_published == published && file.check(own).is_ok();
        let new_own = if wanted.is_empty() {
            String::new()
        } else if is_current {
            own.to_owned()
        } else {
            match Authority::from_secret(ca) {
                Ok(authority) => {
                    let signed = sign(&authority, &wanted, now.max(listed.this_update));
                    file.first_loadable(signed, own)
                }
                // The deletion of each user has reported that its certificates stay valid.
                Err(_) => file.if_loadable(own).to_owned(),
            }
        };

        let content = match (new_own.as_str(), new_published.as_str()) {
            ("", "") => NO_REVOCATION_LISTS.to_owned(),
            (_, "") => new_own,
            _ => format!("{new_own}{SEPARATOR}{new_published}"),
        };
        let problems = file.problems;
        Ok(RevocationFile { content, problems })
    }
}

/// Checks the parts of a file with the code that the brokers use.
struct FileUpdate {
    trust: TrustStore,
    problems: Vec<Error>,
}

impl FileUpdate {
    fn check(&self, part: &str) -> Result<(), Error> {
        if !part.is_empty() {
            RevocationLists::parse(part.as_bytes(), &self.trust)?;
        }
        Ok(())
    }

    fn if_loadable<'a>(&self, part: &'a str) -> &'a str {
        let is_loadable = part != NO_REVOCATION_LISTS && self.check(part).is_ok();
        if is_loadable { part } else { "" }
    }

    /// Returns the `new` part if the brokers can load it. Otherwise this records the problem.
    fn first_loadable(&mut self, new: Result<String, Error>, current: &str) -> String {
        match new.and_then(|new| self.check(&new).map(|()| new)) {
            Ok(new) => new,
            Err(problem) => {
                self.problems.push(problem);
                self.if_loadable(current).to_owned()
            }
        }
    }
}

fn published_lists(ca: &SecretData) -> Result<String, Error> {
    let Some(bytes) = ca.get(REVOCATION_LIST_KEY) else {
        return Ok(String::new());
    };
    if bytes.len() > MAX_PUBLISHED_BYTES {
        return Err(Error::RevocationListTooLarge {
            bytes: bytes.len(),
            max_bytes: MAX_PUBLISHED_BYTES,
        });
    }

    let text = String::from_utf8(bytes.clone()).ok();
    text.filter(|text| text.contains("-----BEGIN X509 CRL-----"))
        .ok_or(Error::RevocationListNotPem)
}

/// The entries of the lists that the operator has signed before.
#[derive(Default)]
struct ListedCertificates {
    certificates: BTreeSet<IssuedCertificate>,
    this_update: Timestamp,
}

impl ListedCertificates {
    fn parse(pem: &str) -> ListedCertificates {
        let mut listed = ListedCertificates::default();
        for der in CertificateRevocationListDer::pem_slice_iter(pem.as_bytes()).flatten() {
            let Ok((_, list)) = x509_parser::parse_x509_crl(&der) else {
                continue;
            };
            listed.this_update = super::certificate::timestamp(list.last_update());

            let entries = list.iter_revoked_certificates();
            listed
                .certificates
                .extend(entries.map(|entry| IssuedCertificate {
                    issuer: list.issuer().as_raw().to_vec(),
                    serial: entry.raw_serial().to_vec(),
                    valid_from: super::certificate::timestamp(entry.revocation_date),
                }));
        }
        listed
    }
}

/// Returns one list for each issuer, followed by the certificates that link their signer to a CA
/// in the truststore.
fn sign(
    authority: &Authority,
    revoked: &BTreeSet<IssuedCertificate>,
    now: Timestamp,
) -> Result<String, Error> {
    let mut pem = String::new();
    for certificates in Vec::from_iter(revoked).chunk_by(|a, b| a.issuer == b.issuer) {
        let entries = certificates.iter().map(|certificate| RevokedCertParams {
            serial_number: SerialNumber::from_slice(&certificate.serial),
            revocation_time: date_time(certificate.valid_from),
            reason_code: None,
            invalidity_date: None,
        });
        let params = CertificateRevocationListParams {
            this_update: date_time(now),
            next_update: date_time(now + LIST_LIFETIME),
            crl_number: now.as_millisecond().unsigned_abs().into(),
            issuing_distribution_point: None,
            revoked_certs: entries.collect(),
            key_identifier_method: KeyIdMethod::PreSpecified(authority.certificate.key_id()),
        };
        pem += &authority
            .signer
            .sign_list(&certificates[0].issuer, &params)?;
    }

    Ok(pem + &Certificate::to_pem(&authority.intermediates))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn oversized_published_list_is_unusable() {
        let published = |bytes| {
            let mut list = b"-----BEGIN X509 CRL-----".to_vec();
            list.resize(bytes, b'\n');
            let ca = SecretData::from([(REVOCATION_LIST_KEY.to_owned(), list)]);
            published_lists(&ca)
        };

        assert!(published(MAX_PUBLISHED_BYTES).is_ok());
        assert_matches!(
            published(MAX_PUBLISHED_BYTES + 1),
            Err(Error::RevocationListTooLarge { .. })
        );
    }
}
