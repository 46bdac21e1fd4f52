//! Removes the finalizers when the operator is uninstalled, so that deleting a KafkaTopic, a
//! KafkaUser or their namespace does not hang.

use super::{Finalized, finalizer};
use crate::scope::WatchScope;
use kube::Client;
use kube::api::{Api, ListParams};

/// The number of objects per list response.
const PAGE_SIZE: u32 = 500;

/// Removes the finalizer from all objects of a kind, and returns how many had it. Nothing is
/// deleted in Kafka.
pub async fn release<K: Finalized>(scope: &WatchScope) -> Result<usize, kube::Error> {
    let mut released = 0;
    for objects in scope.apis::<K>() {
        released += release_collection(&scope.client, &objects).await?;
    }
    Ok(released)
}

async fn release_collection<K: Finalized>(
    client: &Client,
    objects: &Api<K>,
) -> Result<usize, kube::Error> {
    let mut page = ListParams::default().limit(PAGE_SIZE);
    let mut released = 0;
    loop {
        let listed = match objects.list_metadata(&page).await {
            // The CRD has been deleted, and all its objects with it.
            Err(kube::Error::Api(status)) if status.is_not_found() => return Ok(released),
            listed => listed?,
        };
        for object in listed
            .items
            .iter()
            .filter(|object| finalizer::is_present::<K>(*object))
        {
            match finalizer::set_present::<K>(client, object, false).await {
                Ok(()) => released += 1,
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
        match listed.metadata.continue_ {
            Some(token) if !token.is_empty() => page = page.continue_token(&token),
            _ => return Ok(released),
        }
    }
}
