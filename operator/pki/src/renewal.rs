//! The transition after a user has replaced the signing CA in their own Secret.
//!
//! The old key is gone by the time the operator sees the change, so it cannot cross-sign the new
//! one. Instead, both CAs are trusted for a while. Servers keep their old certificates for the
//! first half of that time, in which clients load the new CA. The transition begins only once the
//! new CA can sign, and the old CA stays trusted until then.
//!
//! **Invariant:** a CA that has once been distrusted is trusted again only through `ca.crt`.

use super::authority::STILL_SERVED_KEY;
use super::rotation::MAX_PREVIOUS;
use super::{Authority, CERTIFICATE_KEY, Certificate, Error, TRUSTED_KEY};
use crate::SecretData;
use jiff::Timestamp;
use millrace_operator_api::security::{AuthorityRole, CertificateAuthority};
use serde::{Deserialize, Serialize};

/// The key of the `SignerHistory` in the Secret that publishes the CA's certificates.
const HISTORY_KEY: &str = "history.json";
const DEFAULT_RENEWAL_DAYS: i32 = 30;
const DAY_S: i64 = 24 * 3600;
/// A server certificate that was not yet due for renewal is valid for longer than this.
const MAX_SERVED_S: i64 = 90 * DAY_S;

/// A user's CA together with the replaced CAs that are still trusted.
pub struct OwnAuthority {
    /// The user's Secret, extended with the replaced CAs.
    pub data: SecretData,
    /// The CA to show in the status. After an unusable renewal, this is still the old CA.
    pub certificate: Certificate,
    /// The reason why a Secret that is meant to sign cannot do so.
    pub signing_error: Option<Error>,
    pub previous_trusted_until: Option<Timestamp>,
    pub previous_served_until: Option<Timestamp>,
    history: SignerHistory,
}

/// The signing CAs that one Secret has held.
#[derive(Default, Serialize, Deserialize)]
struct SignerHistory {
    secret_name: Option<String>,
    current: Option<TrustedSigner>,
    /// From newest to oldest.
    previous: Vec<ReplacedSigner>,
}

#[derive(Serialize, Deserialize)]
struct TrustedSigner {
    certificate: Certificate,
    /// The entry of `ca.crt` that the CA chains to, which is the CA itself for a root.
    anchor: Certificate,
}

#[derive(Serialize, Deserialize)]
struct ReplacedSigner {
    signer: TrustedSigner,
    replaced_at_s: i64,
}

impl OwnAuthority {
    /// Compares the user's `secret` with the history in the Secret `published`.
    pub fn advance(
        role: AuthorityRole,
        spec: &CertificateAuthority,
        secret: &SecretData,
        published: &SecretData,
        now: Timestamp,
    ) -> Result<OwnAuthority, Error> {
        let now_s = now.as_second();
        let mut trusted = Authority::trusted(secret)?;
        let mut history = SignerHistory::load(spec, published);
        let signing_error = signing_error(secret, history.current.is_some());
        let trusts_previous = spec.trust_previous != Some(false);

        // An unusable renewal replaces no CA, but it must not prevent a revocation.
        let keeps_signer = signing_error.is_some() && trusts_previous;
        if !keeps_signer {
            history.record(TrustedSigner::find(secret, &trusted), &trusted, now_s);
        }
        history.previous.retain(|previous| {
            // A CA that `ca.crt` covers needs no transition, and is distrusted when it leaves.
            trusts_previous
                && now_s < previous.trusted_until_s(spec)
                && !previous.signer.is_covered_by(&trusted)
        });
        history.previous.truncate(MAX_PREVIOUS);

        // A clients CA may consist of `ca.crt` alone.
        let chain = Certificate::from_secret(secret, CERTIFICATE_KEY).unwrap_or_default();
        let mut certificate = chain.first().unwrap_or(&trusted[0]).clone();
        if let Some(kept) = &history.current
            && !kept.is_covered_by(&trusted)
        {
            certificate = kept.certificate.clone();
            trusted.push(kept.trusted_certificate(role));
        }

        let is_for_servers = role == AuthorityRole::Cluster;
        let mut served = Vec::new();
        for previous in &history.previous {
            trusted.push(previous.signer.trusted_certificate(role));
            if is_for_servers && now_s < previous.served_until_s(spec) {
                served.push(previous.signer.certificate.clone());
            }
        }

        let mut data = secret.clone();
        for (key, certificates) in [(TRUSTED_KEY, trusted), (STILL_SERVED_KEY, served)] {
            data.insert(key.to_owned(), Certificate::to_pem(&certificates).into());
        }

        let latest = history.previous.first();
        let time = |second| Timestamp::from_second(second).ok();
        Ok(OwnAuthority {
            data,
            certificate,
            signing_error,
            previous_trusted_until: latest.and_then(|latest| time(latest.trusted_until_s(spec))),
            previous_served_until: latest
                .filter(|_| is_for_servers)
                .and_then(|latest| time(latest.served_until_s(spec))),
            history,
        })
    }

    /// Returns the entry that the next call of `advance` must find in `published`.
    pub fn history_entry(&self) -> SecretData {
        let history = serde_json::json!(self.history).to_string();
        [(HISTORY_KEY.to_owned(), history.into())].into()
    }
}

/// Returns why the Secret cannot sign, unless it serves only as a list of trusted CAs.
fn signing_error(secret: &SecretData, has_signed: bool) -> Option<Error> {
    let error = Authority::from_secret(secret).err()?;
    let has_wrong_key = matches!(error, Error::KeyMismatch | Error::UnsupportedKey);
    let has_certificate = secret
        .get(CERTIFICATE_KEY)
        .is_some_and(|pem| !pem.is_empty());
    (has_wrong_key || (has_signed && has_certificate)).then_some(error)
}

impl SignerHistory {
    /// Returns an empty history if the spec now names another Secret.
    fn load(spec: &CertificateAuthority, published: &SecretData) -> SignerHistory {
        published
            .get(HISTORY_KEY)
            .and_then(|json| serde_json::from_slice::<SignerHistory>(json).ok())
            .filter(|history| history.secret_name == spec.secret_name)
            .unwrap_or_else(|| SignerHistory {
                secret_name: spec.secret_name.clone(),
                ..SignerHistory::default()
            })
    }

    fn record(&mut self, current: Option<TrustedSigner>, trusted: &[Certificate], now_s: i64) {
        self.current = match (self.current.take(), current) {
            (Some(signer), Some(new))
                if !new.certificate.is_same_authority(&signer.certificate) =>
            {
                let replaced = ReplacedSigner {
                    signer,
                    replaced_at_s: now_s,
                };
                self.previous.insert(0, replaced);
                Some(new)
            }
            (old, new) => new.or(old.filter(|signer| signer.is_covered_by(trusted))),
        };
    }
}

impl TrustedSigner {
    fn is_covered_by(&self, trusted: &[Certificate]) -> bool {
        trusted
            .iter()
            .any(|other| other.is_same_authority(&self.anchor))
    }

    /// Brokers can trust an intermediate CA without its root, but OpenSSL's clients cannot.
    fn trusted_certificate(&self, role: AuthorityRole) -> Certificate {
        if role == AuthorityRole::Cluster {
            self.anchor.clone()
        } else {
            self.certificate.clone()
        }
    }

    /// Returns the Secret's CA if it can sign and chains to one of `trusted`.
    fn find(secret: &SecretData, trusted: &[Certificate]) -> Option<TrustedSigner> {
        let certificate = Authority::from_secret(secret).ok()?.certificate;
        let chain = Certificate::from_secret(secret, CERTIFICATE_KEY).ok()?;
        let anchor = chain.iter().rev().find_map(|link| {
            let issuer = trusted.iter().find(|other| link.names_issuer(other));
            issuer.or_else(|| trusted.iter().find(|other| link.is_same_authority(other)))
        })?;
        Some(TrustedSigner {
            certificate,
            anchor: anchor.clone(),
        })
    }
}

impl ReplacedSigner {
    fn trusted_until_s(&self, spec: &CertificateAuthority) -> i64 {
        let days = spec.renewal_days.unwrap_or(DEFAULT_RENEWAL_DAYS);
        let signer = &self.signer;
        let expiry = signer
            .certificate
            .not_after()
            .min(signer.anchor.not_after());
        (self.replaced_at_s + i64::from(days) * DAY_S).min(expiry.as_second())
    }

    fn served_until_s(&self, spec: &CertificateAuthority) -> i64 {
        let transition_s = self.trusted_until_s(spec) - self.replaced_at_s;
        self.replaced_at_s + (transition_s / 2).min(MAX_SERVED_S)
    }
}

#[cfg(test)]
mod tests;
