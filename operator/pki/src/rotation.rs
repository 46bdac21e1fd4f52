//! A CA that the operator generates, and its rotation by cross-signing.
//!
//! The replaced CA signs its successor's key, and that cross-certificate becomes part of every new
//! chain. A peer that trusts only the replaced CA therefore accepts the new certificates, and no
//! party has to wait for another.

use super::authority::{BACKDATE, CROSS_KEY, new_params};
use super::{
    Authority, CERTIFICATE_KEY, Certificate, CertificateRequest, Error, ORGANIZATION,
    PRIVATE_KEY_KEY, TRUSTED_KEY, Usage,
};
use crate::SecretData;
use jiff::{SignedDuration, Timestamp};
use millrace_operator_api::security::{CertificateAuthority, DEFAULT_VALIDITY_DAYS};
use rcgen::{BasicConstraints, IsCa, KeyPair, KeyUsagePurpose};

/// The key of the `rotation` for which the CA was generated.
const ROTATION_KEY: &str = "rotation";
/// Each replaced CA lengthens the chains, and validators limit their length.
pub(super) const MAX_PREVIOUS: usize = 3;

#[derive(Clone, Debug)]
pub struct RotationPolicy {
    /// The start of the CA's common name.
    name: String,
    validity: SignedDuration,
    renewal: SignedDuration,
    pub rotation: i32,
    trusts_previous: bool,
}

impl RotationPolicy {
    pub fn new(name: String, spec: &CertificateAuthority) -> RotationPolicy {
        let days = |days: i32| SignedDuration::from_hours(i64::from(days) * 24);
        let validity = days(spec.validity_days.unwrap_or(DEFAULT_VALIDITY_DAYS));
        RotationPolicy {
            name,
            validity,
            renewal: spec.renewal_days.map_or(validity / 5, days),
            rotation: spec.rotation.unwrap_or_default(),
            trusts_previous: spec.trust_previous.unwrap_or(true),
        }
    }
}

pub struct GeneratedAuthority {
    pub certificate: Certificate,
    key_pem: Vec<u8>,
    pub rotation: i32,
    /// From newest to oldest.
    previous: Vec<PreviousAuthority>,
}

struct PreviousAuthority {
    certificate: Certificate,
    /// This CA's certificate for the key of its successor.
    cross_certificate: Certificate,
}

impl PreviousAuthority {
    fn trusted_until(&self, policy: &RotationPolicy) -> Timestamp {
        let replaced_at = self.cross_certificate.not_before() + BACKDATE;
        self.certificate
            .not_after()
            .min(replaced_at + policy.renewal)
    }
}

impl GeneratedAuthority {
    pub fn from_secret(data: &SecretData) -> Result<GeneratedAuthority, Error> {
        let certificate = Authority::from_secret(data)?.certificate;
        let trusted = Authority::trusted(data)?.into_iter().skip(1);
        let crosses = Certificate::from_secret(data, CROSS_KEY).unwrap_or_default();
        let previous = trusted
            .zip(crosses)
            .map(|(certificate, cross_certificate)| PreviousAuthority {
                certificate,
                cross_certificate,
            });
        let rotation = data
            .get(ROTATION_KEY)
            .and_then(|bytes| str::from_utf8(bytes).ok());
        Ok(GeneratedAuthority {
            certificate,
            key_pem: data.get(PRIVATE_KEY_KEY).cloned().unwrap_or_default(),
            rotation: rotation.and_then(|text| text.parse().ok()).unwrap_or(0),
            previous: previous.collect(),
        })
    }

    pub fn to_secret(&self) -> SecretData {
        let own = Certificate::to_pem(std::slice::from_ref(&self.certificate));
        let (trusted, crosses): (Vec<_>, Vec<_>) = (self.previous.iter())
            .map(|it| (it.certificate.clone(), it.cross_certificate.clone()))
            .unzip();
        let entries = [
            (CERTIFICATE_KEY, own.clone().into_bytes()),
            (PRIVATE_KEY_KEY, self.key_pem.clone()),
            (TRUSTED_KEY, (own + &Certificate::to_pem(&trusted)).into()),
            (CROSS_KEY, Certificate::to_pem(&crosses).into()),
            (ROTATION_KEY, self.rotation.to_string().into()),
        ];
        let entries = entries.into_iter().filter(|(_, value)| !value.is_empty());
        entries
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }

    /// Returns the CA as it should be at `now`: created or rotated if necessary, and without the
    /// replaced CAs that are no longer trusted.
    pub fn advance(
        current: Option<GeneratedAuthority>,
        policy: &RotationPolicy,
        now: Timestamp,
    ) -> Result<GeneratedAuthority, Error> {
        // Only an increase rotates, so that reverting a manifest does not.
        let is_current = |ca: &GeneratedAuthority| {
            ca.rotation >= policy.rotation && now + policy.renewal < ca.certificate.not_after()
        };
        let mut next = match current {
            Some(current) if is_current(&current) => current,
            current => GeneratedAuthority::succeed(current, policy, now)?,
        };
        let previous = next.previous.iter().take(MAX_PREVIOUS);
        let trusted =
            previous.take_while(|it| policy.trusts_previous && now < it.trusted_until(policy));
        next.previous.truncate(trusted.count());
        Ok(next)
    }

    pub fn previous_trusted_until(&self, policy: &RotationPolicy) -> Option<Timestamp> {
        Some(self.previous.first()?.trusted_until(policy))
    }

    fn succeed(
        replaced: Option<GeneratedAuthority>,
        policy: &RotationPolicy,
        now: Timestamp,
    ) -> Result<GeneratedAuthority, Error> {
        // Some validators stop at the first CA with the right name, so each has its own.
        let suffix = millrace_wire::uuid::random().simple().to_string();
        let request = CertificateRequest {
            common_name: &format!("{} {}", policy.name, &suffix[..8]),
            organization: Some(ORGANIZATION),
            hosts: Default::default(),
            usage: Usage::ServerAndClient,
        };
        let mut params = new_params(&request, now, now + policy.validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        let mut successor = GeneratedAuthority {
            certificate: params.self_signed(&key)?.into(),
            key_pem: key.serialize_pem().into(),
            rotation: policy.rotation,
            previous: Vec::new(),
        };
        if let Some(replaced) = replaced {
            let signer = Authority::from_secret(&replaced.to_secret())?.signer;
            successor.previous.push(PreviousAuthority {
                cross_certificate: signer.issue(&replaced.certificate, &params, &key)?,
                certificate: replaced.certificate,
            });
            successor.previous.extend(replaced.previous);
            successor.rotation = policy.rotation.max(replaced.rotation);
        }
        Ok(successor)
    }
}
