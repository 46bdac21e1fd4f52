//! The Secret with which a cluster's brokers authenticate to each other. The operator creates it
//! once and never reads Secrets, so it needs no permission to do so.

use super::Error;
use crate::api::KafkaCluster;
use crate::objects::names;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Api, PostParams};
use kube::{Client, Resource as _, ResourceExt as _};
use millrace_client::uuid;
use std::collections::BTreeMap;

/// Creates the Secret unless it already exists.
pub async fn ensure(client: &Client, cluster: &KafkaCluster) -> Result<(), Error> {
    let name = cluster.name_any();
    let namespace = cluster.namespace().unwrap_or_default();
    let random_secret = [uuid::random(), uuid::random()].map(uuid::to_text).concat();
    let secret = Secret {
        metadata: ObjectMeta {
            name: Some(names::peers_secret(&name)),
            labels: Some(names::labels(&name)),
            owner_references: cluster.controller_owner_ref(&()).map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        string_data: Some(BTreeMap::from([(
            names::PEERS_FILE.to_owned(),
            random_secret,
        )])),
        ..Secret::default()
    };
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    let parameters = PostParams {
        field_manager: Some(names::MANAGER.to_owned()),
        ..PostParams::default()
    };
    match secrets.create(&parameters, &secret).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        Err(error) => Err(Error::for_object(
            "Secret",
            &names::peers_secret(&name),
            error,
        )),
    }
}
