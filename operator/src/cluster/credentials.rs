//! Reads and writes a cluster's Secrets: the brokers' shared secret, the three CAs, and the
//! keystores that the brokers mount.

use super::Error;
use super::addresses::Addresses;
use super::keystores::{self, KeystoreInputs, Keystores, Source};
use crate::api::KafkaCluster;
use crate::api::security::{AuthorityRole, AuthorityStatus};
use crate::objects::{ClusterPlan, names};
use crate::observed::ClusterSnapshot;
use crate::pki::{
    Authority, Certificate, GeneratedAuthority, IssuedCertificate, OwnAuthority, RotationPolicy,
    client_files,
};
use crate::secrets::{SecretData, SecretStore, StoredSecret, random_password, short_hash};
use crate::user::CertificateLedger;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Client;
use std::collections::BTreeMap;

pub struct Credentials {
    pub authorities: Vec<AuthorityStatus>,
    pub keystores: Keystores,
    /// Changes whenever a mounted Secret does.
    pub version: String,
    /// Whether the cluster uses a Secret that it does not own, whose changes trigger no reconcile.
    pub needs_polling: bool,
}

fn spec_names_secrets(plan: &ClusterPlan<'_>) -> bool {
    let spec = &plan.cluster.spec;
    let tiered = spec.tiered_storage.as_ref();
    spec.cluster_ca.secret_name.is_some()
        || spec.clients_ca.secret_name.is_some()
        || tiered.is_some_and(|tiered| tiered.credentials_ref.is_some())
        || !keystores::referenced_secrets(plan).is_empty()
}

/// Removes the owner references of the CAs that are to outlive the cluster.
pub async fn enforce_retention(client: &Client, cluster: &KafkaCluster) -> Result<(), Error> {
    for role in [AuthorityRole::Cluster, AuthorityRole::Clients] {
        if cluster.spec.authority(role).generate_secret_owner_reference == Some(false) {
            let store = SecretStore::of_cluster(client, cluster);
            store.release(&cluster.authority_secret(role)).await?;
            store.release(&cluster.trust_secret(role)).await?;
        }
    }
    Ok(())
}

/// Brings the Secrets up to date. Files of removed listeners are kept until `is_rolled_out`,
/// because outdated brokers still read them.
pub async fn sync(
    client: &Client,
    certificates: &CertificateLedger,
    plan: &ClusterPlan<'_>,
    snapshot: &ClusterSnapshot,
    addresses: &Addresses,
    is_rolled_out: bool,
) -> Result<Credentials, Error> {
    let mut sync = CredentialSync {
        store: SecretStore::of_cluster(client, plan.cluster),
        plan,
        uses_clients_ca: keystores::uses_clients_ca(plan, snapshot),
        now: Timestamp::now(),
        authorities: Vec::new(),
        problems: Vec::new(),
        needs_polling: spec_names_secrets(plan),
    };

    let peer_version = sync.peer_secret().await?;
    let cluster_ca = sync.authority(AuthorityRole::Cluster).await?;
    let clients_ca = sync.authority(AuthorityRole::Clients).await?;
    let internal_ca = sync.authority(AuthorityRole::Internal).await?;

    let revoked = sync.revoked_certificates(certificates).await;

    let store = &sync.store;
    let mut referenced = BTreeMap::new();
    for name in keystores::referenced_secrets(plan) {
        referenced.extend(store.read(&name).await?.map(|data| (name, data)));
    }
    let current = store
        .read_owned(&names::certificates_secret(&plan.name()))
        .await?;

    let inputs = KeystoreInputs {
        plan,
        snapshot,
        addresses,
        internal_ca: &internal_ca,
        cluster_ca: &cluster_ca,
        clients_ca: &clients_ca,
        revoked: &revoked,
        referenced: &referenced,
        current: &current.data,
        now: sync.now,
    };
    let mut keystores = inputs.build();
    keystores.problems.extend(sync.problems);

    // Files that are no longer needed stay in the Secret until the rollout has finished.
    let mut files = if is_rolled_out {
        SecretData::new()
    } else {
        current.data.clone()
    };
    files.extend(keystores.files.clone());
    let version = store.write(&current, &files, Default::default()).await?;

    Ok(Credentials {
        authorities: sync.authorities,
        keystores,
        version: short_hash(&format!("{peer_version}/{version}")),
        needs_polling: sync.needs_polling,
    })
}

struct CredentialSync<'a> {
    store: SecretStore,
    plan: &'a ClusterPlan<'a>,
    uses_clients_ca: bool,
    now: Timestamp,
    authorities: Vec<AuthorityStatus>,
    problems: Vec<String>,
    needs_polling: bool,
}

impl CredentialSync<'_> {
    /// Generates the shared secret if it is missing, and returns its resource version. The user may
    /// have created the Secret, which is then only read.
    async fn peer_secret(&mut self) -> Result<String, Error> {
        let name = names::peers_secret(&self.plan.name());
        if let Some(secret) = self.store.get(&name).await?
            && secret.data.contains_key(names::PEERS_FILE)
            && self.store.is_foreign(&secret)
        {
            self.needs_polling = true;
            return Ok(secret.metadata.resource_version.unwrap_or_default());
        }
        let current = self.store.read_owned(&name).await?;
        let value = current
            .data
            .get(names::PEERS_FILE)
            .cloned()
            .unwrap_or_else(|| random_password().into());
        let data = [(names::PEERS_FILE.to_owned(), value)];
        Ok(self
            .store
            .write(&current, &data.into(), Default::default())
            .await?)
    }

    /// A ledger that cannot be read must not stop the renewal of certificates. The brokers' list
    /// keeps its entries, and no user can be deleted meanwhile.
    async fn revoked_certificates(&mut self, ledger: &CertificateLedger) -> Vec<IssuedCertificate> {
        let cluster = self.plan.cluster;
        if !self.uses_clients_ca {
            return Vec::new();
        }
        ledger.revoked(cluster).await.unwrap_or_else(|error| {
            self.needs_polling = true;
            self.problems
                .push(format!("cannot read the revoked certificates: {error}"));
            Vec::new()
        })
    }

    /// Loads or generates a CA, records its status, and publishes its certificates.
    async fn authority(&mut self, role: AuthorityRole) -> Result<Source, Error> {
        let cluster = self.plan.cluster;
        let name = cluster.authority_secret(role);
        let (source, status) = match cluster.spec.authority(role).secret_name {
            Some(_) => self.own_authority(role, name).await?,
            None => {
                let (source, status) = self.generated_authority(role, name).await?;
                if role != AuthorityRole::Internal {
                    let published = self.read_for(role, &cluster.trust_secret(role)).await?;
                    self.publish(&source, &published, SecretData::new()).await?;
                }
                (source, status)
            }
        };

        let before = cluster.authority_status(role);
        self.authorities.extend(status.or_else(|| before.cloned()));
        Ok(source)
    }

    /// Reads one of a CA's Secrets in order to write it.
    async fn read_for(&mut self, role: AuthorityRole, name: &str) -> Result<StoredSecret, Error> {
        let spec = self.plan.cluster.spec.authority(role);
        if spec.generate_secret_owner_reference == Some(false) {
            self.needs_polling = true;
            return Ok(self.store.read_retained(name).await?);
        }
        Ok(self.store.read_owned(name).await?)
    }

    /// Writes the CA's trusted certificates and the `extra` entries to the Secret `published`.
    async fn publish(
        &mut self,
        source: &Source,
        published: &StoredSecret,
        extra: SecretData,
    ) -> Result<(), Error> {
        let entries = source
            .parse(|data| client_files::trust_entries(&Authority::trusted(data)?, &published.data));
        match entries {
            Ok(mut data) => {
                data.extend(extra);
                self.store
                    .write(published, &data, Default::default())
                    .await?;
            }
            Err(problem) => self.problems.push(problem),
        }
        Ok(())
    }

    async fn own_authority(
        &mut self,
        role: AuthorityRole,
        name: String,
    ) -> Result<(Source, Option<AuthorityStatus>), Error> {
        let cluster = self.plan.cluster;
        let spec = cluster.spec.authority(role);
        let source = Source::new(&name, self.store.read(&name).await?);
        let published = self.store.read_owned(&cluster.trust_secret(role)).await?;

        let advanced = source
            .parse(|data| OwnAuthority::advance(role, &spec, data, &published.data, self.now));
        let authority = match advanced {
            Ok(authority) => authority,
            Err(problem) => {
                self.problems.push(problem);
                return Ok((source, None));
            }
        };

        let source = Source::new(&name, Some(authority.data.clone()));
        self.publish(&source, &published, authority.history_entry())
            .await?;
        if let Some(error) = &authority.signing_error {
            self.problems.push(source.unusable(error));
        }

        let status = AuthorityStatus {
            previous_trusted_until: authority.previous_trusted_until.map(Time),
            previous_served_until: authority.previous_served_until.map(Time),
            ..status(role, &authority.certificate)
        };
        Ok((source, Some(status)))
    }

    async fn generated_authority(
        &mut self,
        role: AuthorityRole,
        name: String,
    ) -> Result<(Source, Option<AuthorityStatus>), Error> {
        let cluster = self.plan.cluster;
        let subject = format!("{} {} CA", self.plan.name(), role.name());
        let policy = RotationPolicy::new(subject, &cluster.spec.authority(role));

        let current = self.read_for(role, &name).await?;
        let existing = GeneratedAuthority::from_secret(&current.data).ok();

        let lost_rotation = cluster
            .authority_status(role)
            .and_then(|status| status.rotation);
        let has_clients = if role == AuthorityRole::Clients {
            self.uses_clients_ca
        } else {
            cluster.spec.has_clients_of(role)
        };
        if existing.is_none()
            && has_clients
            && let Some(rotation) = lost_rotation.filter(|lost| *lost >= policy.rotation)
        {
            let data = Err(format!(
                "Secret {name} is missing or damaged; restore it, or set spec.{}Ca.rotation to {} \
                 to generate a new CA, which locks out clients until they load its certificates",
                role.name(),
                rotation.saturating_add(1)
            ));
            return Ok((Source { name, data }, None));
        }

        let authority = GeneratedAuthority::advance(existing, &policy, self.now)?;
        let data = authority.to_secret();
        self.store
            .write(&current, &data, Default::default())
            .await?;

        let status = AuthorityStatus {
            rotation: Some(authority.rotation),
            previous_trusted_until: authority.previous_trusted_until(&policy).map(Time),
            ..status(role, &authority.certificate)
        };
        Ok((
            Source {
                name,
                data: Ok(data),
            },
            Some(status),
        ))
    }
}

fn status(role: AuthorityRole, certificate: &Certificate) -> AuthorityStatus {
    AuthorityStatus {
        name: role,
        fingerprint: certificate.fingerprint(),
        not_after: Time(certificate.not_after()),
        rotation: None,
        previous_trusted_until: None,
        previous_served_until: None,
    }
}
