//! The cluster-wide security options of a KafkaCluster: authorization and certificate authorities.

use super::listener::AuthenticationType;
use super::{KafkaCluster, KafkaClusterSpec, rules};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The lifetime of a generated CA if `validityDays` is unset.
pub const DEFAULT_VALIDITY_DAYS: i32 = 1825;

/// Access control with ACLs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Authorization {
    /// Only `simple` exists, which means Kafka's ACLs.
    #[serde(default, rename = "type")]
    pub kind: AuthorizationType,
    /// Users who may do everything, without the `User:` prefix: `admin` for SCRAM or OAuth, and
    /// `CN=admin` for a certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 500)), extend("x-kubernetes-validations" = rules::cluster::super_users()))]
    pub super_users: Vec<String>,
}

/// An authorization method.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AuthorizationType {
    #[default]
    Simple,
}

/// A certificate authority (CA).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::cluster::authority()))]
pub struct CertificateAuthority {
    /// Name of a Secret with your own CA, such as one from cert-manager. The operator signs with
    /// `tls.crt` and `tls.key`, and `ca.crt` holds the certificates to trust. If unset, the
    /// operator generates a CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::secret_name")]
    pub secret_name: Option<String>,
    /// Lifetime of each generated CA. Defaults to 1825. A change applies from the next rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 5, max = 36500))]
    pub validity_days: Option<i32>,
    /// How many days before its expiry a generated CA is replaced, and how long it remains trusted
    /// after any rotation. Clients must load the new `ca.crt` in this time. Defaults to a fifth of
    /// `validityDays`. With `secretName`, how long a signing CA remains trusted after you have
    /// replaced it in the Secret, which defaults to 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub renewal_days: Option<i32>,
    /// Increase this number to replace the generated CA now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub rotation: Option<i32>,
    /// Whether replaced CAs remain trusted for `renewalDays`. Defaults to true. Set it to false if
    /// a key was stolen, which locks out the clients that have not loaded the new certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust_previous: Option<bool>,
    /// Whether the Secrets of a generated CA are deleted with the cluster. Defaults to true. If
    /// false, they remain, and a new cluster of the same name uses them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generate_secret_owner_reference: Option<bool>,
}

/// An issuer of cert-manager.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IssuerRef {
    /// Name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Kind of the issuer, such as `ClusterIssuer`. Defaults to `Issuer`, which must be in the
    /// cluster's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: Option<String>,
    /// API group of an external issuer. Defaults to `cert-manager.io`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub group: Option<String>,
}

/// The brokers' Kerberos credentials.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Kerberos {
    /// Name of a Secret with the keys `krb5.conf` and `keytab`. The keytab needs the principal
    /// `kafka/<host>` for each host name that clients connect to.
    #[schemars(schema_with = "super::secret_name")]
    pub secret_name: String,
}

/// Traffic between the brokers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct InterBroker {
    /// Whether brokers use mutual TLS with each other. Defaults to true. A change causes two
    /// rolling restarts.
    #[serde(default = "super::default_true")]
    pub tls: bool,
}

impl Default for InterBroker {
    fn default() -> InterBroker {
        InterBroker { tls: true }
    }
}

/// The current state of a CA.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuthorityStatus {
    /// `cluster`, `clients`, or `internal` for the CA that only brokers and the operator use.
    pub name: AuthorityRole,
    /// SHA-256 fingerprint of the CA's certificate.
    pub fingerprint: String,
    /// When the CA's certificate expires.
    pub not_after: Time,
    /// The value of `rotation` for which the CA was generated. Unset for your own CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<i32>,
    /// Until when the most recently replaced CA remains trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_trusted_until: Option<Time>,
    /// For your own cluster CA: when the brokers stop presenting certificates from the replaced CA,
    /// at the latest. Clients must load the new `ca.crt` before then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_served_until: Option<Time>,
}

/// The purpose of a CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AuthorityRole {
    Cluster,
    Clients,
    Internal,
}

impl AuthorityRole {
    pub fn name(self) -> &'static str {
        match self {
            AuthorityRole::Cluster => "cluster",
            AuthorityRole::Clients => "clients",
            AuthorityRole::Internal => "internal",
        }
    }
}

impl KafkaClusterSpec {
    pub fn authority(&self, role: AuthorityRole) -> CertificateAuthority {
        match role {
            AuthorityRole::Cluster => self.cluster_ca.clone(),
            AuthorityRole::Clients => self.clients_ca.clone(),
            AuthorityRole::Internal => CertificateAuthority::default(),
        }
    }

    /// Returns whether the clients of any listener depend on this CA.
    pub fn has_clients_of(&self, role: AuthorityRole) -> bool {
        self.listeners.iter().any(|listener| match role {
            AuthorityRole::Cluster => listener.uses_cluster_ca(),
            AuthorityRole::Clients => {
                listener.authentication_type() == Some(AuthenticationType::Tls)
            }
            AuthorityRole::Internal => false,
        })
    }
}

/// Returns the name of the Secret with a generated CA.
pub fn generated_authority_secret(cluster: &str, role: AuthorityRole) -> String {
    format!("{cluster}-{}-ca", role.name())
}

impl KafkaCluster {
    /// Returns the name of the Secret with a CA's key.
    pub fn authority_secret(&self, role: AuthorityRole) -> String {
        let own = self.spec.authority(role).secret_name;
        own.unwrap_or_else(|| generated_authority_secret(&self.name_any(), role))
    }

    /// Returns the name of the Secret that publishes a CA's certificates, without a key.
    pub fn trust_secret(&self, role: AuthorityRole) -> String {
        generated_authority_secret(&self.name_any(), role) + "-cert"
    }

    pub fn authority_status(&self, role: AuthorityRole) -> Option<&AuthorityStatus> {
        self.status
            .as_ref()?
            .certificate_authorities
            .iter()
            .find(|status| status.name == role)
    }
}
