//! Decides the content of the Secret that the gateway's pods mount.
//!
//! Values from other Secrets are copied into this Secret. The pods restart when its hash changes.

use super::plan::GatewayPlan;
use crate::api::listener::AuthenticationType;
use crate::api::security::AuthorityRole;
use crate::dependent::Outcome;
use crate::objects::names;
use crate::pki::client_files::{USER_CERTIFICATE_KEY, USER_PRIVATE_KEY_KEY};
use crate::pki::{
    self, Authority, Certificate, CertificateRequest, Identity, ORGANIZATION, OwnAuthority, Usage,
};
use crate::secrets::{SecretData, random_password, short_hash};
use crate::user::JAAS_KEY;
use jiff::Timestamp;
use std::collections::BTreeMap;

pub const SESSION_SECRET: &str = "session.secret";
pub const KEYSTORE: &str = "server.pem";
/// The CAs of the other replicas and of the OIDC provider.
pub const HTTPS_TRUSTSTORE: &str = "https-ca.crt";
pub const CALLER_TRUSTSTORE: &str = "client-ca.crt";
pub const REGISTRY_TRUSTSTORE: &str = "kafkastore-ca.crt";
pub const REGISTRY_KEYSTORE: &str = "kafkastore.pem";
pub const REGISTRY_LOGIN: &str = "kafkastore.jaas";
pub const OIDC_SECRET: &str = "oidc.secret";
pub const CONNECT_FILE: &str = "connect.properties";

pub struct SecretInputs<'a> {
    pub plan: &'a GatewayPlan<'a>,
    /// The existing ones of the Secrets that `source_names` returns.
    pub sources: &'a BTreeMap<String, SecretData>,
    pub current: &'a SecretData,
    pub connect_settings: String,
    pub now: Timestamp,
}

pub struct GatewaySecret {
    pub data: SecretData,
    /// The CAs that HTTPS clients must trust.
    pub trusted: Vec<Certificate>,
}

impl GatewaySecret {
    /// Returns a value that changes when the pods must restart. It reveals nothing, because it
    /// includes the random session secret. The gateway reads `CONNECT_FILE` for each request.
    pub fn version(&self) -> String {
        let files = self.data.iter().filter(|(name, _)| *name != CONNECT_FILE);
        short_hash(&format!("{:?}", Vec::from_iter(files)))
    }
}

/// Returns the names of the Secrets that the gateway's Secret is made from.
pub fn source_names(plan: &GatewayPlan<'_>) -> Vec<String> {
    let client_secret = plan.spec.oidc.iter().flat_map(|it| &it.client_secret);
    let mut all = Vec::from_iter(client_secret.map(|it| it.secret_key_ref.name.clone()));
    all.extend(provider_certificates(plan).map(|(name, _)| name.to_owned()));
    all.extend(plan.registry_authentication().map(|_| plan.workload.name()));
    if plan.uses_tls() {
        all.push(plan.cluster.authority_secret(AuthorityRole::Cluster));
        all.push(plan.cluster.trust_secret(AuthorityRole::Cluster));
    }
    all
}

/// Returns the Secret and the key of each CA that the OIDC provider's certificate may come from.
fn provider_certificates<'a>(plan: &GatewayPlan<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    plan.caller
        .spec
        .authentication
        .as_ref()
        .filter(|_| plan.spec.oidc.is_some())
        .into_iter()
        .flat_map(|it| &it.tls_trusted_certificates)
        .map(|it| {
            let key = it.certificate.as_deref().unwrap_or(pki::TRUSTED_KEY);
            (it.secret_name.as_str(), key)
        })
}

impl SecretInputs<'_> {
    pub fn build(&self) -> Result<GatewaySecret, Outcome> {
        let plan = self.plan;
        let session_secret = self
            .current
            .get(SESSION_SECRET)
            .filter(|it| !it.is_empty())
            .map_or_else(|| random_password().into(), Vec::clone);
        let mut files = vec![
            (SESSION_SECRET, session_secret),
            (CALLER_TRUSTSTORE, plan.caller.certificates.concat().into()),
        ];
        if let Some(listener) = &plan.registry {
            files.push((REGISTRY_TRUSTSTORE, listener.certificates.concat().into()));
        }

        files.extend(self.registry_credentials()?);
        if let Some(source) = plan
            .spec
            .oidc
            .iter()
            .find_map(|it| it.client_secret.as_ref())
        {
            let source = &source.secret_key_ref;
            files.push((OIDC_SECRET, self.value(&source.name, &source.key)?));
        }

        let mut trusted = Vec::new();
        if plan.uses_tls() {
            let identity;
            (identity, trusted) = self.server_identity()?;
            files.push((KEYSTORE, identity.to_pem().into()));
        }

        let mut https_trusted = Certificate::to_pem(&trusted).into_bytes();
        for (name, key) in provider_certificates(plan) {
            https_trusted.extend(self.value(name, key)?);
            https_trusted.push(b'\n');
        }
        files.push((HTTPS_TRUSTSTORE, https_trusted));
        files.push((CONNECT_FILE, self.connect_settings.clone().into()));

        Ok(GatewaySecret {
            data: files
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value))
                .collect(),
            trusted,
        })
    }

    fn registry_credentials(&self) -> Result<Option<(&'static str, Vec<u8>)>, Outcome> {
        let user = self.plan.workload.name();
        let value = |key: &str| {
            let message = format!("KafkaUser {user} has no credentials yet");
            (self.value(&user, key)).map_err(|_| Outcome::waiting("NoUser", message))
        };
        Ok(match self.plan.registry_authentication() {
            Some(
                AuthenticationType::ScramSha512
                | AuthenticationType::ScramSha256
                | AuthenticationType::Plain,
            ) => Some((REGISTRY_LOGIN, value(JAAS_KEY)?)),
            Some(AuthenticationType::Tls) => {
                let parts = [value(USER_PRIVATE_KEY_KEY)?, value(USER_CERTIFICATE_KEY)?];
                Some((REGISTRY_KEYSTORE, parts.concat()))
            }
            Some(AuthenticationType::OAuth | AuthenticationType::Kerberos) | None => None,
        })
    }

    /// Also returns the CAs that clients must trust.
    fn server_identity(&self) -> Result<(Identity, Vec<Certificate>), Outcome> {
        let plan = self.plan;
        let key = &self.plan.workload.key;
        let name = plan.cluster.authority_secret(AuthorityRole::Cluster);
        // The cluster's controller creates this Secret, or reports that it is missing.
        let authority = self.sources.get(&name).ok_or_else(|| {
            Outcome::waiting("NoAuthority", format!("Secret {name} does not exist yet"))
        })?;
        let mut hosts = names::service_hosts(&plan.workload.name(), &key.namespace);
        hosts.extend(names::service_hosts(&plan.peers_service(), &key.namespace));
        // For `kubectl port-forward`.
        hosts.insert("localhost".to_owned());
        hosts.extend(plan.spec.alternative_names.iter().cloned());
        let request = CertificateRequest {
            common_name: &plan.workload.name(),
            organization: Some(ORGANIZATION),
            hosts,
            usage: Usage::Server,
        };
        let current = self
            .current
            .get(KEYSTORE)
            .and_then(|pem| Identity::from_pem(pem, pem));
        let issue = || -> Result<_, pki::Error> {
            let authority = &self.with_replaced_cas(authority)?;
            let identity = Authority::from_secret(authority)?.renew(current, &request, self.now)?;
            Ok((identity, Authority::trusted(authority)?))
        };
        issue().map_err(|error| unusable(&name, error))
    }

    /// Gives the gateway the same transition as the brokers after a renewal of the user's own CA.
    fn with_replaced_cas(&self, authority: &SecretData) -> Result<SecretData, pki::Error> {
        let role = AuthorityRole::Cluster;
        let spec = &self.plan.cluster.spec.cluster_ca;
        match self.sources.get(&self.plan.cluster.trust_secret(role)) {
            Some(published) if spec.secret_name.is_some() => {
                Ok(OwnAuthority::advance(role, spec, authority, published, self.now)?.data)
            }
            _ => Ok(authority.clone()),
        }
    }

    fn value(&self, name: &str, key: &str) -> Result<Vec<u8>, Outcome> {
        let data = self
            .sources
            .get(name)
            .ok_or_else(|| unusable(name, "it does not exist"))?;
        data.get(key)
            .cloned()
            .ok_or_else(|| unusable(name, format!("it has no {key}")))
    }
}

fn unusable(name: &str, problem: impl std::fmt::Display) -> Outcome {
    let message = format!("cannot use Secret {name}: {problem}");
    Outcome::rejected("InvalidSecret", message)
}
