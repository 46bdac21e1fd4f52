//! Decides the keystores and truststores that the brokers mount.
//!
//! **Invariant:** a file whose source is missing or unusable keeps its content, so that a mistake
//! in one Secret never takes a working certificate away from running brokers.

use super::addresses::{self, Addresses};
use crate::api::listener::{CertificateSource, Listener};
use crate::api::security::AuthorityRole;
use crate::objects::{ClusterPlan, names};
use crate::observed::ClusterSnapshot;
use crate::pki::{
    self, Authority, CERTIFICATE_KEY, Certificate, CertificateRequest, Identity, IssuedCertificate,
    ORGANIZATION, PRIVATE_KEY_KEY, RevocationFile, TRUSTED_KEY, Usage,
};
use crate::secrets::SecretData;
use jiff::Timestamp;
use millrace_tls::{ClientTlsSettings, KeyStoreSettings, StoreSource};
use std::collections::{BTreeMap, BTreeSet};

/// A Secret's content, or why it is not available.
pub struct Source {
    pub name: String,
    pub data: Result<SecretData, String>,
}

impl Source {
    pub fn new(name: &str, data: Option<SecretData>) -> Source {
        Source {
            name: name.to_owned(),
            data: data.ok_or_else(|| {
                format!("Secret {name} does not exist; create it in the cluster's namespace")
            }),
        }
    }

    pub fn parse<T, E: ToString>(
        &self,
        parse: impl FnOnce(&SecretData) -> Result<T, E>,
    ) -> Result<T, String> {
        let parsed = parse(self.data.as_ref()?);
        parsed.map_err(|error| self.unusable(&error))
    }

    pub fn unusable(&self, error: &impl ToString) -> String {
        format!("cannot use Secret {}: {}", self.name, error.to_string())
    }
}

pub struct KeystoreInputs<'a> {
    pub plan: &'a ClusterPlan<'a>,
    pub snapshot: &'a ClusterSnapshot,
    pub addresses: &'a Addresses,
    pub internal_ca: &'a Source,
    pub cluster_ca: &'a Source,
    pub clients_ca: &'a Source,
    /// The certificates of deleted users.
    pub revoked: &'a [IssuedCertificate],
    /// The existing ones of the Secrets that `referenced_secrets` names.
    pub referenced: &'a BTreeMap<String, SecretData>,
    pub current: &'a SecretData,
    pub now: Timestamp,
}

#[derive(Default)]
pub struct Keystores {
    pub files: SecretData,
    /// The CAs that each listener's clients must trust. A listener with a problem is absent.
    pub trusted: BTreeMap<String, Vec<Certificate>>,
    pub problems: BTreeSet<String>,
    /// Describes a Secret that cert-manager has yet to create.
    pub waiting_for: Option<String>,
    /// Whether a file is missing without which a broker would not start.
    pub is_incomplete: bool,
}

/// Returns the names of the user's Secrets that the listeners refer to.
pub fn referenced_secrets(plan: &ClusterPlan<'_>) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for listener in &plan.cluster.spec.listeners {
        all.extend(certificate_source(plan, listener).map(|source| source.secret_name));
        let trusted = listener
            .authentication
            .iter()
            .flat_map(|it| &it.tls_trusted_certificates);
        all.extend(trusted.map(|it| it.secret_name.clone()));
    }
    all
}

/// Returns whether a listener authenticates clients with the clients CA. A listener that the spec
/// no longer has counts until its last broker has restarted, which a paused rollout can delay.
pub fn uses_clients_ca(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> bool {
    let truststore = format!("/{}", names::CLIENTS_TRUSTSTORE);
    plan.cluster.spec.has_clients_of(AuthorityRole::Clients)
        || snapshot
            .settings_files()
            .any(|file| file.iter().any(|(_, value)| value.ends_with(&truststore)))
}

/// Returns the Secret with the listener's certificate, unless the cluster CA signs that.
fn certificate_source(plan: &ClusterPlan<'_>, listener: &Listener) -> Option<CertificateSource> {
    if listener.configuration.issuer_ref.is_none() {
        return listener.configuration.broker_cert_chain_and_key.clone();
    }
    Some(CertificateSource {
        secret_name: names::issued_certificate(&plan.name(), &listener.name),
        certificate: None,
        key: None,
    })
}

impl KeystoreInputs<'_> {
    pub fn build(&self) -> Keystores {
        let mut keystores = Keystores::default();
        let mut files = vec![
            (
                names::INTERNAL_KEYSTORE.to_owned(),
                self.internal_keystore(),
            ),
            (
                names::INTERNAL_TRUSTSTORE.to_owned(),
                truststore(self.internal_ca),
            ),
        ];

        for listener in &self.plan.cluster.spec.listeners {
            let issued = names::issued_certificate(&self.plan.name(), &listener.name);
            if listener.configuration.issuer_ref.is_some() && !self.referenced.contains_key(&issued)
            {
                keystores.waiting_for = Some(format!(
                    "waiting for cert-manager to create Secret {issued}"
                ));
                self.keep_current(names::listener_keystore(&listener.name), &mut keystores);
            } else if listener.tls {
                let keystore = self.listener_keystore(listener).map(|(keystore, trusted)| {
                    keystores.trusted.insert(listener.name.clone(), trusted);
                    keystore
                });
                files.push((names::listener_keystore(&listener.name), keystore));
            }
            if let Some(trusted) = self.oauth_truststore(listener) {
                files.push((names::oauth_truststore(&listener.name), trusted));
            }
        }

        if uses_clients_ca(self.plan, self.snapshot) {
            let revocation_file = self.revocation_file(&mut keystores.problems);
            files.extend([
                (
                    names::CLIENTS_TRUSTSTORE.to_owned(),
                    truststore(self.clients_ca),
                ),
                (names::CLIENTS_REVOCATION_FILE.to_owned(), revocation_file),
            ]);
        }

        // A file that cannot be built keeps its current content.
        for (name, content) in files {
            match content {
                Ok(content) => _ = keystores.files.insert(name, content.into_bytes()),
                Err(problem) => {
                    keystores.problems.insert(problem);
                    self.keep_current(name, &mut keystores);
                }
            }
        }
        keystores
    }

    fn keep_current(&self, file: String, keystores: &mut Keystores) {
        match self.current.get(&file) {
            Some(content) => _ = keystores.files.insert(file, content.clone()),
            None => keystores.is_incomplete = true,
        }
    }

    /// Returns the file's content, and adds the reasons for which it is incomplete to `problems`.
    fn revocation_file(&self, problems: &mut BTreeSet<String>) -> Result<String, String> {
        let current = self.current.get(names::CLIENTS_REVOCATION_FILE);
        let current = current
            .and_then(|bytes| str::from_utf8(bytes).ok())
            .unwrap_or_default();
        let ca = self.clients_ca;
        let file =
            ca.parse(|data| RevocationFile::update(current, data, self.revoked, self.now))?;

        problems.extend(file.problems.iter().map(|problem| ca.unusable(problem)));
        Ok(file.content)
    }

    fn internal_keystore(&self) -> Result<String, String> {
        let mut hosts = addresses::internal_hosts(self.plan);
        hosts.insert("localhost".to_owned());
        let request = CertificateRequest {
            common_name: names::BROKER_COMMON_NAME,
            organization: Some(ORGANIZATION),
            hosts,
            usage: Usage::ServerAndClient,
        };
        self.renew(self.internal_ca, names::INTERNAL_KEYSTORE, &request)
    }

    /// Returns the listener's keystore, and the CAs that its clients must trust.
    fn listener_keystore(&self, listener: &Listener) -> Result<(String, Vec<Certificate>), String> {
        if let Some(own) = &certificate_source(self.plan, listener) {
            return self
                .source(&own.secret_name)
                .parse(|data| own_keystore(own, data));
        }
        let request = CertificateRequest {
            common_name: &format!("{} {}", self.plan.name(), listener.name),
            organization: Some(ORGANIZATION),
            hosts: self
                .addresses
                .certificate_hosts(self.plan, listener, self.snapshot),
            usage: Usage::Server,
        };
        let file = names::listener_keystore(&listener.name);
        let keystore = self.renew(self.cluster_ca, &file, &request)?;
        Ok((keystore, self.cluster_ca.parse(Authority::trusted)?))
    }

    fn oauth_truststore(&self, listener: &Listener) -> Option<Result<String, String>> {
        let sources = &listener.authentication.as_ref()?.tls_trusted_certificates;
        let parts = sources.iter().map(|trusted| {
            let key = trusted.certificate.as_deref().unwrap_or(TRUSTED_KEY);
            let source = self.source(&trusted.secret_name);
            Ok(Certificate::to_pem(
                &source.parse(|data| Certificate::from_secret(data, key))?,
            ))
        });
        (!sources.is_empty()).then(|| parts.collect())
    }

    fn renew(
        &self,
        ca: &Source,
        file: &str,
        request: &CertificateRequest<'_>,
    ) -> Result<String, String> {
        let current = self
            .current
            .get(file)
            .and_then(|pem| Identity::from_pem(pem, pem));
        let identity =
            ca.parse(|data| Authority::from_secret(data)?.renew(current, request, self.now));
        Ok(identity?.to_pem())
    }

    fn source(&self, name: &str) -> Source {
        Source::new(name, self.referenced.get(name).cloned())
    }
}

fn truststore(ca: &Source) -> Result<String, String> {
    Ok(Certificate::to_pem(&ca.parse(Authority::trusted)?))
}

/// Combines the user's key and chain, and checks them with the code that the brokers use.
fn own_keystore(
    source: &CertificateSource,
    data: &SecretData,
) -> anyhow::Result<(String, Vec<Certificate>)> {
    let chain_key = source.certificate.as_deref().unwrap_or(CERTIFICATE_KEY);
    let chain = Certificate::to_pem(&Certificate::from_secret(data, chain_key)?);
    let key = source.key.as_deref().unwrap_or(PRIVATE_KEY_KEY);
    let key = data
        .get(key)
        .ok_or_else(|| pki::Error::MissingKey(key.to_owned()))?;
    let keystore = format!("{}\n{chain}", String::from_utf8_lossy(key).trim_end());
    millrace_tls::client_config(&ClientTlsSettings {
        keystore: Some(KeyStoreSettings {
            source: StoreSource::Text(keystore.clone()),
            password: None,
            key_password: None,
        }),
        ..ClientTlsSettings::default()
    })?;
    // A certificate from a public CA comes without `ca.crt`.
    if data.get(TRUSTED_KEY).is_none_or(Vec::is_empty) {
        Ok((keystore, Vec::new()))
    } else {
        Ok((keystore, Authority::trusted(data)?))
    }
}

#[cfg(test)]
mod tests;
