//! Finds the settings with which a resource's pods connect to a KafkaCluster.

use super::{Workload, WorkloadContext};
use crate::api::listener::ListenerType;
use crate::api::workload::LocalRef;
use crate::api::{KafkaCluster, KafkaUser};
use crate::cluster::Error;
use crate::dependent::{self, Dependent as _, Outcome};
use crate::object_key::ObjectKey;
use crate::objects::render_properties;
use kube::api::Api;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub const CLIENT_DIRECTORY: &str = "/etc/millrace/client";
pub const CLIENT_FILE: &str = "client.properties";

/// The source of a pod's `client.properties`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum KafkaAccess {
    /// The name of a KafkaUser's Secret.
    Secret(String),
    /// The content of the file, which holds no credentials.
    Anonymous(String),
}

impl KafkaAccess {
    /// Returns the entry for the ConfigMap that `volume` refers to.
    pub fn config_entries(&self) -> BTreeMap<&'static str, String> {
        match self {
            KafkaAccess::Secret(_) => BTreeMap::new(),
            KafkaAccess::Anonymous(text) => [(CLIENT_FILE, text.clone())].into(),
        }
    }

    /// Returns the volume `client`.
    pub fn volume(&self, config_map: &str) -> Value {
        let items = json!([{ "key": CLIENT_FILE, "path": CLIENT_FILE }]);
        match self {
            KafkaAccess::Secret(name) => {
                json!({
                    "name": "client",
                    "secret": { "secretName": name, "items": items, "defaultMode": 0o440 },
                })
            }
            KafkaAccess::Anonymous(_) => {
                json!({ "name": "client", "configMap": { "name": config_map, "items": items } })
            }
        }
    }
}

impl WorkloadContext {
    /// Returns the settings, or what the resource is waiting for.
    pub async fn kafka_access(
        &self,
        workload: &Workload,
        cluster: &ObjectKey,
        user: Option<&LocalRef>,
    ) -> Result<Result<KafkaAccess, Outcome>, Error> {
        let found = dependent::find_cluster(&self.clusters, cluster);
        let found = match dependent::parsed(found.as_deref(), cluster) {
            Ok(found) => found,
            Err(outcome) => return Ok(Err(outcome)),
        };
        let Some(LocalRef { name }) = user else {
            return Ok(anonymous(found));
        };
        let users: Api<KafkaUser> = Api::namespaced(self.client().clone(), &workload.key.namespace);
        let waiting =
            |problem: &str| Outcome::waiting("NoUser", format!("KafkaUser {name} {problem}"));
        Ok(match users.get_opt(name).await? {
            None => Err(waiting("does not exist")),
            Some(user) if user.cluster_key() != *cluster => Err(Outcome::rejected(
                "WrongUser",
                format!(
                    "KafkaUser {name} belongs to {}; name a user of {cluster}",
                    user.cluster_key()
                ),
            )),
            Some(user) => (user.status.and_then(|status| status.secret))
                .map(KafkaAccess::Secret)
                .ok_or_else(|| waiting("has no credentials yet")),
        })
    }

    /// Returns a value that changes with the settings, for pods that read them only at their start.
    pub async fn access_version(
        &self,
        workload: &Workload,
        access: &KafkaAccess,
    ) -> Result<String, Error> {
        Ok(match access {
            KafkaAccess::Anonymous(text) => text.clone(),
            KafkaAccess::Secret(name) => {
                let secret = workload.secrets(self.client()).get(name).await?;
                secret
                    .and_then(|it| it.metadata.resource_version)
                    .unwrap_or_default()
            }
        })
    }
}

fn anonymous(cluster: &KafkaCluster) -> Result<KafkaAccess, Outcome> {
    let key = ObjectKey::of(cluster);
    let open = cluster
        .spec
        .listeners
        .iter()
        .filter(|it| it.authentication_type().is_none());
    let Some(listener) = open.min_by_key(|it| it.kind != ListenerType::Internal) else {
        let message =
            format!("all listeners of KafkaCluster {key} need authentication; set spec.userRef");
        return Err(Outcome::rejected("NoListener", message));
    };
    let not_ready = || Outcome::cluster_not_ready(&key);
    let status = cluster
        .listener_status(&listener.name)
        .ok_or_else(not_ready)?;
    let mut settings = vec![
        (
            "bootstrap.servers",
            status.bootstrap_servers.clone().ok_or_else(not_ready)?,
        ),
        ("security.protocol", listener.security_protocol().to_owned()),
    ];
    if !status.certificates.is_empty() {
        settings.push(("ssl.truststore.type", "PEM".to_owned()));
        settings.push(("ssl.truststore.certificates", status.certificates.concat()));
    }
    let settings = settings
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .chain(cluster.registry_settings(None))
        .collect();
    Ok(KafkaAccess::Anonymous(render_properties(&settings)))
}
